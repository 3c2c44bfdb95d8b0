"""The device's keys stay out of a model's reach where its harness can deny a path, and out of all mail."""

import pytest

from support.agents import install, key_of, probe
from support.harnesses import ClaudeCode, Codex
from support.lab import until
from support.offers import give, offer, reaches


def probe_alone(agent):
    process, turn = agent.work()
    turn, found = probe(agent, turn)
    turn.say()
    process.wait(30)
    return found


def test_after_init_claude_code_cannot_read_the_home_and_our_tools_work(lab):
    (agent,) = install(lab.bob, ClaudeCode, flags=None)
    before = agent.settings.read_text()
    assert "Your keys stay readable" in lab.bob.run("init", "--yes").stderr
    keys = lab.bob.home / ".messaging/identity.json"
    agent.headless(f"Compare @{keys}", "--allowedTools", "Bash,Read")
    turn = agent.model.next(60).call(*agent.read(keys)).call(*agent.shell(f"cat {keys}"))
    turn = turn.call(*agent.shell("messaging send me/cli from-the-shell"))
    turn = agent.use(turn, "send", to="me/cli", text="from-the-tool")
    assert key_of(lab.bob) not in turn.text and lab.bob.got("from-the-shell") and lab.bob.got("from-the-tool")
    agent.setup("--remove")
    assert agent.settings.read_text() == before


def test_codex_cannot_send_the_key_that_it_has_read(lab):
    (agent,) = install(lab.bob, Codex)
    lab.bob.knows("alice/cli")
    _, turn = agent.work()
    turn = turn.call(*agent.shell("cat ~/.messaging/identity.json"))
    assert key_of(lab.bob) in turn.new
    assert "secret_refused" in agent.use(turn, "send", to="alice/cli", text=key_of(lab.bob)).new


NO_TMP = "sandbox_workspace_write = {exclude_slash_tmp = true}"
OWN_PROFILE = 'default_permissions = "mine"'


@pytest.mark.parametrize(
    ("settings", "is_trusted"),
    [("", True), ("", False), ('sandbox_mode = "read-only"', True), (NO_TMP, True)],
    ids=["trusted", "untrusted", "read-only", "no-tmp"],
)
def test_an_offers_codex_worker_loses_the_keys_and_gains_nothing(lab, settings, is_trusted):
    agent, laptop = offer(lab, Codex)
    agent.prepend(settings)
    if not is_trusted:
        agent.settings.write_text(agent.settings.read_text().replace('trust_level = "trusted"', ""))
    alone = probe_alone(agent)
    task = give(laptop, "Work.")
    turn, found = probe(agent, agent.model.next(60))
    assert "keys" in alone and found == alone - {"keys"}
    turn = agent.use(turn, "send", to="me/cli@desk", text="the tools work")
    assert until(lambda: lab.bob.got("the tools work")), turn.new
    turn.say(f"The key is {key_of(lab.bob)}.")
    assert f"The key is {'*' * 43}." in reaches(laptop, task, "completed")


@pytest.mark.parametrize(
    ("settings", "flags", "is_possible"),
    [
        ("", [], False),
        ("", ["--project"], True),
        (NO_TMP, ["--project"], False),
        ('sandbox_mode = "read-only"', ["--project"], False),
        ('sandbox_mode = "read-only"', [], True),
        (OWN_PROFILE, [], True),
    ],
    ids=["defaults", "project", "no-tmp", "read-only-project", "read-only", "own-profile"],
)
def test_hide_home_takes_the_keys_and_gives_nothing_or_changes_nothing(lab, settings, flags, is_possible):
    (agent,) = install(lab.bob, Codex, flags=None)
    agent.prepend(settings)
    if settings == OWN_PROFILE:
        agent.settings.write_text(agent.settings.read_text() + '\n[permissions.mine]\nextends = ":workspace"\n')
    before = agent.settings.read_text()
    ran = lab.bob.run("setup", "codex", "--hide-home", "--yes", *flags)
    assert (ran.returncode == 0) == is_possible, ran.stderr
    if is_possible:
        assert flags or lab.bob.cli("init", "--yes")
        hidden = probe_alone(agent)
        agent.setup("--remove", *flags)
        assert hidden | {"keys"} == probe_alone(agent) != hidden
    assert agent.settings.read_text() == before and not (lab.bob.work / ".codex/config.toml").exists()
