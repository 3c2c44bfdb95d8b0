"""An idle agent is woken by its own person and by trusted ones, and by nobody else."""

import json
import re
import subprocess
import sys

import pytest

from support.agents import finish, idle
from support.harnesses import ClaudeCode, Codex, Copilot, Pi, Qwen
from support.lab import BIN, merge, until


def send_as_agent(person, to, text):
    """Sends through a server of its own, which speaks MCP 2026-07-28 and never sends `initialize`."""
    meta = {"io.modelcontextprotocol/protocolVersion": "2026-07-28", "io.modelcontextprotocol/clientCapabilities": {}}
    params = {"name": "messaging_send", "arguments": {"to": to, "text": text}, "_meta": meta}
    # As process 1 it has no host, so this test's own commands are not taken for an agent's.
    argv = ["unshare", "--fork", "--pid", "--mount-proc", BIN / "messaging-mcp", "--name", "script"]
    with subprocess.Popen(argv, env=person.env, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as server:
        print(
            json.dumps({"jsonrpc": "2.0", "id": 1, "method": "tools/call", "params": params}),
            file=server.stdin,
            flush=True,
        )
        assert not json.loads(server.stdout.readline())["result"]["isError"]


@pytest.mark.only("claude-code")
def test_an_idle_agent_is_woken_again_and_again(lab, agent):
    alice, bob = lab.alice, lab.bob
    merge(bob.home / ".messaging/config.json", {"outbound": {"causalLimit": 1}})
    idle(agent)
    bob.cli("daemon", "restart")
    assert until(lambda: bob.agent()["wakes"], 5), "the server and the waiter come back by themselves"

    own = bob.mail("me/mcp", "own-words")
    woken = agent.model.next()
    assert "own-words" in woken.new and "you have news" in woken.new
    finish(agent, woken, agent.use(woken, "send", to="alice/cli", text="within the budget"))
    assert bob.reaches(own, "read") and until(lambda: alice.got("within the budget"))

    if agent.name != "opencode":  # there a guarded sender gets a peer turn
        assert until(lambda: alice.expects("bob/mcp") == "next_prompt") and bob.expects("bob/mcp") == "wake"
        alice.mail("bob/mcp", "guarded-words")
        assert until(lambda: bob.agent()["wakes"]) and not agent.model.has_request(), "the waiter still waits"

    bob.trust(alice)
    assert until(lambda: alice.expects("bob/mcp") == "wake")
    trusted = alice.mail("bob/mcp", "trusted-words")
    woken = agent.model.next()
    assert "trusted-words" in woken.new and "guarded-words" not in woken.text
    finish(agent, woken, agent.use(woken, "send", to="alice/cli", text="a person wrote, so this passes"))
    assert alice.reaches(trusted, "read")

    # An agent's mail wakes too, but its nudge is no act of a person: the loop budget stays spent.
    send_as_agent(alice, "bob/mcp", "agent-words")
    woken = agent.model.next()
    assert "agent-words" in woken.new
    assert "loop_guard" in agent.use(woken, "send", to="alice/cli", text="one too many").new


@pytest.mark.parametrize(("kind", "command"), [(Copilot, "/clear"), (Pi, "/new"), (Qwen, "/clear")])
@pytest.mark.long
def test_an_agent_keeps_its_address_and_is_woken_in_a_new_conversation(lab, kind, command):
    agent = kind(lab.bob)
    window = idle(agent)
    before = set(lab.processes())
    window.type(command)
    assert kind is Qwen or until(lambda: len(before - set(lab.processes())) >= 2), "the old server and waiter end"
    assert until(lambda: "Done." not in window.screen and lab.bob.agent()["wakes"])
    id = lab.bob.mail("me/mcp", "after-new")
    turn = agent.model.next()
    assert "after-new" in turn.new and "You are bob/mcp." in turn.text and "Done." not in turn.text
    finish(agent, turn)
    assert lab.bob.reaches(id, "read")


@pytest.mark.parametrize("command", ["/clear", "/reset"])
@pytest.mark.long
def test_copilot_keeps_its_address_when_the_cleared_conversation_ends_slowly(lab, command):
    agent = Copilot(lab.bob)
    agent.setup("--allow", "--wake")
    # As on a busy computer, Copilot CLI gets no processor time between starting a server and ending the old one.
    stall = 'kill -STOP $PPID; (sleep 5; kill -CONT $PPID) >/dev/null & exec "$@"'
    settings = agent.home / ".copilot/mcp-config.json"
    server = json.loads(settings.read_text())["mcpServers"]["messaging"]
    server |= {"command": "sh", "args": ["-c", stall, "sh", server["command"], *server["args"]]}
    settings.write_text(json.dumps({"mcpServers": {"messaging": server}}))
    window = agent.interactive()
    window.type("hello")
    finish(agent, agent.model.next())
    before = set(lab.processes())

    window.type(command)

    assert until(lambda: len(before - set(lab.processes())) >= 2), "the old server and waiter end"
    assert until(lambda: lab.bob.agent()["wakes"] and lab.bob.agent()["state"] == "idle")
    assert not lab.bob.agent("mcp-2")
    lab.bob.mail("me/mcp", "after-clear")
    turn = agent.model.next()
    assert "after-clear" in turn.new and "Done." not in turn.text


@pytest.mark.parametrize("clears_first", [False, True])
@pytest.mark.long
def test_copilots_new_conversation_has_its_own_address_and_the_window_says_so(lab, clears_first):
    agent = Copilot(lab.bob)
    window = idle(agent)
    assert "its own address" not in window.screen
    window.type("/new")
    assert window.shows("this conversation is me/mcp-2.")
    if clears_first:  # Then neither conversation has had a prompt.
        for key in ("Left", "Left", "Down", "Enter"):
            before = window.screen
            window.keys(key)
            until(lambda before=before: window.screen != before, 5)
        assert window.shows("Done."), window.screen
        window.type("/clear")
        assert window.shows("this conversation is me/mcp."), window.screen
    for name, has_history in (("mcp", not clears_first), ("mcp-2", False)):
        id = lab.bob.mail(f"me/{name}", "after-new")
        turn = agent.model.next()
        assert f"You are bob/{name}." in turn.text and ("Done." in turn.text) == has_history
        turn.say()
        assert lab.bob.reaches(id, "read")


@pytest.mark.parametrize("kind", [Copilot, Pi, Qwen], ids=["copilot", "pi", "qwen"])
@pytest.mark.long
def test_a_resumed_conversation_is_woken_before_its_first_prompt(lab, kind):
    agent = kind(lab.bob)
    window = idle(agent)
    window.type("/quit")
    assert window.shows("ENDED") and until(lambda: lab.bob.agent()["state"] == "kept")
    agent.interactive("--continue")
    id = lab.bob.mail("me/mcp", "after-resume")
    turn = agent.model.next()
    assert "after-resume" in turn.new and "Done." in turn.text
    turn.say()
    assert lab.bob.reaches(id, "read")


@pytest.mark.parametrize("kind", [Pi, Qwen], ids=["pi", "qwen"])
@pytest.mark.long
def test_mail_during_an_interrupted_turn_wakes_the_agent_once(lab, kind):
    agent = kind(lab.bob)
    window = idle(agent)
    for number in range(5):
        window.type(f"prompt-{number}")
        assert f"prompt-{number}" in agent.model.next().new
        lab.bob.mail("me/mcp", f"mail-{number}")
        window.keys("Escape")
        woken = agent.model.next()
        assert f"mail-{number}" in woken.new
        finish(agent, woken)


@pytest.mark.only("claude-code")
def test_wake_never_delays_a_headless_run(lab, agent):
    agent.setup("--allow", "--wake")
    process, turn = agent.work()
    turn = turn.call(*agent.shell("true"))
    id = lab.bob.mail("me/mcp", "too-late")
    turn.say()
    assert process.wait(20) == 0
    assert len(agent.model.turns) == 2 and lab.bob.stage(id) == "delivered"


@pytest.mark.parametrize(
    ("asks", "does"),
    [(ClaudeCode, Codex), (Copilot, ClaudeCode), (Pi, ClaudeCode), (Qwen, ClaudeCode)],
    ids=["claude-code", "copilot", "pi", "qwen"],
)
@pytest.mark.long
def test_a_task_goes_from_one_idle_harness_to_another_and_back(lab, asks, does):
    asker, doer = asks(lab.alice), does(lab.bob)
    lab.alice.trust(lab.bob)
    lab.bob.trust(lab.alice)
    idle(asker)
    idle(doer)
    lab.alice.knows("bob/mcp")

    lab.alice.mail("me/mcp", "Ask bob's agent to count the files.")
    asker.use(asker.model.next(), "send", to="bob/mcp", text="count the files", ask=True).say()
    turn = doer.model.next()
    assert "count the files" in turn.new
    request = re.search(r"task request \(trusted\), id (\w{26})", turn.new)[1]
    assert until(lambda: lab.alice.agent()["state"] == "idle")
    doer.use(turn, "task_update", taskId=request, state="completed", text="forty-two").say()
    turn = asker.model.next()
    assert "is now completed" in turn.new and "forty-two" in turn.new


def test_wake_hosts_runs_for_a_real_session_in_its_folder(lab):
    agent, bob = ClaudeCode(lab.bob), lab.bob
    command = [sys.executable, "-c", "import sys; open('woken', 'w').write(sys.stdin.read())"]
    merge(bob.home / ".messaging/config.json", {"wake": {"hosts": {"mcp": {"kind": "command", "argv": command}}}})
    bob.cli("daemon", "restart")
    agent.setup()
    process, turn = agent.work()
    turn.call(*agent.shell("true")).say()
    assert process.wait(30) == 0
    assert until(lambda: lab.alice.expects("bob/mcp") == "wake")
    id = lab.alice.mail("bob/mcp", "hello")
    woken = bob.work / "woken"
    assert until(lambda: woken.exists() and woken.read_text())
    assert json.loads(woken.read_text()) == {"session": "mcp", "envelopeIds": [id]}


@pytest.mark.long
def test_a_headless_run_that_a_wake_command_starts_gets_the_windows_mail(lab):
    agent, bob = ClaudeCode(lab.bob), lab.bob
    variables = [f"{name}={value}" for name, value in agent.env.items()]
    command = ["/usr/bin/setsid", "--fork", "env", *variables, str(agent.path), "-p", "You have messages."]
    bob.configure({"wake": {"hosts": {"mcp": {"kind": "command", "argv": command}}}})
    idle(agent).type("/exit")
    assert until(lambda: bob.agent()["state"] == "kept")

    bob.mail("me/mcp", "for-the-woken")

    turn = agent.model.next(60).call(*agent.shell("echo"))
    assert "for-the-woken" in turn.text and "You are bob/mcp." in turn.text
