"""`messaging_why` in the real Claude Code and Codex. Each refusal is tested beside a call that gets the passage."""

import json
import re

import pytest

from support.agents import can_wake, install
from support.approvals import trusted
from support.harnesses import HARNESSES, ClaudeCode, Codex
from support.lab import until
from support.offers import give, offer, workers
from support.why import REASON, PersonsTerminal, make_change, shell

BOTH = pytest.mark.parametrize("kind", [ClaudeCode, Codex], ids=["claude-code", "codex"])
QUESTION = "Why does price.py have no cache?"
PASSAGE = "served stale prices"


def why(agent, turn, place="price.py", question=QUESTION):
    return agent.use(turn, "why", place=place, question=question)


def run_headless(agent, *flags, place="price.py"):
    """Returns the result of the tool in a run of its own."""
    process = agent.headless(QUESTION, *agent.unattended, *flags)
    turn = why(agent, agent.model.next(60), place)
    turn.say()
    assert process.wait(60) == 0, process.output()
    return turn.new


def write_line(agent, turn, folder, name):
    turn.call(*agent.write(folder / f"{name}.py", f"{name}_price = fetch_for_{name}(item)\n")).say(f"{name}-reason")


@BOTH
def test_the_agent_gets_the_passage_no_guess_and_the_call_that_asks_a_colleague(lab, kind):
    desk = make_change(lab, kind)
    agent, bob = desk.agent, lab.bob
    shell(bob, "echo 'rate = by_hand(cache)' >rate.py; git add rate.py; git commit -qm Rate")
    shell(bob, "echo 'tax = floor(x)' >tax.py; git add tax.py; git commit -qm Tax --author 'Alice A <a@example.org>'")
    shell(bob, "git init -q ../other; echo 'other = 1' >../other/other.py")

    turn = desk.prompt(QUESTION)
    assert "messaging_why" in turn.text
    for place in ("price.py", "price.py:1", "HEAD~2"):
        turn = why(agent, turn, place)
        assert all(text in turn.new for text in (REASON, PASSAGE, "Drop the price cache", "messaging-peer-")), turn.new
    turn = why(agent, turn, "rate.py")
    assert "No conversation found" in turn.new and PASSAGE not in turn.new
    turn = why(agent, turn, "../other/other.py")
    assert "no file or commit" in turn.new
    turn = why(agent, turn, ".env:1")
    assert "SECRET-VALUE" not in turn.new
    turn = turn.call(*agent.shell("messaging why price.py:1 --to me"))
    assert "messaging_why" in turn.new

    turn = why(agent, turn, "tax.py", "Why is the tax rounded down?")
    assert lab.alice.cli("status")["needs"] == []
    call = re.search(r"call messaging_send with (\{.*?\})\.", turn.new.replace('\\"', '"').replace("\\\\", "\\"))
    agent.use(turn, "send", **json.loads(call[1]) | {"wait": 1}).say("RETOLD: the cache was stale.")
    assert until(
        lambda: (
            "tax.py:1"
            in lab.alice.run("--json", "status", "--verbose").stdout + lab.alice.run("request", "list").stdout
        )
    )

    assert can_wake(bob)
    status, screen = desk.terminal.run("messaging --json why price.py:1 --full >../why.json")
    saved = (bob.home / "why.json").read_text()
    assert status == 0 and PASSAGE in saved and "RETOLD" not in saved and QUESTION not in saved, screen


@BOTH
@pytest.mark.parametrize("right", ["trusted", "act", "guarded"])
def test_a_colleagues_turn_gets_no_passage_and_an_untrusted_text_outlasts_it(lab, kind, right):
    desk = make_change(lab, kind)
    agent, bob = desk.agent, lab.bob
    if right == "trusted":
        bob.trust(lab.alice)
        request = lab.alice.mail("bob/mcp", "ALICE-WORDS")
    else:
        request = desk.request(*(["--act"] if right == "act" else []))
    turn = why(agent, agent.use(desk.woken(), "read", id=request))
    assert "Refused: saved conversations" in turn.new and PASSAGE not in turn.new, turn.new
    desk.finish(agent.use(turn, "send", to="alice/cli", replyTo=request, text="No."))

    turn = why(agent, desk.prompt(QUESTION))
    assert (PASSAGE in turn.new) == (right == "trusted") and ("/clear" in turn.new) == (right != "trusted"), turn.new
    desk.finish(turn)

    # A new conversation may search, but skips the one with the untrusted text. A resumed one is still refused.
    result = run_headless(agent)
    assert (PASSAGE in result) == (right == "trusted") and ("were not searched" in result) == (right != "trusted"), (
        result
    )
    if right == "guarded" and kind is ClaudeCode:
        conversation = desk.terminal.run("messaging why price.py:1")[1].split("--resume ")[1].split()[0]
        desk.window.type("/exit")
        assert desk.window.shows("ENDED")
        assert "/clear" in run_headless(agent, "--resume", conversation)


@BOTH
def test_a_subagent_a_worker_and_a_window_without_hooks_get_no_passage(lab, kind):
    desk = make_change(lab, kind)
    agent, bob = desk.agent, lab.bob
    turn = desk.prompt(QUESTION)
    if kind is ClaudeCode:
        turn.start(("Agent", {"description": "Help", "prompt": "SUBAGENT-PROMPT"}))
    else:
        turn.start(("collaboration.spawn_agent", {"task_name": "help", "message": "SUBAGENT-PROMPT"}))
    subagent, main = sorted(
        [agent.model.next(), agent.model.next()], key=lambda turn: "SUBAGENT-PROMPT" not in turn.new
    )
    subagent = why(agent, subagent)
    assert "not for subagents" in subagent.new and PASSAGE not in subagent.new
    assert PASSAGE in why(agent, main).new

    bob.cli("spawn", "--harness", agent.name, "--name", "w", QUESTION, "--", *trusted(agent))
    turn = agent.model.next(60)
    assert "You are bob/w" in turn.text and "messaging_why" not in turn.text

    agent.setup("--allow", "--no-hooks")
    result = run_headless(agent)
    assert "cannot tell whose turn" in result and PASSAGE not in result


@BOTH
def test_another_providers_conversation_gets_no_passage(lab, kind):
    agent = make_change(lab, kind).agent
    assert PASSAGE in run_headless(agent)

    if kind is ClaudeCode:
        agent.env = agent.env | {"ANTHROPIC_BASE_URL": agent.model.url.replace("127.0.0.1", "localhost")}
    else:
        text = agent.settings.read_text()
        agent.settings.write_text(
            text.replace('"lab"', '"other"').replace("model_providers.lab", "model_providers.other")
        )
    result = run_headless(agent)
    assert "were not searched" in result and PASSAGE not in result, result


@BOTH
def test_a_worker_is_searched_unless_an_offer_has_started_it(lab, kind):
    agent, laptop = offer(lab, kind, "--worktree")
    bob = lab.bob
    PersonsTerminal(bob)
    give(laptop, "Add the offered price.")
    turn = agent.model.next(60)
    (worker,) = workers(lab)
    write_line(agent, turn, bob.work.joinpath(worker["cwd"]), "offered")
    bob.cli("workers", "wait", worker["name"])
    shell(bob, "echo 'offered_price = fetch_for_offered(item)' >offered.py")

    lead, turn = agent.work()
    spawn = f"messaging spawn --harness {agent.name} --name own 'Add our price.' -- {' '.join(trusted(agent))}"
    if kind is Codex:  # Its sandbox cannot start a worker.
        shell(bob, spawn)
    else:
        turn = turn.call(*agent.shell(spawn + " --permission-mode acceptEdits"))
    turns = [turn] + [agent.model.next(60)]
    turn, own = sorted(turns, key=lambda turn: "You are bob/own" in turn.text)
    write_line(agent, own, bob.work, "own")
    bob.cli("workers", "wait", "own")

    turn = why(agent, turn, "own.py")
    assert "own-reason" in turn.new
    turn = why(agent, turn, "offered.py")
    assert "were not searched" in turn.new and "offered-reason" not in turn.new, turn.new
    lead.kill()


@pytest.mark.long
@pytest.mark.parametrize("kind", HARNESSES.values(), ids=HARNESSES)
def test_only_claude_code_and_codex_hear_of_the_tool(lab, kind):
    (agent,) = install(lab.bob, kind)
    _, turn = agent.work()
    turn = turn.call(*agent.shell("true"))
    assert "Messaging is on" in turn.text and ("messaging_why" in json.dumps(turn.body)) == (
        kind in (ClaudeCode, Codex)
    )


@BOTH
def test_an_older_set_up_gets_the_permission_from_init_and_not_from_a_repair(lab, kind):
    bob = lab.bob
    (agent,) = install(bob, kind, flags=None)
    bob.cli("init", "--yes")
    for path in [agent.settings, *(path for path in bob.home.glob(".messaging/setup/**/*") if path.is_file())]:
        text = re.sub(r',\s*"(mcp__messaging__)?messaging_why"', "", path.read_text())
        path.write_text(re.sub(r"(?m)^(mcp__messaging__)?messaging_why\b.*\n?", "", text))
    assert "messaging_why" not in agent.settings.read_text()

    (bob.home / (".claude.json" if kind is ClaudeCode else ".codex/hooks.json")).write_text("{}")
    assert bob.cli("doctor", "--fix", "--yes") and "messaging_why" not in agent.settings.read_text()
    bob.cli("init", "--yes")
    assert "messaging_why" in agent.settings.read_text()
    bob.cli("uninstall", "--yes")
    assert "messaging_why" not in agent.settings.read_text()
