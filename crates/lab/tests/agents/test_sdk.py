"""An editor on the Agent SDK is woken and has its prompts listed, and a one-shot script still exits."""

import signal
import subprocess

import pytest

from support.agents import can_wake, idle
from support.approvals import prompts, ran, touch
from support.harnesses import AgentSdk, ClaudeCode
from support.lab import SUPPORT, until


def start(lab, kind, mode="default", agent=None):
    if not agent:
        agent = ClaudeCode(lab.bob)
        agent.setup("--allow", "--wake")
    sdk = AgentSdk.folder() / "node_modules" / AgentSdk.package / "sdk.mjs"
    argv = ["node", SUPPORT / "sdk_app.cjs", sdk, agent.path, kind, mode]
    return agent, subprocess.Popen(argv, env=agent.env, cwd=lab.bob.work, stdout=subprocess.PIPE, text=True)


@pytest.mark.parametrize("mode", ["default", pytest.param("acceptEdits", marks=pytest.mark.long)])
@pytest.mark.long
def test_mail_wakes_an_editor(lab, mode):
    agent, _ = start(lab, "editor", mode)
    agent.model.next(60).say()

    for text in ("first-mail", "second-mail"):
        assert until(lambda: (now := lab.bob.agent())["state"] == "idle" and now["wakes"])
        sent = lab.bob.mail("me/mcp", text)
        turn = agent.model.next()
        assert text in turn.new
        turn.say()
        assert lab.bob.reaches(sent, "read")


@pytest.mark.long
def test_a_closed_windows_mail_goes_to_an_editor_and_not_to_a_script(lab):
    agent = ClaudeCode(lab.bob)
    idle(agent).type("/exit")
    assert until(lambda: lab.bob.agent()["state"] == "kept")
    lab.bob.cli("send", "me/mcp", "waiting-task", "--task")

    _, script = start(lab, "script", agent=agent)
    turn = agent.model.next(60)
    turn.say("the-result")
    assert "waiting-task" not in turn.text and script.communicate(timeout=15)[0] == "the-result\n"

    start(lab, "editor", agent=agent)
    agent.model.next(60).say()
    woken = agent.model.next()
    assert "waiting-task" in woken.new and "You are bob/mcp." in woken.new


@pytest.mark.long
@pytest.mark.parametrize("phase", ["request", "command"])
def test_an_editor_is_woken_after_its_stop_button(lab, phase):
    agent, editor = start(lab, "editor", "acceptEdits")
    turn = agent.model.next(60)
    if phase == "command":
        turn.start(agent.shell("touch begun && tail -f begun"))
        assert until((lab.bob.work / "begun").exists)

    editor.send_signal(signal.SIGUSR2)

    assert can_wake(lab.bob)
    lab.bob.mail("me/mcp", "after-stop")
    assert "after-stop" in agent.model.next().new


def test_an_editors_prompt_is_listed_and_answered(lab):
    agent, _ = start(lab, "editor")
    agent.model.next(60).start(touch(agent, "f-editor"))

    (prompt,) = prompts(lab.bob)
    assert not ran(lab)
    lab.bob.cli("request", "once", prompt["id"], "--yes")
    agent.model.next()
    assert ran(lab) == ["f-editor"]


def test_a_script_decides_its_own_prompts_and_exits_with_mail_waiting(lab):
    agent, script = start(lab, "script")
    turn = agent.model.next(60).call(*touch(agent, "f-script"))
    assert ran(lab) == ["f-script"]
    prompts(lab.bob, 0)

    sent = lab.bob.mail("me/mcp", "late-mail")
    turn.say("the-result")
    # A waiting hook would delay the exit by 30 seconds.
    assert script.communicate(timeout=15)[0] == "the-result\n"
    assert lab.bob.stage(sent) != "read"
