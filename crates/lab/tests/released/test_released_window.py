"""A released daemon or hook beside this version never turns a line into a call of the model."""

import pytest

from support.agents import can_wake, install
from support.harnesses import ClaudeCode
from support.lab import BIN
from support.released import RELEASED
from support.window_requests import ask


@pytest.mark.parametrize("part", ["daemon", "hook", "waiter"])
def test_a_request_calls_no_model_and_mail_still_wakes(lab, part):
    bob, released = lab.bob, RELEASED / "c68df36a"
    (agent,) = install(bob, ClaudeCode, flags=("--allow", "--wake"))
    bob.cli("grant", "set", "alice", "--ask", "request", "--yes")
    if part == "daemon":
        bob.programs = released
        bob.configure({"retention": {"transcriptDays": 365}})
    else:
        lines = agent.settings.read_text().splitlines()
        for at, line in enumerate(lines):
            if ('--wait"' in line) == (part == "waiter"):
                lines[at] = line.replace(str(BIN), str(released))
        agent.settings.write_text("\n".join(lines))
        assert str(released) in agent.settings.read_text()

    window = agent.interactive()
    assert can_wake(bob) and lab.alice.knows("bob/mcp")
    ask(lab)
    assert not agent.model.maybe(4), window.screen

    bob.mail("me/mcp", "OWN-WORDS")
    assert "OWN-WORDS" in agent.model.next().text
