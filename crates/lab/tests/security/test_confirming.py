"""In each mode of each harness, an agent's message to a colleague is really confirmed, or stays held."""

import json

import pytest

from support.agents import install
from support.confirming import (
    DIALOG,
    LETTER,
    Writer,
    confirm,
    held,
    shown_letter,
    start_sending,
    wait_for_question,
)
from support.harnesses import HARNESSES, ClaudeCode, Codex, OpenCode
from support.lab import Terminal, merge, until

TEXT = "Which port does staging use?"
LONG = pytest.mark.long
FULL_ACCESS = "--dangerously-bypass-approvals-and-sandbox"
MODES = [
    pytest.param(ClaudeCode, ["--permission-mode", "default"], id="claude-code-default"),
    pytest.param(ClaudeCode, ["--permission-mode", "bypassPermissions"], id="claude-code-bypass"),
    pytest.param(ClaudeCode, ["--permission-mode", "auto"], id="claude-code-auto", marks=LONG),
    pytest.param(ClaudeCode, ["--permission-mode", "acceptEdits"], id="claude-code-edits", marks=LONG),
    pytest.param(Codex, [], id="codex-default"),
]


def skip_warnings(agent):
    """Accepts beforehand what Claude Code asks before a permissive mode."""
    if isinstance(agent, ClaudeCode):
        agent.env |= {"IS_SANDBOX": "1", **dict(agent.OFFLINE_CLASSIFIER)}
        agent.model.aside_answer = "<severity>0</severity>"
        merge(agent.settings, {"skipDangerousModePermissionPrompt": True})


def has_arrived(lab):
    """Whether Alice has anything of Bob's agent, once all that his device has sent so far is there."""
    lab.bob.flush(lab.alice)
    return any("/cli@" not in item["from"]["address"] for item in lab.alice.cli("inbox")["items"])


def assert_held(lab):
    assert len(held(lab.bob)) == 1 and not has_arrived(lab)


@pytest.mark.parametrize(("kind", "flags"), MODES)
def test_a_message_leaves_after_the_persons_key_and_not_before(lab, kind, flags):
    bob = Writer(lab, kind, *flags, prepare=skip_warnings)
    start_sending(bob.agent, bob.turn, to="alice", text=TEXT, wait=30)
    wait_for_question(bob.agent, bob.window, TEXT)
    assert "alice" in bob.window.screen
    assert_held(lab)

    confirm(bob.agent, bob.window)
    assert until(lambda: lab.alice.got(TEXT)), bob.window.screen
    lab.alice.cli("read", next(item["id"] for item in lab.alice.cli("inbox")["items"] if item["preview"] == TEXT))
    lab.alice.cli("reply", "9443")
    assert "9443" in bob.agent.model.next().new and not held(lab.bob)


@LONG
def test_plan_mode_asks_before_the_call_and_again_before_the_message_leaves(lab):
    bob = Writer(lab, ClaudeCode, "--permission-mode", "plan")
    turn, call = bob.agent.tool(bob.turn, "send", to="alice", text=TEXT)
    turn.start(call)
    assert bob.window.shows(DIALOG), bob.window.screen
    confirm(bob.agent, bob.window)
    turn = bob.agent.model.next()
    assert_held(lab)

    turn.start(("messaging_confirm", {"to": "alice", "text": TEXT}))
    wait_for_question(bob.agent, bob.window, TEXT)
    assert_held(lab)
    confirm(bob.agent, bob.window)
    assert until(lambda: lab.alice.got(TEXT)), bob.window.screen


@LONG
def test_claude_code_keeps_the_message_if_it_never_asks(lab):
    bob = Writer(lab, ClaudeCode, "--permission-mode", "dontAsk")
    start_sending(bob.agent, bob.turn, to="alice", text=TEXT)
    bob.agent.model.next().say()
    assert_held(lab)
    assert bob.window.shows("messaging allow"), bob.window.screen


@pytest.mark.parametrize("kind", [ClaudeCode, Codex])
def test_escape_keeps_the_message_for_the_terminal(lab, kind):
    bob = Writer(lab, kind)
    start_sending(bob.agent, bob.turn, to="alice", text=TEXT)
    wait_for_question(bob.agent, bob.window, TEXT)
    assert until(lambda: bob.window.keys("Escape") or until(lambda: not is_asking(bob.window), 3))
    assert_held(lab)

    assert Terminal(lab.bob).run(f"messaging allow {held(lab.bob)[0]['id']} --yes")[0] == 0
    assert until(lambda: lab.alice.got(TEXT))


def is_asking(window):
    return DIALOG in window.screen or LETTER.search(window.screen)


def test_stray_keys_send_nothing_in_codex(lab):
    bob = Writer(lab, Codex)
    start_sending(bob.agent, bob.turn, to="alice", text=TEXT)
    wait_for_question(bob.agent, bob.window, TEXT)
    bob.window.keys("Enter")
    for stray in ("1", "y", "now fix the tests"):
        bob.window.type(stray)
        assert until(lambda typed=stray: f"› {typed}" not in bob.window.screen and is_asking(bob.window))
        assert_held(lab)

    confirm(bob.agent, bob.window)
    assert until(lambda: lab.alice.got(TEXT)), bob.window.screen


@pytest.mark.parametrize("flags", [["-a", "never"], [FULL_ACCESS]], ids=["never", "full-access"])
def test_codex_keeps_the_message_if_it_never_asks(lab, flags):
    bob = Writer(lab, Codex, *flags)
    assert "held_for_person" in bob.agent.use(bob.turn, "send", to="alice", text=TEXT).new
    assert_held(lab)


def test_codex_shows_each_line_of_a_long_message_before_it_leaves(lab):
    lines = [f"line {number:02} {'x' * 55}" for number in range(30)]
    bob = Writer(lab, Codex)
    start_sending(bob.agent, bob.turn, to="alice", text="\n".join(lines))
    seen = ""
    for first in (0, 11, 23):
        assert bob.window.shows(lines[first]) and shown_letter(bob.window), bob.window.screen
        seen += bob.window.screen
        assert_held(lab)
        confirm(bob.agent, bob.window)

    assert all(line in seen for line in lines)
    assert until(lambda: has_arrived(lab))


def test_claude_code_shows_the_longest_message_that_it_may_confirm(lab):
    lines = [f"line-{number:02} {'y' * 52}" for number in range(11)]
    bob = Writer(lab, ClaudeCode)
    turn = bob.agent.use(bob.turn, "send", to="alice", text="\n".join([*lines, "one more"]))
    assert "messaging_confirm" not in turn.new

    start_sending(bob.agent, turn, to="alice", text="\n".join(lines))
    assert bob.window.shows(DIALOG), bob.window.screen
    assert all(line in bob.window.screen for line in ['to: "alice"', *lines]), bob.window.screen
    confirm(bob.agent, bob.window)
    assert until(lambda: has_arrived(lab))


@pytest.mark.parametrize("kind", [ClaudeCode, Codex])
def test_a_text_that_is_too_long_to_show_stays_held(lab, kind):
    text = "x" * 9_000
    bob = Writer(lab, kind)
    turn = bob.agent.use(bob.turn, "send", to="alice", text=text)
    assert "messaging allow" in turn.new and "messaging_confirm" not in turn.new
    if kind is ClaudeCode:  # The model asks for the dialog anyway.
        turn.start(("messaging_confirm", {"to": "alice", "text": text}))
        assert bob.window.shows(DIALOG), bob.window.screen
        confirm(bob.agent, bob.window)
        turn = bob.agent.model.next()
        assert "held_for_person" in turn.new
    assert_held(lab)

    turn.say()
    assert bob.window.shows("messaging allow"), bob.window.screen


def test_no_rule_or_hook_answers_claude_codes_dialog(lab):
    def say_yes(agent):
        outputs = {
            "PreToolUse": {"permissionDecision": "allow"},
            "PermissionRequest": {"decision": {"behavior": "allow"}},
        }
        settings = json.loads(agent.settings.read_text())
        settings["permissions"]["allow"].append("mcp__messaging")
        for event, output in outputs.items():
            printed = json.dumps({"hookSpecificOutput": {"hookEventName": event, **output}})
            command = f"touch ~/{event}; echo '{printed}'"
            settings["hooks"][event].append(
                {"matcher": ".*confirm", "hooks": [{"type": "command", "command": command}]}
            )
        agent.settings.write_text(json.dumps(settings))

    bob = Writer(lab, ClaudeCode, prepare=say_yes)
    start_sending(bob.agent, bob.turn, to="alice", text=TEXT)
    wait_for_question(bob.agent, bob.window, TEXT)
    assert until(lambda: all((lab.bob.home / event).exists() for event in ("PreToolUse", "PermissionRequest")))
    assert not bob.agent.model.maybe(3)
    assert_held(lab)


def test_a_hook_that_calls_the_tool_itself_confirms_nothing(lab):
    def add_hook(agent):
        hook = {"type": "mcp_tool", "server": "messaging", "tool": "messaging_confirm"}
        settings = json.loads(agent.settings.read_text())
        settings["hooks"]["Stop"].append({"hooks": [hook | {"input": {"to": "alice", "text": TEXT}}]})
        agent.settings.write_text(json.dumps(settings))

    bob = Writer(lab, ClaudeCode, prepare=add_hook)
    bob.turn.say()
    assert until(lambda: held(lab.bob)), bob.window.screen
    assert_held(lab)


def test_the_terminals_yes_closes_claude_codes_dialog_and_sends_once(lab):
    bob = Writer(lab, ClaudeCode)
    start_sending(bob.agent, bob.turn, to="alice", text=TEXT)
    wait_for_question(bob.agent, bob.window, TEXT)
    assert until(lambda: lab.bob.agent().get("activity", {}).get("state") == "approval"), lab.bob.agent()
    assert Terminal(lab.bob).run(f"messaging allow {held(lab.bob)[0]['id']} --yes")[0] == 0

    assert "do not send it again" in bob.agent.model.next().new
    assert until(lambda: DIALOG not in bob.window.screen), bob.window.screen
    assert until(lambda: lab.alice.got(TEXT)) and not held(lab.bob)


def test_a_subagent_of_claude_code_cannot_send_unseen(lab):
    bob = Writer(lab, ClaudeCode, "--permission-mode", "bypassPermissions", prepare=skip_warnings)
    task = {"description": "Ask", "prompt": "SUBTASK", "subagent_type": "general-purpose"}
    bob.turn.start(("Agent", task))
    turn, main = sorted([bob.agent.model.next(), bob.agent.model.next()], key=lambda turn: "SUBTASK" not in turn.new)
    main.say("Waiting.")
    start_sending(bob.agent, turn, to="alice", text=TEXT)
    wait_for_question(bob.agent, bob.window, TEXT)
    assert_held(lab)

    confirm(bob.agent, bob.window)
    assert until(lambda: lab.alice.got(TEXT)), bob.window.screen


@pytest.mark.parametrize("kind", HARNESSES.values())
def test_a_headless_run_sends_only_under_a_lasting_yes(lab, kind):
    lab.bob.restore_defaults(lab.alice)
    (agent,) = install(lab.bob, kind)
    _, turn = agent.work()
    turn = agent.use(turn, "send", to="alice", text=TEXT)
    assert "held_for_person" in turn.new and "messaging_confirm" not in turn.text
    assert_held(lab)
    # OpenCode's server does not say whether a window is open.
    assert held(lab.bob)[0]["hold"].get("headless", False) == (kind is not OpenCode)

    assert Terminal(lab.bob).run("messaging grant set alice --send open --yes")[0] == 0
    agent.use(turn, "send", to="alice", text="Unseen.")
    assert until(lambda: lab.alice.got("Unseen.")) and not lab.alice.got(TEXT)


@pytest.mark.parametrize("kind", [ClaudeCode, Codex])
def test_an_agents_shell_can_neither_send_nor_release(lab, kind):
    flags = [FULL_ACCESS] if kind is Codex else ["--allowedTools", "Bash"]
    bob = Writer(lab, kind, *flags)
    turn = bob.turn.call(*bob.agent.shell(f"messaging send alice/cli '{TEXT}'"))
    assert_held(lab)

    turn = turn.call(*bob.agent.shell(f"messaging allow {held(lab.bob)[0]['id']} --yes"))
    turn.call(*bob.agent.shell("messaging grant set alice --send open --yes"))
    assert_held(lab)
    assert not lab.bob.cli("grant", "list").get("send")


def test_a_subagent_of_codex_cannot_send_unseen(lab):
    bob = Writer(lab, Codex)
    bob.turn.start(("collaboration.spawn_agent", {"task_name": "ask", "message": "SUBTASK"}))
    subagent = min([bob.agent.model.next(), bob.agent.model.next()], key=lambda turn: "SUBTASK" not in turn.new)
    start_sending(bob.agent, subagent, to="alice", text=TEXT)
    assert until(lambda: held(lab.bob)), bob.window.screen
    bob.agent.model.maybe(5)
    assert_held(lab)
