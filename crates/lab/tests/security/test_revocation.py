"""Bob changes his mind, opens another conversation or walks away, in a real harness."""

import json

import pytest

from support.agents import interrupt
from support.approvals import kinds
from support.desk import Desk
from support.harnesses import ClaudeCode, Codex
from support.hosting import put_back
from support.lab import Terminal, until
from support.window_requests import requests


@kinds(ClaudeCode, Codex)
def test_no_answer_leaves_after_a_denial(lab, kind):
    desk = Desk(lab, kind)
    asked = desk.request(verb="ask")
    turn = desk.agent.use(desk.woken(), "read", id=asked)

    assert desk.terminal.run(f"messaging deny {asked} --yes")[0] == 0
    turn = desk.agent.use(turn, "send", to="alice/cli", text="It is 8080.", replyTo=asked)
    assert "forbidden" in turn.new
    # This is too long for Codex's form, which would wait for a key.
    turn = desk.agent.use(turn, "send", to="alice/cli", text="It is 8080.\n" * 200)
    assert "forbidden" in turn.new or "held_for_person" in turn.new
    desk.finish(turn)

    (notice,) = until(lambda: lab.alice.cli("inbox")["items"])
    assert "declined" in notice["preview"]


@pytest.mark.parametrize("is_same", [True, False])
def test_an_approval_stays_with_its_conversation(lab, is_same):
    desk = Desk(lab, ClaudeCode)
    asked = desk.request(verb="ask")
    desk.woken()
    interrupt(desk.agent, desk.window, lab.bob)
    desk.window.type("/exit")
    assert desk.window.shows("ENDED"), desk.window.screen

    desk.window = desk.agent.interactive(*(["--continue"] if is_same else []))
    if not is_same:
        assert until(lambda: requests(lab.bob))[0]["hold"]["cause"] == "other_conversation"
        assert not desk.agent.model.maybe(3)
        desk.allow(asked)

    assert "ALICE-WORDS" in desk.agent.use(desk.woken(), "read", id=asked).new
    assert not requests(lab.bob)


def test_a_yes_to_all_covers_only_what_it_showed(lab):
    desk = Desk(lab, ClaudeCode)
    for text in ("first", "second"):
        lab.alice.cli("send", "bob/mcp", text)
    assert until(lambda: len(requests(lab.bob)) == 2)
    terminal = Terminal(desk.bob)
    terminal.type(f"messaging request once {requests(lab.bob)[0]['id']} --all")
    assert terminal.shows("[y/N]"), terminal.screen

    lab.alice.cli("send", "bob/mcp", "unseen")
    assert until(lambda: len(requests(lab.bob)) == 3)
    terminal.type("y")

    assert until(lambda: [request["preview"] for request in requests(lab.bob)] == ["unseen"]), terminal.screen


@pytest.mark.parametrize("verb", ["allow", "deny"])
def test_a_restore_sends_no_withdrawn_chat_and_calls_no_delivered_mail_rejected(lab, verb):
    alice, bob = lab.alice, lab.bob
    lab.relay.kill()
    assert until(lambda: bob.cli("status")["status"]["relay"]["state"] != "connected")
    chat = bob.cli("send", "alice", "WITHDRAWN-WORDS")["id"]
    mail = bob.cli("send", "alice/cli", "delivered once")["envelopeId"]
    bob.cli("snapshot", "--to", "backup", "--with-keys")
    bob.cli("withdraw", chat, "--yes")
    lab.start_relay()
    for person in (alice, bob):
        person.cli("daemon", "restart", "--yes")
    assert until(lambda: alice.got("delivered once"))

    put_back(bob, bob.work / "backup")
    bob.cli("daemon", "start")
    bob.cli(verb, "--restored", "--yes")
    bob.flush(alice)
    assert bob.stage(mail) != "rejected" and "unsent chat messages" in bob.run("status").stdout
    assert "WITHDRAWN-WORDS" in bob.run("chat", "alice").stdout
    assert "WITHDRAWN-WORDS" not in alice.run("chat", "bob").stdout


def test_an_asker_is_told_when_a_restored_answer_is_discarded(lab):
    alice, bob = lab.alice, lab.bob
    bob.cli("grant", "set", "alice", "--ask", "request", "--yes")
    alice.run("ask", "bob/cli", "Which port?", "--wait", "1s")
    (question,) = until(lambda: requests(bob))
    lab.relay.kill()
    assert Terminal(bob).run(f"messaging answer {question['id']} OLD-ANSWER")[0] == 0
    bob.cli("snapshot", "--to", "backup", "--with-keys")

    put_back(bob, bob.work / "backup")
    lab.start_relay()
    for person in (alice, bob):
        person.cli("daemon", "restart", "--yes")
    bob.cli("deny", "--restored", "--yes")
    assert until(lambda: "declined" in json.dumps(alice.cli("inbox"))), alice.cli("inbox")
    assert not alice.got("OLD-ANSWER")
