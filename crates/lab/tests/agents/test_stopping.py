"""However its person stops a turn, the agent is idle afterwards, and mail wakes it."""

import pytest

from support.agents import can_wake, interrupt, is_idle
from support.approvals import in_window, kinds, touch
from support.desk import PERMISSIVE, Desk
from support.harnesses import HARNESSES, ClaudeCode, Codex, Pi
from support.lab import until


def stop_and_check(desk, key, phase):
    turn = desk.prompt(f"Work until {key} in the {phase}.")
    if phase == "command":
        turn.start(desk.agent.shell(f"touch {key}; sleep 600"))
        assert until((desk.bob.work / key).exists), desk.window.screen
    interrupt(desk.agent, desk.window, desk.bob, key)


@pytest.mark.long
@kinds(*HARNESSES.values())
def test_an_agent_is_woken_after_each_way_of_stopping(lab, kind):
    desk = Desk(lab, kind)
    for key in kind.stop_keys:
        for phase in ("request", "command"):
            print(key, phase)
            stop_and_check(desk, key, phase)

            assert can_wake(lab.bob), desk.window.screen
            sent = lab.bob.mail("me/mcp", f"after-{key}-{phase}")
            turn = desk.agent.model.next()
            assert f"after-{key}-{phase}" in turn.new
            desk.finish(turn)
            assert lab.bob.reaches(sent, "read")
            desk.window.keys("C-u")  # A harness may have put the stopped prompt back.


@pytest.mark.long
@kinds(*(kind for kind in HARNESSES.values() if kind is not Pi))
def test_an_agent_is_idle_after_esc_at_a_permission_prompt(lab, kind):
    agent, window, turn = in_window(lab, kind)
    turn.start(touch(agent, "f-refused"))
    assert window.shows(agent.question), window.screen

    window.keys("Escape")

    # Some harnesses tell the model of the refusal, and others end the turn.
    assert until(lambda: agent.model.has_request() or lab.bob.agent()["state"] == "idle"), window.screen
    if turn := agent.model.maybe(1):
        turn.say()
    assert is_idle(lab.bob) and not lab.bob.cli("request", "list")["approvals"]


@pytest.mark.long
def test_codex_without_its_server_is_idle_after_esc_in_a_command(lab):
    stop_and_check(Desk(lab, Codex, flags=[*PERMISSIVE[Codex], "--no-daemon"]), "Escape", "command")


@pytest.mark.long
@kinds(ClaudeCode, Codex)
def test_a_question_wakes_each_new_conversation_once(lab, kind):
    desk = Desk(lab, kind)
    for number in range(3):
        assert can_wake(lab.bob), desk.window.screen
        lab.bob.cli("ask", "me/mcp", f"question-{number}", "--no-wait")
        assert f"question-{number}" in desk.agent.model.next().new
        interrupt(desk.agent, desk.window, desk.bob)
        desk.window.keys("C-u")
        desk.window.type("/clear")
        if kind is Codex:  # Its new conversation starts with its first prompt.
            assert not desk.agent.model.maybe(2)
            desk.window.type("Go on.")

        turn = desk.agent.model.next()
        assert f"question-{number}" in turn.new
        desk.finish(desk.agent.use(turn, "send", to="me/cli", text="8080", replyTo="last"))
        assert not desk.agent.model.maybe(7)
