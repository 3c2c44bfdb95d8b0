"""Workers in the real harnesses: spawning, steering, waiting at a stop, resuming."""

import html
import os
import re

import pytest

from support.agents import install, is_opencode_2, times
from support.harnesses import HARNESSES, ClaudeCode, Codex, Gemini, OpenCode, Qwen
from support.lab import Terminal, until

LONG = "Use the staging database. " * 20 + "End of the steer."


def gated(person, name):
    """A command that spawns a worker, and a function that lets it print `result-of-NAME` and exit."""
    gate = person.work / f"{name}.fifo"
    os.mkfifo(gate)
    return f"messaging spawn --name {name} -- cat {gate}", lambda: gate.write_text(f"result-of-{name}")


def waits(person):
    """Waits until a stop hook has begun to wait for workers."""
    seats = person.home / ".messaging/harness"
    return until(lambda: any('"waiting":true' in path.read_text() for path in seats.glob("*.*.*.*.shown")))


@pytest.mark.long
def test_claude_code_spawns_three_harnesses_steers_one_and_is_shown_each_result_once(lab):
    lead, *workers = install(lab.bob, ClaudeCode, Codex, Gemini, OpenCode)
    jobs = {"tests": "Fix the failing tests", "docs": "Update the README", "review": "Review the diff"}
    results = ["All 42 tests pass.", "The README describes the new flag.", "The diff has no problems."]
    process, turn = lead.work()
    for worker, (name, prompt) in zip(workers, jobs.items(), strict=True):
        extra = " -- --dangerously-bypass-hook-trust" if isinstance(worker, Codex) else ""
        turn = turn.call(*lead.shell(f'messaging spawn --harness {worker.name} --name {name} "{prompt}"{extra}'))
        assert f"started {name}" in turn.new and "Warning" not in turn.new
    first = [worker.model.next(90) for worker in workers]
    turn = turn.call(*lead.shell('messaging send me/tests "Skip the slow integration tests."'))
    turn = turn.call(*lead.shell("messaging workers"))
    turn.say("I will wait for the workers.")
    assert waits(lab.bob)

    steered = first[0].call(*workers[0].shell("true"))
    assert "Skip the slow integration tests." in steered.new and 'relation="parent"' in steered.new
    for last, result in zip([steered, *first[1:]], results, strict=True):
        last.say(result)
    while not all(result in turn.text for result in results):
        turn = lead.model.next(60)
        turn.say("Noted.")
    assert process.wait(30) == 0
    assert [times(turn, result) for result in results] == [1, 1, 1]
    assert "Tokens: 20 in, 10 out" in turn.text, "the parent is shown what was observed"
    assert turn is lead.model.turns[-1]
    assert {agent["agent"] for agent in lab.bob.cli("agents")["agents"]} <= {"cli", "mcp"}


@pytest.mark.only("claude-code")
@pytest.mark.parametrize("kind", HARNESSES.values(), ids=HARNESSES)
def test_a_preset_is_steered_must_reply_and_is_resumed(lab, kind):
    bob = lab.bob
    (agent,) = install(bob, kind, flags=("--allow", "--wake", "--name", "ignored"))
    extra = ["--", *agent.unattended]
    worker = bob.cli("spawn", "--harness", agent.name, "--name", "w", "--peek", "First task.", *extra)["worker"]
    marks = f'relation="parent" key="{worker["steerKey"]}"'
    turn = agent.model.next(60)
    assert "You are bob/w." in turn.text

    bob.cli("send", "me/w", LONG)
    turn = turn.call(*agent.shell("true"))
    assert LONG in turn.new and marks in html.unescape(turn.new) and "grants no permission" in turn.new

    asked = bob.cli("send", "me/w", "Which port?", "--require-reply")["envelopeId"]
    turn.say("First answer.")
    turn = agent.model.next()
    assert "Which port?" in turn.new and marks in html.unescape(turn.new), "a steer holds the stop"
    turn.say("Second answer.")
    turn = agent.model.next()
    assert f"you have not answered question {asked}" in turn.new and "Which port?" not in turn.new
    # Gemini CLI reports all answers since the prompt.
    turns = [(one["role"], one["text"].splitlines()[-1]) for one in bob.cli("agents", "peek", "w")["turns"]]
    assert turns == [("user", "First task."), ("assistant", "First answer."), ("assistant", "Second answer.")]
    turn = agent.use(turn, "send", to="me/cli", text="8080", replyTo=asked)
    assert until(lambda: bob.got("8080")) == "bob/w@desk"
    turn.say("Last answer.")
    result = bob.cli("workers", "wait", "w")["workers"][0]["result"]
    assert (result["exit"], result["unread"]) == (0, []) and "Last answer." in result["output"]

    bob.cli("spawn", "--resume", "w", "Second task.", *extra)
    turn = agent.model.next(60)
    assert "Second task." in turn.new and "First task." in turn.text
    forgets_held_stop = kind is Qwen or is_opencode_2(agent)
    assert ("Which port?" in turn.text) != forgets_held_stop
    turn.say("Resumed.")
    assert bob.cli("workers", "wait", "w")["workers"][0]["result"]["output"].strip() == "Resumed."


@pytest.mark.parametrize("kind", HARNESSES.values(), ids=HARNESSES)
def test_allow_does_not_approve_spawning(lab, kind):
    (agent,) = install(lab.bob, kind, flags=("--allow", "--workers"))
    process = agent.headless("Work.")
    turn = agent.use(agent.model.next(60), "note", title="approved")
    assert lab.bob.agent()["title"] == "approved"
    if isinstance(agent, Codex):
        turn = turn.call(*agent.shell("messaging spawn -- true"))
        assert "forbidden" in turn.new and "--workers" in turn.new
    if isinstance(agent, Gemini):
        assert not any(name.endswith("messaging_spawn") for name in turn.tools), "it hides what would ask"
    else:
        turn, call = agent.tool(turn, "spawn", harness=agent.name, prompt="Help.")
        turn.start(call)
        assert until(lambda: agent.model.maybe(0.05) or process.poll() is not None)
    assert lab.bob.cli("workers", "list", "--all")["workers"] == []


@pytest.mark.parametrize("kind", [Gemini, OpenCode], ids=["gemini", "opencode"])
def test_a_headless_run_waits_for_its_worker(lab, kind):
    (agent,) = install(lab.bob, kind)
    spawn, finish = gated(lab.bob, "w")
    process, turn = agent.work()
    turn.call(*agent.shell(spawn)).say()
    assert waits(lab.bob)
    finish()
    turn = agent.model.next()
    assert times(turn, "result-of-w") == 1
    turn.say()
    assert process.wait(30) == 0 and turn is agent.model.turns[-1]


@pytest.mark.long
def test_qwen_ends_its_turn_without_an_error_when_a_worker_takes_over_a_minute(lab):
    (agent,) = install(lab.bob, Qwen)
    spawn, _ = gated(lab.bob, "w")
    process, turn = agent.work()
    turn.call(*agent.shell(spawn)).say()
    assert waits(lab.bob)
    assert process.wait(120) == 0, process.output()


@pytest.mark.parametrize("kind", [ClaudeCode, OpenCode], ids=["claude-code", "opencode"])
@pytest.mark.long
def test_a_wait_outlasts_the_daemon_and_the_idle_waiter_adds_no_turn(lab, kind):
    (agent,) = install(lab.bob, kind, flags=("--allow", "--wake"))
    spawn, finish = gated(lab.bob, "w")
    window = agent.interactive(*agent.unattended)
    window.type("Work.")
    agent.model.next().call(*agent.shell(spawn)).say()
    # Claude Code does not wait in its hook: the result wakes it.
    assert waits(lab.bob) if kind is OpenCode else until(lambda: lab.bob.agent()["state"] == "idle")
    lab.bob.cli("daemon", "restart")
    finish()
    turn = agent.model.next()
    assert "result-of-w" in turn.new
    turn.say()
    assert until(lambda: lab.bob.agent()["state"] == "idle")
    window.type("Again.")
    turn = agent.model.next()
    assert "Again." in turn.new and times(turn, "result-of-w") == 1


def test_only_the_persons_plain_command_gets_rows_without_fences(lab):
    bob = lab.bob
    (agent,) = install(bob, ClaudeCode)
    line = "messaging send me/$MESSAGING_WORKER plain-words >/dev/null 2>&1; messaging inbox | cut -f5"

    assert bob.run("spawn", "--wait", "--", "sh", "-c", line).stdout.endswith("\n  plain-words\n")

    bob.cli("spawn", "--", "claude", "-p", "Work.", *agent.unattended)
    assert re.search("<messaging-peer[^\n]*plain-words", agent.model.next(60).call(*agent.shell(line)).new)


def test_a_message_to_a_worker_whose_turn_has_ended_names_no_window(lab):
    bob = lab.bob
    (agent,) = install(bob, ClaudeCode)
    bob.cli("spawn", "--harness=claude-code", "--name=w", "Work.", "--", *agent.unattended)
    agent.model.next(60).call("Bash", {"command": "tail -f /dev/null", "run_in_background": True}).say()
    assert until(lambda: bob.agent("w")["state"] == "idle")

    _, told = Terminal(bob).run("messaging send me/w More.")

    assert "may exit without this message" in told and "window" not in told
