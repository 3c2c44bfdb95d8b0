"""`doctor` promises only what a window has shown that it does."""

import pytest

from support.agents import can_wake, install, problems
from support.desk import Desk
from support.harnesses import ClaudeCode, Codex
from support.lab import until
from support.window_requests import FORM, LINE, ask, choose

LONG = pytest.mark.long


def assert_doctor_says(person, words):
    assert until(lambda: words in person.run("doctor").stdout), person.run("doctor").stdout


@pytest.mark.long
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
    desk.allow(request)
    assert request in desk.woken().new


def test_doctor_follows_the_windows_size_and_the_form_warns_about_prompts(lab):
    desk = Desk(lab, ClaudeCode, form=True)
    for rows, words in (("20", "24 rows"), ("24", "and a form")):
        lab.tmux("resize-window", "-t", desk.window.name, "-x", "76", "-y", rows)
        assert_doctor_says(lab.bob, words)

    ask(lab)
    assert desk.window.shows("Answer before you send a prompt:"), desk.window.screen
    choose(desk.window, "Deny")
    assert until(lambda: not lab.bob.cli("request", "list")["requests"])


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
