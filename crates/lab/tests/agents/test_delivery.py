"""A working agent is shown its news, and senders are told no more than is true."""

import re

import pytest

from support.harnesses import ClaudeCode, Codex, Copilot, Gemini
from support.lab import merge, until


def step(agent, turn, command="true"):
    return turn.call(*agent.shell(command))


def wait_for(name):
    return f"until [ -e {name} ]; do sleep 0.05; done"


@pytest.mark.also("gemini", "opencode", "copilot", "pi", "qwen")
def test_a_working_agent_hears_good_and_bad_news(lab, agent):
    alice, bob = lab.alice, lab.bob
    bob.cli("channel", "create", "ops", "alice")
    agent.setup("--allow", "--channel", "ops")
    process, turn = agent.work()

    # A guarded sender's text stays out of hooks, and a pointer earns no receipt.
    guarded = alice.mail("bob/mcp", "guarded-words")
    turn = step(agent, turn)
    assert guarded in turn.new and "guarded-words" not in turn.text
    turn = step(agent, turn)
    bob.flush(alice)
    assert guarded not in turn.new and alice.stage(guarded) == "delivered"

    # Mail is shown after a failing command, once, and is read when the model has answered.
    bob.trust(alice)
    trusted = alice.mail("bob/mcp", "trusted-words")
    turn = step(agent, turn, "false")
    assert "trusted-words" in turn.new
    turn = step(agent, turn)
    assert "trusted-words" not in turn.new
    if isinstance(agent, Copilot):  # Only the end of its turn is proof.
        bob.flush(alice)
        assert alice.stage(trusted) == "delivered"
    else:
        assert alice.reaches(trusted, "read")

    # A task that is cancelled after it was seen, and one that is cancelled before.
    def cancel(task):
        alice.cli("task", "cancel", task, "--yes")
        assert until(lambda: "CANCELED" in str(alice.cli("task", "show", task)))

    seen = alice.cli("task", "send", "bob/mcp", "first-job", "--wait=delivered")["taskId"]
    turn = step(agent, turn)
    assert "first-job" in turn.new
    cancel(seen)
    cancel(alice.cli("task", "send", "bob/mcp", "second-job", "--wait=delivered")["taskId"])
    turn = step(agent, turn)
    assert re.search(f"task {seen} .* is now canceled", turn.new)
    assert "already canceled" in turn.new and "second-job" not in turn.new

    # A send that is refused afterwards, and a message in the agent's channel.
    alice.cli("grant", "set", "bob", "--ask", "request", "--yes")
    turn = agent.use(turn, "send", to="alice/cli", text="may I?")
    assert until(lambda: alice.cli("request", "list")["requests"])
    alice.cli("request", "decline", alice.cli("request", "list")["requests"][0]["id"], "--yes")
    alice.cli("send", "#ops", "channel-words")
    assert until(lambda: "channel-words" in str(bob.cli("chat", "#ops")))
    turn = step(agent, turn)
    assert "because a person denied it" in turn.new and "channel-words" in turn.new

    # The person's own terminal goes before a backlog.
    for number in range(6):
        alice.mail("bob/mcp", f"backlog-{number}")
    own = bob.mail("me/mcp", "stop-now")
    turn = step(agent, turn)
    assert turn.new.index("stop-now") < turn.new.index("backlog-0")
    turn.say()
    assert process.wait(30) == 0 and bob.reaches(own, "read") and alice.reaches(trusted, "read")


def test_a_kill_at_any_step_loses_no_mail_and_leaves_no_false_stage(lab, agent):
    alice, bob = lab.alice, lab.bob
    bob.trust(alice)
    if isinstance(agent, ClaudeCode):
        merge(agent.settings, {"permissions": {"defaultMode": "acceptEdits"}})
    agent.setup("--allow")
    process, turn = agent.work()

    def restart(id, words):
        """Kills the harness. The next one must be shown the mail, and only that earns the receipt."""
        agent.kill(process)
        bob.flush(alice)
        assert alice.stage(id) == "delivered"
        again, first = agent.work()
        if words not in first.text:  # a headless run may ask its model before its server is up
            first = step(agent, first)
        assert words in first.text
        return again, first

    # In a batch: one tool's hook has printed the mail, another hook followed, and the last tool hangs.
    id = alice.mail("bob/mcp", "in-a-batch")
    commands = [
        "true",
        f"{wait_for('offered')}; touch second",
        f"{wait_for('second')}; touch third; {wait_for('never')}",
    ]
    calls = list(map(agent.shell, commands))
    if isinstance(agent, ClaudeCode):  # Only its edits have a hook of their own.
        calls = [agent.write(bob.work / "a", "a"), calls[1], agent.write(bob.work / "b", "b"), calls[2]]
    agent.batch(turn, *calls)
    assert until(lambda: bob.unread("mcp") == 0)
    (bob.work / "offered").touch()
    assert until((bob.work / "third").exists)
    process, turn = restart(id, "in-a-batch")

    # While the request that holds the mail is under way.
    process, turn = restart(id, "in-a-batch")

    # After our own tool has returned the mail, while another tool of its batch hangs.
    turn = agent.use(turn, "contacts")
    assert alice.reaches(id, "read")
    id = alice.mail("bob/mcp", "read-by-tool")
    turn, read = agent.tool(turn, "read", id=id)
    agent.batch(turn, read, agent.shell(f"touch hanging; {wait_for('never')}"))
    assert until(lambda: (bob.work / "hanging").exists() and bob.unread("mcp") == 0)
    process, turn = restart(id, "read-by-tool")
    turn.say()
    assert alice.reaches(id, "read")


@pytest.mark.long
def test_gemini_gets_no_mail_after_a_failed_tool_or_in_a_subagent(lab):
    agent, alice = Gemini(lab.bob), lab.alice
    lab.bob.trust(alice)
    agent.setup("--allow")
    _, turn = agent.work()
    first = alice.mail("bob/mcp", "after-failure")
    turn = turn.call("read_file", {"file_path": "missing"})
    turn = step(agent, turn)
    assert turn.text.count("after-failure") == 1

    turn = turn.call("invoke_agent", {"agent_name": "generalist", "prompt": "Help."})
    second = alice.mail("bob/mcp", "for-the-parent")
    turn = step(agent, step(agent, turn))
    assert "complete_task" in turn.tools and "for-the-parent" not in turn.text
    turn.start(("complete_task", {"result": {"response": "Helped."}}))
    turn = agent.model.next()
    assert "for-the-parent" in turn.new
    turn.say()
    assert alice.reaches(first, "read") and alice.reaches(second, "read")


def test_claude_code_shows_mail_again_after_its_person_took_the_prompt_back(lab):
    agent = ClaudeCode(lab.bob)
    agent.setup("--allow")
    window = agent.interactive()
    id = lab.bob.mail("me/mcp", "dropped-with-the-prompt")
    window.type("hello")
    assert "dropped-with-the-prompt" in agent.model.next().new
    window.keys("Escape")
    assert until(lambda: "esc to interrupt" not in window.screen)
    window.type(" again")
    turn = agent.model.next()
    assert "dropped-with-the-prompt" in turn.text
    turn.say()
    assert lab.bob.reaches(id, "read")


@pytest.mark.long
def test_each_codex_window_has_its_own_address_and_keeps_it_after_new(lab):
    agent, bob = Codex(lab.bob), lab.bob
    agent.setup("--allow", "--allow-shell")
    first = agent.interactive()
    first.type("hello")
    agent.model.next().say()
    assert until(lambda: bob.agent()["state"] == "idle") and first.shows("Done.")
    first.type("/new")
    assert first.shows("Where should the new conversation run?")
    first.keys("Enter")
    assert until(lambda: "Where should" not in first.screen and "Done." not in first.screen and agent.is_ready(first))
    first.type("after new")
    one = agent.model.next()
    assert "You are bob/mcp." in one.text and "hello" not in one.new

    agent.interactive().type("second window")
    two = agent.model.next()
    assert "You are bob/mcp-2." in two.text
    bob.mail("me/mcp", "for-one")
    bob.mail("me/mcp-2", "for-two")
    two, one = step(agent, two), step(agent, one)
    assert "for-two" in two.new and "for-one" not in two.text
    assert "for-one" in one.new and "for-two" not in one.text

    agent.use(agent.use(two, "send", to="me/cli", text="by tool"), "contacts").call(
        *agent.shell("messaging send me/cli 'by shell'")
    )
    assert bob.got("by tool") == bob.got("by shell") == "bob/mcp-2@desk"

    # Both come back by themselves.
    bob.cli("daemon", "restart")
    assert until(lambda: "kept" not in (bob.agent()["state"], bob.agent("mcp-2")["state"]), 5)
