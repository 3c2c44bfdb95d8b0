"""A rendezvous server that wants a token, refuses us or is hard to find, and a host that runs twice."""

import json
import shutil
import subprocess

import pytest

from support.hosting import exchange, failing, invite
from support.lab import BIN, until
from support.networks import PROXY, Internet, Laptop, Router

pytestmark = [pytest.mark.long, pytest.mark.networks]
TOKEN = "made-up-rendezvous-token"


@pytest.fixture
def lab():
    with Internet() as running:
        yield running


def test_a_team_forms_although_the_first_name_server_is_silent(lab):
    lab.server.start()
    lab.start_slow_name_servers()
    ada, bob = Laptop("ada", Router(lab)), Laptop("bob", Router(lab))
    invite(ada, bob, "--rendezvous", lab.server.url)
    exchange(bob, ada)


@pytest.mark.parametrize("form", ["{}", 'export MESSAGING_RENDEZVOUS_TOKEN="{}"'])
def test_a_token_travels_in_the_ticket_and_nowhere_else(lab, form):
    lab.server.start(TOKEN)
    ada, bob = Laptop("ada", Router(lab)), Laptop("bob", Router(lab))
    refused = ada.run("invite", "bob", "--yes", "--rendezvous", lab.server.url)
    assert "--rendezvous-token-file" in refused.stderr and "access token" in ada.run("doctor").stdout, refused.stderr

    (ada.work / "token").write_text(form.format(TOKEN) + "\r\n", "utf-8-sig")
    line = ada.cli("invite", "bob", "--yes", "--rendezvous-token-file", "token")["line"]
    bob.init()
    bob.cli("join", "--yes", stdin=line)
    exchange(bob, ada)

    for laptop in (ada, bob):
        home = laptop.home / ".messaging"
        holders = [file.name for file in home.rglob("*") if file.is_file() and TOKEN.encode() in file.read_bytes()]
        assert holders == ["rendezvous.json"] and not laptop.computer.processes(TOKEN)
        commands = (["status"], ["doctor"], ["team", "list"])
        assert TOKEN not in "".join(laptop.run("--json", *command).stdout for command in commands)


@pytest.mark.parametrize("refusing", [0, 1])
def test_a_working_server_is_used_when_the_other_refuses(lab, refusing):
    for number, server in enumerate(lab.servers):
        server.start(TOKEN if number == refusing else "")
    ada, bob = Laptop("ada", Router(lab, "https-only")), Laptop("bob", Router(lab, "https-only"))
    invite(ada, bob, "--rendezvous", ",".join(server.url for server in lab.servers))
    exchange(bob, ada)


@pytest.mark.parametrize("cause", ["certificate", "port", "proxy", "refused", "name"])
def test_a_relay_logs_and_counts_why_it_has_no_server(lab, cause):
    if cause != "port":
        lab.server.start(TOKEN if cause == "refused" else "")
    server = Laptop("server", Router(lab))
    if cause == "certificate":
        del server.env["SSL_CERT_FILE"]
    if cause == "proxy":
        server.env["HTTPS_PROXY"] = PROXY

    url = "https://none.example" if cause == "name" else lab.server.url
    flags = ["--rendezvous", url, "--db", "relay.db", "--metrics", "127.0.0.1:9464"]
    log = server.work / "log"
    with open(log, "w") as output:
        command = [*server.wrapper, BIN / "messaging-relay", *flags]
        subprocess.Popen(command, env=server.env, cwd=server.work, stdout=output, stderr=output)

    assert until(lambda: f'"cause":"{cause}"' in log.read_text(), 20), log.read_text()
    metrics = server.computer.sh("curl -s --noproxy '*' http://127.0.0.1:9464/metrics")
    assert f'{{cause="{cause}"}} 1' in metrics, metrics


def test_a_host_is_told_when_its_old_laptop_stays_on(lab):
    lab.server.start()
    ada, new, bob = (Laptop(name, Router(lab)) for name in ("ada", "new", "bob"))
    invite(ada, bob, "--rendezvous", lab.server.url)
    assert "twin" not in failing(ada)

    ada.cli("daemon", "stop")
    shutil.rmtree(new.home / ".messaging")
    shutil.copytree(ada.home / ".messaging", new.home / ".messaging", ignore=shutil.ignore_patterns("*.sock"))
    for laptop in (ada, new):
        laptop.cli("daemon", "start")
    for laptop in (ada, new):
        assert until(lambda laptop=laptop: "twin" in failing(laptop), 90, 2), json.dumps(laptop.status())

    ada.cli("daemon", "stop")
    new.cli("daemon", "restart")
    new.name = "ada"
    exchange(bob, new)
    assert "twin" not in failing(new)
