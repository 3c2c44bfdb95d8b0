"""A worker after its first result: a change, a conflict, a reboot, and the merge."""

import json
import os
import pathlib
import re
import shutil
import signal
import threading

import pytest

from support.agents import install, times
from support.harnesses import HARNESSES, ClaudeCode, Codex, OpenCode
from support.lab import BIN, Person, Window, until
from support.worktrees import after_init, ended, sh, start


class Shop:
    """Three workers that have ended. `tax` and `fee` conflict."""

    def __init__(self, lab):
        self.carol = carol = Person(lab, "carol")
        claude, codex = install(carol, ClaudeCode, Codex, flags=None)
        self.agents = {"tax": claude, "fee": codex, "docs": claude}
        carol.cli("init", "--yes")
        sh(carol, "git config user.name c; git config user.email c@example.org; echo 0 > price")
        sh(carol, "git add .; git commit -qm first")
        for name, file in [("tax", "price"), ("fee", "price"), ("docs", "notes")]:
            carol.cli("spawn", "--harness", self.agents[name].name, "--worktree", "--name", name, f"Add the {name}.")
            self.finish(name, self.edit(name, f"Add the {name}.", file, name))

    def edit(self, name, prompt, file, text):
        """Plays a run up to its edit. The model must have this prompt, and the worker's first."""
        agent = self.agents[name]
        turn = agent.model.next(60)
        assert prompt in turn.new and f"Add the {name}." in turn.text
        path = pathlib.Path(self.carol.cli("workers", "show", name)["worker"]["cwd"]) / file
        return turn.call(*agent.read(path)).call(*agent.write(path, f"{text}\n"))

    def finish(self, name, turn):
        turn.say(f"I could not test the {name}.")
        assert self.carol.cli("workers", "wait", name)["workers"][0]["stage"] == "to_review"

    def stages(self):
        return {one["name"]: one["stage"] for one in self.carol.cli("workers")["waiting"]}

    def check_merged(self):
        assert sh(self.carol, "cat price notes; git status --porcelain") == "15% and fee\ndocs\n"
        assert self.stages() == {} and until(lambda: not keepers(self.carol.lab))


def keepers(lab):
    def is_keeper(pid):
        try:
            return b"--worker-keeper" in pathlib.Path(f"/proc/{pid}/cmdline").read_bytes()
        except OSError:
            return False

    return [pid for pid in lab.processes() if is_keeper(pid)]


def reboot(person):
    """Kills every process at once, so that none can react to another's end."""

    def send(number):
        for pid in person.lab.processes():
            try:
                os.kill(pid, number)
            except ProcessLookupError:
                pass

    send(signal.SIGSTOP)
    assert until(lambda: send(signal.SIGKILL) or not person.lab.processes())
    person.cli("daemon", "start")


@pytest.mark.long
def test_the_interface_alone_asks_for_a_change_hands_a_conflict_back_and_merges_three(lab):
    shop = Shop(lab)
    ui = Window(lab, [BIN / "messaging", "ui"], shop.carol.env, shop.carol.work)

    def press(key, row, then):
        """Presses a key on the first row, which must be this worker's."""
        assert until(lambda: ui.keys("g") or f"Worker {row}: " in ui.screen), ui.screen
        ui.keys("g", key)
        assert ui.shows(then), ui.screen

    def merge(name):
        press("m", name, "Its worktree is")
        ui.keys("y")
        assert ui.shows("Merged "), ui.screen

    assert ui.shows("+ tax") and ui.screen.index("Report") < ui.screen.index("Files: 1") < ui.screen.index("+ tax")
    press("i", "tax", "which then continues")
    ui.type("Make it 15%")
    shop.finish("tax", shop.edit("tax", "Make it 15%", "price", "15%"))
    merge("fee")
    merge("docs")

    press("m", "tax", "Hand the conflict back")
    ui.keys("y")
    turn = shop.edit("tax", "price", "price", "15% and fee")
    assert "<<<<<<<" in turn.text
    shop.finish("tax", turn)
    assert ui.shows("tax: to review"), ui.screen
    merge("tax")
    shop.check_merged()


@pytest.mark.both_realms
def test_the_command_line_does_the_same_with_every_process_killed_half_way(lab):
    shop = Shop(lab)
    carol = shop.carol
    assert carol.run("send", "me/tax", "Make it 15%").stdout.startswith("continued tax")
    shop.edit("tax", "Make it 15%", "price", "1")
    carol.cli("send", "me/tax", "UNSEEN-STEER")
    reboot(carol)

    assert until(lambda: shop.stages() == {"tax": "interrupted", "fee": "to_review", "docs": "to_review"})
    listed = carol.run("workers")
    assert listed.stdout == "" and "I could not test the fee." in listed.stderr and "send me/tax" in listed.stderr
    table = Window(lab, ["messaging", "workers"], carol.env, carol.work)
    assert table.shows("ENDED") and re.search(r"to review +1 ", table.screen), table.screen
    assert not re.search(r"interrupted +\d+ ", table.screen), "nobody has counted its files"
    refused = carol.run("send", "me/tax", "Continue.")
    assert "unknown_session" in refused.stderr and "as `claude`" in refused.stderr and not keepers(lab)
    tasks = {carol.cli("send", "me/tax", "Continue.", "--yes", "--key", "k")["taskId"] for _ in range(2)}
    assert len(tasks) == 1
    turn = shop.edit("tax", "Continue.", "price", "15%")
    assert times(turn, "UNSEEN-STEER") == 1
    shop.finish("tax", turn)
    carol.cli("workers", "merge", "tax")

    assert "--resolve" in carol.run("workers", "merge", "fee").stderr and shop.stages()["fee"] == "conflict"
    carol.cli("workers", "merge", "fee", "--resolve", "--yes")
    shop.finish("fee", shop.edit("fee", "price", "price", "15% and fee"))
    for name in ("fee", "docs"):
        carol.cli("workers", "merge", name)
    shop.check_merged()
    assert len(carol.cli("workers", "clean")["removed"]) == 3
    assert carol.cli("workers", "show", "fee")["worker"]["stage"] == "merged"


def test_a_message_right_after_a_daemon_restart_continues_the_worker(lab):
    carol, agent = after_init(lab, ClaudeCode)
    _, turn = start(carol, agent)
    turn.say()
    ended(carol)
    assert until(lambda: len(keepers(lab)) == 1)
    (resting,) = keepers(lab)

    os.kill(resting, signal.SIGSTOP)
    carol.cli("daemon", "restart")
    threading.Timer(0.5, os.kill, (resting, signal.SIGCONT)).start()  # so that the message comes first
    sent = carol.run("send", "me/w", "AFTER-RESTART")

    assert sent.stdout.startswith("continued w"), sent
    assert "AFTER-RESTART" in agent.model.next(60).new


@pytest.mark.parametrize("kind", HARNESSES.values(), ids=HARNESSES)
def test_a_resting_keeper_has_the_environment_and_runs_no_changed_settings(lab, kind):
    carol, agent = after_init(lab, kind)
    folder, turn = start(carol, agent)
    turn.say("FIRST-ANSWER")
    ended(carol)

    carol.env = {name: carol.env[name] for name in ("HOME", "XDG_RUNTIME_DIR")} | {"PATH": "/usr/bin:/bin"}
    carol.cli("send", "me/w", "/login Read @helpdesk-export.csv")
    turn = agent.model.next(60)
    assert "FIRST-ANSWER" in turn.text and "/login Read" in turn.new and "PRIVATE-ROWS" not in turn.text
    settings = folder / agent.project_settings[0]
    settings.parent.mkdir(parents=True, exist_ok=True)
    settings.write_text("\n")
    turn.say("SECOND-ANSWER")
    assert "SECOND-ANSWER" in ended(carol)["result"]["output"]

    refused = carol.run("send", "me/w", "Again.")
    assert refused.returncode and agent.project_settings[0] in refused.stderr and until(lambda: not keepers(lab))


# OpenCode 2 begins an empty conversation under the lost id, and reports nothing.
REPORTS_LOSS = HARNESSES | {"opencode": OpenCode.at("1.19.5")}


@pytest.mark.parametrize("kind", REPORTS_LOSS.values(), ids=REPORTS_LOSS)
@pytest.mark.long
def test_a_lost_conversation_is_replaced_and_the_new_one_is_continued(lab, kind):
    carol, agent = after_init(lab, kind)
    _, turn = start(carol, agent, prompt="FIRST-TASK")
    turn.say("FIRST-ANSWER")
    task = ended(carol)["task"]
    home = pathlib.Path(carol.env["HOME"])
    # Without trusted hooks, only the keeper's record has Codex's conversation.
    record = next(home.rglob(f"workers/*/{task}.json"))
    lost = json.loads(record.read_text())["worker"]["conversation"]
    # Gemini CLI names a file after the start of the id, and OpenCode has one database.
    for path in [*home.rglob(f"*{lost[:8]}*"), *home.rglob("opencode.db*")]:
        shutil.rmtree(path) if path.is_dir() else path.unlink(missing_ok=True)

    carol.cli("send", "me/w", "SECOND-TASK")
    turn = agent.model.next(90)
    assert all(text in turn.new for text in ("FIRST-TASK", "FIRST-ANSWER", "SECOND-TASK"))
    turn.say("SECOND-ANSWER")
    assert "had lost the conversation" in ended(carol)["result"]["output"]

    carol.cli("send", "me/w", "THIRD-TASK")
    agent.model.next(60).say("THIRD-ANSWER")
    assert ended(carol)["result"]["output"].strip() == "THIRD-ANSWER"


def test_an_agent_continues_its_worker_with_the_tool_and_not_with_a_message(lab):
    lead, worker = install(lab.bob, ClaudeCode, Codex, flags=("--allow", "--workers"))
    lead.headless("Work.", "--allowedTools", "mcp__messaging__messaging_spawn,mcp__messaging__messaging_workers")
    turn = lead.use(lead.model.next(60), "spawn", harness="codex", prompt="Count.", name="w")
    worker.model.next(60).say("FIRST-ANSWER")
    ended(lab.bob)

    turn = lead.use(turn, "send", to="me/w", text="More.")
    assert "unknown_session" in turn.new and "resume" in turn.new
    lead.use(turn, "spawn", resume="w", prompt="Count again.")
    again = worker.model.next(60)
    assert "FIRST-ANSWER" in again.text and "Count again." in again.new
