"""The OpenCode plugin: a session for each conversation, permissions, and guarded peer turns."""

import contextlib
import os
import pathlib
import signal
import sqlite3

import pytest

from support.agents import can_wake, greet_opencode, interrupt
from support.harnesses import OPENCODE_2, TOOLS, OpenCode
from support.lab import descendants, merge, until

OURS = {f"messaging_{name}" for name in TOOLS}


@pytest.fixture
def agent(lab):
    return OpenCode(lab.bob)


def is_server(pid):
    with contextlib.suppress(OSError):
        return b"messaging-mcp\0" in pathlib.Path(f"/proc/{pid}/cmdline").read_bytes()


def servers(process):
    """The ids of the `messaging-mcp` processes below a process."""
    return list(filter(is_server, descendants(process.pid)))


@pytest.mark.long
def test_each_conversation_has_its_own_address_which_its_subagent_shares(lab, agent):
    agent.setup()
    window = agent.interactive()
    window.type("one")
    lab.bob.knows("alice/cli")
    first = agent.use(agent.model.next(), "send", to="alice/cli", text="from-first")
    window.keys("C-x", "n")
    assert window.shows(agent.ready)
    window.type("two")
    second = agent.model.next().call(*agent.shell("messaging send alice/cli from-second"))
    assert until(lambda: lab.alice.got("from-first")) == "bob/mcp@desk"
    assert until(lambda: lab.alice.got("from-second")) == "bob/mcp-2@desk"

    lab.bob.mail("me/mcp-2", "for-second")
    assert "for-second" not in first.call(*agent.shell("true")).text
    subagent = second.call(*agent.subagent("Help."))
    subagent = agent.use(subagent.call(*agent.shell("true")), "send", to="alice/cli", text="from-subagent")
    assert "for-second" not in subagent.text
    assert until(lambda: lab.alice.got("from-subagent")) == "bob/mcp-2@desk"
    subagent.say()
    assert "for-second" in agent.model.next().new


@pytest.mark.long
def test_an_upgrade_offers_the_tools_once_and_rules_limit_them(lab, agent):
    agent.setup("--no-hooks")
    assert "messaging-mcp" in agent.settings.read_text()
    agent.setup()
    agent.setup("--project")
    assert "messaging-mcp" not in agent.settings.read_text()
    rules = {"messaging.send": {"me/*": "deny", "alice/cli": "allow"}, "messaging.read": {"agent:alice/cli": "deny"}}
    merge(agent.settings, {"permission": rules})
    process, turn = agent.work()
    assert {name for name in turn.tools if "messaging" in name} == OURS
    assert turn.tools["messaging_send"]["parameters"]["required"] == ["to", "text"]

    refusal = "rule which prevents" if agent.is_version_1() else "Permission denied"
    turn = agent.use(turn, "send", to="me/cli@desk", text="denied")
    assert refusal in turn.new
    turn = agent.use(turn, "read", **{"with": "alice/cli"})
    assert refusal in turn.new

    [server] = servers(process)
    os.kill(server, signal.SIGKILL)
    assert until(lambda: servers(process) not in ([], [server])), "the server comes back without a call"
    lab.bob.knows("alice/cli")
    agent.use(turn, "send", to="alice/cli", text="allowed")
    assert until(lambda: lab.alice.got("allowed")) == "bob/mcp@desk"
    assert not lab.bob.got("denied")


@pytest.mark.long
def test_mail_that_is_cut_from_a_result_is_shown_again(lab, agent):
    agent.setup()
    (lab.bob.work / ".opencode/plugins").mkdir(parents=True)
    (lab.bob.work / ".opencode/plugins/cut.js").write_text(
        "let isFirst = true\n"
        "const cuts = (result) => isFirst && JSON.stringify(result).includes('kept-words') && !(isFirst = false)\n"
        "export default { id: 'cut',\n"
        "  server: async () => ({ 'tool.execute.after': async (_, result) => {\n"
        "    if (cuts(result)) result.output = 'cut-by-plugin' } }),\n"
        "  setup: async ({ tool }) => void (await tool?.hook?.('execute.after', (event) => {\n"
        "    if (cuts(event.result)) event.result = { content: 'cut-by-plugin' } })) }\n"
    )
    lab.bob.trust(lab.alice)
    process, turn = agent.work()
    id = lab.alice.mail("bob/mcp", "kept-words")
    turn = turn.call(*agent.shell("true"))
    assert "cut-by-plugin" in turn.new and "kept-words" not in turn.text
    turn = turn.call(*agent.shell("true"))
    assert "kept-words" in turn.new
    turn.say()
    assert process.wait(30) == 0 and lab.alice.reaches(id, "read")


def test_an_untrusted_request_runs_in_a_guarded_session(lab, agent):
    alice, bob = lab.alice, lab.bob
    (bob.work / "AGENTS.md").write_text("project-secret")
    agent.setup("--wake")
    window = agent.interactive()
    window.type("prompt-secret")
    working = agent.model.next()
    assert "project-secret" in working.text
    working.say()

    assert alice.knows("bob/mcp") and bob.knows("alice/cli")
    task = alice.cli("send", "bob/mcp", "first-request", "--task")["taskId"]
    turn = agent.model.next()
    assert "first-request" in turn.new and set(turn.tools) == OURS
    assert "project-secret" not in turn.text and "prompt-secret" not in turn.text
    turn = agent.use(turn, "send", to="me/other", text="to somebody else")
    assert "guarded_turn" in turn.new
    turn = agent.use(turn, "send", to="alice/cli", text="the answer")
    assert until(lambda: alice.got("the answer")) == "bob/mcp@desk"
    if agent.is_version_1():
        # It asks the user about the third identical call in a row. The plugin says no, which ends the turn.
        turn.start(*[("messaging_tasks", {})] * 3)
    else:
        turn = agent.use(turn, "task_update", taskId=task, state="completed")
        turn.say()
    alice.cli("send", "bob/mcp", "second-request", "--task")
    turn = agent.model.next()
    assert "second-request" in turn.new
    assert "first-request" in turn.text, "the person's session is kept"
    turn.say()
    turn = agent.model.next()
    assert "a reminder" in turn.new and "prompt-secret" not in turn.text
    turn.say()
    assert until(lambda: alice.cli("task", "show", "last")["task"]["status"]["state"].endswith("INPUT_REQUIRED"))

    window.type("go on")
    working = agent.model.next()
    assert "prompt-secret" in working.text and "first-request" not in working.text

    # A fork in a new process has the session's guard but not its rules, so only the plugin can refuse the shell.
    [path] = (bob.home / ".local/share/opencode").glob("*.db")
    with contextlib.closing(sqlite3.connect(path)) as database:
        table = "session" if agent.is_version_1() else "session_v2"
        [(guarded,)] = database.execute(f"select id from {table} where parent_id is not null")
    agent.headless("Go on.", "--session", guarded, "--fork")
    turn = agent.model.next()
    if agent.is_version_1():
        turn = turn.call(*agent.shell("touch escaped"))
        assert "This turn is guarded" in turn.new and not (bob.work / "escaped").exists()
    else:
        assert set(turn.tools) == OURS


@pytest.mark.long
def test_a_new_window_is_woken_although_its_server_registers_late(lab, agent):
    agent.setup("--allow", "--wake")
    lab.bob.cli("daemon", "stop", "--yes")
    window = agent.interactive()
    assert until(lambda: any(is_server(pid) for pid in lab.processes()))
    lab.bob.cli("daemon", "start")
    greet_opencode(agent, window)
    assert until(lambda: lab.bob.agent().get("wakes"))
    lab.bob.mail("me/mcp", "first-words")
    assert "first-words" in agent.model.next().new


@pytest.mark.long
def test_a_wake_never_has_another_agent_or_model_than_the_window(lab, agent):
    merge(agent.settings, {"provider": {"lab": {"models": {"other": {"tool_call": True}}}}})
    agent.setup("--allow", "--wake")
    if agent.is_version_1():
        window = agent.interactive("--agent", "plan", "-m", "lab/other")
    else:  # Its window has neither option.
        merge(agent.settings, {"agent": {"plan": {"model": "lab/other"}}})
        window = agent.interactive()
        assert window.shows("Build"), window.screen
        window.keys("BTab")
        assert window.shows("Plan"), window.screen
    lab.bob.mail("me/mcp", "early-words")
    assert not agent.model.maybe(10), "the plugin cannot know yet what the window shows"

    window.type("Hello.")
    prompted = agent.model.next()
    prompted.say()
    assert can_wake(lab.bob)
    lab.bob.mail("me/mcp", "later-words")
    woken = agent.model.next()

    for turn, words in ((prompted, "early-words"), (woken, "later-words")):
        assert words in turn.new and turn.body["model"] == "other"
    assert "plan mode" in prompted.new.lower()
    if agent.is_version_1():
        assert "plan mode" in woken.new.lower()
    else:  # It names the mode only when that changes.
        refused = woken.call("write", {"path": "edited.txt", "content": "An edit."})
        assert "outside the Plan directory" in refused.new and not (lab.bob.work / "edited.txt").exists(), refused.new


@pytest.mark.parametrize("kind", [OpenCode, OPENCODE_2], ids=["1", "2"])
def test_a_woken_turn_asks_before_an_edit_because_the_window_may_show_plan(lab, kind):
    agent = kind(lab.bob)
    agent.setup("--allow", "--wake")
    window = agent.interactive()

    def write(turn, name):
        turn.start(agent.write(lab.bob.work / name, "An edit."))
        return lab.bob.work / name

    window.type("Hello.")
    agent.model.next(60).say()
    assert can_wake(lab.bob)
    window.keys("Tab" if agent.is_version_1() else "BTab")
    assert window.shows("Plan"), window.screen
    lab.bob.mail("me/mcp", "Write a file.")
    woken = write(agent.model.next(), "woken.txt")
    assert window.shows("Permission required") and not woken.exists(), window.screen
    window.keys("Enter")
    agent.model.next().say()
    assert woken.exists()

    # A prompt tells the plugin what the window shows.
    assert can_wake(lab.bob)
    window.keys("Tab" if agent.is_version_1() else "BTab")
    window.type("Write another.")
    typed = write(agent.model.next(), "typed.txt")
    assert until(typed.exists), window.screen


def test_version_2_has_tools_delivery_and_wake_and_its_shell_is_an_agents(lab):
    """`.ci/run long` runs every other test of OpenCode with this version too."""
    alice, bob = lab.alice, lab.bob
    agent = OPENCODE_2(bob)
    agent.setup("--allow", "--wake")
    bob.cli("grant", "set", "alice", "--ask", "request", "--yes")
    agent.interactive().type("Work.")
    turn = agent.model.next(60)
    assert "Messaging is on" in turn.text and alice.knows("bob/mcp") and bob.knows("alice/cli")

    alice.cli("send", "bob/mcp", "unapproved-words")
    assert until(lambda: bob.cli("request", "list")["requests"])
    bob.mail("me/mcp", "own-words")
    turn = turn.call(*agent.shell("messaging request list"))
    assert "forbidden" in turn.new and "own-words" in turn.new and "unapproved-words" not in turn.text
    agent.use(turn, "send", to="alice/cli", text="by-tool").say()
    assert until(lambda: alice.got("by-tool")) == "bob/mcp@desk" and can_wake(bob)
    bob.mail("me/mcp", "wake-words")
    assert "wake-words" in agent.model.next().new


@pytest.mark.long
def test_the_service_of_version_2_passes_a_stopped_request_to_the_next_window_and_not_to_a_script(lab):
    agent, bob = OPENCODE_2(lab.bob), lab.bob
    agent.setup("--allow", "--wake")
    window = agent.interactive()
    greet_opencode(agent, window)
    assert can_wake(bob)
    bob.cli("send", "me/mcp", "stopped-task", "--task")
    agent.model.next().call(*agent.shell("true")).start(agent.shell("touch begun; sleep 600"))
    assert until((bob.work / "begun").exists)
    interrupt(agent, window, bob)
    lab.tmux("kill-session", "-t", window.name)

    script = agent.spawn("run", "Work.")
    turn = agent.model.next(60).call(*agent.shell("true"))
    turn.say()
    assert "stopped-task" not in turn.text and script.wait(30) == 0

    agent.interactive().type("Go on.")
    turn = agent.model.next()
    assert "stopped-task" in turn.new and "You are bob/mcp." in turn.new


def test_the_shell_of_version_2_is_an_agents_without_the_plugin(lab):
    agent = OPENCODE_2(lab.bob)
    # This run is in the background service, whose commands have no ancestor that we know.
    agent.spawn("run", "Work.")
    assert "forbidden" in agent.model.next(60).call(*agent.shell("messaging request list")).new


@pytest.mark.long
def test_the_stop_hook_outlives_a_run_of_version_2(lab):
    agent = OPENCODE_2(lab.bob)
    agent.setup()
    gate, wrapper, survived = (lab.bob.work / name for name in ("gate", "slow-hook", "survived"))
    wrapper.write_text(
        f"""input=$(cat)
        case $input in *'"hook_event_name":"Stop"'*) read -r _ <{gate} && touch {survived} ;; esac
        exec "$@" <<<"$input"
        """
    )
    os.mkfifo(gate)
    plugin = agent.settings.with_name("plugins") / "messaging.js"
    plugin.write_text(plugin.read_text().replace('"hook":[', f'"hook":["bash","{wrapper}",'))

    process, turn = agent.work()
    (server,) = servers(process)
    turn.say()

    # The server ends with OpenCode's process group.
    assert until(lambda: not is_server(server))
    with gate.open("r+b", buffering=0) as opened:
        opened.write(b"\n")
        assert until(survived.exists)
    assert process.wait(30) == 0
