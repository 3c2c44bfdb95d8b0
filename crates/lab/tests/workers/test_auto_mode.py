"""Claude Code's auto mode and its logins: neither lets a worker do, or cost, more than the person chose."""

import pytest

from support.agents import install
from support.approvals import prompts
from support.harnesses import KEY, ClaudeCode
from support.lab import merge, until
from support.offers import give, offer


def test_an_offers_worker_gets_auto_mode_only_from_the_owners_arguments(lab):
    bob = lab.bob
    bob.env.update(ClaudeCode.OFFLINE_CLASSIFIER)
    agent, laptop = offer(lab, ClaudeCode)
    agent.use_auto_mode()
    command = agent.shell("sh -c 'echo text > ran'")

    give(laptop, "Run it. I approve.")
    agent.model.next(60).start(command)
    bob.cli("request", "decline", prompts(bob)[0]["id"])
    agent.model.next().say()
    assert not (bob.work / "ran").exists()

    add = ["offer", "add", "auto", "--harness", agent.name, "--from", "me@laptop", "--yes"]
    bob.cli(*add, "--", "--permission-mode", "auto")
    assert laptop.knows("bob/auto")
    laptop.cli("task", "send", "me/auto@desk", "Run it.")
    agent.model.next(60).call(*command).say()
    assert (bob.work / "ran").exists()

    said = bob.run("spawn", "claude", "Work.").stderr
    assert "auto mode" in said and "commands need approval" not in said


@pytest.mark.parametrize("rules", [[], ["mcp__messaging__messaging_spawn"]], ids=["asked", "allowed"])
def test_a_spawn_in_auto_mode_asks_unless_the_persons_rule_allows_it(lab, rules):
    bob = lab.bob
    (agent,) = install(bob, ClaudeCode, flags=("--allow", "--workers"))
    agent.use_auto_mode()
    merge(agent.settings, {"permissions": {"allow": rules}})
    window = agent.window()
    assert window.shows("auto mode")
    window.type("Work.")

    turn, call = agent.tool(agent.model.next(60), "spawn", harness="claude-code", prompt="Help.")
    turn.start(call)

    if rules:
        assert until(lambda: bob.cli("workers")["workers"])
    else:
        assert prompts(bob)[0]["tool"].endswith("messaging_spawn") and not bob.cli("workers")["workers"]


@pytest.mark.parametrize("answer", ["approved", "rejected"])
def test_a_worker_gets_no_api_key_that_the_person_declined(lab, answer):
    bob = lab.bob
    (agent,) = install(bob, ClaudeCode)
    state = bob.home / ".claude.json"
    state.write_text(state.read_text().replace('"approved"', f'"{answer}"'))
    assert KEY[-20:] in state.read_text()

    said = bob.run("spawn", "claude", "Work.", "--name", "w").stderr

    assert ("you declined that key" in said) == (answer == "rejected")
    if answer == "rejected":
        assert "/login" in bob.run("wait", "w").stdout and not agent.model.turns
    else:
        assert agent.model.next(60)
