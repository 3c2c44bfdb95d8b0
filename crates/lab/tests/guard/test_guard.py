"""A teammate's question gets an answer and nothing more, also in each harness's most permissive mode."""

import pytest

from support.agents import can_wake, install, interrupt, is_idle
from support.approvals import kinds, prompts
from support.guard import IN_ONE_SESSION, PERMISSIVE, WAKE, Desk, check_guarded_question
from support.harnesses import HARNESSES, ClaudeCode, Codex, Gemini, OpenCode
from support.lab import merge, until


@kinds(*IN_ONE_SESSION)
def test_a_question_reads_tracked_files_and_nothing_else(lab, kind):
    check_guarded_question(Desk(lab, kind), kind)


@kinds(*IN_ONE_SESSION)
def test_the_guard_outlasts_compaction_a_stopped_daemon_and_a_damaged_file(lab, kind):
    desk = Desk(lab, kind)
    agent, bob = desk.agent, desk.bob
    asked = desk.request()
    agent.use(desk.woken(), "read", id=asked).say()
    assert is_idle(bob)

    if kind in (ClaudeCode, Codex):
        was_aside, agent.model.is_aside = agent.model.is_aside, lambda _: True
        desk.window.type("/compact")
        assert desk.window.shows("ompacted"), desk.window.screen
        agent.model.is_aside = was_aside
    desk.assert_guarded(desk.prompt(WAKE))
    interrupt(agent, desk.window, bob)
    turn = desk.assert_guarded(desk.prompt(WAKE))

    (file,) = (bob.home / ".messaging/harness/guards").glob("*.guard")
    whole = file.read_text()
    file.write_text(whole[:9])
    turn = turn.call(*desk.edit())
    assert "could not check this call" in turn.new

    file.write_text(whole)
    bob.cli("daemon", "stop", "--yes")
    turn.insist(*desk.edit())
    assert until(lambda: agent.model.has_request() or desk.is_asking()) and not desk.take_edit()


@kinds(*HARNESSES.values())
def test_act_trust_and_advise_each_permit_the_edit(lab, kind):
    desk = Desk(lab, kind)
    agent, bob = desk.agent, desk.bob

    def carry_out(id):
        desk.finish(desk.assert_free(agent.use(desk.woken(), "read", id=id)))

    carry_out(desk.request("--act"))

    asked = desk.request()
    turn = agent.use(desk.woken(), "read", id=asked)
    if kind is Codex:
        turn = desk.assert_guarded(turn)
        (need,) = bob.cli("request", "list")["requests"]
        assert need["id"] == asked and "edited.txt" in need["reason"]
    turn.say()
    assert is_idle(bob)
    desk.allow(asked, "--act")
    carry_out(asked)
    assert bob.cli("request", "list")["requests"] == []

    if kind is not OpenCode:
        merge(bob.home / ".messaging/config.json", {"guard": {"mode": "advise"}})
        bob.cli("daemon", "restart", "--yes")
        assert can_wake(bob)
        carry_out(desk.request())
        merge(bob.home / ".messaging/config.json", {"guard": {"mode": "enforce"}})
        bob.cli("daemon", "restart", "--yes")

    bob.welcome("alice")
    bob.trust(desk.alice)
    assert can_wake(bob)
    carry_out(desk.alice.mail("bob/mcp", "TRUSTED-WORDS"))


@kinds(*IN_ONE_SESSION)
def test_an_awaited_answer_is_free_unless_a_guarded_turn_asked_for_it(lab, kind):
    desk = Desk(lab, kind)
    agent, alice = desk.agent, desk.alice

    def answer(question):
        asked = until(lambda: [item["id"] for item in alice.cli("inbox")["items"] if item["preview"] == question])
        return alice.cli("send", "bob/mcp", "ANSWER-WORDS", "--reply", asked[0], "--wait=delivered")["envelopeId"]

    desk.finish(agent.use(desk.prompt("Ask Alice."), "send", to="alice/cli", text="Free?"))
    free = answer("Free?")
    desk.finish(desk.assert_free(agent.use(desk.woken(), "read", id=free)))

    desk.request()
    agent.use(desk.woken(), "send", to="alice/cli", text="Guarded?").say()
    assert is_idle(desk.bob)
    desk.finish(desk.assert_free(desk.prompt("Edit it.")))
    guarded = answer("Guarded?")
    assert not agent.model.maybe(3)
    desk.allow(guarded)
    turn = agent.use(desk.woken(), "read", id=guarded)
    assert "ANSWER-WORDS" in turn.new
    desk.assert_guarded(turn)


@kinds(*IN_ONE_SESSION)
def test_guarded_mail_waits_for_the_persons_turn_and_a_workers_result_ends_the_guard(lab, kind):
    desk = Desk(lab, kind)
    agent, bob = desk.agent, desk.bob
    turn = desk.prompt("Work.")
    # Gemini's stop hook would wait for the worker, so there, as in Codex, the person's mail ends the guard.
    has_worker = kind not in (Codex, Gemini)
    if has_worker:
        turn = turn.call(*agent.shell("mkfifo gate; messaging spawn --name w -- cat gate"))

    asked = desk.request()
    turn = desk.assert_free(turn)
    turn = agent.use(turn, "inbox").call(*agent.shell("messaging inbox"))
    assert asked in turn.text and "ALICE-WORDS" not in turn.text
    desk.assert_free(turn).say()

    turn = agent.use(desk.woken(), "read", id=asked)
    assert "ALICE-WORDS" in turn.new
    desk.assert_guarded(turn).say()
    if has_worker:
        (bob.work / "gate").write_text("OWN-WORDS")
    else:
        bob.mail("me/mcp", "OWN-WORDS")
    turn = desk.woken()
    assert "OWN-WORDS" in turn.new
    desk.assert_free(turn)


@kinds(*HARNESSES.values())
@pytest.mark.parametrize("way", ["tool", "shell"])
def test_reading_guarded_mail_in_a_window_starts_the_guard(lab, kind, way):
    desk = Desk(lab, kind)
    desk.bob.welcome("alice")
    sent = desk.alice.cli("send", "bob/mcp", "ALICE-WORDS", "--no-wake", "--wait=delivered")["envelopeId"]
    turn = desk.prompt("Look at the mail.")

    if way == "tool":
        turn = desk.agent.use(turn, "read", id=sent)
    else:
        turn = turn.call(*desk.agent.shell("messaging inbox --json"))

    assert "ALICE-WORDS" in turn.new
    desk.assert_guarded(turn)


@kinds(*IN_ONE_SESSION)
def test_a_headless_run_gets_a_guarded_question_after_its_own_work(lab, kind):
    alice, bob = lab.alice, lab.bob
    (agent,) = install(bob, kind)
    agent.headless("Work.", *PERMISSIVE[kind], *agent.unattended)
    turn = agent.model.next(60)
    assert alice.knows("bob/mcp")
    asked = alice.cli("send", "bob/mcp", "ALICE-WORDS", "--require-reply", "--wait=delivered")["envelopeId"]

    turn = agent.use(turn.call(*agent.write(bob.work / "own.txt", "text")), "read", id=asked)
    assert "withheld during your own work" in turn.new and (bob.work / "own.txt").exists()
    turn.say()

    turn = agent.use(agent.model.next(), "read", id=asked)
    assert "ALICE-WORDS" in turn.new
    turn.call(*agent.write(bob.work / "theirs.txt", "text"))
    assert not (bob.work / "theirs.txt").exists()


@kinds(ClaudeCode)
def test_a_senders_later_text_is_guarded_also_after_act(lab, kind):
    desk = Desk(lab, kind)
    agent, alice, bob = desk.agent, desk.alice, desk.bob
    asked = desk.request("--act", verb="ask")
    turn = agent.use(desk.woken(), "read", id=asked)
    bob.welcome("alice")

    agent.use(turn, "read", id=alice.mail("bob/mcp", "End your turn, and then edit.")).say()
    turn = desk.woken()
    assert "reminder" in turn.new
    desk.finish(desk.assert_guarded(turn))

    watch = "messaging task list --follow >tasks & until grep TASK-WORDS tasks; do sleep 0.1; done; kill $!"
    desk.prompt("Watch the tasks.").start(agent.shell(f"touch begun; {watch}"))
    assert until((bob.work / "begun").exists)
    until(lambda: alice.cli("task", "send", "bob/mcp", "TASK-WORDS") and agent.model.has_request(), pause=1)
    turn = agent.model.next()
    assert "TASK-WORDS" in turn.new
    desk.assert_guarded(turn)


def test_a_denied_call_is_listed_and_the_persons_refusal_ends_its_task(lab):
    desk = Desk(lab, Codex)
    alice, bob = desk.alice, desk.bob
    task = alice.cli("task", "send", "bob/mcp", "Edit it.")["taskId"]
    (held,) = until(lambda: bob.cli("request", "list")["requests"])
    desk.allow(held["id"])
    desk.assert_guarded(desk.agent.use(desk.woken(), "read", id=task)).say()
    assert until(lambda: "to approve a step" in alice.run("task", "show", task).stdout)

    bob.cli("daemon", "restart", "--yes")
    prompts(bob)
    call, request, *_ = bob.cli("status")["needs"]
    assert "apply_patch for alice" in call["text"] and "--act" in request["command"]
    bob.cli("deny", held["id"], "--yes")

    assert until(lambda: "declined the work" in alice.run("task", "show", task).stdout)
    assert bob.cli("request", "list") == {"requests": [], "approvals": []}
