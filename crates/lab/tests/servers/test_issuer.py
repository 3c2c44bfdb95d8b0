"""An organisation's directory: two relays on PostgreSQL, the issuer, a real provider and a real browser."""

import http.client
import json
import shutil
import signal
import subprocess

import pytest

from support.lab import BIN, Person, free_port, listens, until
from support.organisation import SCRIPT
from support.servers import Postgres, Relay, balance, get, node_modules, relay_command


def exchange(sender, recipient):
    text = f"from {sender.name}"
    assert until(lambda: sender.run("send", f"{recipient.name}@example.org", text).returncode == 0)
    assert until(lambda: text in recipient.run("chat", f"{sender.name}@example.org").stdout, 90)


@pytest.mark.servers
def test_people_sign_in_at_a_provider_and_exchange_mail(lab):
    server, (front, port, provider) = Postgres(lab), (free_port() for _ in range(3))
    issuer, db = f"http://127.0.0.1:{port}", f"--db={lab.dir}/issuer.db"
    node = {"NODE_PATH": str(node_modules()), "CHROMIUM": shutil.which("chromium"), "HOME": str(lab.dir)}
    node |= {"PATH": "/usr/bin:/bin", "TMPDIR": str(lab.dir)}
    subprocess.Popen([*SCRIPT, "provider", str(provider), f"{issuer}/callback"], env=node, stderr=subprocess.DEVNULL)
    assert until(lambda: listens(provider))
    (lab.dir / "secret").write_text("\ufeffmade-up-secret\r\n")
    flags = ["issuer", db, f"--listen=127.0.0.1:{port}", f"--url={issuer}/", f"--relay=ws://127.0.0.1:{front}"]
    flags += [
        "--oidc-client-id=messaging",
        f"--oidc-client-secret-file={lab.dir}/secret",
        "--allowed-domains=Example.org",
    ]
    assert "final slash" in relay_command(*flags, f"--oidc-issuer=http://localhost:{provider}/.").stderr
    with open(lab.dir / "issuer.log", "w") as log:
        flags += [f"--oidc-issuer=http://localhost:{provider}", "--sign-ins-per-hour=4"]
        subprocess.Popen([BIN / "messaging-relay", *flags], env={}, stderr=log)
    assert until(lambda: listens(port))

    relay_command("keygen", lab.dir / "epoch.jwk", lab.dir / "service.jwk")
    directory = [
        "--directory=on",
        f"--issuer={issuer}",
        f"--resource=http://127.0.0.1:{front}",
        "--org-domains=example.org",
    ]
    directory += [f"--epoch-key={lab.dir}/epoch.jwk", f"--service-key={lab.dir}/service.jwk"]
    shared = [*directory, "--db", server.url, "--sth-witness", lab.dir / "witness"]
    relays = [Relay(lab, front, *shared) for _ in range(2)]
    balance(lab, front, relays)

    def browse(login, button="", *codes):
        said = subprocess.check_output(
            [*SCRIPT, "browser", f"{issuer}/link", login, button, *codes], env=node, timeout=90
        )
        return json.loads(said)

    def login(name):
        person = Person(lab, name)
        shown = person.cli("login", f"127.0.0.1:{front}", "--yes", "--no-wait")
        return person, shown.get("login", shown)

    def approve(person, shown):
        pages = browse(f"{person.name}@example.org", "Approve", shown["userCode"].lower().replace("-", " "))
        assert shown["userCode"] in pages[1] and shown["fingerprint"] in pages[1] and "Approved" in pages[2]
        person.cli("login", "status", "--wait", "50")

    ann, shown = login("ann")
    assert "not verified" in browse("unverified@example.org")[0]
    assert "allowed domain" in browse("eve@example.com")[0]
    pages = browse("<i>eve</i>@example.org", "", *["BBBB-BBBB"] * 10, shown["userCode"])
    assert "<i>eve</i>@example.org" in pages[0] and "wrong or has expired" in pages[10] and "Too many" in pages[11]
    assert "expired" in browse("mallory@example.org", "Forge", shown["userCode"])[-1]
    assert "not started in this browser" in get(f"{issuer}/callback?code=a&state=b")[1]
    approve(ann, shown)

    # The second person gets a token of a new key, and binds at the other relay.
    assert "now signs" in relay_command("issuer", "rotate-key", db).stdout
    assert len(json.loads(get(f"{issuer}/.well-known/jwks-history.json")[1])["keys"]) == 2
    relays[0].stop(signal.SIGKILL)
    assert until(lambda: get(f"http://127.0.0.1:{front}/readyz")[0] == 200)
    ben, shown = login("ben")
    approve(ben, shown)
    # A running daemon asks for the issuer's keys at most once a minute.
    assert ann.run("daemon", "restart", "--yes").returncode == 0
    exchange(ben, ann)
    exchange(ann, ben)
    (ann.work / "dump").write_bytes(bytes(500_000))
    assert "--files" in ann.run("send", "ben@example.org", "--file", "dump").stderr

    connection, statuses = http.client.HTTPConnection("127.0.0.1", port), []
    for _ in range(3):
        connection.request("POST", "/device/authorize")
        answer = connection.getresponse()
        statuses.append(answer.status)
        assert answer.read() and "frame-ancestors 'none'" in answer.headers["Content-Security-Policy"]
    assert statuses == [400, 400, 429]

    # A directory reads the deletions when it starts, here on SQLite.
    assert "Deleted" in relay_command("issuer", "delete-account", db, "Ben@example.org").stdout
    assert "ben@" not in relay_command("issuer", "accounts", db).stdout and "deleted" in browse("ben@example.org")[0]
    relays[1].stop()
    move = [
        "migrate",
        "--from",
        server.url,
        "--from-files=off",
        "--from-witness",
        lab.dir / "witness",
        "--to",
        lab.dir / "dir.db",
    ]
    assert "verified" in relay_command(*move).stdout
    alone = Relay(lab, front, *directory, "--db", lab.dir / "dir.db", port=relays[1].port)
    # Ben is refused when he connects. If the proxy was not ready for the first read, the retry cuts him off instead.
    bens_log = ben.home / ".messaging/logs/messagingd.log"
    assert until(lambda: "unknown_device" in alone.log.read_text() or "dir.unbound" in bens_log.read_text(), 90)
    # A device may search once in two seconds.
    assert until(lambda: ann.cli("people", "search", "ben")["persons"] == [], 90, pause=2)
    assert "made-up" not in (lab.dir / "issuer.log").read_text()

    # A database that has lost an epoch serves nothing.
    server.sql("DELETE FROM messaging_default.dir_epochs")
    refused = relay_command(*relays[0].flags)
    assert refused.returncode == 1 and "directory.behind_witness" in refused.stderr
