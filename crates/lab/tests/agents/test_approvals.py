"""Permission prompts in the real harnesses: shown to the person, answered from outside, and never allowed by a failure."""

import os
import pathlib
import re
import signal

import pytest

from support.agents import install, is_opencode_2
from support.approvals import REASON, as_worker, in_window, kinds, prompts, ran, touch, trusted
from support.harnesses import ClaudeCode, Codex, Copilot, Gemini, OpenCode, Qwen
from support.lab import Person, Terminal, Window, merge, until

DIALOG = {ClaudeCode: "Do you want to proceed?", Codex: "Would you like to run", OpenCode: "Permission required"}
DIALOG[Gemini] = "Allow execution of"


@kinds(ClaudeCode, Codex)
def test_a_worker_asks_and_the_person_answers_in_the_ui_or_by_command(lab, kind):
    bob = lab.bob
    (agent,) = install(bob, kind)
    ui = Window(lab, ["messaging", "ui"], bob.env, bob.work)
    as_worker(lab, agent).start(touch(agent, "f-once"))
    (prompt,) = prompts(bob)
    assert (prompt["agent"], prompt["input"]["command"], prompt["canAllow"]) == ("w", "touch f-once", True)
    assert ui.shows("w: Bash touch f-once") and ("outside" in ui.screen) == (kind is Codex)
    assert bob.agent("w")["activity"]["state"] == "approval" and bob.cli("status")["counts"]["approvals"] == 1
    assert "w is waiting for approval" in bob.run("workers", "wait", "w", "--timeout", "1").stdout
    assert bob.run("request", "always", prompt["id"], "--yes").returncode != 0 and ran(lab) == []
    bob.cli("request", "once", prompt["id"][-6:], "--yes")

    agent.model.next().start(touch(agent, "f-denied"))
    assert "already answered" in bob.run("request", "once", prompt["id"], "--yes").stderr
    prompts(bob)
    bob.cli("daemon", "restart", "--yes")
    if kind is ClaudeCode:
        assert bob.cli("status")["counts"]["approvals"] == 1
    bob.cli("request", "decline", prompts(bob)[0]["id"], REASON)
    turn = agent.model.next()
    assert REASON in turn.new
    turn.start(touch(agent, "f-denied"))
    bob.cli("request", "decline", prompts(bob)[0]["id"])
    turn = agent.model.next()
    assert "Your person denied" in turn.new

    turn.start(touch(agent, "f-ui"))
    assert ui.shows("w: Bash touch f-ui")
    assert until(lambda: ui.keys("g", "o") or ui.shows("Allow this call", 1))
    ui.keys("y")
    agent.model.next().say()
    observed = bob.cli("workers", "wait", "w")["workers"][0]["observed"]
    assert ran(lab) == ["f-once", "f-ui"] and observed["denied"]["items"] == ["Bash touch f-denied"] * 2


@kinds(ClaudeCode, Codex)
@pytest.mark.both_realms
def test_always_allows_a_workers_identical_call_in_all_its_runs(lab, kind):
    bob = lab.bob
    (agent,) = install(bob, kind)
    call = touch(agent, "f-test")
    as_worker(lab, agent).start(call)
    (prompt,) = prompts(bob)
    assert "Task\tWork." in bob.run("request", "show", prompt["id"]).stdout
    terminal = Terminal(bob)
    assert Window(lab, ["messaging", "request", "list"], bob.env, bob.work).shows("allow ID [--always]")
    assert terminal.run(f"messaging request always {prompt['id']} --all --yes")[0] != 0 and ran(lab) == []
    assert terminal.run(f"messaging request always {prompt['id']} --yes")[0] == 0
    turn = agent.model.next()
    for _ in range(4):
        (bob.work / "f-test").unlink()
        turn = turn.call(*call)
    turn.say()
    bob.cli("workers", "wait", "w")

    (bob.work / "f-test").unlink()
    bob.cli("daemon", "restart", "--yes")
    bob.cli("spawn", "--resume", "w", "Again.", "--", *trusted(agent))
    agent.model.next(60).call(*call).say()
    bob.cli("workers", "wait", "w")
    assert ran(lab) == ["f-test"]

    as_worker(lab, agent).start(call)
    ui = Window(lab, ["messaging", "ui"], bob.env, bob.work)
    assert ui.shows("w: Bash touch f-test") and ui.shows("Answer by"), "a namesake asks again"
    assert until(lambda: ui.keys("g", "a") or ui.shows("Always allow w", 1))
    ui.keys("y")
    agent.model.next().call(*call).say()


def test_a_worker_that_leaves_a_server_running_shows_its_answer_and_the_reason(lab):
    bob = lab.bob
    (agent,) = install(bob, ClaudeCode)
    bob.cli("spawn", "--harness", agent.name, "--name", "w", "Work.", "--", "--allowedTools", "Bash")
    turn = agent.model.next(60)
    for name in ("first", "never"):
        turn = turn.call("Bash", {"command": f"until [ -e {name} ]; do sleep 0.2; done", "run_in_background": True})
    assert "answers" not in bob.cli("workers")
    turn.say("The server is up.")
    assert until(lambda: bob.cli("workers").get("answers") == {"w": "The server is up."})
    waited = bob.run("workers", "wait", "w", "--timeout", "1")
    assert waited.returncode == 8
    for text in (waited.stdout, bob.run("workers").stderr, bob.run("workers", "show", "w").stdout):
        assert "a background command keeps it running" in text and "The server is up." in text

    (bob.work / "first").touch()
    turn = agent.model.next()
    assert "answers" not in bob.cli("workers")
    turn.say("One is left.")
    assert until(lambda: bob.cli("workers").get("answers") == {"w": "One is left."})
    assert "One is left." in bob.run("workers", "stop", "w").stdout


@kinds(ClaudeCode, Codex)
def test_a_workers_prompt_is_refused_after_its_deadline_a_crash_or_no_ask(lab, kind):
    bob = lab.bob
    (agent,) = install(bob, kind)
    as_worker(lab, agent, "--no-ask").call(*touch(agent, "f-no-ask"), seconds=10).say()
    assert bob.cli("workers", "wait", "w")["workers"][0]["observed"]["unanswered"]["total"] == 1

    as_worker(lab, agent).start(touch(agent, "f-crash"))
    prompts(bob)
    bob.cli("config", "set", "approvals.waitSeconds", "2")
    os.kill(bob.cli("status")["status"]["pid"], signal.SIGKILL)
    turn = agent.model.next()
    bob.cli("daemon", "start")
    turn.call(*touch(agent, "f-late")).say()
    observed = bob.cli("workers", "wait", "w")["workers"][0]["observed"]
    assert observed["unanswered"]["items"] == ["Bash touch f-late"] and ran(lab) == []


@kinds(ClaudeCode, Codex, OpenCode)
@pytest.mark.long
def test_a_windows_prompt_is_answered_from_outside_or_in_the_window(lab, kind):
    bob = lab.bob
    agent, window, turn = in_window(lab, kind)
    assert until(lambda: bob.agent()["activity"]["state"] == "working")
    turn.start(touch(agent, "f-window"))
    assert window.shows(DIALOG[kind]) and prompts(bob)[0]["canAllow"] == (kind is not Codex)
    assert until(lambda: window.keys("Enter") or until(lambda: ran(lab), 2))
    turn = agent.model.next()
    prompts(bob, 0)

    bob.cli("away", "on")
    turn.start(touch(agent, "f-allowed"))
    bob.cli("request", "once", prompts(bob)[0]["id"], "--yes")
    agent.model.next().start(touch(agent, "f-denied"))
    bob.cli("request", "decline", prompts(bob)[0]["id"], REASON)
    turn = agent.model.next()
    assert REASON in turn.new

    turn.start(touch(agent, "f-escaped"))
    prompts(bob)
    bob.cli("away", "off")
    assert window.shows(DIALOG[kind])
    assert until(lambda: window.keys("Escape") or until(lambda: not bob.cli("request", "list")["approvals"], 2))
    assert until(lambda: bob.agent()["activity"]["state"] == "idle")

    window.type("Again.")
    agent.model.next().start(touch(agent, "f-crash"))
    prompts(bob)
    os.kill(bob.cli("status")["status"]["pid"], signal.SIGKILL)
    assert window.shows(DIALOG[kind]) and ran(lab) == ["f-allowed", "f-window"]
    if kind is not Codex:
        bob.cli("daemon", "start")
        bob.cli("request", "once", prompts(bob)[0]["id"], "--yes")
        assert until(lambda: "f-crash" in ran(lab))


@kinds(ClaudeCode, Codex, OpenCode)
@pytest.mark.long
def test_two_prompts_at_once_are_answered_one_by_one(lab, kind):
    bob = lab.bob
    agent, _, turn = in_window(lab, kind)
    bob.cli("away", "on")
    agent.batch(turn, touch(agent, "f-one"), touch(agent, "f-two"))
    for name in ("f-one", "f-two"):
        found = until(lambda n=name: [it for it in bob.cli("request", "list")["approvals"] if n in it["detail"]])
        bob.cli("request", "once", found[0]["id"], "--all", "--yes")
        assert until(lambda n=name: ran(lab)[-1:] == [n])
    agent.model.next()
    prompts(bob, 0)


@kinds(ClaudeCode, OpenCode)
@pytest.mark.long
def test_a_subagents_prompt_is_its_parents(lab, kind):
    agent, _, turn = in_window(lab, kind)
    task = {"description": "Help", "prompt": "Help me.", "run_in_background": False}
    call = ("Agent", {**task, "subagent_type": "general-purpose"}) if kind is ClaudeCode else agent.subagent("Help me.")
    turn.call(*call).start(touch(agent, "f-sub"))
    (prompt,) = prompts(lab.bob)
    lab.bob.cli("request", "once", prompt["id"], "--yes")
    assert prompt["agent"] == "mcp" and until(lambda: ran(lab))


@pytest.mark.long
def test_geminis_prompt_is_only_reported(lab):
    bob = lab.bob
    agent, window, turn = in_window(lab, Gemini)
    turn.start(touch(agent, "f-window"))
    (prompt,) = prompts(bob)
    assert "touch f-window" in prompt["detail"] and window.shows(DIALOG[Gemini])
    for answer in ("once", "decline"):
        assert "own terminal" in bob.run("request", answer, prompt["id"], "--yes").stderr
    window.keys("Enter")
    agent.model.next()
    assert prompts(bob, 0) == [] and ran(lab) == ["f-window"]


@pytest.mark.long
def test_a_yes_in_claude_codes_window_ends_the_prompt_while_the_tool_runs_and_p_goes_there(lab):
    bob = lab.bob
    (agent,) = install(bob, ClaudeCode)
    window = Window(lab, [agent.path], agent.env, bob.work, keep=("TMUX", "TMUX_PANE"))
    assert until(lambda: agent.is_ready(window), 60)
    window.type("Work.")
    agent.model.next().start(agent.shell("touch f-long; tail -f /dev/null"))
    prompts(bob)
    assert window.shows(DIALOG[ClaudeCode])
    assert until(lambda: window.keys("Enter") or until(lambda: ran(lab), 2))
    prompts(bob, 0)
    activity = bob.agent()["activity"]
    assert (activity["state"], activity["tool"]) == ("working", "Bash") and "tail -f" in activity["detail"]

    ui = Window(lab, ["messaging", "ui"], bob.env, bob.work, keep=("TMUX",))
    attach = ["tmux", "-L", "harness", "attach", "-t", ui.name]
    client = Window(lab, attach, {**bob.env, "TMUX_TMPDIR": lab.dir}, bob.work)
    assert client.shows("p pane")
    assert until(lambda: client.keys("p") or client.shows("Claude Code v", 1))


def test_a_plain_headless_run_is_refused_at_once_and_a_parent_cannot_answer_for_its_worker(lab):
    bob = lab.bob
    (agent,) = install(bob, ClaudeCode)
    agent.headless("Lead.", "--allowedTools", "Bash(messaging:*)")
    lead = agent.model.next(60).call(*touch(agent, "f-headless"), seconds=10)
    prompts(bob, 0)

    lead.start(agent.shell("messaging spawn --harness claude-code --name w Help."))
    lead, worker = sorted((agent.model.next(60), agent.model.next(60)), key=lambda turn: "Lead." not in turn.text)
    worker.start(touch(agent, "f-worker"))
    (prompt,) = prompts(bob)
    lead = lead.call(*agent.shell(f"messaging request once {prompt['id']} --yes"))
    assert "forbidden" in lead.new
    lead.say()
    assert "Your worker w is waiting for your person's approval" in agent.model.next().new
    assert prompts(bob) == [prompt] and ran(lab) == []


@kinds(ClaudeCode, Codex)
@pytest.mark.long
def test_a_prompt_on_the_server_is_answered_on_the_laptop(lab, kind):
    server, laptop = lab.bob, Person(lab, "laptop")
    lab.join_as("bob", laptop)
    assert until(lambda: server.run("device", "approver", "add", "laptop", "--yes").returncode == 0)
    (agent,) = install(server, kind)
    ui = Window(lab, ["messaging", "ui"], laptop.env, laptop.work)
    as_worker(lab, agent).start(touch(agent, "f-once"))
    (prompt,) = prompts(laptop)
    assert ui.shows("w@desk: Bash touch f-once") and ran(lab) == []
    laptop.cli("daemon", "restart", "--yes")
    assert prompts(laptop) == [prompt]
    assert "Allowed the call of w@desk" in laptop.run("request", "once", prompt["id"], "--yes").stdout

    agent.model.next().start(touch(agent, "f-denied"))
    assert "already answered" in laptop.run("request", "once", prompt["id"], "--yes").stderr
    laptop.cli("request", "decline", prompts(laptop)[0]["id"], REASON)
    turn = agent.model.next()
    assert REASON in turn.new

    turn.start(touch(agent, "f-delisted"))
    (prompt,) = prompts(laptop)
    server.cli("device", "approver", "remove", "laptop")
    assert "no longer an approver" in laptop.run("request", "once", prompt["id"], "--yes").stderr
    assert len(prompts(server)) == 1 and ran(lab) == ["f-once"]


@kinds(Copilot, Qwen)
@pytest.mark.long
def test_a_prompt_is_listed_and_only_qwens_is_answered_from_outside(lab, kind):
    bob = lab.bob
    agent, window, turn = in_window(lab, kind)
    bob.cli("away", "on")
    turn.start(touch(agent, "f-once"))
    (prompt,) = prompts(bob)
    assert (prompt["detail"], prompt["canAllow"], ran(lab)) == ("touch f-once", kind is Qwen, [])
    if kind is Qwen:
        bob.cli("request", "once", prompt["id"], "--yes")
    else:
        assert window.shows("Do you want to run") and until(lambda: window.keys("Enter") or until(lambda: ran(lab), 2))
    turn = agent.model.next()
    assert ran(lab) == ["f-once"] and prompts(bob, 0) == []
    if kind is Qwen:
        turn.start(touch(agent, "f-denied"))
        bob.cli("request", "decline", prompts(bob)[0]["id"], REASON)
        assert REASON in agent.model.next().new and ran(lab) == ["f-once"]


@kinds(Qwen)
@pytest.mark.long
def test_allow_names_the_window_once_qwen_asks_there(lab, kind):
    bob = lab.bob
    agent, window, turn = in_window(lab, kind)
    bob.cli("away", "on")
    turn.start(touch(agent, "f-late"))
    (prompt,) = prompts(bob)
    assert prompt["canAllow"] and window.shows(agent.question, 90)

    for command in ("allow", "deny"):
        refused = bob.run(command, prompt["id"], "--yes")
        assert refused.returncode and "agent's window" in refused.stderr and not refused.stdout, refused
    assert ran(lab) == []
    window.keys("Enter")
    agent.model.next()
    assert ran(lab) == ["f-late"] and prompts(bob, 0) == []


@kinds(ClaudeCode, OpenCode)
@pytest.mark.also("opencode")
def test_a_prompt_shows_the_exact_command_its_folder_and_the_real_path(lab, kind):
    bob = lab.bob
    (bob.work / "sub").mkdir()
    (bob.work / "link").symlink_to("sub")
    (agent,) = install(bob, kind)
    if kind is OpenCode:
        merge(agent.settings, {"permission": {"bash": "ask", "edit": "ask"}})
    agent.interactive().type("Work.")
    # OpenCode 2 refuses a command that has this comment.
    end, shown = ("x", "x") if is_opencode_2(agent) else ("\u00a0#", "[U+00A0]#")
    tool, args = agent.shell("touch f-start" + end + "\n" * 200 + "true\n" * 80 + "touch f-end")
    agent.model.next(60).start((tool, args | {"workdir": "sub"} if kind is OpenCode else args))
    (prompt,) = prompts(bob)
    assert prompt["folder"] == str(bob.work / "sub" if kind is OpenCode else bob.work)
    question = Window(lab, ["messaging", "request", "once", prompt["id"]], bob.env, bob.work)
    assert question.shows("Continue?") and f"It starts: touch f-start{shown}[U+000A x200]true⏎" in question.screen
    bob.cli("request", "decline", prompt["id"], REASON)

    agent.model.next().start(agent.write(bob.work / "link/real.txt", "text"))
    (prompt,) = prompts(bob)
    assert f"Real path\t{bob.work}/sub/real.txt\n" in bob.run("request", "show", prompt["id"]).stdout


@pytest.mark.parametrize("ending", [["stop", "w"], ["workers", "clean", "w"], ["workers", "clean"]], ids=" ".join)
def test_stop_and_clean_end_always_for_a_worker_without_a_worktree(lab, ending):
    bob = lab.bob
    (agent,) = install(bob, ClaudeCode)
    as_worker(lab, agent).start(touch(agent, "f-test"))
    assert Terminal(bob).run(f"messaging allow {prompts(bob)[0]['id']} --always --yes")[0] == 0
    agent.model.next().say()
    bob.cli("workers", "wait", "w")
    assert "Bash touch f-test" in bob.run("workers", "show", "w").stdout

    bob.cli(*ending)

    assert bob.cli("workers", "show", "w")["allowedCalls"] == []
    bob.cli("spawn", "--resume", "w", "Again.")
    agent.model.next(60).start(touch(agent, "f-test"))
    assert prompts(bob)


def test_an_answer_applies_only_to_what_was_shown(lab):
    bob = lab.bob
    agent, _, turn = in_window(lab, ClaudeCode)
    options = [{"label": label, "description": label} for label in ("Keep", "Drop")]
    question = {"question": "The table?", "header": "Table", "multiSelect": False, "options": options}
    turn.start(("AskUserQuestion", {"questions": [question]}))
    prompts(bob)

    shell = Window(lab, ["sh", "-c", "read first; messaging allow mcp --answer 2"], bob.env, bob.work)
    shell.keys("Enter", "y", "Enter")
    assert shell.shows("Answer mcp: Drop") and shell.shows("Continue?")
    shell.keys("n", "Enter")
    assert shell.shows("ENDED")
    bob.cli("request", "once", prompts(bob)[0]["id"], "--answer", "1")

    turn = agent.model.next()
    if "EnterPlanMode" not in turn.tools:
        turn = turn.call("ToolSearch", {"query": "select:EnterPlanMode,ExitPlanMode"})
    turn = turn.call("EnterPlanMode")
    plan = pathlib.Path(re.search(r"/\S+/plans/\S+\.md", turn.new)[0])
    turn.call(*agent.write(plan, "SHOWN-PLAN")).start(("ExitPlanMode", {}))
    (prompt,) = prompts(bob)
    plan.write_text("LATER-PLAN")
    bob.cli("request", "once", prompt["id"], "--yes")
    assert "is not approved" in agent.model.next().new
