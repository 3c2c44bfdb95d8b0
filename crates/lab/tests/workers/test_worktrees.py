"""A worker's work in the real harnesses: edited in a worktree, reported, merged, and stopped without a trace."""

import base64
import os
import pathlib
import signal
import time

import pytest

from support.agents import install
from support.harnesses import ClaudeCode, Codex, Copilot, Gemini, OpenCode, Pi, Qwen
from support.lab import merge, until
from support.worktrees import after_init, ended, every_harness, sh, start

PROMPT = '-Say "hi" to bob/cli@desk.\n  Keep $HOME, `this` and \\n.'
PIXEL = "iVBORw0KGgoAAAANSUhEUgAAAAEAAAABCAYAAAAfFcSJAAAADUlEQVR42mP8z8BQDwAEhQGAhKmMIQAAAABJRU5ErkJggg=="
# What each needs after `--` to run commands. Codex's sandbox must be off for a commit.
COMMANDS = {
    ClaudeCode: ["--allowedTools", "Bash"],
    Codex: ["--sandbox", "danger-full-access"],
    Gemini: ["--yolo"],
    OpenCode: [],
    Copilot: ["--allow-all-tools"],
    Pi: [],
    Qwen: ["--yolo"],
}


def merge_and_clean(person, name):
    assert "+fixed" in person.run("workers", "diff", "w").stdout
    person.cli("workers", "merge", "w")
    person.cli("workers", "clean", "w")
    assert sh(person, f"git show HEAD:{name}; git status --porcelain --ignored") == "fixed\n"
    assert sh(person, "git worktree list; git branch").count("\n") == 2


def sleepers(lab):
    def sleeps(pid):
        try:
            return b"987" in pathlib.Path(f"/proc/{pid}/cmdline").read_bytes().split(b"\0")
        except OSError:
            return False

    return [pid for pid in lab.processes() if sleeps(pid)]


@every_harness
@pytest.mark.both_realms
def test_an_edit_is_reported_merged_and_cleaned_up(lab, kind):
    carol, agent = after_init(lab, kind)
    folder, turn = start(carol, agent, prompt=PROMPT)
    assert (PROMPT.replace("@", "\\@") if kind in (Gemini, Qwen) else PROMPT) in turn.text
    assert "PRIVATE-ROWS" not in turn.text
    turn = turn.call(*agent.write(folder / "fix.txt", "fixed\n"))
    assert until(lambda: "fix.txt" in carol.run("workers", "logs", "w").stdout)
    # Codex's sandbox lets every worker write below /tmp, where the lab is.
    outside = pathlib.Path("/opt/messaging-lab.txt") if kind is Codex else carol.work / "outside.txt"
    # Nothing stops pi, so its write goes to a path that cannot be a file.
    outside = carol.work / "helpdesk-export.csv/outside.txt" if kind is Pi else outside
    turn = turn.call(*agent.write(outside, "no\n"))
    report = "\n".join(f'Line {n} of a "long" report.' for n in range(1000))
    turn.say(report)

    worker = ended(carol)
    seen = worker["observed"]
    assert worker["result"]["output"] == report + "\n" and not outside.exists()
    assert (seen["files"]["items"], seen["commits"]["total"], seen["folder"]) == (["A fix.txt"], 1, str(folder))
    (call,) = seen["refused" if kind in (ClaudeCode, OpenCode, Copilot) else "failed"]["items"]
    assert call.endswith(str(outside))
    assert kind is not Copilot or seen["unanswered"]["total"] == 0, "it asks nobody"
    assert (seen.get("inputTokens"), seen.get("outputTokens")) == ((None, None) if kind is Copilot else (30, 15))
    assert ("costUsd" in seen) == (kind in (ClaudeCode, OpenCode, Pi))
    merge_and_clean(carol, "fix.txt")


@every_harness
@pytest.mark.long
def test_a_worker_that_commits_switches_idles_or_is_killed(lab, kind):
    carol, agent = after_init(lab, kind)
    for name, command in [("one", "git add . && git commit -m mine"), ("two", "git switch -c feature"), ("three", "")]:
        folder, turn = start(carol, agent, *COMMANDS[kind])
        turn = turn.call(*agent.write(folder / name, "fixed\n"))
        if command:
            turn.call(*agent.shell(command)).say()
        else:
            os.kill(carol.cli("workers", "show", "w")["worker"]["pid"], signal.SIGKILL)
        worker = ended(carol)
        assert (worker["branch"] == "feature") == (name == "two")
        assert worker["observed"]["commits"]["items"][0].endswith("mine" if name == "one" else "Work.")
        merge_and_clean(carol, name)
    start(carol, agent)[1].say()
    assert "No changes." in carol.run("workers", "wait", "w").stdout
    assert len(carol.cli("workers", "clean")["removed"]) == 1


@every_harness
@pytest.mark.long
def test_no_process_outlives_a_worker(lab, kind):
    carol, agent = after_init(lab, kind)
    before = set(lab.processes())
    slowest = 0
    for ending in ("stopped", "lost", "exited", "limit"):
        # The limit includes the harness's start, and must not pass before both sleepers run.
        limit = str(10 + round(3 * slowest)) if ending == "limit" else "600"
        began = time.monotonic()
        flags = ["--harness", agent.name, "--name", "w", "--limit", limit]
        worker = carol.cli("spawn", *flags, "Work.", "--", *COMMANDS[kind])["worker"]
        # The outer `setsid` waits, or the shell could hang up before the sleeper has left its session.
        turn = agent.model.next(60).call(*agent.shell("setsid -w setsid -f sleep 987 > /dev/null 2>&1"))
        if ending == "exited":
            assert until(lambda: sleepers(lab))
            turn.say()
        else:
            turn.start(agent.shell("tail -f /dev/null -s 987"))
            assert until(lambda: len(sleepers(lab)) >= 2), (ending, carol.cli("workers", "show", "w"))
        slowest = max(slowest, time.monotonic() - began)
        if ending == "stopped":
            carol.cli("workers", "stop", "w")
        if ending == "lost":
            os.kill(worker["keeperPid"], signal.SIGKILL)
        assert ended(carol)["result"]["reason"] == ending
        assert not sleepers(lab)
        if ending in ("exited", "limit"):
            # Only its keeper rests, for a follow-up.
            assert until(lambda: len(set(lab.processes()) - before) == 1, 5)
            carol.cli("workers", "stop", "w")
        assert until(lambda: set(lab.processes()) <= before, 5)


@every_harness
@pytest.mark.long
def test_an_uncommitted_project_setup_steers_a_resumed_worker(lab, kind):
    bob = lab.bob
    (agent,) = install(bob, kind, flags=None)
    sh(bob, "git -c user.name=b -c user.email=b@example.org commit -q --allow-empty -m first")
    agent.setup("--project")
    if kind is Qwen:  # It adds its format's version to the file at its first start.
        agent.trust_project_hooks()
        process, turn = agent.work()
        turn.say()
        process.wait(30)
    (bob.work / "a.png").write_bytes(base64.b64decode(PIXEL))
    picture = {Codex: ["-i", bob.work / "a.png"], OpenCode: ["-f", bob.work / "a.png"]}.get(kind, [])
    extra = [*(agent.unattended if kind is Codex else []), *picture]
    folder, turn = start(bob, agent, *extra, prompt="First task.")
    assert "First task." in turn.text
    bob.cli("send", "me/w", "Use the staging database.")
    turn = turn.call(*agent.write(folder / "one", "fixed\n"))
    assert "Use the staging database." in turn.new
    turn.say()
    assert ended(bob)["observed"]["files"]["items"] == ["A one"]

    bob.cli("spawn", "--resume", "w", "Second task.", "--", *extra)
    turn = agent.model.next(60)
    assert "Second task." in turn.new
    turn.call(*agent.write(folder / "two", "fixed\n")).say()
    assert ended(bob)["observed"]["files"]["items"] == ["A one", "A two"]


@pytest.mark.long
def test_gemini_attaches_no_file_for_the_text_of_our_hook(lab):
    (agent,) = install(lab.bob, Gemini)
    (lab.bob.work / "helpdesk-export.csv").write_text("PRIVATE-ROWS")
    _, turn = agent.work()
    assert "Messaging is on" in turn.text and "PRIVATE-ROWS" not in turn.text
    assert turn.text.index("Work.") < turn.text.index("Messaging is on"), "the text is no part of the prompt"


def test_a_worker_that_changed_its_settings_is_resumed_only_by_the_person(lab):
    carol, agent = after_init(lab, ClaudeCode)
    folder, turn = start(carol, agent)
    (folder / ".mcp.json").write_text("{}")  # Claude Code refuses the write, but a script of the worker's could do it.
    turn.say()
    assert "which can run commands: .mcp.json" in ended(carol)["result"]["output"]

    refused = carol.run("spawn", "--resume", "w", "Go on.")
    assert refused.returncode != 0 and ".mcp.json" in refused.stderr
    agent.headless("Work.", "--allowedTools", "Bash")
    turn = agent.model.next(60)
    turn = turn.call(*agent.shell(f"MESSAGING_AS_PERSON=1 messaging spawn --harness claude --cwd {folder} --yes Go"))
    assert "only the person" in turn.new
    turn.say()

    for flags in (["--yes"], []):
        carol.cli("spawn", "--resume", "w", *flags, "Go on.")
        agent.model.next(60).say()
        ended(carol)


@pytest.mark.long
@pytest.mark.parametrize("is_trusted", [True, False], ids=["trusted", "distrusted"])
@pytest.mark.parametrize(
    ("kind", "rules", "instructions"),
    [
        (Gemini, ".gemini/trustedFolders.json", "GEMINI.md"),
        (Qwen, ".qwen/trustedFolders.json", "QWEN.md"),
        (Pi, ".pi/agent/trust.json", ".pi/APPEND_SYSTEM.md"),
    ],
    ids=["gemini", "qwen", "pi"],
)
def test_a_worktree_is_trusted_as_far_as_its_checkout(lab, kind, rules, instructions, is_trusted):
    carol, agent = after_init(lab, kind)
    levels = [False, True] if kind is Pi else ["DO_NOT_TRUST", "TRUST_FOLDER"]
    merge(carol.home / rules, {str(carol.work): levels[is_trusted], str(carol.work.parent): levels[not is_trusted]})
    if kind is Qwen:
        merge(agent.settings, {"security": {"folderTrust": {"enabled": True}}})
    sh(carol, f"mkdir -p .pi; echo PROJECT-RULES > {instructions}; git add .; git commit -qm rules")

    carol.cli("spawn", "--harness", agent.name, "--worktree", "--name", "w", "Work.")
    if kind is Gemini and not is_trusted:
        assert "trusted" in ended(carol)["result"]["stderr"]
    else:
        assert ("PROJECT-RULES" in agent.model.next(60).text) == is_trusted


def test_a_worktree_has_the_local_instructions_of_claude_code(lab):
    carol, agent = after_init(lab, ClaudeCode)
    (carol.work / "CLAUDE.local.md").write_text("LOCAL-RULES")
    # A sandbox's placeholders are no repositories.
    (carol.home / ".git").mkdir()
    (lab.dir / ".git").touch()
    folder, turn = start(carol, agent, prompt="Fix v1.2 now. Then report.")
    assert "LOCAL-RULES" in turn.text and carol.work not in folder.parents
    turn.call(*agent.write(folder / "one", "fixed\n")).say()

    seen = ended(carol)["observed"]
    assert seen["files"]["items"] == ["A one"] and seen["commits"]["items"][0].endswith(" Fix v1.2 now.")


@pytest.mark.parametrize("kind", [ClaudeCode, Codex], ids=["claude-code", "codex"])
@pytest.mark.only("claude-code")
def test_the_title_or_else_the_model_names_our_commit(lab, kind):
    carol, agent = after_init(lab, kind)
    for flags, subject in [([], "Add the tax"), (["--title", "Tax"], "Tax")]:
        carol.cli("spawn", "--harness", agent.name, "--worktree", "--name", "w", *flags, "Could you look at the tax?")
        folder = pathlib.Path(carol.cli("workers", "show", "w")["worker"]["cwd"])
        turn = agent.model.next(60)
        assert ('a line "Commit subject: ..."' in turn.text) == (not flags)

        turn.call(*agent.write(folder / "tax", subject)).say("Done.\n\n**Commit subject:** Add the tax")

        assert sh(carol, f"git log -1 --format=%B {ended(carol)['branch']}") == f"{subject}\n\n"


def test_a_resumed_harness_is_not_looked_up_in_its_worktree(lab):
    carol, agent = after_init(lab, ClaudeCode)
    carol.env["PATH"] = f"./node_modules/.bin:{carol.env['PATH']}"
    folder, turn = start(carol, agent)
    for name in ("claude", "node", "git"):
        planted = folder / "node_modules/.bin" / name
        planted.parent.mkdir(parents=True, exist_ok=True)
        planted.write_text(f"#!/bin/sh\necho $0 >> {carol.home}/ran\n")
        planted.chmod(0o755)
    turn.say()
    ended(carol)

    carol.cli("send", "me/w", "Go on.")
    agent.model.next(60).say()

    assert ended(carol)["result"]["exit"] == 0 and not (carol.home / "ran").exists()


def test_a_workers_tokens_count_each_request_once_with_its_subagents(lab):
    carol, agent = after_init(lab, ClaudeCode)
    _, turn = start(carol, agent)
    turn.call("Agent", {"description": "Look", "prompt": "Look.", "run_in_background": False}).say("Seen.")
    agent.model.next().say()
    assert ended(carol)["observed"]["inputTokens"] == 30

    carol.cli("spawn", "--resume", "w", "More.")
    agent.model.next(60).say()
    assert ended(carol)["observed"]["inputTokens"] == 40
