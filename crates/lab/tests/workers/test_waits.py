"""A wait for a worker does not hide its permission prompt, and a lead can hand a conflict back."""

import pathlib

import pytest

from support.agents import install
from support.approvals import as_worker, prompts, ran, touch
from support.harnesses import ClaudeCode, Codex
from support.lab import Terminal, until
from support.worktrees import git


def test_a_wait_in_a_terminal_asks_and_yes_does_not_answer(lab):
    bob = lab.bob
    (agent,) = install(bob, ClaudeCode)
    as_worker(lab, agent).start(touch(agent, "f-denied"))
    terminal = Terminal(bob)
    terminal.keys("-l", "messaging wait w --yes\n")
    assert terminal.shows("Continue?") and "touch f-denied" in terminal.screen and ran(lab) == []

    bob.cli("request", "decline", prompts(bob)[0]["id"])
    assert terminal.shows("answered elsewhere")
    agent.model.next().start(touch(agent, "f-allowed"))
    assert until(lambda: "Continue?" in terminal.screen.partition("touch f-allowed")[2])
    terminal.keys("-l", "y\n")
    agent.model.next().say("Touched it.")
    assert terminal.shows("Touched it.") and ran(lab) == ["f-allowed"]


@pytest.mark.parametrize("way", ["shell", "tool"])
@pytest.mark.long
def test_a_leads_wait_returns_once_for_each_prompt(lab, way):
    bob = lab.bob
    lead, worker = install(bob, ClaudeCode, Codex, flags=("--allow", "--workers"))
    lead.headless("Lead.", *lead.unattended, "mcp__messaging__messaging_workers")
    turn = lead.model.next(60).call(*lead.shell(f"messaging spawn codex --name w Work. -- {worker.unattended[0]}"))

    def wait(turn, seconds):
        if way == "tool":
            return lead.use(turn, "workers", action="wait", wait=seconds)
        return turn.call(*lead.shell(f"messaging wait w --timeout {seconds}"))

    for name in "f-one", "f-two":
        worker.model.next(60).start(touch(worker, name))
        (prompt,) = prompts(bob)
        turn = wait(turn, 50)
        assert f"touch {name}" in turn.new and "messaging allow w" in turn.new and "timed out" not in turn.new
        if way == "shell":
            turn = wait(turn, 1)
            assert "timed out" in turn.new
        bob.cli("request", "once", prompt["id"], "--yes")


@pytest.mark.parametrize("arguments", ["", "--model sonnet"])
@pytest.mark.long
def test_a_leads_resolve_continues_the_worker_unless_it_had_arguments(lab, arguments):
    bob = lab.bob
    (agent,) = install(bob, ClaudeCode)
    git(bob, "commit", "--allow-empty", "-m", "Start")
    git(bob, "config", "user.name", "Lab")
    git(bob, "config", "user.email", "lab@example.org")
    script = f"""messaging spawn claude --worktree --name w --wait {arguments} Work.
        echo mine > a; git add a; git commit -qm mine; messaging merge w --resolve 2>&1; messaging wait w"""
    bob.cli("spawn", "--name", "lead", "--", "sh", "-c", script)
    turn = agent.model.next(60)
    folder = pathlib.Path(bob.cli("workers", "show", "w")["worker"]["cwd"])
    turn.call(*agent.write(folder / "a", "theirs\n")).say("Written.")

    if not arguments:
        turn = agent.model.next(60)
        assert "remove every conflict marker: a." in turn.new
        turn.say("Resolved.")
    output = bob.cli("workers", "wait", "lead")["workers"][0]["result"]["output"]
    assert ("spawn --resume w" if arguments else "continued w") in output and "Make your work" not in output
