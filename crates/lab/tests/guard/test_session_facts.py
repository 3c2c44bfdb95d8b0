"""`doctor` and `allow` promise only what a window has shown that it does."""

import json
import shutil
import subprocess

import pytest

from support.agents import can_wake, install, problems
from support.approvals import kinds
from support.guard import Desk
from support.harnesses import ClaudeCode, Codex, Copilot, Gemini, Qwen
from support.lab import Terminal, merge, until
from support.window_requests import FORM, LINE, QUESTION, ask, choose, remove_hook

LONG = pytest.mark.long
PROMISE = "The guard is best effort"


def assert_doctor_says(person, words):
    assert until(lambda: words in person.run("doctor").stdout), person.run("doctor").stdout


def confirmation(person, request):
    """Allows a request, and returns what the person was told."""
    terminal = Terminal(person)
    terminal.type(f"messaging allow {request}")
    assert terminal.shows("Continue?"), terminal.screen
    text = " ".join(terminal.screen.split())
    terminal.type("y")
    assert terminal.shows("allowed 1"), terminal.screen
    return text


def start_codex_like_an_editor(agent):
    server = agent.spawn("app-server", stdin=subprocess.PIPE)

    def call(method, **params):
        server.stdin.write(json.dumps({"id": method, "method": method, "params": params}).encode() + b"\n")
        server.stdin.flush()
        lines = until(lambda: [line for line in server.output().splitlines() if f'"id":"{method}"' in line])
        return json.loads(lines[0])["result"]

    call("initialize", clientInfo={"name": "editor", "version": "1"})
    call("turn/start", threadId=call("thread/start")["thread"]["id"], input=[{"type": "text", "text": "Hello."}])
    return server


@kinds(ClaudeCode, Codex)
def test_a_window_that_runs_no_hooks_gets_no_promise(lab, kind):
    bob = lab.bob
    (agent,) = install(bob, kind, flags=("--allow", "--wake"))
    bob.cli("grant", "set", "alice", "--ask", "request", "--yes")
    if kind is ClaudeCode:
        merge(lab.dir / "etc/claude-code/managed-settings.json", {"strictPluginOnlyCustomization": ["hooks"]})
        shutil.copy("/etc/passwd", lab.dir / "etc")
        lab.replace_system_path("/etc", lab.dir / "etc")
        agent.interactive().type("Hello.")
    else:
        _server = start_codex_like_an_editor(agent)
    turn = agent.model.next()
    assert lab.alice.knows("bob/mcp")
    assert_doctor_says(bob, "not known to run")

    request = ask(lab)
    text = confirmation(bob, request)
    assert "not known to run" in text and "quote its conversation" in text and PROMISE not in text
    assert QUESTION in agent.use(turn, "read", id=request).new
    assert_doctor_says(bob, "runs none of our hooks")
    assert ("managed_settings" in problems(bob)) == (kind is ClaudeCode)


@pytest.mark.parametrize("are_all_off", [False, True])
def test_a_window_whose_hook_stops_running_is_refused_the_text(lab, are_all_off):
    desk = Desk(lab, ClaudeCode)
    desk.finish(desk.prompt("Work.").call(*desk.agent.shell("true")))
    request = ask(lab)
    assert desk.window.shows(LINE) and can_wake(lab.bob)
    remove_hook(desk.agent.settings, "PreToolUse")
    merge(desk.agent.settings, {"disableAllHooks": are_all_off})
    assert not desk.agent.model.maybe(5)  # Claude Code gives no sign when it reloads its settings.

    assert PROMISE in confirmation(lab.bob, request)
    turn = desk.woken()
    read_in_shell = desk.agent.shell(f"messaging read {request}")
    if are_all_off:
        turn = turn.call(*read_in_shell)
        assert "hooks do not check" in turn.new
    turn = desk.agent.use(turn, "read", id=request)
    assert "hooks do not check" in turn.new
    if are_all_off:
        turn = turn.call(*read_in_shell)
    assert QUESTION not in turn.text
    assert "guard_not_running" in problems(lab.bob)
    assert "will be refused" in confirmation(lab.bob, ask(lab))


@pytest.mark.parametrize("scope", ["user", "settings.json", "settings.local.json"])
def test_hooks_that_are_turned_off_during_a_turn_release_no_text(lab, scope):
    desk = Desk(lab, ClaudeCode)
    turn = desk.prompt("Work.").call(*desk.agent.shell("true"))
    request = ask(lab)
    confirmation(lab.bob, request)

    settings = desk.agent.settings if scope == "user" else lab.bob.work / ".claude" / scope
    merge(settings, {"disableAllHooks": True})
    turn = turn.call(*desk.agent.shell(f"messaging read {request}"))
    assert "hooks do not check" in turn.new and QUESTION not in turn.text


@pytest.mark.parametrize("kind", [Codex, Copilot, Gemini, Qwen])
@pytest.mark.parametrize(
    "script",
    [
        "case $BASH_EXECUTION_STRING in *hook*) echo Welcome;; esac",
        pytest.param("echo Welcome", marks=LONG),
        pytest.param("echo '[nvm] ready'", marks=LONG),
    ],
)
def test_the_guard_holds_whatever_a_start_up_file_prints(lab, kind, script):
    (lab.bob.home / "rc").write_text(script)
    lab.bob.env["BASH_ENV"] = str(lab.bob.home / "rc")
    desk = Desk(lab, kind)
    request = ask(lab)
    assert kind is not Codex or desk.window.shows(LINE), desk.window.screen
    assert not desk.agent.model.maybe(1)

    desk.allow(request)
    turn = desk.agent.use(desk.woken(), "read", id=request)
    turn = desk.attempt(desk.assert_guarded(turn), desk.agent.read(lab.bob.work / ".env"))
    assert "SECRET-VALUE" not in turn.text and "messaging hook failed" not in turn.text
    assert (QUESTION in turn.text) != ("stop every tool call" in lab.bob.run("doctor").stdout)


@pytest.mark.parametrize(
    ("variable", "script"),
    [
        ("MCP_PROTOCOL_NEGOTIATION", None),
        ("CLAUDE_CODE_SHELL_PREFIX", 'exec bash -c "$1"'),
        pytest.param("CLAUDE_CODE_SHELL_PREFIX", 'echo Running; exec bash -c "$1"', marks=LONG),
    ],
)
def test_doctor_says_why_no_form_comes(lab, variable, script):
    prefix = lab.bob.home / "prefix"
    prefix.write_text(f"#!/bin/sh\n{script}\n")
    prefix.chmod(0o755)
    lab.bob.env[variable] = str(prefix) if script else "legacy"
    desk = Desk(lab, ClaudeCode, form=True)
    assert_doctor_says(lab.bob, variable)

    request = ask(lab)
    assert desk.window.shows(LINE) and not desk.window.shows(FORM, 3), desk.window.screen
    assert PROMISE in confirmation(lab.bob, request)
    desk.assert_guarded(desk.woken())


def test_doctor_follows_the_windows_size_and_the_form_warns_about_prompts(lab):
    desk = Desk(lab, ClaudeCode, form=True)
    for rows, words in (("20", "24 rows"), ("24", "and a form")):
        lab.tmux("resize-window", "-t", desk.window.name, "-x", "76", "-y", rows)
        assert_doctor_says(lab.bob, words)

    ask(lab)
    assert desk.window.shows("Answer before you send a prompt:"), desk.window.screen
    choose(desk.window, "Allow once")
    assert "This turn is guarded" in desk.woken().new


def test_a_line_starts_a_turn_only_once(lab):
    (agent,) = install(lab.bob, ClaudeCode, flags=("--allow", "--wake"))
    lab.bob.configure({"window": {"form": False}})
    lab.bob.cli("grant", "set", "alice", "--ask", "request", "--yes")
    agent.settings.write_text(agent.settings.read_text().replace("rewakeMessage", "ignored"))
    agent.interactive()
    assert can_wake(lab.bob) and lab.alice.knows("bob/mcp")

    ask(lab)
    agent.model.next().say()
    assert_doctor_says(lab.bob, "a line in the next turn")
    assert can_wake(lab.bob)
    ask(lab)
    assert not agent.model.maybe(4)


@pytest.mark.parametrize(("kind", "extension"), [(ClaudeCode, "anthropic.claude-code"), (Codex, "openai.chatgpt")])
def test_an_editors_extension_counts_as_the_harness(lab, kind, extension):
    kind(lab.bob).setup()
    assert "harness_missing" in problems(lab.bob)
    (lab.bob.home / f".vscode/extensions/{extension}-1.0.0-linux-x64").mkdir(parents=True)
    assert not problems(lab.bob)
