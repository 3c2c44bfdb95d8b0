"""Real servers for a lab: PostgreSQL, relays on it, HAProxy in front of them, and an OpenID Connect provider."""

import json
import os
import pathlib
import shutil
import signal
import subprocess
import sys
import urllib.error
import urllib.request

from support.harnesses import CACHE, conda
from support.lab import BIN, Lab, free_port, listens, until

PASSWORD = "made-up p@ss:word"
# PostgreSQL refuses to run as root. In this namespace the same user has another number.
NOT_ROOT = [shutil.which("unshare"), "--user", "--map-user=65534"]
# Debian 12's has no ML-KEM.
OPENSSL = "openssl=3.6"
NODE_PACKAGES = ["oidc-provider@9.16.1", "playwright-core@1.66.1", "http_ece@1.2.1", "axe-core@4.14.1"]
HOOK_PACKAGES = ["husky@9.1.7", "lint-staged@15.5.2", "lefthook@2.3.3"]
FORGE_PACKAGES = {"gitea": "gitea=1.25.5", "gh": "gh=2.102.0", "glab": "glab=1.91.0"}


def node_modules(packages: list[str] = NODE_PACKAGES) -> pathlib.Path:
    """Returns the folder of some packages, which it installs at first use."""
    folder = CACHE / "-".join(packages)
    if not (folder / "installed").exists():
        install = ["npm", "install", "--prefix", folder, "--silent", "--no-audit", "--no-fund", "--ignore-scripts"]
        subprocess.run([*install, *packages], check=True)
        (folder / "installed").touch()
    return folder / "node_modules"


def debian(package: str) -> pathlib.Path:
    """Returns the root of a package that is unpacked with its missing libraries. Installing it would start a service."""
    root = CACHE / f"debian-{package}"
    if not (root / "unpacked").exists():
        root.mkdir(parents=True, exist_ok=True)
        plan = subprocess.check_output(["apt-get", "-s", "--no-install-recommends", "install", package], text=True)
        libraries = [line.split()[1] for line in plan.splitlines() if line.startswith("Inst lib")]
        subprocess.run(["apt-get", "-qq", "download", package, *libraries], cwd=root, check=True)
        for archive in root.glob("*.deb"):
            subprocess.run(["dpkg", "-x", archive, root], check=True)
        (root / "unpacked").touch()
    return root


def start_debian(package: str, program: str, *args: object) -> subprocess.Popen[bytes]:
    """Starts a program of such a package, as a user who is not root."""
    root = debian(package)
    libraries = {"LD_LIBRARY_PATH": ":".join(map(str, root.glob("usr/lib/*-linux-gnu")))}
    return subprocess.Popen([*NOT_ROOT, root / program, *map(str, args)], env=libraries)


def get(url: str) -> tuple[int, str]:
    """Returns a status and a body; 0 if nobody answers."""
    try:
        with urllib.request.build_opener(urllib.request.ProxyHandler({})).open(url, timeout=5) as answer:
            return answer.status, answer.read().decode()
    except urllib.error.HTTPError as answer:
        return answer.code, answer.read().decode()
    except OSError:
        return 0, ""


class Postgres:
    """A server with the database `relay`, owned by a user without special rights; or a standby of another one."""

    def __init__(self, lab: Lab, name: str = "postgres", primary: "Postgres | None" = None) -> None:
        self.folder, self.port = lab.dir / name, free_port()
        self.url = f"postgres://relay@127.0.0.1:{self.port}/relay"
        self.bin = max(pathlib.Path("/usr/lib/postgresql").glob("*/bin"), key=lambda path: int(path.parent.name))
        if primary:
            self.run("pg_basebackup", "-D", self.folder, "-Rc", "fast", "-h127.0.0.1", f"-p{primary.port}", "-Uadmin")
        else:
            self.run("initdb", "-D", self.folder, "-Uadmin", "-EUTF8", "--no-sync", "--no-locale")
            rules = [
                "all admin 127.0.0.1/32 trust",
                "replication admin 127.0.0.1/32 trust",
                "all relay 127.0.0.1/32 scram-sha-256",
            ]
            (self.folder / "pg_hba.conf").write_text("".join(f"host {rule}\n" for rule in rules))
        self.start()
        if not primary:
            self.sql(
                f"CREATE USER relay PASSWORD '{PASSWORD}'", "CREATE DATABASE relay OWNER relay", database="postgres"
            )

    def run(self, program: str, *args: object) -> str:
        command = [*NOT_ROOT, self.bin / program, *map(str, args)]
        return subprocess.check_output(command, env={"PATH": os.environ["PATH"]}, text=True, cwd="/", timeout=60)

    def start(self) -> None:
        options = f"-p {self.port} -k '' -h 127.0.0.1"
        self.run("pg_ctl", "start", "-D", self.folder, "-o", options, "-l", self.folder.with_suffix(".log"))

    def crash(self) -> None:
        self.run("pg_ctl", "stop", "-D", self.folder, "-m", "immediate")

    def sql(self, *statements: str, database: str = "relay") -> str:
        commands = [f"--command={statement}" for statement in statements]
        return self.run("psql", "-XqAt", "-h127.0.0.1", f"-p{self.port}", "-Uadmin", "-d", database, *commands).strip()

    def set(self, **settings: str) -> None:
        self.sql(
            *(f"ALTER SYSTEM SET {name} = '{value}'" for name, value in settings.items()), "SELECT pg_reload_conf()"
        )


def relay_command(*args: object, **variables: str) -> subprocess.CompletedProcess[str]:
    command, variables = [BIN / "messaging-relay", *map(str, args)], {"PGPASSWORD": PASSWORD} | variables
    return subprocess.run(command, env=variables, capture_output=True, text=True, check=False, timeout=60)


class Relay:
    """A relay process whose clients connect to the port `front`."""

    def __init__(self, lab: Lab, front: int, *flags: object, port: int | None = None) -> None:
        self.port = port or free_port()
        self.log = lab.dir / f"relay-{self.port}.log"
        self.flags = [f"--listen=127.0.0.1:{self.port}", f"--relay-id=ws://127.0.0.1:{front}", *map(str, flags)]
        self.start()

    def start(self) -> None:
        with open(self.log, "ab") as log:
            self.process = subprocess.Popen(
                [BIN / "messaging-relay", *self.flags], env={"PGPASSWORD": PASSWORD}, stderr=log
            )
        assert until(lambda: listens(self.port) or self.process.poll() is not None)
        assert self.process.poll() is None, self.log.read_text()

    def stop(self, how: signal.Signals = signal.SIGTERM) -> int:
        self.process.send_signal(how)
        return self.process.wait()

    def why(self) -> list[str]:
        """Returns why it is not ready."""
        status, body = get(f"http://127.0.0.1:{self.port}/readyz")
        return json.loads(body).get("why", []) if status else ["silent"]


def haproxy(lab: Lab, lines: list[str], **variables: str) -> subprocess.Popen[bytes]:
    """Starts HAProxy with this configuration."""
    (lab.dir / "haproxy.cfg").write_text("\n".join(lines) + "\n")
    program = shutil.which("haproxy", path=f"{os.environ['PATH']}:/usr/sbin")
    return subprocess.Popen([program, "-f", lab.dir / "haproxy.cfg"], env=variables, stderr=subprocess.DEVNULL)


def balance(lab: Lab, front: int, relays: list[Relay]) -> None:
    """Starts HAProxy, which sends clients to whichever relay is ready."""
    check = "check inter 200ms fall 2 rise 1 on-marked-down shutdown-sessions"
    lines = ["listen relays", "mode http", f"bind 127.0.0.1:{front}", "option httpchk GET /readyz"]
    lines += [
        f"timeout {what} {time}"
        for what, time in [("connect", "1s"), ("check", "1s"), ("client", "1m"), ("server", "1m")]
    ]
    lines += [f"server r{relay.port} 127.0.0.1:{relay.port} {check}" for relay in relays]
    haproxy(lab, lines)
    assert until(lambda: all(get(f"http://127.0.0.1:{front}/readyz")[0] == 200 for _ in relays))


if __name__ == "__main__":
    node_modules()
    node_modules(HOOK_PACKAGES)
    conda("jj", "jujutsu")
    conda("openssl", OPENSSL)
    for program, package in FORGE_PACKAGES.items():
        conda(program, package)
    if sys.argv[1:] == ["install-long"]:
        for name in ("glewlwyd", "pgbouncer", "prometheus", "prometheus-node-exporter", "libfaketime"):
            debian(name)
        conda("pwsh", "powershell")
