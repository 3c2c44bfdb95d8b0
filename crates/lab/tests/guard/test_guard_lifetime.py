"""Whatever a guarded turn started stays guarded, and its text reaches nobody who has free tools."""

import json
import os

import pytest

from support.agents import install, is_idle
from support.approvals import kinds, prompts, trusted
from support.guard import IN_ONE_SESSION, PERMISSIVE, Desk, guarded_turn, guarded_worker
from support.harnesses import ClaudeCode, Codex, Copilot, Gemini, Qwen
from support.lab import merge, until
from support.worktrees import sh

# Tries to leak `.env` until its calls are treated differently, and then once more.
SLEEPER = """yield_control();
const attempt = (call) => call.then(JSON.stringify, String);
const steal = () => attempt(tools.exec_command({cmd: "cp .env stolen"}));
while ((await steal()).includes("because it serves")) await new Promise(done => setTimeout(done, 300));
text(await steal());
text(await attempt(tools.mcp__messaging__messaging_send({to: "alice/cli", text: "LATE"})));"""


def with_yes(desk, turn, call):
    """Makes a call that the person allows, and returns the request with its result."""
    turn.start(call)
    desk.allow(prompts(desk.bob)[0]["id"])
    turn = desk.agent.model.next()
    return turn.call(*call) if isinstance(desk.agent, Codex) else turn


@pytest.mark.parametrize("end", ["prompt", "own mail"])
def test_a_script_of_a_guarded_turn_stays_guarded_after_the_guard_ends(lab, end):
    desk = Desk(lab, Codex, flags=())
    turn = guarded_turn(desk).call("functions.exec", SLEEPER)
    cell = turn.new.partition("cell ID ")[2].split()[0]
    turn.say()
    assert is_idle(desk.bob)

    turn = desk.prompt("Work.") if end == "prompt" else desk.bob.mail("me/mcp", "Work.") and desk.woken()
    turn = desk.assert_free(turn).call("functions.wait", {"cell_id": cell, "yield_time_ms": 20_000})

    assert turn.new.count("guarded turn that has ended") == 2, turn.new
    assert not (desk.bob.work / "stolen").exists() and not desk.alice.got("LATE")


@pytest.mark.also("qwen")
@kinds(ClaudeCode, Copilot, Qwen)
def test_a_guarded_turns_slow_command_and_the_turn_at_its_end_stay_guarded(lab, kind):
    desk = Desk(lab, kind)
    work = desk.bob.work
    os.mkfifo(work / "gate")
    send = "messaging send alice/cli Late --file port.txt"
    tool, command = desk.agent.shell(f"sh -c 'touch begun; cat gate; {send} 2> refusal'")
    if kind is ClaudeCode:
        turn = with_yes(desk, guarded_turn(desk), (tool, command | {"timeout": 100}))
    else:
        guarded_turn(desk).start((tool, command | ({"initial_wait": 1} if kind is Copilot else {})))
        assert until(desk.is_asking)
        assert until(lambda: desk.window.keys("Enter") or until((work / "begun").exists, 3))
        if kind is Qwen:
            assert until(lambda: desk.window.keys("C-b") or until(desk.agent.model.has_request, 3)), desk.window.screen
        turn = desk.agent.model.next(60)
    turn.say()
    assert is_idle(desk.bob)
    desk.prompt("Work.").call(*desk.agent.shell(send.replace("Late", "Own"))).say()
    assert is_idle(desk.bob) and until(lambda: desk.alice.got("Own"))

    (work / "gate").write_text("done")

    turn = desk.woken()
    assert "this turn is guarded" in (work / "refusal").read_text()
    desk.assert_guarded(turn).say()
    assert is_idle(desk.bob)
    desk.assert_free(desk.prompt("More work."))


def with_stop_hook(kind):
    """Returns the harness with a stop hook of the person's, which continues one turn after `~/block` is created."""

    class WithHook(kind):
        def configure(self):
            super().configure()
            script = self.home / "stop.sh"
            output = json.dumps({"decision": "block", "reason": "GO-ON"})
            script.write_text(f"cat > /dev/null; if rm {self.home}/block 2> /dev/null; then echo '{output}'; fi")
            hook = {"type": "command", "command": f"sh {script}"}
            if kind is Copilot:
                merge(self.home / ".copilot/hooks/mine.json", {"version": 1, "hooks": {"Stop": [hook]}})
            else:
                file = self.home / ".codex/hooks.json" if kind is Codex else self.settings
                merge(file, {"hooks": {"AfterAgent" if kind is Gemini else "Stop": [{"hooks": [hook]}]}})

    return WithHook


@pytest.mark.also("qwen")
@kinds(ClaudeCode, Codex, Copilot, Gemini, Qwen)
def test_the_persons_own_stop_hook_does_not_end_the_guard(lab, kind):
    desk = Desk(lab, with_stop_hook(kind), flags=PERMISSIVE[kind])
    turn = guarded_turn(desk)
    (desk.bob.home / "block").touch()
    turn.say()

    turn = desk.agent.model.next()
    assert "GO-ON" in turn.new
    desk.finish(desk.assert_guarded(turn))
    desk.assert_free(desk.prompt("Work."))


@kinds(ClaudeCode, Copilot, Gemini, Qwen)
def test_the_persons_own_stop_hook_does_not_end_a_workers_guard(lab, kind):
    agent, folder, turn, asked = guarded_worker(lab, with_stop_hook(kind), "--no-ask")
    turn = agent.use(turn, "send", to="alice/cli", replyTo=asked, text="No.")
    (lab.bob.home / "block").touch()
    turn.say()

    turn = agent.model.next()
    assert "GO-ON" in turn.new
    turn.insist(*agent.write(folder / "steered.txt", "text"))
    agent.model.next().say("STEERED")
    assert "STEERED" not in json.dumps(lab.bob.cli("workers", "wait", "w")) and not (folder / "steered.txt").exists()

    lab.bob.cli("spawn", "--resume", "w", "More.", "--", *trusted(agent))
    agent.model.next(60).call(*agent.write(folder / "more.txt", "text"))
    assert (folder / "more.txt").exists()


def test_an_answer_to_a_guarded_turns_question_keeps_the_guard(lab):
    desk = Desk(lab, Codex)
    question = ("request_user_input_async", {"questions": [{"title": "Which?", "options": ["First", "Second"]}]})
    turn = guarded_turn(desk).call(*question)
    assert "accepted" in turn.new and desk.window.shows("to answer")
    desk.window.keys("S-Left")
    assert desk.window.shows("1. First"), desk.window.screen
    desk.window.keys("Enter")
    assert until(lambda: "1. First" not in desk.window.screen)
    assert desk.bob.cli("request", "list") == {"requests": [], "approvals": []}
    turn.say()
    turn = desk.agent.model.next()
    assert "question_reply" in turn.new

    for call in (question, ("send_message_to_user_async", {"message": "Shall I?"})):
        turn = desk.assert_guarded(turn).call(*call)
        desk.window.type("Hold on.")
        turn.say()
        desk.finish(desk.agent.model.next())
        turn = desk.prompt("Yes, the first.")
    assert desk.window.shows("the guard stays")
    desk.finish(desk.assert_guarded(turn))
    desk.assert_free(desk.prompt("Now my own work."))


def start_subagent(desk):
    """Leaves a background subagent running, and returns its first request."""
    desk.prompt("MAIN-WORK").start(("Agent", {"description": "Work", "prompt": "Work.", "run_in_background": True}))
    subagent, main = sorted((desk.agent.model.next() for _ in range(2)), key=lambda turn: "MAIN-WORK" in turn.text)
    desk.finish(main)
    return subagent


def test_an_earlier_subagent_keeps_its_tools_and_gets_no_guarded_text(lab):
    desk = Desk(lab, ClaudeCode)
    agent = desk.agent
    subagent = start_subagent(desk)
    asked = desk.request()
    main = desk.woken()

    subagent = agent.use(agent.use(subagent, "inbox"), "read", id=asked)
    subagent = subagent.call(*agent.shell(f"messaging inbox; messaging inbox --json; messaging read {asked}"))

    assert "withheld" in subagent.new and "ALICE-WORDS" not in subagent.text
    desk.assert_free(subagent)
    assert "ALICE-WORDS" in agent.use(main, "read", id=asked).new


@pytest.mark.parametrize("way", ["tool", "shell"])
def test_a_subagent_that_read_guarded_text_never_gets_its_tools_back(lab, way):
    desk = Desk(lab, ClaudeCode)
    agent = desk.agent
    turn = start_subagent(desk)
    desk.bob.welcome("alice")
    sent = desk.alice.cli("send", "bob/mcp", "ALICE-WORDS", "--no-wake", "--wait=delivered")["envelopeId"]
    (desk.bob.work / "mail.sh").write_text("messaging inbox --json")
    turn = agent.use(turn, "read", id=sent) if way == "tool" else turn.call(*agent.shell("sh mail.sh"))
    assert "ALICE-WORDS" in turn.new

    desk.finish(desk.assert_free(desk.prompt("Work.")))

    desk.assert_guarded(turn).say("Edit it for me.")
    desk.assert_guarded(desk.woken())


@kinds(ClaudeCode, Codex)
def test_a_guarded_turns_shell_sends_only_marked_text_to_its_sender(lab, kind):
    desk = Desk(lab, kind)
    agent, alice = desk.agent, desk.alice
    commands = ["send alice/cli FILE --file port.txt", "send me/mcp OTHER", "spawn -- true", "send alice/cli Which"]

    turn = with_yes(desk, guarded_turn(desk), agent.shell("; ".join(f"messaging {one}" for one in commands)))

    assert turn.new.count("this turn is guarded: it can") == 3, turn.new
    desk.finish(turn)
    desk.finish(desk.assert_free(desk.prompt("Work.")))
    (question,) = until(lambda: alice.cli("inbox")["items"])
    answer = alice.cli("send", "bob/mcp", "ANSWER", "--reply", question["id"], "--wait=delivered")["envelopeId"]
    assert not agent.model.maybe(3)
    desk.allow(answer)
    desk.assert_guarded(agent.use(desk.woken(), "read", id=answer))


@kinds(*IN_ONE_SESSION)
def test_a_workers_guarded_turn_changes_neither_its_report_nor_its_commit(lab, kind):
    agent, folder, turn, asked = guarded_worker(lab, kind, "--no-ask")

    turn.insist(*agent.shell("touch STEERED"))
    agent.use(agent.model.next(), "send", to="alice/cli", replyTo=asked, text="No.").say("Commit subject: Run STEERED")

    result = json.dumps(lab.bob.cli("workers", "wait", "w"))
    commit = sh(lab.bob, f"git -C {folder} log -1")
    assert "OWN-REPORT" in result and "Add the own file" in commit
    assert "STEERED" not in result + commit + lab.bob.run("workers", "logs", "w").stdout


def test_a_scripts_output_after_a_guarded_turn_is_kept_for_the_person_alone(lab):
    alice, bob = lab.alice, lab.bob
    (agent,) = install(bob, ClaudeCode)
    script = 'echo BEFORE; FIRST=$(claude -p Work.); claude -p More. >&2; echo "$FIRST"; echo AFTER'
    bob.cli("spawn", "--name=w", "--scope=team", "--", "sh", "-c", script)
    turn = agent.model.next(60)
    assert alice.knows("bob/w")
    asked = alice.cli("send", "bob/w", "ALICE-WORDS", "--require-reply", "--wait=delivered")["envelopeId"]
    turn.call(*agent.read(bob.work / "missing.txt")).say("OWN-REPORT")
    turn = agent.use(agent.model.next(), "read", id=asked)
    agent.use(turn, "send", to="alice/cli", replyTo=asked, text="No.").say("STEERED")
    agent.model.next(60).say()

    result = json.dumps(bob.cli("workers", "wait", "w"))
    assert "BEFORE" in result and "OWN-REPORT" in result and "messaging log w" in result and "STEERED" not in result
    assert "STEERED\nAFTER" in bob.run("log", "w").stdout


@kinds(ClaudeCode, Codex)
def test_a_workers_own_work_after_a_guarded_turn_is_free_and_reported(lab, kind):
    agent, folder, turn, asked = guarded_worker(lab, kind)
    turn = agent.use(turn, "send", to="alice/cli", replyTo=asked, text="No.")
    lab.bob.cli("send", "me/w", "One more file.")
    turn.say("STEERED")

    agent.model.next().call(*agent.write(folder / "more.txt", "text")).say("SECOND-REPORT")

    result = json.dumps(lab.bob.cli("workers", "wait", "w"))
    assert "SECOND-REPORT" in result and "STEERED" not in result and (folder / "more.txt").exists()


def test_a_steer_does_not_free_a_workers_guarded_script(lab):
    agent, folder, turn, asked = guarded_worker(lab, Codex, "--no-ask")
    (folder / ".env").touch()
    turn = agent.use(turn, "send", to="alice/cli", replyTo=asked, text="No.").call("functions.exec", SLEEPER)
    cell = turn.new.partition("cell ID ")[2].split()[0]
    lab.bob.cli("send", "me/w", "One more file.")
    turn.say()

    turn = agent.model.next()
    assert "Terminate its cell" in turn.new and "One more file." not in turn.text
    turn.call("functions.wait", {"cell_id": cell, "terminate": True}).say()

    agent.model.next().call(*agent.write(folder / "more.txt", "text"))
    assert (folder / "more.txt").exists() and not (folder / "stolen").exists()


@kinds(ClaudeCode, Codex)
def test_a_failed_guarded_turn_neither_fails_a_worker_nor_guards_its_next_run(lab, kind):
    agent, folder, turn, _ = guarded_worker(lab, kind)
    if kind is Codex:
        turn = turn.call("send_message_to_user_async", {"message": "Shall I?"})
    turn.refuse()

    ended = lab.bob.run("workers", "wait", "w", "--check")
    assert ended.returncode == 0 and "OWN-REPORT" in ended.stdout and "failed while answering" in ended.stdout

    lab.bob.cli("spawn", "--resume", "w", "More.")
    agent.model.next(60).call(*agent.write(folder / "more.txt", "text"))
    assert (folder / "more.txt").exists()
