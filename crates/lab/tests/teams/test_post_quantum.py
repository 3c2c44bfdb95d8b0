"""Hybrid TLS against OpenSSL, and X-Wing mail against a peer in Python."""

import subprocess

import pytest

from support.harnesses import conda
from support.lab import Person, free_port, listens, until
from support.peer import Peer, mail
from support.servers import OPENSSL, haproxy

HYBRID = "X25519MLKEM768"


@pytest.fixture
def pem(lab):
    """A file with a key and its certificate for 127.0.0.1."""
    make = ["openssl", "req", "-x509", "-newkey", "ed25519", "-nodes", "-keyout", "-", "-subj", "/CN=relay"]
    make += ["-addext", "subjectAltName=IP:127.0.0.1", "-addext", "basicConstraints=CA:FALSE"]
    file = lab.dir / "tls.pem"
    file.write_bytes(subprocess.check_output(make))
    return file


def test_the_relay_serves_openssl_with_only_the_hybrid_group(lab, pem):
    lab.start_relay(MESSAGING_RELAY_TLS_CERT=str(pem))
    client = [conda("openssl", OPENSSL), "s_client", "-connect", f"127.0.0.1:{lab.port}", "-groups", HYBRID]
    client += ["-CAfile", pem, "-verify_return_error", "-ign_eof"]
    request = "GET /healthz HTTP/1.0\r\n\r\n"
    said = subprocess.check_output(client, input=request, text=True, timeout=30)
    assert f"Negotiated TLS1.3 group: {HYBRID}" in said and '{"ok":true}' in said


@pytest.mark.parametrize("group", [HYBRID, "X25519"])
def test_a_daemon_reaches_openssl_with_only_one_group_and_doctor_names_it(lab, pem, group):
    port = free_port()
    url = f"wss://127.0.0.1:{port}"
    lab.start_relay(MESSAGING_RELAY_RELAY_ID=url)
    lines = ["listen tls", f"bind 127.0.0.1:{port} ssl crt {pem} curves {group}", f"server relay 127.0.0.1:{lab.port}"]
    proxy = haproxy(lab, lines, LD_LIBRARY_PATH=str(conda("openssl", OPENSSL).parents[1] / "lib"))
    assert until(lambda: listens(port))

    carol = Person(lab, "carol")
    carol.env["SSL_CERT_FILE"] = str(pem)
    carol.cli("daemon", "restart", "--yes")
    carol.cli("team", "create", "--relay", url, "--name", "tls", "--person", "carol")
    assert until(lambda: carol.cli("status")["status"].get("tlsGroup")) == group
    assert f"TLS to the relay uses {group} (" in carol.run("doctor").stdout

    proxy.kill()
    assert until(lambda: "tlsGroup" not in carol.cli("status")["status"])


def test_a_python_peer_exchanges_padded_xwing_mail(lab):
    alice = lab.alice
    peer = Peer(alice.cli("team", "invite", "carol")["ticket"])
    alice.welcome("carol")
    assert "post-quantum to 3 of 3 devices" in alice.run("status").stdout

    sent = peer.send(mail("from-python"))
    assert peer.receive("receipt") == {"ref": sent["id"], "stage": "delivered"}
    assert alice.got("from-python") == "carol/script@python"

    for text in ("short", "ü" * 300, "x" * 10_000, "x" * 66_000):
        alice.cli("send", "carol/script@python", text)
        assert peer.receive("message", "script")["message"]["parts"][0]["text"] == text
