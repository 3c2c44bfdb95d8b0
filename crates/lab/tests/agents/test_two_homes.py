"""From nothing to an agent's answer, between two homes, with the real Claude Code and the real `iroh-relay`."""

import re

import pytest

from support.agents import can_wake, install
from support.devices import typed
from support.harnesses import ClaudeCode
from support.lab import until
from support.networks import Internet, Laptop, Router

pytestmark = [pytest.mark.long, pytest.mark.networks]


def agree(window, server):
    assert window.shows("Continue?") and server.url in window.screen, window.screen
    window.type("y")


@pytest.mark.parametrize("lab", [Internet], indirect=True)
def test_ada_invites_bob_asks_his_agent_and_gets_the_answer_on_another_network(lab):
    lab.server.start()
    ada, bob = Laptop("ada", Router(lab)), Laptop("bob", Router(lab))
    with bob.computer.entered():
        (agent,) = install(bob, ClaudeCode, flags=None)
        # The first window starts tmux, and thereby puts Claude Code on this computer.
        joining = typed(bob, "messaging join -")

    inviting = typed(ada, f"messaging invite bob --rendezvous {lab.server.url} >line")
    agree(inviting, lab.server)
    assert inviting.shows("ENDED", 90), inviting.screen
    joining.keys("-l", (ada.work / "line").read_text())
    agree(joining, lab.server)
    assert joining.shows("Keep them for a year? [y/N]", 90), joining.screen
    joining.type("n")
    assert joining.shows("ENDED", 90), joining.screen
    window = agent.interactive()
    assert can_wake(bob, "work") and ada.knows("bob/work"), window.screen

    bob.trust(ada)
    asking = typed(ada, "messaging ask bob/work 'Which port does the shop use?' --wait 10m")
    turn = agent.model.next(60)
    request = re.findall(r"\bid (\w{26})", turn.new)[-1]
    turn = agent.use(turn, "read", id=request)
    assert "Which port does the shop use?" in turn.new

    ada.sleep()
    agent.use(turn, "send", to="ada/cli", replyTo=request, text="The shop uses port 8080.").say()
    assert until(lambda: not bob.is_connected(), 90, 1)
    assert "8080" not in asking.screen

    ada.wake(Router(lab, "symmetric"))
    assert asking.shows("The shop uses port 8080.", 150), asking.screen + window.screen
