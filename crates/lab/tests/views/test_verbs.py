"""The short verbs, short names and `--stdin`, typed in a terminal, with real harnesses."""

import pytest

from support.agents import init, install, open_window
from support.approvals import prompts
from support.harnesses import ClaudeCode, Codex
from support.lab import Person, Terminal, until
from support.worktrees import git


@pytest.mark.both_realms
def test_a_job_is_done_with_verbs_that_take_no_name(lab):
    bob = lab.bob
    (agent,) = install(bob, ClaudeCode)
    git(bob, "commit", "--allow-empty", "-m", "Start")
    git(bob, "config", "user.name", "Lab")
    git(bob, "config", "user.email", "lab@example.org")
    terminal = Terminal(bob)
    for verb in "allow", "deny", "diff", "merge", "log", "wait", "stop":
        assert terminal.run(f"messaging {verb}")[0] == 6 and bob.run(verb).returncode == 2, verb

    bob.cli("spawn", "claude", "--worktree", "--name", "w", "Work.")
    agent.model.next(60).start(agent.shell("sh -c 'touch f-denied'"))
    prompts(bob)
    assert terminal.run("messaging allow --yes")[0] == terminal.run("messaging allow w --yes")[0] == 2
    assert terminal.run("messaging deny 'Not that one.'")[0] == 0
    turn = agent.model.next()
    assert "Not that one." in turn.new

    turn.start(agent.shell("sh -c 'touch f-one'"))
    prompts(bob)
    terminal.keys("-l", "messaging allow w\n")
    assert until(lambda: "touch f-one" in terminal.screen and "Continue?" in terminal.screen)
    terminal.keys("-l", "y\n")
    agent.model.next().start(agent.shell("sh -c 'touch f-two'"))
    assert "touch f-two" in bob.run("allow", prompts(bob)[0]["id"], "--yes").stderr
    agent.model.next().say("Touched both.")
    assert "Touched both." in terminal.run("messaging wait")[1]

    assert "continued w" in bob.run("send", "w", "Anything else?").stdout
    agent.model.next(60).say("Nothing else.")
    for verb, text in (
        ("wait", "Nothing else."),
        ("log", "Nothing else."),
        ("diff", "f-two"),
        ("merge --yes", "status 0"),
    ):
        assert text in terminal.run(f"messaging {verb}")[1], verb
    assert sorted(it.name for it in bob.work.glob("f-*")) == ["f-one", "f-two"]


@pytest.mark.both_realms(main=True)
def test_several_candidates_are_listed_and_none_is_chosen(lab):
    terminal = Terminal(lab.bob)
    for name in "one", "two":
        lab.bob.cli("spawn", "--name", name, "--", "tail", "-f", "/dev/null")
    for verb in "log", "wait", "stop":
        status, text = terminal.run(f"messaging {verb}")
        assert status == 2 and f"messaging {verb} one" in text and f"messaging {verb} two" in text

    lab.bob.cli("stop", "one")
    for name in "true", "false":
        lab.bob.cli("spawn", "--name", name, "--wait", "--", name)
    assert [lab.bob.run("wait", name).returncode for name in ("one", "false", "true")] == [1, 1, 0]
    both = lab.bob.run("wait", "true", "false")
    assert both.returncode == 1 and "true " in both.stdout and "false " in both.stdout
    assert terminal.run("messaging stop")[0] == 0 and lab.bob.cli("workers")["workers"] == []


def test_a_verb_has_only_the_rights_of_its_command(lab):
    lab.alice.cli("send", "bob", "PRIVATE")
    assert until(lambda: "PRIVATE" in lab.bob.run("log", "alice").stdout)
    lab.bob.cli("spawn", "--name", "other", "--", "sh", "-c", "echo PRIVATE; tail -f /dev/null")

    for line in "log alice", "log other", "log cli", "stop other", "wait other", "allow 3C4D", "deny 3C4D":
        result = lab.bob.cli("spawn", "--wait", "--", "messaging", *line.split())["worker"]["result"]
        assert result["exit"] in (5, 6) and "PRIVATE" not in str(result), line
    assert len(lab.bob.cli("workers")["workers"]) == 1


def test_a_short_name_is_an_agents_unless_a_person_has_it_too(lab):
    bob = lab.bob
    (agent,) = install(bob, Codex, flags=None)
    init(agent, "alice")
    open_window(agent, "alice")
    assert "codex" in bob.run("agents").stdout

    for name in "codex", "Codex", "alice@desk", "codex@desk":
        assert bob.cli("send", name, f"To {name}.", "--no-wake")["to"] == "bob/alice@desk"
    assert "person:alice" in bob.run("send", "alice", "To the person.").stderr
    bob.cli("send", "person:alice", "To the person.")
    log = bob.run("log", "codex").stdout
    assert "To Codex." in log and "To the person." not in log

    terminal = Terminal(bob)
    bob.cli("spawn", "--name", "shop", "--", "tail", "-f", "/dev/null")
    lab.alice.cli("spawn", "--name", "api", "--scope", "team", "--", "tail", "-f", "/dev/null")
    assert bob.knows("alice/api")
    terminal.keys("-l", "messaging contact list\n")
    assert until(lambda: {"shop", "alice@desk", "alice/api"} <= set(terminal.screen.split())), terminal.screen
    assert "bob/shop@desk" in bob.run("contact", "list").stdout

    task = bob.cli("task", "send", "codex", "Count.", "--no-wake")["taskId"]
    assert "Count." in bob.run("log", task[-6:]).stdout and "Count." in bob.run("log", task).stdout
    assert bob.run("wait", "codex", "--timeout", "1").returncode == 8
    bob.cli("stop", "codex")
    assert "canceled" in bob.run("wait", "codex").stdout


@pytest.mark.both_realms
def test_piped_input_is_added_or_warned_about(lab):
    bob = lab.bob
    (agent,) = install(bob, ClaudeCode)
    (bob.work / "secret").write_text("NOT-ATTACHED")
    terminal = Terminal(bob)
    piped = "(printf 'caf\\351 @secret '; seq 15000) | messaging"
    assert terminal.run(f"{piped} spawn claude --name w 'Review this' --stdin")[0] == 0, terminal.output
    text = agent.model.next(60).text
    assert "Review this" in text and "14999" in text and "NOT-ATTACHED" not in text

    for command in ["send", "w"], ["task", "send", "w"], ["ask", "w", "--wait", "1s"], ["spawn", "claude"]:
        assert "--stdin" in bob.run(*command, "Text", stdin="piped").stderr, command
        assert bob.run(*command, "Text", "--stdin", stdin="").returncode == 2, command
        bob.run(*command, "Text", "--stdin", stdin="ADDED")
    assert bob.run("agents", "read", "w", "--messages").stdout.count("ADDED") >= 3


def test_a_short_name_reaches_an_ended_worker_and_another_device(lab):
    alice, server = lab.alice, Person(lab, "server")
    alice.cli("spawn", "--name", "over", "--wait", "--", "echo", "RESULT")
    for verb in "wait", "log":
        assert "RESULT" in alice.run(verb, "over").stdout, verb

    server.cli("team", "join", "--label", "server", stdin=alice.cli("device", "add")["ticket"] + "\n")
    server.cli("spawn", "--name", "far", "--scope", "own", "--", "tail", "-f", "/dev/null")
    assert alice.knows("alice/far")
    for name in "far", "far@server":
        assert alice.cli("send", name, f"To {name}.")["to"] == "alice/far@server"
