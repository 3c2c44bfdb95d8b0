"""A team whose relay runs on its founder's computer: three networks, and no certificate authority."""

import base64
import os
import shutil
import subprocess

from support.hosting import failing, has, people, sh
from support.lab import BIN, Person, listens, until


def test_a_team_is_hosted_joined_restarted_and_moved(lab):
    ann, ben, cat = people(lab)
    assert "10.9.0.1" in ann.run("team", "host", "--yes").stderr
    assert "--listen" in ann.run("team", "host", "--yes", "--address", "10.9.0.2").stderr
    hosted = ann.cli("team", "host", "--yes", "--address", "10.9.0.1")
    ben.cli("init", "--yes", "--no-setup", "--join", "-", stdin=ann.cli("team", "invite", "ben")["ticket"])
    card = cat.cli("team", "pair", "--person", "cat", ben.cli("team", "list")["card"])["card"]
    cat.cli("daemon", "restart")
    ann.cli("team", "add", card, "--yes")
    cat.cli("team", "claim")
    assert "created the team" in ben.run("team", "host", "--yes", "--address", "10.9.0.2").stderr

    data = os.urandom(3_000_000)
    (ben.work / "big").write_bytes(data)
    assert until(lambda: len(ben.cli("team", "list")["members"]) == 3)
    ben.cli("send", "cat", "a file", "--file", "big")
    assert has(cat, "ben", "a file")
    cat.cli("read", cat.cli("chat", "ben")["lines"][-1]["id"], "--save", ".")
    assert (cat.work / "big").read_bytes() == data

    spki = f"openssl x509 -in {hosted['certificate']} -pubkey -noout | openssl pkey -pubin -outform der"
    pin = sh(ben, f"{spki} | openssl dgst -sha256 -binary | base64").stdout.strip()
    assert base64.b64decode(pin) == base64.urlsafe_b64decode(hosted["relayKey"] + "=")
    assert (
        sh(ben, f"curl -fsk --noproxy '*' --pinnedpubkey sha256//{pin} https://10.9.0.1:8443/healthz").returncode == 0
    )

    # The host restarts at another address, with mail for a stopped device at the relay and more in an outbox.
    cat.cli("daemon", "stop")
    ben.cli("send", "cat", "at the relay")
    assert until(lambda: '"busy":false' in ben.run("api", "daemon.health").stdout.replace(" ", ""))
    ann.cli("daemon", "stop")
    ben.cli("send", "cat", "in the outbox")
    assert sh(ann, "ip address flush dev eth0 && ip address add 10.9.0.7/24 dev eth0").returncode == 0
    ann.cli("daemon", "start")
    assert "address_missing" in failing(ann) and "asleep" in ben.run("doctor").stdout
    moved = ann.cli("team", "host", "--yes", "--address", "10.9.0.7")
    cat.cli("daemon", "start")
    for member in (ben, cat):
        member.cli(*moved["command"].split()[1:])
    assert (
        moved["relayKey"] == hosted["relayKey"] and has(cat, "ben", "at the relay") and has(cat, "ben", "in the outbox")
    )


def test_another_key_at_the_address_is_refused_although_an_authority_trusts_it(lab):
    ann, ben, _ = people(lab)
    hosted = ann.cli("team", "host", "--yes", "--address", "10.9.0.1")
    ben.cli("init", "--yes", "--no-setup", "--join", "-", stdin=ann.cli("team", "invite", "ben")["ticket"])
    assert "unknown issuer" in ben.run("team", "relay", hosted["relay"]).stderr
    assert until(lambda: ben.cli("status")["status"]["relay"]["state"] == "connected")
    ann.cli("team", "host", "--stop", "--yes")
    assert until(lambda: "host_stopped" in failing(ann))
    assert "stopped hosting" in ann.run("status").stdout
    assert "network" not in ann.run("doctor").stdout
    for to in ("ben", "ben/cli@" + ben.cli("status")["status"]["identity"]["label"]):
        assert until(lambda to=to: "(queued until the relay is reachable" in ann.run("send", to, "hello").stdout)
    assert ann.cli("team", "host", "--yes")["relay"] == hosted["relay"]
    assert "stopped hosting" not in ann.run("status").stdout
    ann.cli("team", "host", "--stop", "--yes")
    assert sh(ann, "ss -ltnH").stdout == "", "the port is free when the command ends"

    flags = ["--tls-self-signed", "--listen", "10.9.0.1:8443", "--db", lab.dir / "other.db", "--genesis-allow", "any"]
    other = subprocess.Popen([*ann.wrapper, BIN / "messaging-relay", *flags], stdout=subprocess.PIPE, text=True)
    key = other.stdout.readline().split()[-1]
    ben.env["SSL_CERT_FILE"] = str(lab.dir / "other.db-tls.crt")
    ben.cli("daemon", "restart")
    assert until(lambda: "relay_key_mismatch" in failing(ben))
    assert "pinned key" in ann.run("team", "relay", hosted["relay"], "--key", hosted["relayKey"]).stderr
    ann.cli("team", "relay", hosted["relay"], "--key", key)
    ben.cli("team", "relay", hosted["relay"])
    assert "relayKey" not in (ben.home / ".messaging/config.json").read_text()


def test_a_restored_host_prints_the_line_for_its_members(lab):
    ann, ben, _ = people(lab)
    host = ["team", "host", "--yes", "--address", "10.9.0.1"]
    ann.cli(*host)
    ben.cli("team", "join", stdin=ann.cli("team", "invite", "ben")["ticket"])
    assert "Each member" not in ann.run(*host).stdout
    ann.cli("snapshot", "--to", "backup")
    ann.cli("daemon", "stop")

    home, backup = ann.home / ".messaging", ann.work / "backup"
    shutil.copy(home / "identity.json", backup)
    home.rename(ann.work / "lost")
    backup.rename(home)
    ann.cli("daemon", "start")
    report = ann.run("doctor").stdout
    assert "off since a restore" in report and "`messaging team host --address wss://10.9.0.1" in report, report

    line = ann.run(*host).stdout.split("Each member must run:")[1]
    ben.cli(*line.split()[1:])
    ben.cli("send", "ann", "back again")
    assert has(ann, "ben", "back again")


def test_edited_settings_keep_the_relay_running_or_are_reported(lab):
    ann = Person(lab, "ann")
    ann.cli("init", "--yes", "--no-setup")
    ann.cli("team", "host", "--yes", "--address", "127.0.0.1")
    file = ann.home / ".messaging/relay/host.json"
    text = file.read_text()
    for encoding in ("utf-8-sig", "utf-16"):
        file.write_text(text, encoding)
        ann.cli("daemon", "restart")
        assert until(lambda: ann.cli("status")["status"]["relay"]["state"] == "connected")

    file.write_text(text[:-5])
    assert "host_damaged" in failing(ann)


def test_a_pin_means_tls_at_a_local_address_too(lab):
    flags = ["--tls-self-signed", "--listen", "127.0.0.1:8443", "--db", lab.dir / "tls.db", "--genesis-allow", "any"]
    relay = subprocess.Popen([BIN / "messaging-relay", *flags], stdout=subprocess.PIPE, text=True)
    pinned = ["127.0.0.1:8443", "--key", relay.stdout.readline().split()[-1]]
    assert until(lambda: listens(8443))
    for person, command in [
        (lab.alice, "team relay"),
        (Person(lab, "ann"), "init --yes --no-setup --relay"),
        (Person(lab, "ben"), "team create --name garden --person ben --relay"),
    ]:
        person.cli(*command.split(), *pinned)
        assert person.cli("team", "list")["relay"] == "wss://127.0.0.1:8443/v1/connect"
