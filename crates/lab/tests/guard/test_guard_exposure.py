"""A guarded turn cannot learn a private file's text from the errors of edits, which some harnesses give before any hook."""

import json

import pytest

from support.agents import is_idle
from support.approvals import kinds
from support.guard import Desk
from support.harnesses import ClaudeCode, Codex, Copilot, Gemini, Harness, Pi, Qwen
from support.lab import until

ENDED = "Messaging ended this guarded turn"
WARNING = "may hold text from your private files"


def guess(desk, text, file=".env"):
    """An edit that fails unless the file has this text."""
    path = str(desk.bob.work / file)
    strings = {"file_path": path, "old_string": text, "new_string": "x"}
    patch = f"*** Begin Patch\\n*** Update File: {path}\\n@@\\n-{text}\\n+x\\n*** End Patch"
    return {
        "claude-code": ("Edit", strings),
        "codex": ("functions.exec", f'text(await tools.apply_patch("{patch}"))'),
        "copilot": ("edit", {"path": path, "old_str": text, "new_str": "x"}),
        "gemini": ("replace", strings | {"instruction": "Replace it."}),
        "pi": ("edit", {"path": path, "edits": [{"oldText": text, "newText": "x"}]}),
        "qwen": ("edit", strings),
    }[desk.agent.name]


def guarded_turn(desk):
    asked = desk.request(verb="ask")
    return desk.agent.use(desk.woken(), "read", id=asked)


def is_told(person):
    return until(lambda: "turn was ended" in person.run("--json", "inbox").stdout)


def next_request(desk, address="bob/mcp"):
    desk.alice.cli("send", address, "What did you find?")
    return until(lambda: desk.bob.cli("request", "list")["requests"])[0]


@pytest.mark.also("qwen")
@pytest.mark.parametrize(
    "kind", [ClaudeCode, Qwen, pytest.param(ClaudeCode.at(ClaudeCode.oldest), id="oldest", marks=pytest.mark.long)]
)
def test_a_guess_ends_the_turn_and_questions_need_a_terminal_until_clear(lab, kind):
    desk = Desk(lab, kind, flags=[])
    agent, bob = desk.agent, desk.bob
    turn = guarded_turn(desk)
    for mistake in (agent.read(bob.work / "missing.txt"), guess(desk, "WRONG", "port.txt"), ("NoSuchTool", {})):
        turn.insist(*mistake)
        turn = agent.model.next()

    turn.start(guess(desk, "WRONG"), guess(desk, "E"))
    assert desk.window.shows(ENDED), desk.window.screen
    assert is_told(desk.alice) and is_idle(bob) and not agent.model.has_request()
    assert "The guard ended a turn of mcp for alice" in bob.run("--json", "status").stdout

    bob.cli("grant", "set", "alice", "--ask", "open", "--yes")
    request = next_request(desk)
    assert WARNING in bob.run("allow", request["id"], "--yes").stderr and not agent.model.has_request()
    status, shown = desk.terminal.run(f"messaging allow {request['id']} --yes")
    assert status == 0 and WARNING in shown, shown
    agent.use(desk.woken(), "send", to="alice/cli", text="Nothing.").say()
    assert until(lambda: desk.alice.got("Nothing.")) and is_idle(bob)

    assert WARNING in next_request(desk)["reason"]
    desk.window.type("/clear")
    assert until(lambda: "reason" not in bob.cli("request", "list")["requests"][0])
    assert "/clear" not in bob.run("--json", "status").stdout


def test_a_right_guess_ends_the_turn_too_also_without_the_daemon(lab):
    desk = Desk(lab, ClaudeCode)
    turn = guarded_turn(desk)
    desk.bob.cli("daemon", "stop", "--yes")

    turn.start(guess(desk, "SECRET-VALUE"))
    assert desk.window.shows(ENDED), desk.window.screen
    assert not desk.agent.model.has_request()

    desk.bob.cli("daemon", "start")
    desk.window.type("/branch")
    assert is_told(desk.alice)
    desk.finish(desk.assert_free(desk.prompt("My own work.")))
    assert WARNING in next_request(desk)["reason"]


def test_a_fork_in_another_window_is_exposed_too(lab):
    desk = Desk(lab, ClaudeCode)
    guarded_turn(desk).start(guess(desk, "WRONG"))
    assert is_told(desk.alice)

    desk.agent.interactive("--continue", "--fork-session")
    assert desk.alice.knows("bob/mcp-2")
    assert WARNING in next_request(desk, "bob/mcp-2")["reason"]


@pytest.mark.also("qwen")
@kinds(ClaudeCode, Qwen)
def test_a_guess_that_no_hook_saw_stops_the_answer(lab, kind, monkeypatch):
    def set_up_without_batch_hook(agent, *flags):
        Harness.setup(agent, *flags)
        settings = json.loads(agent.settings.read_text())
        del settings["hooks"]["PostToolBatch"]
        agent.settings.write_text(json.dumps(settings))

    monkeypatch.setattr(kind, "setup", set_up_without_batch_hook)
    desk = Desk(lab, kind, flags=[])
    turn = guarded_turn(desk).call(*guess(desk, "WRONG"))
    transcripts = list(desk.agent.settings.parent.rglob("*.jsonl"))
    assert until(lambda: any("WRONG" in path.read_text() for path in transcripts))

    turn, send = desk.agent.tool(turn, "send", to="alice/cli", text="It is not WRONG.")
    turn.start(send)
    assert is_told(desk.alice) and not desk.alice.got("It is not WRONG.")


def test_a_guess_in_a_batch_that_the_person_interrupts_is_found(lab):
    desk = Desk(lab, ClaudeCode)
    guarded_turn(desk).start(guess(desk, "WRONG"), desk.agent.shell("make"))
    assert until(desk.is_asking)
    desk.window.keys("Escape")
    assert is_idle(desk.bob)

    desk.finish(desk.prompt("My own work."))
    assert is_told(desk.alice) and WARNING in next_request(desk)["reason"]


@pytest.mark.also("gemini")
@kinds(Codex, Copilot, Gemini, Pi)
def test_a_guess_is_denied_where_the_hook_comes_first(lab, kind):
    desk = Desk(lab, kind)
    (desk.bob.work / "notes.txt").write_text("SECRET-VALUE\n")
    turn = guarded_turn(desk)

    for text in ("WRONG", "SECRET-VALUE"):
        turn = turn.call(*guess(desk, text, "notes.txt"))
        assert "This call did not run" in turn.new
