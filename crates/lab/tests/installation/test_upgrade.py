"""Installing a new version is enough to keep mail flowing."""

import json
import socket
import subprocess

import pytest

from support.agents import can_wake, finish, idle, times
from support.harnesses import ClaudeCode, Codex
from support.lab import Person, until
from support.versions import CURRENT, LATER, RELEASED, install_version


def daemons_version(person):
    """Reads the hello by hand, because a command would restart an older daemon."""
    with socket.socket(socket.AF_UNIX) as connection:
        try:
            connection.connect(str(person.home / ".messaging/run/admin.sock"))
            return json.loads(connection.makefile().readline())["params"]["version"]
        except (OSError, ValueError):
            return None


def find_mail(person, text):
    return [item["id"] for item in person.cli("inbox")["items"] if item["preview"] == text]


def exchange_mail_and_chats(one, other):
    for sender, receiver in ((one, other), (other, one)):
        sender.mail(f"{receiver.name}/cli", f"mail of {sender.name}")
        assert receiver.got(f"mail of {sender.name}")

        sender.cli("dm", receiver.name, f"chat of {sender.name}")
        assert until(lambda s=sender, r=receiver: f"chat of {s.name}" in r.run("chat", s.name).stdout)


@pytest.mark.only("claude-code")
@pytest.mark.parametrize("kind", [ClaudeCode, Codex])
@pytest.mark.parametrize(("old", "new"), [(CURRENT, LATER), pytest.param(RELEASED, CURRENT, marks=pytest.mark.long)])
def test_an_agent_a_question_and_a_worker_go_on_through_an_upgrade(lab, kind, old, new):
    alice, programs = lab.alice, lab.dir / "bin"
    install_version(programs, old)
    carol = Person(lab, "carol", programs=programs)
    lab.join_as("carol", carol)
    for person, other in ((alice, carol), (carol, alice)):
        assert until(lambda p=person, o=other: p.run("grant", "trust", o.name, "--for", "1d", "--yes").returncode == 0)
        person.cli("inbox")
    exchange_mail_and_chats(alice, carol)

    carol.cli("spawn", "--name", "w", "--", "sh", "-c", "until [ -e go ]; do sleep 0.1; done; echo survived")
    ask = [programs / "messaging", "ask", "alice/cli", "Which port?", "--timeout", "120"]
    asking = subprocess.Popen(ask, env=carol.env, stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, text=True)
    (question,) = until(lambda: find_mail(alice, "Which port?"))
    agent = kind(carol)
    idle(agent)
    assert alice.knows("carol/mcp")
    task = alice.cli("task", "send", "carol/mcp", "Count the rows.")["taskId"]
    turn = agent.model.next()
    finish(agent, turn, agent.use(turn, "task_update", taskId=task, state="completed", text="Twelve."))
    assert "Twelve." in alice.run("task", "wait", task).stdout
    alice.mail("carol/mcp", "before-the-upgrade")
    turn = agent.model.next()

    install_version(programs, new)
    for number in range(10):
        alice.cli("send", "carol/cli", f"meanwhile {number}")
    if old == RELEASED:
        assert f"Restarted the daemon, to upgrade it from version {old} to {new}." in carol.run("status").stderr
    assert until(lambda: daemons_version(carol) == new)

    finish(agent, turn, agent.use(turn, "send", to="alice/cli", text="after-the-upgrade"))
    alice.cli("reply", question, "9443")
    assert "9443" in asking.communicate(timeout=60)[0] and asking.returncode == 0
    (carol.work / "go").touch()
    assert "survived" in carol.run("wait", "w").stdout

    assert can_wake(carol)
    alice.mail("carol/mcp", "woken-again")
    turn = agent.model.next()
    assert [times(turn, text) for text in ("before-the-upgrade", "woken-again")] == [1, 1]
    finish(agent, turn)
    assert len(find_mail(alice, "after-the-upgrade")) == 1
    assert [len(find_mail(carol, f"meanwhile {number}")) for number in range(10)] == [1] * 10


@pytest.mark.long
@pytest.mark.parametrize("kind", [ClaudeCode, Codex])
def test_an_idle_agent_is_woken_after_an_upgrade(lab, kind):
    programs = lab.dir / "bin"
    install_version(programs, CURRENT)
    laptop = Person(lab, "laptop", programs=programs)
    lab.join_as("bob", laptop)
    agent = kind(laptop)
    idle(agent)

    install_version(programs, LATER)
    assert until(lambda: daemons_version(laptop) == LATER) and can_wake(laptop)
    lab.bob.mail("me/mcp", "after-the-upgrade")
    turn = agent.model.next()
    assert times(turn, "after-the-upgrade") == 1
    finish(agent, turn)


def test_a_daemon_follows_its_link_only_to_a_program_that_can_start(lab):
    """Starts it as systemd does after Homebrew or Nix, with a link to a folder for each version."""
    for version in (CURRENT, LATER):
        install_version(lab.dir / version, version)
    link, settings = lab.dir / "messaging", lab.bob.home / ".messaging/config.json"
    link.symlink_to(lab.dir / CURRENT / "messaging")
    lab.bob.cli("daemon", "stop", "--yes")
    daemon = subprocess.Popen(["messagingd"], executable=link, env=lab.bob.env)
    assert until(lambda: daemons_version(lab.bob) == CURRENT)

    valid_settings = settings.read_text()
    settings.write_text("{")
    link.unlink()
    link.symlink_to(lab.dir / LATER / "messaging")
    assert until(lambda: "cannot_start" in (lab.bob.home / ".messaging/logs/messagingd.log").read_text())
    assert daemons_version(lab.bob) == CURRENT

    settings.write_text(valid_settings)
    install_version(lab.dir / LATER, LATER)
    assert until(lambda: daemons_version(lab.bob) == LATER) and daemon.poll() is None
