"""Off-boarding and recovery: two relays on PostgreSQL and the issuer behind HAProxy, with Glewlwyd as the provider."""

import os
import shutil
import signal
import socket
import subprocess

import pytest

from support.lab import CHECKOUT, until
from support.organisation import Organisation, receives, send
from support.servers import get, relay_command

DEPLOY = CHECKOUT / "deploy/organisation"


def finds(person, code):
    """Whether `doctor` names a cause within a minute."""
    return until(lambda: code in person.run("doctor", "--json").stdout, 60, pause=1)


@pytest.mark.long
def test_a_leaver_is_locked_out_also_after_a_failover_and_a_restore_of_the_issuer(lab):
    acme = Organisation(lab)
    ann = acme.hire("ann")
    assert until(lambda: "timestamp_seconds 0" not in get(f"http://127.0.0.1:{acme.metrics}/metrics")[1], 90, pause=1)
    shutil.copy(acme.own / "copy.db", lab.dir / "old.db")
    dan = acme.hire("dan")
    send(ann, "dan", "welcome")
    assert receives(dan, "ann", "welcome")

    # Unfinished requests do not keep the relays from the feed.
    silent = [socket.create_connection(("127.0.0.1", acme.port)) for _ in range(540)]
    assert get(f"{acme.url}/healthz")[0] == 200
    [one.close() for one in silent]
    acme.relays[0].stop(signal.SIGKILL)
    acme.do("suspend", "Dan@example.org")
    assert finds(dan, '"suspended"') and acme.people()["dan@example.org"]["suspended"]
    assert "suspended" in dan.run("login").stderr
    assert "suspended, or its sign-in has lapsed" in dan.run("send", "ann", "--file", "/etc/os-release").stderr
    assert "suspended" in acme.provider.approve(acme.url, "dan", "")
    send(ann, "dan", "while you were out")
    assert "has suspended" in dan.run("send", "ann", "let me in").stdout
    acme.do("resume", "dan@example.org")
    assert receives(dan, "ann", "while you were out") and receives(ann, "dan", "let me in")
    acme.do("cut-off", acme.people()["dan@example.org"]["devices"][0]["device"])
    assert finds(dan, '"suspended"') and "cut off" in relay_command("people", "--db", acme.server.url).stdout

    # The provider creates the user again, and the address goes to the new account.
    old_account = acme.people()["dan@example.org"]["account"]
    acme.provider.call("user/dan", method="DELETE")
    second = acme.hire("dan2", "dan@example.org")
    send(ann, "dan", "to the new account")
    assert receives(second, "ann", "to the new account")

    # The restored issuer has a shorter feed, and does not know the account.
    acme.issuer.kill()
    acme.issuer.wait()
    for file in acme.own.iterdir():
        file.unlink()
    shutil.copy(lab.dir / "old.db", acme.own / "issuer.db")
    acme.start_issuer()
    acme.do("delete-account", old_account)
    assert until(lambda: old_account not in str(acme.people()), 60, pause=1)
    assert list(acme.people()) == ["ann@example.org", "dan@example.org"]


@pytest.mark.long
def test_every_server_is_destroyed_and_restored_and_then_lost_for_good(lab):
    acme, folder = Organisation(lab), lab.dir / "backup"
    variables = {"PATH": f"{acme.server.bin}:/usr/bin:/bin", "BACKUP_SECONDS": "0.5", "PGDATABASE": "relay"}
    variables |= {"PGHOST": "127.0.0.1", "PGPORT": str(acme.server.port), "PGUSER": "admin"}
    command = [DEPLOY / "backup", folder, acme.shared, acme.own / "copy.db"]
    assert subprocess.run([*command[:2], lab.dir / "typo", command[3]], env=variables, check=False).returncode == 2
    backup = subprocess.Popen(command, env=variables)
    assert until((folder / "complete").exists, 60)
    ann, ben = acme.hire("ann"), acme.hire("ben")
    send(ben, "ann", "hello")
    assert receives(ann, "ben", "hello")
    ben.cli("daemon", "stop")
    content = b"\0" + os.urandom(500_000)
    (ann.work / "dump").write_bytes(content)
    file = ann.cli("send", "ben@example.org", "--file", "dump")["id"]
    assert until(lambda: any(path.is_file() for path in (folder / "shared/files").rglob("*")))
    assert until(lambda: b"ben@example.org" in (folder / "issuer.db").read_bytes())
    ann.cli("send", "ben@example.org", "the last words")
    assert until(lambda: '"busy":false' in ann.run("api", "daemon.health").stdout.replace(" ", ""))
    ann.cli("daemon", "stop")

    def destroy():
        for process in (backup, acme.issuer, *(relay.process for relay in acme.relays)):
            process.kill()
            process.wait()
        acme.server.crash()

    destroy()
    restore = [DEPLOY / "restore", folder, acme.server.folder, acme.shared, acme.own]
    assert "not empty" in subprocess.run(restore, capture_output=True, text=True, check=False).stderr
    for lost in restore[2:]:
        shutil.rmtree(lost)
    subprocess.run(restore, check=True)
    acme.server.start()
    acme.start_issuer()
    assert until((acme.own / "copy.db").exists)
    assert subprocess.run(command, env=variables, check=False).returncode == 1, "the old backup is not overwritten"
    [relay.start() for relay in acme.relays]
    ben.cli("daemon", "start")
    assert receives(ben, "ann", "the last words")
    ben.cli("read", file, "--save", "in")
    assert (ben.work / "in/dump").read_bytes() == content
    send(acme.hire("cat"), "ben", "I am new")
    assert receives(ben, "cat", "I am new")

    # Without a backup, the operator starts a new directory at the same address.
    [relay.stop() for relay in acme.relays]
    acme.server.sql("DROP SCHEMA messaging_default CASCADE")
    shutil.rmtree(acme.shared)
    acme.shared.mkdir()
    relay_command("keygen", acme.shared / "epoch.jwk", acme.shared / "service.jwk")
    acme.relays[0].start()
    assert finds(ben, "directory_replaced") and "feed_unauthorized" not in acme.relays[0].why()
    for flags in (["--yes"], ["--anew"], ["--rejoin"]):
        assert ben.run("login", *flags).returncode != 0
    acme.sign_in(ben, "ben", "--rejoin")
    archive = ben.home / ".messaging/archive/1"
    ben.cli("daemon", "start", "--home", archive)
    assert "the last words" in ben.run("chat", "ann@example.org", "--home", archive).stdout


@pytest.mark.parametrize("limit", ["SEEN_ROWS", "MAX_CONNECTIONS"])
def test_a_sender_in_a_team_learns_that_the_relay_is_full_and_nothing_is_lost(lab, limit):
    alice, bob, full = lab.alice, lab.bob, "the relay is full"
    alice.mail("bob/cli", "zero")
    assert until(lambda: bob.got("zero"))
    alice.cli("daemon", "stop")
    lab.start_relay(**{f"MESSAGING_RELAY_{limit}": "1"})
    bob.cli("daemon", "restart")
    assert until(lambda: bob.cli("status")["status"]["relay"]["state"] == "connected")
    alice.cli("daemon", "start")

    alice.cli("send", "bob/cli", "first")
    assert until(lambda: alice.cli("status")["status"].get("delay") == "relay_full")
    for command in ("send bob/cli second", "send bob hello", "ask bob/cli why --timeout 1", "sent", "doctor"):
        done = alice.run(*command.split())
        assert full in done.stdout + done.stderr, command

    lab.start_relay()
    assert until(lambda: bob.got("first") and bob.got("second"), 60)
    assert until(lambda: "delay" not in alice.cli("status")["status"])
