"""The programs of each released commit work with today's daemon. `.ci/run released` builds them."""

import os
import pathlib

import pytest

from harnesses import ClaudeCode
from lab import until
from test_workers import install

RELEASED = pathlib.Path(os.environ["MESSAGING_RELEASED"])


@pytest.mark.parametrize("commit", ["22670d1", "797eb4b6", "f5648666"])
def test_released_clients_work_with_this_daemon(lab, commit):
    bob, programs = lab.bob, RELEASED / commit
    bob.env["PATH"] = f"{programs}:{bob.env['PATH']}"
    bob.wrapper = ("sh", "-c", 'shift; exec messaging "$@"', "sh")
    assert bob.cli("version")["version"] != bob.cli("status")["status"]["version"]
    for command in ("inbox", "agents", "notices", "request list", "contact list", "task list", "team list", "sent"):
        bob.cli(*command.split())

    (agent,) = install(bob, ClaudeCode, flags=())
    assert str(programs) in agent.settings.read_text()
    agent.headless("Work.", "--allowedTools", "Bash,mcp__messaging")
    turn = agent.model.next(60)
    lab.alice.mail("bob/mcp", "from-today")
    turn = agent.use(turn, "inbox")
    assert "from-today" in turn.text
    agent.use(turn, "send", to="alice/cli", text="from-then").say()
    assert until(lambda: lab.alice.got("from-then"))
