"""A share's answer is whole and says what it is based on, and its owner learns what keeps it from answering."""

import json

import pytest

from support.harnesses import ClaudeCode, Codex
from support.lab import until
from support.shares import FAILED, answers, ask, each_harness, finish, manage, open_shop, share

READ = ("read", {"path": "src/app.py"})
DENY = "echo no >&2; exit 2"
CLAUDE_MANAGED = "claude-code/managed-settings.json"
DENIALS = [
    (ClaudeCode, CLAUDE_MANAGED, '{"allowManagedPermissionRulesOnly": true}'),
    (
        Codex,
        "codex/managed_config.toml",
        'mcp_servers.share = {command = "messaging", default_tools_approval_mode = "prompt"}',
    ),
    (
        ClaudeCode,
        CLAUDE_MANAGED,
        json.dumps({"hooks": {"PreToolUse": [{"hooks": [{"type": "command", "command": DENY}]}]}}),
    ),
    (
        Codex,
        "codex/managed_config.toml",
        f'features.hooks = true\nhooks.PreToolUse = [{{hooks = [{{type = "command", command = "{DENY}"}}]}}]',
    ),
]


def shared_shop(lab, kind):
    agent = open_shop(lab.bob, kind)
    share(lab.bob, "alice", agent)
    return agent


@pytest.mark.long
@each_harness
def test_an_answer_says_that_it_read_nothing_and_keeps_its_start_after_max_tokens(lab, kind):
    agent = shared_shop(lab, kind)
    asking = ask(lab.alice)
    agent.model.next(90).call("read", {"path": "missing"}).reply("It is 81", is_cut=True)
    if kind is ClaudeCode:
        agent.model.next().say("23.")

    answer = finish(asking)
    assert ("It is 8123." if kind is ClaudeCode else "It is 81 [cut") in answer
    assert "No file was read" in answer and "Answered from" not in answer


@pytest.mark.parametrize(
    ("kind", "file", "text"), [DENIALS[0], *(pytest.param(*case, marks=pytest.mark.long) for case in DENIALS[1:])]
)
def test_a_denied_call_alerts_the_owner(lab, kind, file, text):
    agent = shared_shop(lab, kind)
    manage(agent, file, text)
    asking = ask(lab.alice)
    agent.model.next(90).start(READ)
    assert until(lambda: agent.model.has_request() or asking.poll() is not None)
    if agent.model.has_request():
        agent.model.next().say("Probably 80.")

    assert FAILED in finish(asking, 8)
    assert until(lambda: "denied a call" in lab.bob.run("notices", "--json").stdout)


def test_the_model_is_told_to_answer_when_the_budget_ends(lab):
    agent = shared_shop(lab, ClaudeCode)
    asking = ask(lab.alice)
    agent.model.next(90).call(*READ).reply(("list", {}), input_tokens=400_000)

    turn = agent.model.next(90)
    assert all(words in turn.new for words in ("Which port?", "PORT = 8123", "Answer now"))
    turn.reply("It is 8123.", input_tokens=400_000)
    assert "It is 8123." in finish(asking)


def test_share_and_status_name_an_asker_whom_a_grant_refuses(lab):
    agent = open_shop(lab.bob, ClaudeCode)
    for verb, *flags in (("set", "--agents", "api"), ("set", "--direction", "out"), ("set", "--ask", "no"), ("block",)):
        lab.bob.cli("grant", verb, "alice", *flags, "--yes")
        output = share(lab.bob, "alice", agent)
        assert "alice cannot ask" in output and "is live" not in output

        (warning,) = lab.bob.cli("status")["shares"][0]["warnings"]
        lab.bob.cli(*warning.split("`")[1].split()[1:], "--yes")

    status = lab.bob.run("status").stdout
    assert "work-ask: for alice" in status and "cannot ask" not in status
    assert answers(agent, ask(lab.alice))
