"""The person answers what their agent has written to them, and the agent goes on."""

import pytest

from support.agents import finish, idle
from support.lab import Terminal, until


@pytest.mark.only("claude-code")
def test_a_reply_in_the_chat_me_wakes_the_agent_that_asked(lab, agent):
    window = idle(agent)
    window.type("Clean up.")
    first = agent.model.next()
    finish(agent, first, agent.use(first, "send", to="me", text="Shall I drop the table?"))

    (question,) = lab.bob.cli("chat", "me")["lines"]
    assert Terminal(lab.bob).run(f"messaging send me 'No, keep it.' --reply {question['id'][-4:]}")[0] == 0
    woken = agent.model.next()
    assert "Shall I drop the table?" in woken.new and "No, keep it." in woken.new and "Follow it" in woken.new
    woken.say("Kept.")
    assert until(lambda: "Kept." in lab.bob.run("inbox").stdout)
