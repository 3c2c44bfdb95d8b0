"""The OpenCode plugin: a session for each conversation, permissions, and guarded peer turns."""

import contextlib
import os
import pathlib
import signal
import sqlite3

import pytest

from support.harnesses import TOOLS, OpenCode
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
    subagent = second.call("task", {"description": "Help", "prompt": "Help.", "subagent_type": "general"})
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

    turn = agent.use(turn, "send", to="me/cli@desk", text="denied")
    assert "rule which prevents" in turn.new
    turn = agent.use(turn, "read", **{"with": "alice/cli"})
    assert "rule which prevents" in turn.new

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
        'export const Cut = async () => ({ "tool.execute.after": async ({ tool }, result) => {\n'
        '  if (tool === "glob") result.output = "cut" } })\n'
    )
    lab.bob.trust(lab.alice)
    process, turn = agent.work()
    id = lab.alice.mail("bob/mcp", "kept-words")
    turn = turn.call("glob", {"pattern": "*"})
    assert "kept-words" not in turn.text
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
    alice.cli("send", "bob/mcp", "first-request", "--task")
    turn = agent.model.next()
    assert "first-request" in turn.new and set(turn.tools) == OURS
    assert "project-secret" not in turn.text and "prompt-secret" not in turn.text
    turn = agent.use(turn, "send", to="me/other", text="to somebody else")
    assert "guarded_turn" in turn.new
    turn = agent.use(turn, "send", to="alice/cli", text="the answer")
    assert until(lambda: alice.got("the answer")) == "bob/mcp@desk"
    # OpenCode asks the user about the third identical call in a row. The plugin says no, which ends the turn.
    turn.start(*[("messaging_tasks", {})] * 3)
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
        [(guarded,)] = database.execute("select id from session where parent_id is not null")
    agent.headless("Go on.", "--session", guarded, "--fork")
    turn = agent.model.next().call(*agent.shell("touch escaped"))
    assert "This turn is guarded" in turn.new and not (bob.work / "escaped").exists()


@pytest.mark.long
def test_a_new_window_is_woken_although_its_server_registers_late(lab, agent):
    agent.setup("--allow", "--wake")
    lab.bob.cli("daemon", "stop", "--yes")
    agent.interactive()
    assert until(lambda: any(is_server(pid) for pid in lab.processes()))
    lab.bob.cli("daemon", "start")
    assert until(lambda: lab.bob.agent().get("wakes"))
    lab.bob.mail("me/mcp", "first-words")
    assert "first-words" in agent.model.next().new
