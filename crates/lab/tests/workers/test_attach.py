"""Taking a worker over in its harness's own window, and choosing its model."""

import json
import pathlib

import pytest

from support.agents import key_of, probe
from support.approvals import kinds
from support.harnesses import HARNESSES, ClaudeCode, Codex, Gemini, OpenCode, Pi, Qwen
from support.lab import Window, merge, until
from support.offers import give, offer, reaches, workers
from support.worktrees import after_init, ended, every_harness, sh, start

# A resumed OpenCode has no placeholder in its prompt.
READY = {OpenCode: "ctrl+p"}
EXIT = {Codex: "/quit", Gemini: "/quit", Pi: "/quit", Qwen: "/quit"}


def attach(person, name="w"):
    return Window(person.lab, ["messaging", "attach", name], person.env, person.work)


def wait_for_prompt(agent, window, earlier):
    """Waits until the window shows an earlier turn, and takes a prompt."""

    def is_ready():
        return READY[type(agent)] in window.screen if type(agent) in READY else agent.is_ready(window)

    assert until(lambda: "ENDED" in window.screen or (is_ready() and earlier in window.screen), 60), window.screen
    assert "ENDED" not in window.screen, window.screen


def answer(window, turn, text):
    turn.say(text)
    assert window.shows(text), window.screen


def close(agent, window):
    window.type(EXIT.get(type(agent), "/exit"))
    assert window.shows("Next: continue it with"), window.screen


@every_harness
@pytest.mark.only("claude-code")
def test_the_window_continues_the_conversation_and_a_message_waits_until_it_closes(lab, kind):
    carol, agent = after_init(lab, kind)
    folder, turn = start(carol, agent, prompt="Add the tax.")
    turn.say("Which rate applies?")
    ended(carol)

    window = attach(carol)
    wait_for_prompt(agent, window, "Which rate applies?")
    assert "It starts when you close its window." in carol.run("send", "w", "Now document it.").stderr
    window.type("Use twenty percent.")
    turn = agent.model.next(60)
    assert "Which rate applies?" in turn.text and "Use twenty percent." in turn.new
    answer(window, turn.call(*agent.write(folder / "tax.py", "0.20\n")), "The rate is set.")
    assert not any("Now document it." in turn.text for turn in agent.model.turns)
    close(agent, window)

    turn = agent.model.next(60)
    assert "Now document it." in turn.new and "Use twenty percent." in turn.text and "The rate is set." in turn.text
    turn.call(*agent.write(folder / "TAX.md", "20%\n")).say()
    assert ended(carol)["result"]["exit"] == 0
    assert {"+0.20", "+20%"} <= set(carol.run("diff", "w").stdout.splitlines())
    carol.cli("merge", "w")
    assert sh(carol, "git show HEAD:tax.py HEAD:TAX.md") == "0.20\n20%\n"
    assert carol.cli("uninstall", "--purge", "--yes")["left"] == []


def test_a_running_worker_is_stopped_only_after_a_yes(lab):
    carol, agent = after_init(lab, ClaudeCode)
    folder, turn = start(carol, agent, prompt="Add the tax.")
    turn.call(*agent.write(folder / "tax.py", "0.02\n"))
    assert until(lambda: carol.cli("workers", "show", "w")["worker"].get("conversation"))

    def reply(key):
        window = attach(carol)
        assert window.shows("Continue?") and "Stop w" in window.screen, window.screen
        window.keys(key, "Enter")
        return window

    assert reply("n").shows("ENDED") and carol.cli("workers", "show", "w")["worker"]["state"] == "running"
    window = reply("y")
    wait_for_prompt(agent, window, "Add the tax.")
    assert ended(carol)["result"]["reason"] == "stopped"

    window.type("Use twenty percent.")
    turn = agent.model.next(60).call(*agent.read(folder / "tax.py"))
    answer(window, turn.call(*agent.write(folder / "tax.py", "0.20\n")), "The rate is set.")
    close(agent, window)
    assert sh(carol, f"git show {ended(carol)['branch']}:tax.py") == "0.20\n"


@kinds(ClaudeCode, Codex)
def test_the_window_of_an_offers_worker_keeps_its_permission_mode_and_hidden_home(lab, kind):
    bob = lab.bob
    agent, laptop = offer(lab, kind, "--worktree")
    task = give(laptop, "Add the tax.")
    agent.model.next(60).say("Which rate applies?")
    reaches(laptop, task, "completed")
    (worker,) = workers(lab)
    folder = pathlib.Path(worker["cwd"])
    if kind is ClaudeCode:
        # The person's own windows could read the keys, and run any command.
        agent.use_auto_mode()
        settings = json.loads(agent.settings.read_text())
        settings["permissions"] |= {"allow": ["Read"], "deny": []}
        agent.settings.write_text(json.dumps(settings))

    window = attach(bob, worker["name"])
    # The offer's arguments spare Codex its question about hooks.
    ready = {ClaudeCode: "manual mode on", Codex: Codex.ready}[kind]
    assert window.shows("Which rate applies?", 60) and window.shows(ready), window.screen
    window.type("Use twenty percent.")
    turn = agent.model.next(60)
    if kind is Codex:
        assert probe(agent, turn)[1] == {"folder", "tmp"}
        return

    turn = turn.call(*agent.read(bob.home / ".messaging/identity.json"))
    assert "denied" in turn.new and key_of(bob) not in turn.text
    turn.call(*agent.write(folder / "tax.py", "0.20\n")).start(agent.shell("sh -c 'touch ran'"))
    assert window.shows(agent.question), window.screen
    assert (folder / "tax.py").exists() and not (folder / "ran").exists()


@pytest.mark.parametrize(
    "kind",
    [pytest.param(kind, marks=() if kind is ClaudeCode else pytest.mark.long) for kind in HARNESSES.values()],
    ids=HARNESSES,
)
@pytest.mark.long
def test_the_chosen_model_gets_the_first_run_and_a_follow_up(lab, kind):
    carol, agent = after_init(lab, kind)
    if kind is OpenCode:
        merge(agent.settings, {"provider": {"lab": {"models": {"chosen": {"tool_call": True}}}}})
    if kind is Pi:
        merge(carol.home / ".pi/agent/models.json", {"providers": {"lab": {"models": [{"id": "chosen"}]}}})
    name = "lab/chosen" if kind is OpenCode else "chosen"
    for command in ["spawn", agent.name, "--name", "w", "--model", name, "Work."], ["send", "w", "Go on."]:
        carol.cli(*command)
        turn = agent.model.next(60)
        assert command[-1] in turn.new and turn.body["model"] == "chosen"
        turn.say()
        assert ended(carol)["result"]["exit"] == 0
