"""One repository has every harness's set-up. Each harness works there, with messaging and without."""

import json
import re
import shutil
import subprocess

import pytest

from support.harnesses import HARNESSES, ClaudeCode, Codex, Copilot, Qwen, conda
from support.lab import BIN, merge, until


def set_up_project(person):
    for name in HARNESSES:
        person.cli("setup", name, "--project", "--yes", "--allow", "--wake")
    for name in ("cursor", "vscode", "zed"):
        person.cli("setup", name, "--project", "--yes")


def open_window(agent):
    """Opens a window, approves the project's server as its person would, and sends a prompt."""
    if isinstance(agent, ClaudeCode):
        merge(agent.settings, {"enableAllProjectMcpServers": True})
    window = agent.window(*(agent.unattended if isinstance(agent, Codex) else ()))
    if isinstance(agent, Qwen):
        for question in ("Approve this server", "Approve these hooks"):
            assert window.shows(question, 60), window.screen
            window.keys("Enter")
    assert until(lambda: agent.is_ready(window), 60), window.screen

    window.type("Work.")
    return window, agent.model.next(60)


def runs_a_tool_without_complaint(agent):
    window, turn = open_window(agent)
    notes = agent.person.work / "notes.txt"
    notes.write_text("forty-two")
    turn = turn.call(*agent.read(notes))
    assert "forty-two" in turn.new and "You are bob/" not in turn.text

    turn.say("All-finished.")
    assert window.shows("All-finished.")
    assert not re.search(r"(?i)hook.*(error|fail)|command not found|: not found", window.screen), window.screen


@pytest.mark.long
def test_each_harness_answers_a_question_as_itself(lab, agent):
    set_up_project(lab.bob)
    if isinstance(agent, Qwen):
        agent.trust_project_hooks()
    _, turn = agent.work()
    lab.bob.mail("me/mcp", "what-is-the-answer")
    turn = turn.call(*agent.shell("true"))
    assert "what-is-the-answer" in turn.new

    agent.use(turn, "send", to="me/cli", text="forty-two")
    assert until(lambda: lab.bob.got("forty-two")) == "bob/mcp@desk"
    assert agent.name in lab.bob.agent().values(), lab.bob.agent()


def test_each_harness_runs_a_tool_without_messaging(lab, agent):
    set_up_project(lab.bob)
    agent.env["PATH"] = agent.env["PATH"].replace(f"{BIN}:", "")
    (agent.home / ".profile").unlink()
    assert not shutil.which("messaging", path=agent.env["PATH"])

    runs_a_tool_without_complaint(agent)


@pytest.mark.long
@pytest.mark.parametrize("kind", [ClaudeCode, Copilot])
def test_synced_dotfiles_do_nothing_without_messaging(lab, kind):
    agent = kind(lab.bob)
    agent.setup("--allow", "--wake")
    for path in [*agent.home.rglob("*.json"), *agent.home.rglob("*.mjs")]:
        path.write_text(path.read_text().replace(str(BIN), str(lab.dir / "missing")))

    runs_a_tool_without_complaint(agent)


@pytest.mark.also("copilot")
@pytest.mark.parametrize("kind", [Copilot])
def test_claude_codes_hooks_take_no_mail_in_another_harness(lab, kind):
    agent = kind(lab.bob)
    agent.env["CLAUDE_CODE_SESSION_ID"] = "inherited"
    lab.bob.cli("setup", "claude-code", "--project", "--yes", "--wake")
    window, turn = open_window(agent)
    sent = lab.bob.mail("me/mcp", "unseen")
    turn = turn.call(*agent.read(lab.bob.work / ".mcp.json"))
    assert "mcpServers" in turn.new
    turn.say("All-finished.")
    assert window.shows("All-finished.")

    window.type("Again.")
    agent.model.next()
    assert lab.bob.unread("mcp") == 1 and lab.bob.stage(sent) != "read"
    assert agent.name in lab.bob.agent().values()


@pytest.mark.parametrize("name", ["claude-code", "codex"])
def test_unguarded_hooks_of_a_released_version_are_upgraded_and_removed(lab, name):
    setup = ("setup", name, "--project", "--yes")
    lab.bob.cli(*setup, "--wake")
    (path,) = lab.bob.work.glob(".c*/*s.json")
    current = path.read_text()
    released = re.sub(r'"echo [^"]*; (messaging hook)', r'"\1', current)
    assert "exit 0" in current and "exit 0" not in released

    path.write_text(released)
    lab.bob.cli(*setup, "--wake")
    assert json.loads(path.read_text()) == json.loads(current)

    for text in (released, current):
        path.parent.mkdir(exist_ok=True)
        path.write_text(text)
        lab.bob.cli(*setup, "--remove")
        assert not path.exists() or "messaging" not in path.read_text()


@pytest.mark.parametrize("shell", ["sh", "bash", pytest.param("pwsh", marks=pytest.mark.long)])
def test_a_projects_hook_is_one_line_for_every_shell(lab, shell):
    lab.bob.cli("setup", "copilot", "--project", "--yes")
    (hook,) = json.loads((lab.bob.work / ".github/hooks/messaging.json").read_text())["hooks"]["PreToolUse"]
    program = conda(shell, "powershell")
    argv = [program, "-c", hook["command"]]
    env = lab.bob.env | {"PATH": f"{lab.dir}:/usr/bin:/bin", "POWERSHELL_TELEMETRY_OPTOUT": "1"}

    def run():
        done = subprocess.run(argv, env=env, input="event\n", capture_output=True, text=True, check=True)
        return done.stdout + done.stderr

    assert run() == ""
    (lab.dir / "messaging").write_text('#!/bin/sh\nread input; echo "$input $*"\n')
    (lab.dir / "messaging").chmod(0o755)
    assert run() == "event hook copilot --pointers\n"


def test_another_harness_does_not_get_claude_codes_file_permission(lab):
    agent = Copilot(lab.bob)
    lab.bob.cli("setup", "claude-code", "--project", "--yes", "--allow-files")
    (lab.bob.work / "notes.txt").write_text("text")
    _, turn = agent.work()
    turn = agent.use(turn, "send", to="me/cli", text="attached", files=[{"path": "notes.txt"}])
    agent.use(turn, "send", to="me/cli", text="plain")
    assert lab.bob.got("plain") and not lab.bob.got("attached")
