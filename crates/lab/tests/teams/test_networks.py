"""A team whose members are behind NATs, firewalls and proxies, with the real `iroh-relay`. `.ci/run networks` runs these."""

import base64
import json
import os
import signal
import socket
import subprocess
from concurrent.futures import ThreadPoolExecutor

import pytest

from support.hosting import exchange, receives
from support.lab import BIN, until
from support.networks import PROXY, PROXY_PASSWORD, Internet, Laptop, Router, memory

pytestmark = [pytest.mark.long, pytest.mark.networks]
WRONG_PIN = b"\x01"


@pytest.fixture
def lab():
    with Internet() as running:
        running.server.start()
        yield running


def team(lab, host="home", member="home", servers=None):
    """Returns Ada, who hosts, and Bob, each behind a router of the given kind."""
    ada = Laptop("ada", Router(lab, host))
    bob = Laptop("bob", ada.router if member == "same" else Router(lab, member))
    ada.host("--rendezvous", servers or lab.server.url)
    bob.join(ada)
    return ada, bob


def start_relay(laptop, server):
    """Starts `messaging-relay`. Returns the process, and the arguments of the line that it prints for its members."""
    flags = ["--rendezvous", server, "--db", "relay.db", "--genesis-allow", "any"]
    command = [*laptop.wrapper, BIN / "messaging-relay", *flags]
    relay = subprocess.Popen(command, env=laptop.env, cwd=laptop.work, stdout=subprocess.PIPE, text=True)
    line = next(line for line in relay.stdout if line.startswith("Members run: messaging "))
    return relay, line.split()[3:]


def server_of(host):
    return json.loads(next(host.home.rglob("relay.db-iroh.json")).read_text())["server"]


def start_upload(sender, recipient, size=3_000_000):
    (sender.work / "big").write_bytes(os.urandom(size))
    command = [*sender.wrapper, BIN / "messaging", "send", recipient.name, "a file", "--file", "big"]
    return subprocess.Popen(command, env=sender.env, cwd=sender.work, stdin=subprocess.DEVNULL)


def finish_upload(upload, sender, recipient):
    assert upload.wait(240) == 0 and receives(recipient, sender, "a file")
    line = next(line for line in recipient.cli("chat", sender.name)["lines"] if "a file" in json.dumps(line))
    recipient.cli("read", line["id"], "--save", ".")
    assert (recipient.work / "big").read_bytes() == (sender.work / "big").read_bytes()


def blames(laptop, cause):
    return until(lambda: laptop.status().get("relayCause") == cause, 150, 1)


@pytest.mark.parametrize(
    ("host", "member", "path"),
    [
        ("home", "home", "direct"),
        ("home", "same", "direct"),
        ("symmetric", "symmetric", "through"),
        ("home", "symmetric", "through"),
        ("https-only", "https-only", "through"),
    ],
)
def test_messages_and_a_file_cross_each_kind_of_network(lab, host, member, path):
    ada, bob = team(lab, host, member)
    exchange(ada, bob)
    finish_upload(start_upload(ada, bob), ada, bob)
    assert bob.has_path(path)
    assert ("direct" if path == "direct" else f"through {lab.server.name}") in bob.run("status").stdout

    if path == "direct":
        lab.server.kill()
        exchange(ada, bob)


def test_a_proxy_is_never_bypassed_and_its_password_is_never_shown(lab):
    lab.start_proxy()
    ada, bob = team(lab, "proxy-only", "proxy-only")
    for laptop in (ada, bob):
        # A service has only the values that `init` has saved.
        del laptop.env["HTTPS_PROXY"], laptop.env["SSL_CERT_FILE"]
        laptop.env["RUST_LOG"] = "trace"
        laptop.configure({"log": {"level": "debug"}})
    exchange(ada, bob)
    finish_upload(start_upload(bob, ada), bob, ada)
    assert bob.has_path("through")

    for laptop in (ada, bob):
        assert not laptop.router.has_refused_packets() and not laptop.computer.processes(PROXY_PASSWORD)
        logs = "".join(log.read_text() for log in laptop.home.rglob("*.log"))
        shown = logs + laptop.run("status").stdout + laptop.run("doctor").stdout
        assert PROXY_PASSWORD not in shown
        assert base64.b64encode(f"staff:{PROXY_PASSWORD}".encode()).decode() not in shown
        assert logs and "iroh::" not in logs
        assert [line for line in logs.splitlines() if '"event":' not in line] == []


@pytest.mark.parametrize("packets", ["meta l4proto udp", "udp length > 1260", "udp length > 1100"])
def test_a_direct_path_that_begins_to_lose_packets_loses_no_message(lab, packets):
    ada, bob = team(lab)
    assert bob.has_path("direct")
    for laptop in (ada, bob):
        # A virtual cable would otherwise carry several packets as one.
        laptop.computer.sh("ip link set eth0 gso_max_segs 1")
    bob.router.drop(packets)
    finish_upload(start_upload(bob, ada), bob, ada)
    exchange(ada, bob)


@pytest.mark.parametrize("mover", ["host", "member"])
def test_a_slow_upload_lets_chat_pass_and_survives_a_move(lab, mover):
    ada, bob = team(lab)
    bob.router.sh("tc qdisc add dev eth0 root tbf rate 4mbit burst 64kb latency 200ms")
    upload = start_upload(bob, ada, 30_000_000)
    assert until(lambda: list(ada.home.rglob("relay.db-files/*/*")), 90)
    exchange(ada, bob)
    assert upload.poll() is None

    slow = bob.router
    (ada if mover == "host" else bob).move_to(Router(lab))
    slow.sh("tc qdisc delete dev eth0 root")
    exchange(ada, bob)
    finish_upload(upload, bob, ada)


def test_a_sleeping_host_is_named_and_gets_its_messages_when_it_wakes(lab):
    ada, bob = team(lab)
    ada.sleep()
    bob.cli("send", "ada", "while you slept")
    assert blames(bob, "host_silent")
    assert until(lambda: ada.router.address not in lab.server.sh("ss -tnH state established"), 120, 1)

    ada.wake(ada.router)
    assert receives(ada, bob, "while you slept")


@pytest.mark.parametrize("how", [signal.SIGTERM, signal.SIGKILL], ids=lambda how: how.name)
def test_members_return_after_the_relay_restarts(lab, how):
    ada, bob = team(lab)
    (relay,) = ada.computer.processes("--rendezvous")
    os.kill(relay, how)
    assert until(lambda: relay not in ada.computer.processes())
    exchange(ada, bob)


def test_a_host_that_has_just_restarted_does_not_blame_its_server(lab):
    ada, _ = team(lab)
    for command in (["status"], ["daemon", "status"], ["doctor"]):
        ada.cli("daemon", "restart", "--yes")
        report = " ".join(ada.run(*command).stdout.split())
        assert report and "nobody can reach" not in report


def test_a_device_that_has_just_restarted_is_not_called_offline(lab):
    for laptop in reversed(team(lab)):
        laptop.cli("daemon", "restart", "--yes")
        assert laptop.is_connected()


@pytest.mark.parametrize("how", [signal.SIGKILL, signal.SIGSTOP], ids=lambda how: how.name)
def test_a_failed_child_is_replaced_and_none_outlives_its_daemon(lab, how):
    ada, bob = team(lab)
    (child,) = bob.computer.processes("--tunnel")
    os.kill(child, how)
    exchange(ada, bob)
    assert until(lambda: not os.path.exists(f"/proc/{child}"))

    os.kill(int((bob.home / ".messaging/run/messagingd.lock").read_text()), signal.SIGKILL)
    assert until(lambda: not bob.computer.processes("--tunnel"))


def test_the_second_server_takes_over(lab):
    lab.servers[1].start()
    ada, bob = team(lab, "symmetric", "symmetric", ",".join(server.url for server in lab.servers))
    name = until(lambda: server_of(ada))
    spare, used = sorted(lab.servers, key=lambda server: server.name == name)
    used.sh("ip link set eth0 down")
    exchange(ada, bob)
    assert server_of(ada) == spare.name


def test_a_failed_server_is_named_and_used_again_when_it_returns(lab):
    ada, bob = team(lab, "symmetric", "symmetric")
    lab.server.kill()
    assert blames(bob, "rendezvous_unreachable") and until(lambda: server_of(ada) is None)

    lab.server.start()
    exchange(ada, bob)


def test_a_host_whose_router_forgets_its_connection_makes_a_new_one(lab):
    ada, bob = team(lab, "https-only", "https-only")
    sockets = ada.computer.sh("ss -tnH state established dport 443").splitlines()
    ports = ",".join(line.split()[2].rpartition(":")[2] for line in sockets)
    for direction in ("sport", "dport"):
        ada.router.drop(f"tcp {direction} {{ {ports} }}")
    exchange(ada, bob)


def test_devices_that_start_offline_connect_when_their_network_appears(lab):
    ada, bob = team(lab)
    for laptop in (ada, bob):
        laptop.computer.sh("ip link set eth0 down")
        laptop.cli("daemon", "restart", "--yes")
    assert blames(bob, "rendezvous_unreachable") and until(ada.is_connected)

    for laptop in (ada, bob):
        laptop.move_to(laptop.router)
    exchange(ada, bob)


@pytest.mark.parametrize(
    ("variable", "value", "words"),
    [
        ("SSL_CERT_FILE", "/etc/ssl/certs/ca-certificates.crt", "certificate of the team's rendezvous server"),
        ("ALL_PROXY", "socks5://127.0.0.1:1080", "proxy's address is invalid"),
        ("HTTPS_PROXY", PROXY.replace("3128", "3129"), "proxy is not responding"),
        ("HTTPS_PROXY", PROXY.replace(f"staff:{PROXY_PASSWORD}@", ""), "user name and password"),
    ],
    ids=["certificate", "socks", "port", "password"],
)
def test_a_wrong_setting_is_named_and_not_bypassed(lab, variable, value, words):
    lab.start_proxy()
    ada, bob = Laptop("ada", Router(lab)), Laptop("bob", Router(lab))
    ada.host("--rendezvous", lab.server.url)
    bob.env[variable] = value
    with pytest.raises(RuntimeError, match=words) as refusal:
        bob.join(ada)
    assert PROXY_PASSWORD not in str(refusal.value)


def test_a_relay_of_its_own_serves_from_behind_a_nat_and_keeps_its_route(lab):
    ada, bob, server = (Laptop(name, Router(lab)) for name in ("ada", "bob", "server"))
    relay, line = start_relay(server, lab.server.url)
    ada.init("--person", "ada")
    ada.cli(*line)
    bob.join(ada)
    exchange(ada, bob)

    relay.terminate()
    assert relay.wait() == 0 and start_relay(server, lab.server.url)[1] == line
    exchange(ada, bob)


def test_a_team_gains_a_route_and_outlives_its_old_address(lab):
    office = Router(lab)
    ada, bob, cat = (Laptop(name, office) for name in ("ada", "bob", "cat"))
    before = ada.host("--address", ada.address)
    bob.join(ada)
    cat.join(ada)
    after = ada.cli("team", "host", "--yes", "--rendezvous", lab.server.url)
    assert after["relay"] == before["relay"]
    bob.cli(*after["command"].split()[1:])
    exchange(bob, cat)

    ada.cli("daemon", "stop")
    ada.move_to(Router(lab))
    ada.cli("daemon", "start")
    exchange(ada, bob)
    assert not cat.is_connected() and not cat.computer.processes("--tunnel")

    ada.move_to(office)
    exchange(ada, cat)


def call_without_the_pin(laptop, route, times):
    """Starts a child with a new endpoint id and a wrong pin. Returns the answers to its calls."""
    password = bytes(32)
    network = {"variables": {"SSL_CERT_FILE": laptop.env["SSL_CERT_FILE"]}}
    settings = {"target": {"route": route, "pin": "A" * 43}, "network": network, "password": list(password)}
    pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE, "text": True}
    answers = set()
    with laptop.computer.entered(), subprocess.Popen([BIN / "messaging", "--tunnel"], env={}, **pipes) as child:
        print(json.dumps(settings), file=child.stdin, flush=True)
        port = int(child.stdout.readline())
        for _ in range(times):
            with socket.create_connection(("127.0.0.1", port)) as call:
                call.sendall(password)
                answers.add(call.recv(1))
    return answers


def test_callers_without_the_pin_reach_no_tls_and_leave_the_memory_bounded(lab):
    ada, bob = team(lab)
    stranger = Laptop("stranger", Router(lab))
    route = bob.status()["relayRoute"]
    (relay,) = ada.computer.processes("--rendezvous")

    def accepted_sockets():
        return int(ada.computer.sh("nstat -asz TcpPassiveOpens").split()[2])

    exchange(ada, bob)
    sockets, sizes = accepted_sockets(), [memory(relay)]
    # The host replaces its endpoint during the third round.
    for number in range(4):
        with ThreadPoolExecutor(12) as pool:
            answers = set().union(*pool.map(lambda _: call_without_the_pin(stranger, route, 10), range(70)))
        assert WRONG_PIN in answers and b"\0" not in answers
        assert number > 0 or accepted_sockets() == sockets
        sizes.append(memory(relay, "VmHWM"))
        exchange(ada, bob)

    print("the relay's MB at first, and its peak after every 700 calls:", [round(size) for size in sizes])
    assert sizes[-1] < sizes[0] + 40
