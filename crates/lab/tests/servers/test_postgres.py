"""Relays on a real PostgreSQL. FAILOVER_KILLS sets how often the active one is killed."""

import json
import os
import signal
import socket
import subprocess
import time

import pytest

from benchmarks.organisation import measure
from support.lab import BIN, CHECKOUT, Lab, free_port, listens, until
from support.servers import PASSWORD, Postgres, Relay, balance, get, relay_command, start_debian

pytestmark = pytest.mark.servers


def run_engine_tests(lab: Lab, *filters: str, **variables: str) -> None:
    built = [path for path in (BIN / "deps").glob("messaging_relay_engine-*") if not path.suffix]
    variables |= {"PGPASSWORD": PASSWORD}
    tests = max(built, key=lambda path: path.stat().st_mtime)
    done = subprocess.run([tests, *filters], env=variables, cwd=lab.dir, capture_output=True, text=True, check=False)
    assert done.returncode == 0, done.stdout.partition("failures:")[2]
    assert "running 0 tests" not in done.stdout, f"no test matches {filters}"


@pytest.mark.long
def test_the_engines_tests_pass_on_postgres(lab):
    server = Postgres(lab)
    server.set(fsync="off")
    run_engine_tests(lab, MESSAGING_TEST_POSTGRES=server.url)
    assert int(server.sql("SELECT count(*) FROM pg_tables WHERE tablename = 'lease'")) > 200


@pytest.mark.parametrize("commit", ["797eb4b6", "f5648666", "c68df36a"])
def test_the_shards_of_released_versions_open_whole(lab: Lab, commit: str) -> None:
    server = Postgres(lab)
    released = CHECKOUT / "crates/daemon-engine/src/tests/released" / commit
    for shard in ("team", "directory"):
        at = ["-h127.0.0.1", f"-p{server.port}", "-Uadmin", "-drelay"]
        server.run("psql", "-Xq1", "-vON_ERROR_STOP=1", *at, "-f", released / shard / "postgres.sql")
    terms = "SELECT term FROM messaging_team.lease UNION ALL SELECT term FROM messaging_directory.lease"
    before = server.sql(terms).split()
    run_engine_tests(lab, f"_of_version_{commit}_", MESSAGING_TEST_RELEASED_POSTGRES=server.url)
    # The tests took both leases, so they ran on this server.
    assert server.sql(terms).split() == [str(int(term) + 1) for term in before]


def test_nothing_acknowledged_is_lost_when_relays_or_the_primary_fail_under_load(lab):
    primary, front = Postgres(lab), free_port()
    standby = Postgres(lab, "standby", primary)
    primary.set(synchronous_standby_names="*")
    assert until(lambda: primary.sql("SELECT sync_state FROM pg_stat_replication") == "sync")
    url = f"postgres://relay@127.0.0.1:{primary.port},127.0.0.1:{standby.port}/relay"
    active = Relay(lab, front, "--db", url, "--genesis-allow=any")
    waiting = Relay(lab, front, "--db", url, "--genesis-allow=any")
    assert (active.why(), waiting.why()) == ([], ["standby"])
    assert [get(f"http://127.0.0.1:{relay.port}/activez")[0] for relay in (active, waiting)] == [200, 503]
    balance(lab, front, [active, waiting])
    command = [BIN / "siege", "follow", f"ws://127.0.0.1:{front}/v1/connect"]
    load = subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True, env={})
    seen, took = [0], {}

    def fail(what, how, heirs, server=primary):
        """Waits until new mail flows, causes a failure, and waits for a ready relay."""
        count = "SELECT count(*) FROM messaging_default.seen"
        assert until(lambda: int(server.sql(count)) > seen[0] + 16, 60)
        began = time.monotonic()
        how()
        assert until(lambda: any(not relay.why() for relay in heirs), 30)
        took[what] = round(max(took.get(what, 0), time.monotonic() - began), 1)
        seen[0] = int((standby if what == "promotion" else server).sql(count))

    for _ in range(int(os.environ.get("FAILOVER_KILLS", "3"))):
        fail("kill", lambda relay=active: relay.stop(signal.SIGKILL), [waiting])
        active.start()
        active, waiting = waiting, active

    fail("freeze", lambda: active.process.send_signal(signal.SIGSTOP), [waiting])
    active.process.send_signal(signal.SIGCONT)
    assert until(lambda: active.why() == ["standby"]) and "lease.lost" in active.log.read_text()

    def promote():
        primary.crash()
        assert until(lambda: all(relay.why() == ["store_closed", "standby"] for relay in (active, waiting)))
        standby.run("pg_ctl", "promote", "-D", standby.folder)

    fail("promotion", promote, [active, waiting])
    assert until(lambda: int(standby.sql("SELECT count(*) FROM messaging_default.seen")) > seen[0] + 16, 60)
    load.stdin.close()
    said = load.stdout.read()
    print(said, "slowest takeover in seconds:", took)
    assert load.wait() == 0 and " 0 violations" in said


def test_a_relay_moves_to_postgres_and_back_and_acknowledges_nothing_while_it_is_full_or_slow(lab):
    server, db, content = Postgres(lab), lab.dir / "relay.db", b"\0" + os.urandom(3_000_000)
    (lab.alice.work / "dump").write_bytes(content)
    lab.bob.run("daemon", "stop", "--yes")
    sent = lab.alice.cli("send", "bob", "--file", "dump")["id"]
    assert lab.alice.reaches(lab.alice.cli("send", "bob/cli", "waits")["envelopeId"], "relayed")
    assert "stop it first" in relay_command("migrate", "--from", db, "--to", server.url).stderr
    lab.relay.terminate()
    lab.relay.wait()
    assert "--to-files" in relay_command("migrate", "--from", db, "--to", server.url).stderr
    moved = relay_command("migrate", "--json", "--from", db, "--to", server.url, "--to-files", lab.dir / "shared")
    assert json.loads(moved.stdout)["fileSegments"] == 2, moved.stderr
    relay = Relay(lab, lab.port, "--db", server.url, "--files", lab.dir / "shared", port=lab.port)
    lab.bob.run("daemon", "start")
    assert until(lambda: lab.bob.got("waits"))
    lab.bob.cli("read", sent, "--save", "in")
    assert (lab.bob.work / "in/dump").read_bytes() == content

    # Another shard has its own lease and its own rows.
    other = Relay(lab, lab.port, "--db", server.url, "--shard", "17")
    assert other.why() == [] and server.sql("SELECT count(*) FROM messaging_17.teams") == "0"

    full = "CREATE FUNCTION is_full() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN RAISE disk_full; END'"
    trigger = "CREATE TRIGGER is_full BEFORE UPDATE ON messaging_default.lease EXECUTE FUNCTION is_full()"
    for word, begin, end in [
        ("store_failing", lambda: server.sql(full, trigger), lambda: server.sql("DROP FUNCTION is_full CASCADE")),
        (
            "store_closed",
            lambda: server.set(synchronous_standby_names="absent"),
            lambda: server.set(synchronous_standby_names=""),
        ),
    ]:
        begin()
        assert until(lambda word=word: word in relay.why())
        waits = lab.alice.cli("send", "bob/cli", word)["envelopeId"]
        assert not until(lambda waits=waits: lab.alice.stage(waits) != "accepted", 2)
        end()
        assert until(lambda: not relay.why()) and until(lambda word=word: lab.bob.got(word), 90)

    back = ["migrate", "--from", server.url, "--from-files", lab.dir / "shared", "--to"]
    assert "holds the lease" in relay_command(*back, lab.dir / "back.db").stderr
    assert relay.stop() == 0
    assert "already has" in relay_command(*back, db).stderr
    assert "verified" in relay_command(*back, lab.dir / "back.db").stdout
    Relay(lab, lab.port, "--db", lab.dir / "back.db", port=lab.port)
    lab.alice.mail("bob/cli", "back again")
    lab.bob.cli("read", sent, "--save", "again")
    assert (lab.bob.work / "again/dump").read_bytes() == content


def test_tls_is_as_sslmode_says_and_no_password_is_shown(lab):
    server = Postgres(lab)

    def check(query="", host="127.0.0.1", *flags, **variables):
        done = relay_command(
            "check-config", "--db", f"{server.url.replace('127.0.0.1', host)}?{query}", *flags, **variables
        )
        assert "made-up" not in done.stdout + done.stderr
        return done.stderr or "good"

    assert check() == "good" and "TLS" in check("sslmode=require")
    for name in (server.folder / "server", lab.dir / "other"):
        make = "openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:prime256v1 -nodes -subj /CN=db"
        names = "-addext subjectAltName=IP:127.0.0.1 -addext basicConstraints=CA:FALSE"
        subprocess.run(f"{make} {names} -keyout {name}.key -out {name}.crt".split(), check=True, capture_output=True)
    server.set(ssl="on")
    assert until(lambda: check("sslmode=require") == "good")
    own, other = f"&sslrootcert={server.folder}/server.crt", f"&sslrootcert={lab.dir}/other.crt"
    assert check(f"sslmode=verify-full{own}") == check(f"sslmode=verify-ca{own}", "localhost") == "good"
    for refused in (
        check("sslmode=verify-full"),
        check(f"sslmode=verify-ca{other}"),
        check(f"sslmode=verify-full{own}", "localhost"),
    ):
        assert "TLS" in refused

    file = lab.dir / "password"
    for saved in (f"{PASSWORD}\n".encode(), f"\ufeff{PASSWORD}\r\n".encode()):
        file.write_bytes(saved)
        assert check("", "127.0.0.1", "--db-password-file", file, PGPASSWORD="made-up-wrong") == "good"
    assert "refuses the user or the password" in check("password=made-up-wrong")
    for url in (server.url.replace("@", ":made-up-wrong@"), "mysql://u:made-up@h/db", "host=h password=made-up"):
        for command in ([], ["--help"], ["backup", "--to", lab.dir / "copy"], ["check-config", "--json"]):
            done = relay_command(*command, MESSAGING_RELAY_DB=url, MESSAGING_RELAY_LISTEN="127.0.0.1:0")
            assert "made-up" not in done.stdout + done.stderr and (done.returncode or command == ["--help"])


def test_a_certificate_from_postgresqls_manual_gets_its_cause_and_the_remedy_works(lab):
    server = Postgres(lab)
    key = "-newkey ec -pkeyopt ec_paramgen_curve:prime256v1 -nodes"
    request = f"openssl req {key} -subj /CN=localhost -keyout server.key"
    self_signed = f"{request} -x509 -out server.crt"
    signed = (
        f"openssl req -x509 {key} -subj /CN=root -keyout root.key -out root.crt; "
        f"{request} | openssl x509 -req -CA root.crt -CAkey root.key -out server.crt"
    )

    def says(words, mode, root):
        url = f"{server.url.replace('127.0.0.1', 'localhost')}?sslmode={mode}&sslrootcert={server.folder / root}"
        return until(lambda: words in (relay_command("check-config", "--db", url).stderr or "good"))

    name = "subjectAltName=DNS:localhost"
    # OpenSSL makes version 1 by default until 3.2, which adds this flag.
    version_1 = "-config /dev/null $(openssl req -help 2>&1 | grep -om1 -e -x509v1)"
    for command, root, words in [
        (f"{self_signed} {version_1}", "server.crt", "version 1"),
        (f"{signed} -extfile <(echo {name})", "root.crt", "good"),
        (self_signed, "server.crt", "CA:TRUE"),
        (f"{self_signed} -addext basicConstraints=CA:FALSE", "server.crt", "common name does not count"),
        (f"{self_signed} -addext basicConstraints=CA:FALSE -addext {name}", "server.crt", "good"),
    ]:
        subprocess.run(["bash", "-c", command], cwd=server.folder, check=True, capture_output=True)
        server.set(ssl="on")
        assert says(words, "verify-full", root), command
    assert says("no trusted authority", "verify-ca", "root.crt") and says("cannot be read", "require", "missing")


def test_an_unsupported_algorithm_is_named_and_the_remedy_works(lab: Lab) -> None:
    server = Postgres(lab)
    p256, p384, p521 = (f"ec -pkeyopt ec_paramgen_curve:P-{bits}" for bits in (256, 384, 521))
    pss = "-sigopt rsa_padding_mode:pss -sigopt rsa_pss_saltlen:"
    verified = f"sslmode=verify-full&sslrootcert={server.folder}/root.crt"
    bound = f"{verified}&channel_binding=require"

    def says(words: str, query: str) -> bool:
        url = f"{server.url}?{query}"
        return until(lambda: words in (relay_command("check-config", "--db", url).stderr or "good"))

    assert says("channel binding is required", "channel_binding=require")
    # Neighbours differ in their answers, so that none passes with the certificate before it.
    for key, root_key, signing, query, words in [
        (p521, p256, "", "sslmode=require", "does not support P-521"),
        (p256, p521, "", verified, "unsupported signature"),
        (p384, p384, "-sha384", bound, "good"),
        ("rsa-pss", p256, "", bound, "RSA-PSS keys"),
        (p256, "rsa", f"{pss}digest", bound, "not signed with RSA-PSS"),
        (p256, "rsa", f"{pss}max", verified, "long RSA-PSS salt"),
        (p256, "rsa", f"{pss}digest", verified, "good"),
        (p256, "ed25519", "", bound, "EdDSA"),
        ("rsa", "rsa", "", bound, "good"),
    ]:
        command = (
            f"openssl req -x509 -newkey {root_key} -nodes -subj /CN=root -keyout root.key -out root.crt; "
            f"openssl req -newkey {key} -nodes -subj /CN=db -keyout server.key | openssl x509 -req {signing} "
            "-CA root.crt -CAkey root.key -extfile <(echo subjectAltName=IP:127.0.0.1) -out server.crt"
        )
        subprocess.run(["bash", "-c", command], cwd=server.folder, check=True, capture_output=True)
        server.set(ssl="on")
        assert says(words, query), command


def test_a_silent_host_a_publication_and_the_ssl_variable_and_a_foreign_schema(lab):
    server = Postgres(lab)
    server.sql("CREATE PUBLICATION everything FOR ALL TABLES", "CREATE SCHEMA messaging_theirs")
    with socket.create_server(("127.0.0.1", 0)) as silent:
        url = server.url.replace("@", f"@127.0.0.1:{silent.getsockname()[1]},")
        relay = Relay(lab, free_port(), "--db", url)
        assert until(lambda: relay.why() == [])
    assert "TLS" in relay_command("check-config", "--db", server.url, PGSSLMODE="require").stderr
    assert "sslcert" in relay_command("check-config", "--db", f"{server.url}?sslcert=a").stderr
    assert "privilege" in relay_command("check-config", "--db", server.url, "--shard=theirs").stderr
    assert relay_command("check-config", "--db", server.url).returncode == 0


@pytest.mark.long
def test_check_config_refuses_a_transaction_pooler(lab):
    server, port = Postgres(lab), free_port()
    (lab.dir / "users").write_text(f'"relay" "{PASSWORD}"\n')
    pools = [
        f"{mode} = host=127.0.0.1 port={server.port} dbname=relay pool_mode={mode}"
        for mode in ("session", "transaction")
    ]
    settings = [f"listen_port={port}", "listen_addr=127.0.0.1", "unix_socket_dir=", "auth_type=scram-sha-256"]
    lines = ["[databases]", *pools, "[pgbouncer]", *settings, f"auth_file={lab.dir}/users", ""]
    (lab.dir / "pgbouncer.ini").write_text("\n".join(lines))
    start_debian("pgbouncer", "usr/sbin/pgbouncer", lab.dir / "pgbouncer.ini")
    assert until(lambda: listens(port))
    url = f"postgres://relay@127.0.0.1:{port}"
    assert relay_command("check-config", "--db", f"{url}/session").returncode == 0
    assert "pooler" in relay_command("check-config", "--db", f"{url}/transaction").stderr


def test_the_benchmark_of_an_organisation_runs(lab):
    assert "all devices back" in measure(lab, "--devices=40", "--ids=1000", "--rate=20", "--seconds=2")


def test_a_starting_relay_counts_few_ids_and_estimates_many(lab):
    server, metrics = Postgres(lab), free_port()
    relay = Relay(lab, free_port(), f"--db={server.url}", f"--metrics=127.0.0.1:{metrics}")
    schema = server.sql("SELECT schemaname FROM pg_tables WHERE tablename = 'seen'")
    key = "'11qYAYKxCrfVS_7TyWQHOg7hcvPapiMlrwIaaPcHURo'"
    # Sparse pages make the table large with few rows.
    server.sql(f"ALTER TABLE {schema}.seen SET (fillfactor = 10)")

    for first, last, error in ((1, 1_000, 0), (1_001, 100_000, 0.1)):
        relay.stop()
        row = f"{key}, {key}, lpad(n::text, 26, '0'), sha256(''), 9e15"
        server.sql(f"INSERT INTO {schema}.seen SELECT {row} FROM generate_series({first}, {last}) AS n")
        relay.start()
        assert until(lambda: not relay.why())
        page = get(f"http://127.0.0.1:{metrics}/metrics")[1]
        assert int(page.split("\nrelay_seen_rows ")[1].split()[0]) == pytest.approx(last, rel=error)
    assert int(server.sql(f"SELECT pg_relation_size('{schema}.seen')")) > 128 << 20, "large enough to be sampled"
