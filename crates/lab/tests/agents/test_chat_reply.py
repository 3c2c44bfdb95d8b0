"""The person answers what their agent has written to them, and the agent goes on."""

import pytest

from support.agents import can_wake, finish, idle
from support.browser import Browser
from support.harnesses import ClaudeCode
from support.lab import Terminal, until


@pytest.mark.only("claude-code")
def test_a_reply_in_the_chat_me_wakes_the_agent_that_asked(lab, agent):
    window = idle(agent)
    window.type("Clean up.")
    agent.use(agent.model.next(), "send", to="me", text="Shall I drop the table?").say()
    assert can_wake(lab.bob)

    (question,) = lab.bob.cli("chat", "me")["lines"]
    terminal = Terminal(lab.bob)
    assert f"messaging reply {question['id']}" in " ".join(terminal.run("messaging send me 'Buy milk.'")[1].split())
    assert "on its way to" in terminal.run(f"messaging reply {question['id'][-4:]} 'No, keep it.'")[1]
    woken = agent.model.next()
    assert "Shall I drop the table?" in woken.new and "No, keep it." in woken.new and "Follow it" in woken.new
    assert "milk" not in woken.text
    woken.say("Kept.")
    assert until(lambda: "Kept." in lab.bob.run("inbox").stdout)


@pytest.mark.long
def test_the_phone_replies_to_the_message_that_was_tapped(lab):
    agent = ClaudeCode(lab.bob)
    idle(agent).type("Clean up.")
    first = agent.model.next()
    turn = agent.use(first, "send", to="me", text="Keep the logs?")
    finish(agent, first, agent.use(turn, "send", to="me", text="Drop the table?"))

    lab.bob.cli("web", "start")
    phone = Browser(lab)
    phone.pair(lab.bob)
    phone.tap("Conversations", "link")
    phone.tap("me", "link")
    phone.shows("Drop the table?")
    phone.check("me")
    phone.tap_on_card("Keep the logs?", "Reply")
    phone.shows('Reply to mcp: "Keep the logs?"')
    phone.type("Your reply", "Yes.")
    phone.check("reply")
    phone.run("await page.tap('#yes')")
    woken = agent.model.next()
    assert "Keep the logs?" in woken.new and "Yes." in woken.new and "Drop" not in woken.new
