"""A real Prometheus watches real programs. Each alert that pages fires for its cause, and not in a harmless case."""

import contextlib
import json
import pathlib
import shutil
import signal
import sqlite3
import subprocess
import threading
from collections.abc import Callable, Iterator

import pytest
from websockets.exceptions import InvalidStatus
from websockets.sync.client import ClientConnection, connect
from websockets.sync.server import ServerConnection, serve

from support.lab import BIN, DirectoryLab, Lab, Person, free_port, listens, until
from support.organisation import SCRIPT
from support.peer import Peer, mail
from support.prometheus import PAGES, Prometheus
from support.servers import Postgres, Relay, debian, get, node_modules, relay_command, start_debian

# Each lab has a network of its own.
METRICS, OTHER_METRICS = 9464, 9465
COVERED: set[str] = set()
in_a_directory = pytest.mark.parametrize("lab", [DirectoryLab], indirect=True)


def scenario(*alerts: str) -> Callable:
    """Marks a long test, which fails unless it sees these alerts both fire and stay quiet."""
    COVERED.update(alerts)
    with_alerts = pytest.mark.parametrize("prometheus", [set(alerts)], indirect=True, ids=["-".join(alerts)])
    return lambda test: pytest.mark.long(with_alerts(test))


@pytest.fixture
def prometheus(request: pytest.FixtureRequest, lab: Lab) -> Iterator[Prometheus]:
    server = Prometheus(lab, request.param)
    yield server
    assert server.was_quiet and server.alerts <= server.fired


def test_every_alert_that_pages_has_a_scenario() -> None:
    assert PAGES == COVERED


def restart_relay(lab: Lab, **settings: object) -> None:
    settings["metrics"] = f"127.0.0.1:{METRICS}"
    lab.start_relay(**{f"MESSAGING_RELAY_{name.upper()}": str(value) for name, value in settings.items()})


def open_socket(lab: Lab) -> ClientConnection:
    return connect(f"ws://127.0.0.1:{lab.port}/v1/connect", proxy=None)


def invite(lab: Lab, name: str) -> str:
    return lab.alice.cli("team", "invite", name)["ticket"]


def send(peer: Peer) -> bool:
    """Writes to Alice, and returns whether the relay accepted it."""
    peer.send(mail("hello"))
    while (kind := json.loads(peer.socket.recv(30))["t"]) not in ("ack", "nack"):
        pass
    return kind == "ack"


@scenario("RelayDown", "RelayRestarts")
def test_a_relay_that_keeps_dying_pages_and_one_restart_does_not(lab: Lab, prometheus: Prometheus) -> None:
    def restart() -> None:
        started = until(lambda: prometheus.query("process_start_time_seconds"))[0]["value"][1]
        restart_relay(lab)
        assert until(lambda: prometheus.query(f"process_start_time_seconds > {started}"))

    restart_relay(lab)
    prometheus.watch(relay=[METRICS])
    restart()
    prometheus.assert_quiet()

    prometheus.assert_fires("RelayRestarts", restart)
    lab.relay.kill()
    prometheus.assert_fires("RelayDown")


@scenario("RelayLeaseFree", "RelayNotReady")
def test_a_lost_database_pages_and_a_standby_does_not(lab: Lab, prometheus: Prometheus) -> None:
    server, ports = Postgres(lab), [METRICS, OTHER_METRICS]
    relays = [Relay(lab, lab.port, f"--db={server.url}", f"--metrics=127.0.0.1:{port}") for port in ports]
    assert until(lambda: sorted(relay.why() for relay in relays) == [[], ["standby"]])
    prometheus.watch(relay=ports)
    prometheus.assert_quiet()

    server.crash()
    prometheus.assert_fires("RelayLeaseFree")
    prometheus.assert_fires("RelayNotReady")


@scenario("RelayStoreFailing")
def test_a_nearly_full_disk_pages_until_it_has_room(lab: Lab, prometheus: Prometheus) -> None:
    lab.relay.terminate()
    lab.relay.wait()
    disk = lab.dir.resolve() / "disk"
    disk.mkdir()
    script = 'mount -t tmpfs -o size=16m tmpfs "$0" && cd "$0" && cp ../relay.db . && ! cat /dev/zero >filler'
    script += ' && truncate -s -48K filler && exec "$@"'
    flags = [f"--listen=127.0.0.1:{lab.port}", f"--metrics=127.0.0.1:{METRICS}"]
    command = ["unshare", "-m", "sh", "-c", script, disk, BIN / "messaging-relay", *flags]
    relay = subprocess.Popen(command, env={"PATH": "/usr/bin:/bin"})
    lab.alice.cli("send", "bob/cli", "waits")
    prometheus.watch(relay=[METRICS])
    prometheus.assert_fires("RelayStoreFailing")
    assert get(f"http://127.0.0.1:{lab.port}/readyz")[0] == 503 and not lab.bob.got("waits")

    pathlib.Path(f"/proc/{relay.pid}/cwd/filler").unlink()
    prometheus.assert_ends("RelayStoreFailing")
    prometheus.assert_quiet()
    assert until(lambda: lab.bob.got("waits"), 90)


@scenario("RelayStoreFailing")
def test_a_table_that_keeps_refusing_mail_pages_and_one_failure_does_not(lab: Lab, prometheus: Prometheus) -> None:
    restart_relay(lab)
    prometheus.watch(relay=[METRICS])
    peer = Peer(invite(lab, "carol"))
    with contextlib.closing(sqlite3.connect(lab.database)) as database:
        condition = f"BEFORE INSERT ON queue WHEN NEW.sender = '{peer.machine}'"
        database.execute(f"CREATE TRIGGER damage {condition} BEGIN SELECT RAISE(ABORT, 'damaged'); END")

    def fail_once() -> None:
        assert not send(peer)
        assert until(lambda: get(f"http://127.0.0.1:{lab.port}/readyz")[0] == 200)
        assert until(lambda: prometheus.query("relay_store_failing == 0"))

    fail_once()
    prometheus.assert_quiet()
    prometheus.assert_fires("RelayStoreFailing", fail_once)


@scenario("RelayQueueFull", "RelayFull")
def test_a_full_relay_pages_and_one_absent_laptop_does_not(lab: Lab, prometheus: Prometheus) -> None:
    tickets = [invite(lab, name) for name in ("carol", "dave", "erin", "frank")]
    lab.alice.cli("daemon", "stop")
    restart_relay(lab)
    prometheus.watch(relay=[METRICS])
    peer = Peer(tickets.pop())
    for _ in range(1_000):
        # A device may send 600 frames a minute.
        assert until(lambda: send(peer), 90, pause=1)
    prometheus.assert_quiet(lambda: send(peer))
    assert prometheus.query("relay_queue_full_total > 5")
    prometheus.assert_fires("RelayLimitNear")

    for limit, alert in (
        ("queue_rows", "RelayQueueFull"),
        ("seen_rows", "RelayFull"),
        ("queue_bytes", "RelayQueueFull"),
    ):
        prometheus.assert_ends(alert)
        used = until(lambda limit=limit: prometheus.query(f"relay_{limit}"))[0]["value"][1]
        restart_relay(lab, **{limit: used})
        peer = Peer(tickets.pop())
        prometheus.assert_fires(alert, lambda peer=peer: send(peer))


@scenario("RelayTurnsAway")
def test_lasting_refusals_page_and_one_burst_does_not(lab: Lab, prometheus: Prometheus) -> None:
    def burst() -> None:
        with pytest.raises(InvalidStatus), contextlib.ExitStack() as sockets:
            for _ in range(4):
                sockets.enter_context(open_socket(lab))

    restart_relay(lab, preauth_per_address=3)
    prometheus.watch(relay=[METRICS])
    burst()
    prometheus.assert_quiet()
    prometheus.assert_fires("RelayTurnsAway", burst)


@scenario("RelayNobodyStays")
def test_a_wrong_relay_id_pages_and_a_night_with_only_an_auditor_does_not(lab: Lab, prometheus: Prometheus) -> None:
    issuer = free_port()
    subprocess.Popen([BIN / "messaging-dev-issuer", f"--port={issuer}"], stdout=subprocess.DEVNULL)
    assert until(lambda: listens(issuer))
    directory = start_directory(lab, free_port(), issuer, "--deletion-feed=off", f"--metrics=127.0.0.1:{METRICS}")

    def audit() -> None:
        """Stays within the relay's limit of a request a second."""
        if not prometheus.query('increase(relay_frames_out_total{t="challenge"}[2s]) > 0'):
            command = [BIN / "messaging-audit", "follow", f"ws://127.0.0.1:{directory.port}", "--once"]
            subprocess.run(command, cwd=lab.dir, env={}, check=True, capture_output=True)

    prometheus.watch(relay=[METRICS])
    while not prometheus.query('relay_frames_out_total{t="challenge"} > 6'):
        audit()
    prometheus.assert_quiet(audit)

    directory.stop()
    restart_relay(lab, relay_id=f"ws://127.0.0.1:{directory.port}")
    # A daemon's own retries are too slow for the shortened rules.
    prometheus.assert_fires("RelayNobodyStays", lambda: lab.alice.cli("daemon", "restart", "--yes"))


def start_directory(lab: Lab, port: int, issuer: int, *more: str) -> Relay:
    relay_command("keygen", lab.dir / "epoch.jwk", lab.dir / "service.jwk")
    flags = ["--directory=on", f"--issuer=http://127.0.0.1:{issuer}", f"--resource=http://127.0.0.1:{port}"]
    flags += [f"--{name}-key={lab.dir}/{name}.jwk" for name in ("epoch", "service")]
    return Relay(lab, port, f"--db={lab.dir}/directory.db", *flags, *more, port=port)


@scenario("IssuerNotReady", "IssuerFeedUnread")
def test_an_issuer_pages_without_its_provider_or_its_directory(lab: Lab, prometheus: Prometheus) -> None:
    front, port, provider_port = (free_port() for _ in range(3))
    url = f"http://127.0.0.1:{port}"
    command = [*SCRIPT, "provider", str(provider_port), f"{url}/callback"]
    provider = subprocess.Popen(command, env={"NODE_PATH": str(node_modules())}, stderr=subprocess.DEVNULL)
    assert until(lambda: listens(provider_port))

    flags = [f"--listen=127.0.0.1:{port}", f"--url={url}", f"--relay=ws://127.0.0.1:{front}"]
    flags += [f"--oidc-issuer=http://localhost:{provider_port}", "--oidc-client-id=messaging"]
    flags += ["--allowed-domains=example.org", f"--metrics=127.0.0.1:{METRICS}"]
    subprocess.Popen([BIN / "messaging-relay", "issuer", *flags], cwd=lab.dir, env={})
    assert until(lambda: listens(port) and listens(METRICS))
    directory = start_directory(lab, front, port)
    assert until(lambda: "timestamp_seconds 0" not in get(f"http://127.0.0.1:{METRICS}/metrics")[1], 90)
    prometheus.watch(issuer=[METRICS])
    prometheus.assert_quiet()

    provider.kill()
    directory.stop()
    prometheus.assert_fires("IssuerFeedUnread")
    prometheus.assert_fires("IssuerNotReady")


@pytest.mark.long
def test_an_issuer_is_not_ready_while_its_disk_is_full(lab: Lab) -> None:
    port, disk = free_port(), lab.dir.resolve() / "disk"
    disk.mkdir()
    url = f"http://127.0.0.1:{port}"
    flags = [f"--listen=127.0.0.1:{port}", f"--url={url}", f"--relay=ws://127.0.0.1:{lab.port}"]
    flags += [f"--oidc-issuer=http://localhost:{free_port()}", "--oidc-client-id=messaging"]
    flags += ["--allowed-domains=example.org"]
    script = 'mount -t tmpfs -o size=4m tmpfs "$0" && cd "$0" && exec "$@"'
    command = ["unshare", "-m", "sh", "-c", script, disk, BIN / "messaging-relay", "issuer", *flags]
    issuer = subprocess.Popen(command, env={"PATH": "/usr/bin:/bin"})

    def reasons() -> list[str]:
        return json.loads(get(f"{url}/readyz")[1])["why"]

    assert until(lambda: listens(port))
    assert reasons() == ["provider_unreachable"]

    filler = pathlib.Path(f"/proc/{issuer.pid}/cwd/filler")
    with pytest.raises(OSError, match="No space"):
        filler.write_bytes(bytes(5 << 20))
    assert until(lambda: "store_failing" in reasons(), 90, pause=1)

    filler.unlink()
    assert until(lambda: "store_failing" not in reasons())


class Auditor:
    """An auditor of every person, whose metrics file a real node exporter serves."""

    def __init__(self, lab: Lab) -> None:
        self.folder, self.runtime, self.log = lab.dir, lab.dir / "audit-run", lab.dir / "audit.log"
        self.follow = ["follow", f"ws://127.0.0.1:{lab.port}", "--auditor-key=auditor.key"]
        self.key = self.run(*self.follow, "--once").stdout.partition("--auditors ")[2].split()[0]
        restart_relay(lab, auditors=self.key)

        self.runtime.mkdir()
        flags = [
            "--collector.disable-defaults",
            "--collector.textfile",
            f"--collector.textfile.directory={self.runtime}",
        ]
        flags += [f"--web.listen-address=127.0.0.1:{OTHER_METRICS}", "--log.level=error"]
        self.exporter = start_debian("prometheus-node-exporter", "usr/bin/prometheus-node-exporter", *flags)

    def run(self, *args: object) -> subprocess.CompletedProcess[str]:
        command = [BIN / "messaging-audit", *map(str, args)]
        return subprocess.run(command, cwd=self.folder, env={}, capture_output=True, text=True, check=False)

    def start(self, **variables: str) -> None:
        self.runtime.mkdir(exist_ok=True)
        command = [BIN / "messaging-audit", *self.follow, "--every=5", f"--metrics-file={self.runtime}/audit.prom"]
        with open(self.log, "w") as log:
            self.process = subprocess.Popen(command, cwd=self.folder, env=variables, stdout=log, stderr=log)

    def stop(self, how: signal.Signals = signal.SIGTERM) -> None:
        self.process.send_signal(how)
        self.process.wait()

    def assert_says(self, words: str) -> None:
        assert until(lambda: words in self.log.read_text()), self.log.read_text()


@in_a_directory
@scenario("AuditorStopped")
def test_an_auditor_that_ends_in_any_way_pages_and_a_restart_does_not(lab: Lab, prometheus: Prometheus) -> None:
    auditor = Auditor(lab)
    auditor.start()
    prometheus.watch(audit=[OTHER_METRICS])
    auditor.stop()
    auditor.start()
    prometheus.assert_quiet()

    def stop_as_systemd_does() -> None:
        auditor.stop()
        shutil.rmtree(auditor.runtime)

    for stop in (auditor.stop, stop_as_systemd_does):
        stop()
        prometheus.assert_fires("AuditorStopped")
        auditor.start()
        prometheus.assert_ends("AuditorStopped")

    auditor.exporter.send_signal(signal.SIGSTOP)
    prometheus.assert_fires("AuditorStopped")
    auditor.exporter.send_signal(signal.SIGCONT)
    prometheus.assert_ends("AuditorStopped")

    lab.database = str(lab.dir / "another-history.db")
    restart_relay(lab, auditors=auditor.key)
    prometheus.assert_fires("AuditorStopped")
    assert auditor.process.wait(30) in (3, 4) and (lab.dir / "evidence.json").exists()


@in_a_directory
@scenario("AuditorBehind")
def test_an_auditor_with_a_slow_clock_pages_and_recovers_by_itself(lab: Lab, prometheus: Prometheus) -> None:
    auditor, offset = Auditor(lab), lab.dir / "clock-offset"
    offset.write_text("-6m")
    library = next(debian("libfaketime").rglob("libfaketimeMT.so.1"))
    settings = {"FAKETIME_TIMESTAMP_FILE": str(offset), "FAKETIME_NO_CACHE": "1", "FAKETIME_DONT_FAKE_MONOTONIC": "1"}
    auditor.start(LD_PRELOAD=str(library), **settings)
    auditor.assert_says("minutes ahead of this computer's clock")
    offset.write_text("-1h")  # The latest head grows older meanwhile.
    prometheus.watch(audit=[OTHER_METRICS])
    prometheus.assert_fires("AuditorBehind")

    offset.write_text("+0")
    prometheus.assert_ends("AuditorBehind")
    restart_relay(lab, auditors=auditor.key)
    prometheus.assert_quiet()
    assert not (lab.dir / "evidence.json").exists()
    auditor.stop()  # Lets libfaketime remove its shared memory.


def answer_malformed(socket: ServerConnection) -> None:
    socket.send(json.dumps({"t": "challenge", "relay": "ws://127.0.0.1", "nonce": "A" * 43}))
    socket.send(json.dumps({"t": "dir.changesAre", "req": json.loads(socket.recv())["req"]}))


@in_a_directory
@scenario("AuditorSkippedEpochs")
def test_hidden_epochs_page_until_they_are_acknowledged(lab: Lab, prometheus: Prometheus) -> None:
    auditor = Auditor(lab)
    auditor.start()
    prometheus.watch(audit=[OTHER_METRICS])
    lab.sign_in(Person(lab, "carol"))
    auditor.assert_says("Audited 3 persons")
    prometheus.assert_quiet()

    # Without --auditors, the relay records no changes.
    restart_relay(lab)
    for name in ("dave", "erin"):
        lab.sign_in(Person(lab, name))
    restart_relay(lab, auditors=auditor.key)
    prometheus.assert_fires("AuditorSkippedEpochs")
    acknowledge = auditor.log.read_text().partition("run: messaging-audit ")[2].splitlines()[0].split()

    lab.relay.kill()
    lab.relay.wait()
    with serve(answer_malformed, "127.0.0.1", lab.port, subprotocols=["messaging.relay.v1"]) as server:
        threading.Thread(target=server.serve_forever, daemon=True).start()
        auditor.assert_says("malformed answer")
    assert until(lambda: not listens(lab.port))
    restart_relay(lab, auditors=auditor.key)
    assert auditor.process.poll() is None

    auditor.stop(signal.SIGKILL)
    assert auditor.run(*auditor.follow, "--once").returncode == 1
    auditor.start()
    auditor.assert_says("Not acknowledged: 1 gap")
    assert until(lambda: prometheus.query("max_over_time(audit_gaps_total[2s]) == 0"))
    prometheus.assert_fires("AuditorSkippedEpochs")

    assert "no gap lies within" in auditor.run("acknowledge", 0, 0).stderr
    assert auditor.run(*acknowledge).stdout == "Acknowledged 1 gap; 0 left.\n"
    prometheus.assert_ends("AuditorSkippedEpochs")
