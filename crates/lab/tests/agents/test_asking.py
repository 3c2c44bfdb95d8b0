"""A typed `ask` or `reply` waits for a slow agent, and says why."""

import pytest

from support.desk import Desk
from support.harnesses import ClaudeCode
from support.lab import Terminal, until
from support.window_requests import requests


def answer(desk, request, text):
    turn = desk.agent.use(desk.woken(), "read", id=request)
    desk.finish(desk.agent.use(turn, "send", to="alice/cli", replyTo=request, text=text))


def test_a_typed_question_and_its_follow_up_wait_and_a_script_does_not(lab):
    desk = Desk(lab, ClaudeCode)
    terminal = Terminal(lab.alice)
    earlier_work = desk.prompt("Work.")

    def allowed_follow_up():
        (follow_up,) = until(lambda: requests(lab.bob))
        desk.allow(follow_up["id"])
        return follow_up["id"]

    terminal.type("messaging ask bob/mcp 'Which port?'")
    assert terminal.shows("after Ctrl-C"), terminal.screen
    request = until(lambda: requests(lab.bob))[0]["id"]
    desk.allow(request)
    assert terminal.shows("the agent is busy"), terminal.screen
    earlier_work.say()
    answer(desk, request, "8080")
    assert terminal.shows("bob/mcp answers:") and request not in terminal.screen, terminal.screen

    terminal.type("messaging reply 'And in tests?'; echo status $?")
    answer(desk, allowed_follow_up(), "9090")
    assert terminal.shows("status 0") and "9090" in terminal.screen, terminal.screen

    terminal.type("sh -c 'messaging reply Why; echo script $?'")
    assert terminal.shows("script 0"), terminal.screen
    answer(desk, allowed_follow_up(), "Because.")
    assert until(lambda: "Because." in lab.alice.run("status").stdout)
    terminal.type("messaging reply Stale")
    assert terminal.shows("not to the new one from bob/mcp"), terminal.screen
    lab.alice.cli("read", "last")
    assert "Because." not in lab.alice.run("status").stdout


def test_an_agent_is_promised_a_wake_only_for_a_question(lab):
    desk = Desk(lab, ClaudeCode)
    turn = desk.agent.use(desk.prompt("Tell me."), "send", to="me/cli", text="Done.")
    assert "will wake you" not in turn.new and "not asked to answer" in turn.new
    turn = desk.agent.use(turn, "send", to="me/cli", text="More?", wait=1)
    assert "will wake you" in turn.new


def test_an_agent_learns_how_to_ask_a_follow_up(lab):
    desk = Desk(lab, ClaudeCode)
    desk.finish(desk.agent.use(desk.prompt("Ask."), "send", to="alice/cli", text="Why?", wait=1))
    (question,) = until(lambda: lab.alice.cli("inbox")["items"])
    reply = lab.alice.cli("send", "bob/mcp", "Because.", "--reply", question["id"])["envelopeId"]

    turn = desk.agent.use(desk.agent.use(desk.woken(), "read", id=reply), "send", replyTo=reply, text="And?")
    assert "send it again with replyTo and wait" in turn.new


@pytest.mark.both_realms
def test_a_colleague_is_still_online_after_a_restart(lab):
    Desk(lab, ClaudeCode)
    assert until(lambda: lab.alice.expects("bob/mcp") == "next_prompt")
    lab.alice.cli("daemon", "restart")
    # The next heartbeat is a minute away.
    assert until(lambda: lab.alice.expects("bob/mcp") == "next_prompt", 20)
