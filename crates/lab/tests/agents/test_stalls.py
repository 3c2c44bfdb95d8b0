"""No conversation stalls unseen: approvals, late answers, failed turns, background work and an agent's own questions."""

import html
import re

import pytest

from support.agents import can_wake, init, install, is_idle, open_window, prepare
from support.approvals import in_window, prompts, trusted
from support.harnesses import HARNESSES, ClaudeCode, Codex, Copilot, Gemini, Kimi, OpenCode, Qwen
from support.lab import Terminal, until
from support.players import PORT, Plain


def needs(person):
    return {need["kind"]: need for need in person.cli("status")["needs"]}


def task(person):
    (only,) = person.cli("task", "list", "--all")["tasks"]
    return person.cli("task", "show", only["id"])["task"]


def becomes(person, state, seconds=30):
    return until(lambda: task(person)["status"]["state"] == f"TASK_STATE_{state}", seconds)


def named_id(turn):
    return re.search(r"\(guarded\), id (\w{26})|task (\w{26})", turn.new).group(0)[-26:]


@pytest.mark.parametrize("asker, doer", [(ClaudeCode, Codex), (Codex, ClaudeCode)])
@pytest.mark.long
def test_a_task_and_a_question_each_take_one_approval_and_no_typing(lab, asker, doer):
    alice, bob = lab.alice, lab.bob
    for person, other in ((alice, "bob"), (bob, "alice")):
        person.cli("grant", "set", other, "--ask", "request", "--yes")
    shop, billing = asker(alice), doer(bob)
    init(shop, "shop")
    init(billing, "billing")
    window = open_window(shop, "shop")
    open_window(billing, "billing")
    assert alice.knows("bob/billing")
    terminal = Terminal(bob)

    def approve(kind):
        need = until(lambda: needs(bob).get(kind))
        status, text = terminal.run(f"{need['command']} --yes")
        assert status == 0, text
        return billing.model.next()

    window.type("Rename the field, and have bob/billing adapt.")
    turn = shop.use(shop.model.next(), "send", to="bob/billing", text="Adapt to amount_cents.", ask=True)
    assert "will wake you" in turn.new
    turn.say("I asked, and will tell you.")

    turn = approve("task")
    key = re.search(r'key="(.*?)"', html.unescape(turn.text))[1]
    assert re.search(f'key="{key}">I have read this request. Carry it out', html.unescape(turn.new))
    assert "amount_cents" not in turn.text
    given = named_id(turn)
    turn = billing.use(turn, "read", id=given)
    assert "amount_cents" in turn.new and '"unread":1' not in turn.new.replace("\\", "")
    billing.use(turn, "task_update", taskId=given, state="completed", text="Adapted.").say()

    turn = shop.model.next()
    assert "is now completed" in turn.new and named_id(turn) == given
    turn = shop.use(turn, "read", id=given)
    assert "Adapted." in turn.new
    shop.use(turn, "send", to="bob/billing", text="Which port?").say("I will pass the answer on.")

    turn = approve("message")
    assert "Your person lets you answer it" in turn.new
    asked = named_id(turn)
    billing.use(billing.use(turn, "read", id=asked), "send", replyTo=asked, text=PORT).say()

    turn = shop.model.next()
    turn = shop.use(turn, "read", id=named_id(turn))
    assert PORT in turn.new and '"tasks":1' not in turn.new.replace("\\", "")
    turn.say()
    assert can_wake(alice, "shop") and can_wake(bob, "billing") and needs(alice) == needs(bob) == {}


@pytest.mark.long
def test_a_plain_answer_to_the_persons_message_comes_back(lab, agent):
    bob = lab.bob
    init(agent, "api")
    window = open_window(agent, "api")
    earlier = len(agent.model.turns)
    Plain(agent)
    Terminal(bob).run('messaging send me/api "How is it going?"')
    if isinstance(agent, Gemini):
        window.type("go on")
    assert until(lambda: bob.got("[automatic] Okay.")) == "bob/api@desk"
    assert is_idle(bob, "api") and len(agent.model.turns) == earlier + 1


@pytest.mark.only("claude-code")
def test_a_failed_turn_reaches_the_requester_and_the_person(lab, agent):
    alice, bob = lab.alice, lab.bob
    bob.trust(alice)
    init(agent, "api")
    window = open_window(agent, "api")
    assert alice.knows("bob/api")
    alice.cli("task", "send", "bob/api", "Count the rows.")
    if isinstance(agent, Gemini):
        window.type("go on")
    agent.model.next().call(*agent.shell("echo begun")).refuse()

    assert becomes(alice, "INPUT_REQUIRED", 15), window.screen
    assert "ended in an error" in str(task(alice)) and "credit" not in str(task(alice)).lower()
    assert "credit balance is too low" in needs(bob)["failed"]["text"].lower()
    assert bob.cli("status")["agents"]["api"] == "failed"

    alice.cli("task", "reply", task(alice)["id"], "Try again.")
    if isinstance(agent, Gemini):
        window.type("go on")
    turn = agent.model.next()
    assert "Try again." in turn.new and "failed" not in needs(bob)
    agent.use(turn, "task_update", taskId=task(alice)["id"], state="completed", text="Three.").say()
    assert becomes(alice, "COMPLETED")


def assert_fails(bob, agent):
    def result():
        if turn := agent.model.maybe(0.1):
            turn.refuse()
        return bob.cli("workers", "show", "w")["worker"].get("result")

    assert until(result, 60)["exit"] != 0, result()
    cause = "without an answer" if isinstance(agent, Kimi) else "credit balance is too low"
    assert cause in (result()["stderr"] + result()["output"]).lower(), result()
    assert becomes(bob, "FAILED")


@pytest.mark.parametrize("name", HARNESSES)
@pytest.mark.only("codex")
def test_a_worker_whose_model_fails_has_failed(lab, name):
    (agent,) = install(lab.bob, HARNESSES[name])
    lab.bob.cli("spawn", "--harness", name, "--name", "w", "Work.", "--", *trusted(agent))
    assert_fails(lab.bob, agent)


@pytest.mark.also("kimi")
@pytest.mark.parametrize("kind", [OpenCode, Kimi, Gemini, Copilot, Qwen])
@pytest.mark.long
def test_an_acp_worker_whose_model_fails_has_failed(lab, kind):
    agent = prepare(lab, kind)
    how = ["--", "kimi", "acp"] if kind is Kimi else ["--harness", agent.name]
    lab.bob.cli("spawn", "--acp", "--name", "w", "Work.", *how)
    assert_fails(lab.bob, agent)


@pytest.mark.long
def test_the_result_of_a_background_command_reaches_its_task(lab):
    agent, bob = ClaudeCode(lab.bob), lab.bob
    init(agent, "api")
    agent.interactive("--allowedTools", "Bash", cwd=bob.home / "api")
    assert can_wake(bob, "api")
    bob.cli("task", "send", "me/api", "Run the tests.")
    command = {"command": "until [ -e done ]; do sleep 0.2; done", "run_in_background": True}
    agent.model.next().call("Bash", command).say("They are running.")
    assert becomes(bob, "WORKING") and until(lambda: "They are running." in str(task(bob)["status"]))

    (bob.home / "api/done").touch()
    Plain(agent).answer = lambda turn: turn.say("All 3 pass.")
    assert becomes(bob, "INPUT_REQUIRED") and "All 3 pass." in str(task(bob)["status"])


def test_claude_codes_question_and_plan_are_answered_from_outside(lab):
    bob = lab.bob
    agent, _, turn = in_window(lab, ClaudeCode)
    options = [{"label": label, "description": "A database"} for label in ("SQLite", "Postgres")]
    question = {"question": "Which database?", "header": "Database", "multiSelect": False, "options": options}
    turn.start(("AskUserQuestion", {"questions": [question]}))
    (prompt,) = prompts(bob)
    assert needs(bob)["permit"]["text"] == "Which database? 1. SQLite 2. Postgres"
    assert bob.run("request", "once", prompt["id"], "--yes").returncode != 0
    bob.cli("request", "once", prompt["id"], "--answer", "2")
    turn = agent.model.next()
    assert re.search(r"Which database\?\W+Postgres", turn.new), turn.new

    if "EnterPlanMode" not in turn.tools:
        turn = turn.call("ToolSearch", {"query": "select:EnterPlanMode,ExitPlanMode"})
    turn.call("EnterPlanMode").start(("ExitPlanMode", {}))
    bob.cli("request", "decline", prompts(bob)[0]["id"], "Add tests.")
    turn = agent.model.next()
    assert "Add tests." in turn.new
    turn.start(("ExitPlanMode", {}))
    bob.cli("request", "once", prompts(bob)[0]["id"], "--yes")
    assert "approved" in agent.model.next().new
