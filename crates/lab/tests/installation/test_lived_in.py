"""The README's jobs work in a home that a person has used for a while, and in a window that changes."""

import json
import pathlib
import re
import shutil

import pytest

from support.agents import can_wake, install
from support.approvals import kinds
from support.desk import Desk, check_allowed_question
from support.harnesses import ClaudeCode, Codex
from support.lab import merge, until
from support.why import PersonsTerminal, make_change, write_answer
from support.window_requests import LINE, ask

LONG = pytest.mark.long


def live_in(person):
    """Gives a person zsh with a start-up file that prints, a second account, and hooks of their own."""
    home, lab = person.home, person.lab
    person.env["SHELL"] = shutil.which("zsh")
    accounts = re.sub(r"(?m)^(root:.*:).*$", rf"\1{person.env['SHELL']}", pathlib.Path("/etc/passwd").read_text())
    (lab.dir / "passwd").write_text(accounts)
    lab.replace_system_path("/etc/passwd", lab.dir / "passwd")
    (home / ".zshenv").write_text("echo Now using node v22\n")
    (home / ".zshrc").touch()

    merge(home / ".claude-work/.claude.json", {"theme": "dark"})
    own = [{"type": "command", "command": f"echo ran >> {home}/own-hooks"}]
    for file in (".claude/settings.json", ".codex/hooks.json"):
        merge(home / file, {"hooks": {"PreToolUse": [{"matcher": "Bash", "hooks": own}], "Stop": [{"hooks": own}]}})


def conversations(person):
    """The ids of the saved conversations, oldest first."""
    files = [*person.home.glob(".claude/projects/*/*.jsonl"), *person.home.glob(".codex/sessions/*/*/*/*.jsonl")]
    return [
        file.stem[-36:]
        for file in sorted(files, key=lambda file: re.search(r'"timestamp":"[^"]*', file.read_text())[0])
    ]


def clear(desk):
    desk.window.type("/clear")
    assert until(lambda: "Hello." not in desk.window.screen) and not desk.agent.model.maybe(2)
    desk.finish(desk.prompt("SECOND-TOPIC."))


def switch_mode(window, words):
    assert until(lambda: window.keys("BTab") or until(lambda: words in window.screen.lower(), 2)), window.screen


@kinds(ClaudeCode, Codex)
def test_the_readmes_jobs_work_in_a_lived_in_home(lab, kind):
    bob = lab.bob
    live_in(bob)
    desk = make_change(lab, kind)
    agent, window = desk.agent, desk.window
    report = bob.run("doctor").stdout
    assert ".claude-work is not set up" in report and "in mcp, a request shows" in report
    assert ("prints text" in report) == (kind is Codex) and (bob.home / "own-hooks").exists()

    clear(desk)
    check_allowed_question(desk)
    assert can_wake(bob)

    ada = PersonsTerminal(lab.alice)
    ada.start("messaging why price.py:1 'Why no cache?' --to bob/mcp")
    assert window.shows(LINE) and not agent.model.maybe(1), window.screen
    desk.terminal.start("messaging answer")
    assert desk.terminal.shows("refund test"), desk.terminal.screen
    write_answer(desk.terminal, "Refunds got old prices.")
    assert "old prices" in ada.finish()[1] and desk.terminal.finish()[0] == 0

    turn = desk.prompt("Work.")
    bob.mail("me/mcp", "DURING-WORK")
    turn = turn.call(*agent.shell("true"))
    if kind is ClaudeCode:
        turn.insist("EnterWorktree", {"name": "side"})
        turn = agent.model.next()
        assert bob.agent()["folder"].endswith("/side"), turn.new
    else:
        turn.say()
        turn = agent.model.next()
    assert "DURING-WORK" in turn.text
    desk.finish(turn)

    switch_mode(window, "plan mode")
    desk.terminal.start("messaging ask mcp 'What have you changed?'")
    turn = agent.model.next()
    own_question = re.findall(r"\b01[0-9A-Z]{24}\b", turn.new)[-1]
    desk.finish(agent.use(turn, "send", replyTo=own_question, text="The price."))
    assert "The price." in desk.terminal.finish()[1]

    asked = desk.request(verb="ask")
    turn = agent.use(desk.woken(), "read", id=asked)
    turn = turn.call(*agent.read(pathlib.Path(bob.agent()["folder"]) / "port.txt"))
    assert "PORT-8080" in turn.new
    desk.finish(agent.use(turn, "send", replyTo=asked, text="Still 8080."))
    assert until(lambda: lab.alice.got("Still 8080."))

    lab.tmux("kill-session", "-t", window.name)
    assert until(lambda: bob.agent()["state"] == "kept") and bob.agent()["folder"] == str(bob.work)


ASKING_HOOK = "echo '{}'".format(
    json.dumps({"hookSpecificOutput": {"hookEventName": "PreToolUse", "permissionDecision": "ask"}})
)


@pytest.mark.parametrize(
    ("settings", "arguments"),
    [
        ({"permissions": {"ask": ["mcp__messaging"]}}, {}),
        pytest.param(
            {"hooks": {"PreToolUse": [{"hooks": [{"type": "command", "command": ASKING_HOOK}], "matcher": ".*send"}]}},
            {},
            marks=LONG,
        ),
        pytest.param({}, {"files": [{"path": "port.txt"}]}, marks=LONG),
        pytest.param({}, {"ask": True}, marks=LONG),
        ({}, {"to": "alice/cli"}),
    ],
)
def test_plan_mode_keeps_every_other_prompt(lab, settings, arguments):
    merge(lab.bob.work / ".claude/settings.local.json", settings)
    desk = Desk(lab, ClaudeCode, flags=["--permission-mode", "plan"])
    sent = lab.bob.mail("me/mcp", "Well?")
    turn, call = desk.agent.tool(desk.woken(), "send", replyTo=sent, text="Yes.", **arguments)
    turn.start(call)
    assert desk.window.shows(ClaudeCode.question) and not desk.agent.model.maybe(3), desk.window.screen


def test_plan_mode_keeps_the_prompt_of_a_rule_from_the_command_line(lab):
    rules = json.dumps({"permissions": {"ask": ["mcp__messaging__messaging_send"]}})
    desk = Desk(lab, ClaudeCode, flags=["--permission-mode", "plan", "--settings", rules])
    sent = lab.bob.mail("me/mcp", "Well?")
    turn, call = desk.agent.tool(desk.woken(), "send", replyTo=sent, text="Yes.")
    turn.start(call)
    assert desk.window.shows(ClaudeCode.question) and not desk.agent.model.maybe(3), desk.window.screen


@pytest.mark.parametrize(
    ("kind", "flags"),
    [
        (Codex, []),
        pytest.param(Codex, ["--no-daemon"], marks=LONG),
        pytest.param(Codex.at(Codex.oldest), [], marks=LONG, id="oldest"),
    ],
)
def test_the_conversation_that_codex_has_left_gets_no_request(lab, kind, flags):
    desk = Desk(lab, kind, flags=flags)
    clear(desk)
    desk.window.type(f"/resume {conversations(lab.bob)[0]}")
    assert until(lambda: "Hello." in desk.window.screen and "SECOND" not in desk.window.screen), desk.window.screen

    request = ask(lab)
    assert flags or desk.window.shows(LINE), desk.window.screen
    desk.allow(request)
    turn = desk.agent.model.maybe(80)
    assert (flags and not turn) or ("Hello." in turn.text and "SECOND-TOPIC" not in turn.text)


def running(person):
    return sorted(
        one["agent"] for one in person.cli("agents")["agents"] if one["state"] != "kept" and one["agent"] != "cli"
    )


@pytest.mark.parametrize("kind", [ClaudeCode, pytest.param(Codex, marks=LONG)])
def test_a_resumed_conversation_gets_its_address_and_a_new_one_the_plain_name(lab, kind):
    bob = lab.bob
    (agent,) = install(bob, kind, flags=("--allow", "--wake"))

    def talk(window):
        window.type("Hello.")
        agent.model.next().say()
        assert window.shows("Done.")
        return window

    def close(*windows):
        for window in windows:
            window.type("/exit")
        assert until(lambda: not running(bob))

    close(talk(agent.interactive()), talk(agent.interactive()))
    bob.mail("me/mcp", "FOR-FIRST")
    second = agent.interactive("--resume" if kind is ClaudeCode else "resume", conversations(bob)[1])
    assert until(lambda: running(bob) == ["mcp-2"]) and bob.unread("mcp") == 1, bob.run("agents").stdout

    bob.mail("me/mcp-2", "FOR-SECOND")
    turn = agent.use(agent.model.next(), "send", to="me/cli", text="Here.")
    assert "FOR-SECOND" in turn.text and "FOR-FIRST" not in turn.text
    assert until(lambda: bob.got("Here.")).startswith("bob/mcp-2@")
    turn.say()
    assert until(lambda: bob.agent("mcp-2")["state"] == "idle")
    close(second)

    agent.window()
    assert "FOR-FIRST" in agent.model.next(60).text and running(bob) == ["mcp"]


@pytest.mark.parametrize("folder", [".claude-work", "accounts/my work"])
def test_uninstall_leaves_no_account_set_up(lab, folder):
    bob = lab.bob
    (agent,) = install(bob, ClaudeCode)
    agent.setup("--project")
    merge(bob.home / folder / ".claude.json", {"theme": "dark"})
    mentioned = bob.run("init", "--yes", "--no-service", "--no-notify").stdout
    assert ("CLAUDE_CONFIG_DIR=" in mentioned) == folder.startswith(".claude"), mentioned

    bob.env["CLAUDE_CONFIG_DIR"] = str(bob.home / folder)
    agent.setup("--start-daemon")
    del bob.env["CLAUDE_CONFIG_DIR"]
    files = [agent.settings, *(bob.home / folder).glob("*.json")]
    assert all("messaging" in file.read_text() for file in files)
    assert bob.run("doctor").stdout.count("is set up too") == 1

    bob.cli("uninstall", "--yes")
    assert not any(file.exists() and "messaging" in file.read_text() for file in files)
    assert "messaging" in (bob.work / ".claude/settings.json").read_text()


@pytest.mark.parametrize("kind", [ClaudeCode, Codex])
def test_uninstall_cleans_accounts_that_share_files(lab, kind):
    bob = lab.bob
    (agent,) = install(bob, kind, flags=("--start-daemon",))
    if kind is Codex:
        variable, folder = "CODEX_HOME", bob.home / ".codex-work"
        folder.mkdir()
        (folder / "hooks.json").symlink_to(bob.home / ".codex/hooks.json")
    else:
        variable, folder = "CLAUDE_CONFIG_DIR", bob.home / ".claude"
    bob.env[variable] = str(folder)
    agent.setup("--start-daemon")
    del bob.env[variable]

    def files_with_our_server():
        return [file for file in folder.iterdir() if file.is_file() and "--start-daemon" in file.read_text()]

    assert files_with_our_server()
    bob.cli("uninstall", "--yes")
    assert not files_with_our_server()
