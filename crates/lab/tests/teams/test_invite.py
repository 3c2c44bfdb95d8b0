"""What `invite`, `join` and `team host` ask and say, with a real rendezvous server."""

import json
import re
import shlex
import textwrap

import pytest

from support.devices import typed
from support.hosting import exchange, failing, invite
from support.lab import Window, until
from support.networks import Internet, Laptop, Router

pytestmark = [pytest.mark.long, pytest.mark.networks]


@pytest.fixture
def lab():
    with Internet() as running:
        yield running


def answer(window: Window, question: str, reply: str) -> None:
    assert until(lambda: question in window.screen and window.screen.endswith("[y/N]")), window.screen
    window.keys("-l", reply + "\n")


def test_each_side_answers_one_question_that_names_the_server(lab):
    lab.server.start()
    ada, bob = Laptop("ada", Router(lab, "https-only")), Laptop("bob", Router(lab))
    ada.env["MESSAGING_RENDEZVOUS"] = lab.server.url
    first = typed(ada, "messaging invite bob >line")
    answer(first, lab.server.url, "y")
    assert first.shows("ENDED") and first.screen.count("Continue?") == 1, first.screen
    (line,) = (ada.work / "line").read_text().splitlines()

    second = typed(bob, "messaging join -")
    assert second.shows("Ticket:")
    second.keys("-l", "Hi Bob,\n\n> " + "\r\n> ".join(textwrap.wrap(line)) + "\n\nyes\nAda\n")
    assert second.shows("sees IP addresses") and not bob.computer.processes("--tunnel"), second.screen
    answer(second, lab.server.url, "y")
    assert second.shows("ENDED") and "Ready." in second.screen, second.screen
    exchange(bob, ada)

    assert until(lambda: "connected, through " in bob.run("status").stdout)
    assert f"is connected to the rendezvous server {lab.server.url}" in ada.run("doctor").stdout
    assert lab.server.url in bob.run("doctor").stdout
    (bob.work / "small").write_bytes(bytes(1_000_000))
    assert "forwarded" not in bob.run("send", "ada", "x", "--file", "small").stderr
    (bob.work / "large").write_bytes(bytes(100_000_001))
    assert typed(bob, "messaging send ada x --file large").shows("will be forwarded through", 120)


def test_a_host_without_its_server_invites_nobody(lab):
    ada = Laptop("ada", Router(lab))
    refused = ada.run("invite", "bob", "--yes", "--rendezvous", lab.server.url)
    assert refused.returncode == 7 and "not connected to" in refused.stderr, refused.stderr
    assert not ada.cli("team", "list")["invites"] and "rendezvous_unreachable" in failing(ada)
    assert "Ready." not in refused.stderr and "host behind" not in ada.run("doctor").stdout
    status = ada.run("status").stdout
    assert "not connected to" in status and "connected, on this computer" in status, status

    lab.servers[1].start()
    invited = ada.run("invite", "bob", "--yes", "--rendezvous", lab.servers[1].url)
    assert " must " not in invited.stderr and "messaging join" not in invited.stderr, invited.stderr
    Laptop("bob", Router(lab)).cli("join", "--yes", stdin=invited.stdout)


def test_a_team_on_a_private_address_gains_a_route_and_drops_it(lab):
    lab.server.start()
    ada, bob = Laptop("ada", Router(lab)), Laptop("bob", Router(lab))
    invited = ada.run("invite", "bob", "--yes", "--address", ada.address)
    assert invited.stderr.count("is a private address") == 2, invited.stderr
    refused = bob.run("join", "--yes", stdin=invited.stdout)
    assert "is a private address" in refused.stderr and "team host --rendezvous" in refused.stderr

    assert ada.address in ada.cli("team", "host", "--yes", "--rendezvous", lab.server.url)["relay"]
    assert lab.server.url in bob.run("team", "join", stdin=ada.run("invite", "bob").stdout).stderr
    exchange(bob, ada)

    assert "--route" not in ada.cli("team", "host", "--yes", "--rendezvous", "off")["command"]
    assert until(lambda: not ada.computer.sh("ss -uanH")) and "relayRoute" not in ada.status()


def test_a_host_that_lost_its_endpoint_key_prints_a_new_line(lab):
    lab.server.start()
    ada, bob = Laptop("ada", Router(lab)), Laptop("bob", Router(lab))
    invite(ada, bob, "--rendezvous", lab.server.url)
    assert "Each member" not in ada.run("team", "host").stdout

    (ada.home / ".messaging/relay/relay.db-iroh.key").unlink()
    ada.cli("daemon", "restart")
    assert until(lambda: "route_changed" in failing(ada))
    bob.cli(*shlex.split(ada.run("team", "host", "--yes").stdout.splitlines()[-1])[1:])
    exchange(bob, ada)


def test_a_team_starts_on_a_relay_of_its_own_behind_a_router(lab):
    lab.server.start()
    ada, bob, server = (Laptop(name, Router(lab)) for name in ("ada", "bob", "server"))
    typed(server, f"messaging-relay --rendezvous {lab.server.url} --db relay.db --genesis-allow any >out")
    status = server.work / "relay.db-iroh.json"
    assert until(lambda: status.exists() and json.loads(status.read_text())["server"])

    ada.init("--relay", *shlex.split((server.work / "out").read_text().split("team relay")[1].splitlines()[0]))
    invite(ada, bob)
    exchange(bob, ada)


def test_a_team_outlives_its_first_laptop(lab):
    lab.server.start()
    ada, spare, bob, dan = (Laptop(name, Router(lab)) for name in ("ada", "spare", "bob", "dan"))
    invite(ada, bob, "--rendezvous", lab.server.url, "--label", "first")
    invite(ada, dan)
    adding = typed(ada, "messaging device add")
    answer(adding, "Wait here", "y")
    spare.cli("join", "--yes", "--label", "spare", stdin=adding.screen)
    answer(adding, "Exchange all", "")
    assert "only an admin" in spare.run("team", "host", "--yes", "--rendezvous", lab.server.url).stderr
    answer(adding, "Make spare, with the fingerprint", "y")
    assert until(lambda: spare.status()["team"]["role"] == "admin")

    spare.cli("daemon", "stop")
    dan.cli("daemon", "stop")
    bob.cli("send", "ada", "at the old relay")
    assert until(lambda: "at the old relay" in ada.run("chat", "bob").stdout)
    bob.cli("identity", "rotate-enc", "--yes")
    ada.sleep()
    spare.cli("daemon", "start")
    dan.cli("daemon", "start")

    hosting = typed(spare, f"messaging team host --rendezvous {lab.server.url}")
    answer(hosting, "still write to the old host", "y")
    answer(hosting, "Remove ada@first", "y")
    assert hosting.shows("The removal waits"), hosting.screen
    screen = lab.tmux("capture-pane", "-pJ", "-t", hosting.name)
    move = shlex.split(re.search(r"messaging (team relay .+)", screen)[1])
    dan.cli(*move)
    assert until(lambda: re.search(r"Waiting for bob@[\w-]+\.", hosting.screen), 60), hosting.screen
    bob.cli(*move)
    assert hosting.shows("Removed ada@first", 60), hosting.screen
    assert until(lambda: len(bob.cli("team", "list")["members"]) == 3)
    bob.cli("send", "ada", "at the new relay")
    assert until(lambda: spare.run("chat", "bob").stdout.count(" relay") == 2, 120, 1), spare.run("chat", "bob").stdout


def test_two_invitations_are_refused_and_a_stopped_host_leaves_its_server(lab):
    lab.server.start()
    ada, bob = Laptop("ada", Router(lab)), Laptop("bob", Router(lab))
    lines = [ada.cli("invite", name, "--yes", "--rendezvous", lab.server.url)["line"] for name in ("cleo", "bob")]
    assert "both cleo and bob" in bob.run("join", "--yes", stdin="\n\n".join(lines)).stderr

    ada.cli("team", "host", "--stop", "--yes")
    assert until(lambda: "stopped hosting" in ada.run("status").stdout), ada.run("status").stdout
    assert not ada.computer.processes("--tunnel")
