"""The programs of each released commit work with today's. `.ci/run released` builds them."""

import contextlib
import json
import os
import pathlib
import sqlite3
import subprocess

import pytest

from harnesses import ClaudeCode
from lab import BIN, Lab, Person, until
from peer import Peer, jcs, mail
from test_workers import install

RELEASED = pathlib.Path(os.environ["MESSAGING_RELEASED"])
CLASSICAL = ["22670d1", "797eb4b6", "f5648666"]
POST_QUANTUM = ["7eabbb7f"]


@pytest.fixture(params=CLASSICAL + POST_QUANTUM)
def programs(request):
    return RELEASED / request.param


def switch(person, programs):
    """Runs the person's further commands from another folder."""
    person.programs = programs
    person.env["PATH"] = f"{programs}:{person.env['PATH']}"


def classical(person):
    return person.cli("status")["status"]["encryption"]["classical"]


def queue(sender, recipient, text):
    """Stops the recipient's daemon, sends mail, and returns the envelope that waits at the relay."""
    recipient.cli("daemon", "stop", "--yes")
    sent = sender.cli("send", f"{recipient.name}/cli", text)["envelopeId"]
    assert sender.reaches(sent, "relayed")
    with contextlib.closing(sqlite3.connect(sender.lab.dir / "relay.db")) as relay:
        (envelope,) = relay.execute("SELECT env FROM queue WHERE id = ?", [sent]).fetchone()
    return json.loads(envelope)


def test_released_clients_work_with_this_daemon(lab, programs):
    bob = lab.bob
    switch(bob, programs)
    old, new = (subprocess.check_output([folder / "messagingd", "--version"]) for folder in (programs, BIN))
    assert old != new
    for command in ("inbox", "agents", "notices", "request list", "contact list", "task list", "team list", "sent"):
        bob.cli(*command.split())

    (agent,) = install(bob, ClaudeCode, flags=())
    assert str(programs) in agent.settings.read_text()
    agent.headless("Work.", "--allowedTools", "Bash,mcp__messaging")
    turn = agent.model.next(60)
    lab.alice.mail("bob/mcp", "from-today")
    turn = agent.use(turn, "inbox")
    assert "from-today" in turn.text
    agent.use(turn, "send", to="alice/cli", text="from-then").say()
    assert until(lambda: lab.alice.got("from-then"))


def test_a_released_relay_carries_the_largest_xwing_envelope(programs):
    with Lab(relay_programs=programs) as lab:
        peer = Peer(lab.alice.cli("team", "invite", "carol")["ticket"])
        lab.alice.welcome("carol")
        sent = peer.send(mail("x" * (524_288 - len(jcs(mail(""))))))
        assert len(sent["body"]) == 699_072
        assert peer.receive("receipt") == {"ref": sent["id"], "stage": "delivered"}


@pytest.mark.parametrize("programs", CLASSICAL, indirect=True)
def test_a_released_daemon_reads_padded_mail_and_is_post_quantum_after_an_upgrade(lab, programs):
    alice = lab.alice
    carol = Person(lab, "carol", programs=programs)
    carol.cli("team", "join", "--label", "old", stdin=alice.cli("team", "invite", "carol")["ticket"] + "\n")
    carol.welcome("alice")
    alice.welcome("carol")
    carol.mail("alice/cli", "classical")
    assert alice.got("classical") and alice.knows("carol/cli")

    envelope = queue(alice, carol, "padded")
    assert "xwing" not in envelope and len(envelope["body"]) == 704
    carol.cli("daemon", "start")
    assert until(lambda: carol.got("padded"))
    assert "post-quantum to 2 of 3 devices" in alice.run("status").stdout
    assert "but not to carol@old" in alice.run("doctor").stdout

    queue(alice, carol, "during the upgrade")
    switch(carol, BIN)
    carol.cli("daemon", "start")
    assert until(lambda: carol.got("during the upgrade"))
    assert classical(alice) == ["carol@old"]

    carol.cli("identity", "rotate-enc", "--yes")
    assert until(lambda: classical(alice) == [])
    assert "xwing" in queue(alice, carol, "hybrid")
    carol.cli("daemon", "start")
    assert until(lambda: carol.got("hybrid"))


@pytest.mark.parametrize("programs", CLASSICAL, indirect=True)
def test_a_released_daemon_on_this_home_publishes_the_spare_key(lab, programs):
    alice, bob = lab.alice, lab.bob
    (identity,) = bob.home.rglob("identity.json")
    spare = json.loads(identity.read_text())["pending"]
    queued = queue(alice, bob, "unreadable")
    assert spare["spare"] and "xwing" in queued

    switch(bob, programs)
    bob.cli("daemon", "start")
    assert until(lambda: json.loads(identity.read_text())["enc"] == spare["enc"])
    assert until(lambda: classical(alice) == ["bob@desk"])
    assert "bob@desk lost its post-quantum key" in json.dumps(alice.cli("notices"))
    assert alice.reaches(queued["id"], "rejected")

    alice.mail("bob/cli", "classical")
    assert bob.got("classical")


@pytest.mark.parametrize("programs", POST_QUANTUM, indirect=True)
def test_a_released_daemon_exchanges_post_quantum_mail_with_this_one(lab, programs):
    alice = lab.alice
    carol = Person(lab, "carol", programs=programs)
    carol.cli("team", "join", "--label", "old", stdin=alice.cli("team", "invite", "carol")["ticket"] + "\n")
    carol.welcome("alice")
    alice.welcome("carol")
    carol.mail("alice/cli", "from-then")
    assert alice.got("from-then") and alice.knows("carol/cli")

    assert "xwing" in queue(alice, carol, "from-today") and classical(alice) == []
    carol.cli("daemon", "start")
    assert until(lambda: carol.got("from-today"))
