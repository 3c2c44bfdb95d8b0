"""An MCP server that stays open through an upgrade gives out no guarded text."""

import json

import pytest

from support.agents import install, problems
from support.harnesses import ClaudeCode
from support.lab import BIN, until
from support.released import RELEASED


@pytest.mark.parametrize("commit", ["7eabbb7f", "2d18ae39", "c68df36a", "37716577", "99c3fbd2"])
def test_an_old_server_gets_no_guarded_text_and_doctor_names_it(lab, commit):
    bob = lab.bob
    (agent,) = install(bob, ClaudeCode)
    program = bob.home / "bin/messaging-mcp"
    program.symlink_to(RELEASED / commit / "messaging-mcp")
    state = bob.home / ".claude.json"
    settings = json.loads(state.read_text())
    settings["mcpServers"]["messaging"]["command"] = str(program)
    state.write_text(json.dumps(settings))
    bob.cli("config", "set", "retention.transcriptDays", "365")
    bob.programs = RELEASED / commit
    bob.cli("daemon", "restart", "--yes")
    bob.programs = BIN
    _, turn = agent.work()
    bob.mail("me/mcp", "OWN-WORDS")
    turn = agent.use(turn, "inbox", unread=False)
    assert "OWN-WORDS" in turn.new and "server_outdated" in problems(bob)

    sent = lab.alice.mail("bob/mcp", "ALICE-WORDS")
    turn = agent.use(agent.use(turn, "inbox"), "read", id=sent)

    assert "old server still runs" in turn.new and "ALICE-WORDS" not in turn.text

    program.unlink()
    program.symlink_to(BIN / "messaging-mcp")
    bob.cli("daemon", "restart", "--yes")
    assert until(lambda: "server_outdated" not in problems(bob))
    assert "withheld during your own work" in agent.use(turn, "read", id=sent).new
