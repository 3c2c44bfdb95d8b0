"""A small internet in network namespaces: laptops, the routers that they are behind, and the real `iroh-relay`."""

import contextlib
import ctypes
import itertools
import os
import pathlib
import signal
import socket
import struct
import subprocess
import threading
from collections.abc import Iterator

from support.harnesses import CACHE
from support.lab import BIN, CLONE_NEWNET, Lab, Person, until
from support.servers import debian, start_debian

IROH_RELAY_VERSION = "1.7.0"
LIBC = ctypes.CDLL(None, use_errno=True)

# These names and addresses are reserved for documentation, and lead nowhere outside the lab.
GATEWAY = "198.51.100.1"
SERVERS = {"one.example": "198.51.100.2", "two.example": "198.51.100.3"}
PROXY_PASSWORD = "made-up-proxy-password"
PROXY = f"http://staff:{PROXY_PASSWORD}@{GATEWAY}:3128"

# What each kind of router lets out, and how it rewrites the source.
ROUTERS = {
    "home": ("accept", "masquerade"),
    "symmetric": ("accept", "masquerade fully-random"),
    "https-only": ("tcp dport 443 accept", "masquerade"),
    "proxy-only": (f"ip daddr {GATEWAY} tcp dport 3128 accept", "masquerade"),
}


def iroh_relay() -> pathlib.Path:
    """Returns n0's server program, which it builds at first use."""
    root = CACHE / f"iroh-relay-{IROH_RELAY_VERSION}"
    program = root / "bin/iroh-relay"
    if not program.exists():
        flags = ["--quiet", "--debug", "--locked", "--features=server", "--config=profile.dev.debug=false"]
        subprocess.run(["cargo", "install", *flags, f"--root={root}", f"iroh-relay@{IROH_RELAY_VERSION}"], check=True)
    return program


def check_call(result: int) -> None:
    if result:
        raise OSError(ctypes.get_errno(), os.strerror(ctypes.get_errno()))


def serve_names(listener: socket.socket) -> None:
    """Answers DNS queries for the IPv4 addresses of SERVERS."""
    while True:
        query, client = listener.recvfrom(512)
        question = query[12 : query.index(0, 12) + 5]
        answer = b""
        for name, address in SERVERS.items():
            if question == b"".join(bytes([len(part)]) + part.encode() for part in name.split(".")) + b"\0\0\1\0\1":
                answer = struct.pack("!HHHIH", 0xC00C, 1, 1, 60, 4) + socket.inet_aton(address)
        listener.sendto(query[:2] + struct.pack("!5H", 0x8180, 1, bool(answer), 0, 0) + question + answer, client)


def memory(pid: int, field: str = "VmRSS") -> float:
    """Returns a process's resident memory, in MB."""
    return int(pathlib.Path(f"/proc/{pid}/status").read_text().split(f"{field}:")[1].split()[0]) * 1024 / 1e6


class Internet(Lab):
    """A lab without a team. Its switch is the internet, with names and a certificate of its own."""

    def _begin(self):
        self.numbers = itertools.count(10)
        self._replace_resolver()

        self.certificate = self.dir / "servers.crt"
        self.key = self.dir / "servers.key"
        request = "openssl req -x509 -nodes -newkey ec -pkeyopt ec_paramgen_curve:P-256 -subj /CN=lab"
        request += " -addext basicConstraints=critical,CA:FALSE -addext subjectAltName=DNS:" + ",DNS:".join(SERVERS)
        files = ["-out", self.certificate, "-keyout", self.key]
        subprocess.run([*request.split(), *files], check=True, capture_output=True)

        self.servers = [RendezvousServer(self, name) for name in SERVERS]
        self.server = self.servers[0]
        self.join_switch(GATEWAY)

    def _replace_resolver(self) -> None:
        """Makes the lab's names the only ones, for this thread and all that it starts."""
        hosts = "".join(f"{address} {name}\n" for name, address in (SERVERS | {"localhost": "127.0.0.1"}).items())
        for name, text in {"hosts": hosts, "resolv.conf": "nameserver 127.0.0.1\n"}.items():
            (self.dir / name).write_text(text)
            self.replace_system_path(f"/etc/{name}", self.dir / name)

    def start_slow_name_servers(self) -> None:
        """Moves the servers' names to a second name server, behind a first one that never answers."""
        (self.dir / "hosts").write_text("127.0.0.1 localhost\n")
        self.name_servers = [Computer(self) for _ in range(2)]
        (self.dir / "resolv.conf").write_text("".join(f"nameserver {one.address}\n" for one in self.name_servers))

        self.name_sockets = []
        for computer in self.name_servers:
            with computer.entered():
                self.name_sockets.append(socket.socket(type=socket.SOCK_DGRAM))
                self.name_sockets[-1].bind((computer.address, 53))
        threading.Thread(target=serve_names, args=(self.name_sockets[1],), daemon=True).start()

    def start_proxy(self) -> None:
        """Starts Tinyproxy, which wants a password and leads only to port 443."""
        settings = self.dir / "tinyproxy.conf"
        lines = [f"Listen {GATEWAY}", "Port 3128", "ConnectPort 443", f"BasicAuth staff {PROXY_PASSWORD}"]
        settings.write_text("\n".join([*lines, "Timeout 600", "LogLevel Critical", ""]))
        start_debian("tinyproxy-bin", "usr/bin/tinyproxy", "-d", "-c", settings)
        assert until(lambda: subprocess.check_output(["ss", "-ltnH", "sport", "3128"]))


class Computer:
    """A network namespace, which begins with a public address."""

    def __init__(self, lab: Internet, address: str | None = None) -> None:
        self.lab = lab
        self.number = next(lab.numbers)
        self.address = address or f"198.51.100.{self.number}"
        self.wrapper = lab.computer(self.address)
        self.namespace = self.wrapper[1].removeprefix("--net=")

    def sh(self, script: str, stdin: str = "") -> str:
        env = {"PATH": f"{os.environ['PATH']}:/usr/sbin"}
        return subprocess.check_output([*self.wrapper, "sh", "-ec", script], input=stdin, text=True, env=env)

    @contextlib.contextmanager
    def entered(self) -> Iterator[None]:
        """Puts the sockets and processes that this thread creates meanwhile on this computer."""
        with open("/proc/thread-self/ns/net") as outside, open(self.namespace) as inside:
            check_call(LIBC.setns(inside.fileno(), CLONE_NEWNET))
            try:
                yield
            finally:
                check_call(LIBC.setns(outside.fileno(), CLONE_NEWNET))

    def processes(self, argument: str = "") -> list[int]:
        """Returns this computer's processes whose command line contains the text."""
        found = []
        for pid in self.lab.processes():
            with contextlib.suppress(OSError):
                is_here = os.readlink(f"/proc/{pid}/ns/net") == os.readlink(self.namespace)
                if is_here and argument in pathlib.Path(f"/proc/{pid}/cmdline").read_text():
                    found.append(pid)
        return found

    def signal(self, how: signal.Signals) -> None:
        for pid in self.processes():
            with contextlib.suppress(ProcessLookupError):
                os.kill(pid, how)


class RendezvousServer(Computer):
    def __init__(self, lab: Internet, name: str) -> None:
        super().__init__(lab, SERVERS[name])
        self.name = name
        self.url = f"https://{name}"

    def start(self, token: str = "") -> None:
        access = f'access.shared_token = ["{token}"]' if token else ""
        settings = self.lab.dir / f"{self.name}.toml"
        settings.write_text(f"""
            http_bind_addr = "{self.address}:80"
            enable_quic_addr_discovery = true
            enable_metrics = false
            {access}
            [tls]
            hostname = "{self.name}"
            cert_mode = "Manual"
            manual_cert_path = "{self.lab.certificate}"
            manual_key_path = "{self.lab.key}"
        """)
        log = settings.with_suffix(".log")
        with open(log, "ab") as output:
            command = [*self.wrapper, iroh_relay(), "--config-path", settings]
            self.process = subprocess.Popen(command, env={}, stderr=output)
        assert until(lambda: self.sh("ss -ltnH sport 443")), log.read_text()

    def kill(self) -> None:
        self.process.kill()
        self.process.wait()


class Router(Computer):
    """A NAT with a private network behind it. It lets in only the answers to what it has let out."""

    def __init__(self, lab: Internet, kind: str = "home") -> None:
        super().__init__(lab)
        self.kind = kind
        self.prefix = f"192.168.{self.number}"
        self.sh(f"""
            ip link add lan up type bridge
            ip address add {self.prefix}.1/24 dev lan
            ip route add blackhole default
            echo 1 >/proc/sys/net/ipv4/ip_forward
        """)

        outgoing, translation = ROUTERS[kind]
        rules = f"""table ip router {{
            chain input {{ type filter hook input priority 0; policy drop; }}
            chain forward {{
                type filter hook forward priority 0; policy drop;
                ct state established,related accept; iifname lan {outgoing}; iifname lan counter;
            }}
            chain source {{ type nat hook postrouting priority 100; oifname eth0 {translation}; }}
        }}
        """
        self.sh("nft -f -", rules)

    def drop(self, packets: str) -> None:
        """Silently drops the packets that match an expression of nftables."""
        self.sh("nft -f -", f"insert rule ip router forward {packets} drop\n")

    def has_refused_packets(self) -> bool:
        return "counter packets 0 " not in self.sh("nft list chain ip router forward")


class Laptop(Person):
    """A person on a computer behind a router, who has not run `init` and has no daemon yet."""

    def __init__(self, name: str, router: Router, programs: pathlib.Path = BIN) -> None:
        self.computer = Computer(router.lab)
        self.move_to(router)
        super().__init__(router.lab, name, self.computer.wrapper, programs)
        self.cli("daemon", "stop")

        self.env["SSL_CERT_FILE"] = str(self.lab.certificate)
        if router.kind == "proxy-only":
            self.env["HTTPS_PROXY"] = PROXY

    def move_to(self, router: Router) -> None:
        self.router = router
        self.address = f"{router.prefix}.{self.computer.number}"
        self.computer.sh("ip link delete eth0")
        peer = f"peer name eth0 netns {self.computer.namespace}"
        router.sh(f"ip link add port{self.computer.number} up master lan type veth {peer}")
        self.configure_interface()

    def configure_interface(self) -> None:
        self.computer.sh(f"""
            ip link set eth0 up
            ip address add {self.address}/24 dev eth0
            ip route add default via {self.router.prefix}.1
        """)

    def sleep(self) -> None:
        """Freezes every program, and leaves the network without a goodbye."""
        self.computer.signal(signal.SIGSTOP)
        self.computer.sh("ip link set eth0 down")

    def wake(self, router: Router) -> None:
        self.computer.signal(signal.SIGCONT)
        self.move_to(router)

    def status(self) -> dict:
        return self.cli("status")["status"]

    def is_connected(self) -> bool:
        return self.status()["relay"]["state"] == "connected"

    def has_path(self, kind: str) -> bool:
        """Waits until the packets travel `direct`, or `through` a server."""
        return until(lambda: self.status().get("routePath", {}).get("kind") == kind, 150, 1)

    def init(self, *flags: str, stdin: str = "") -> None:
        self.cli("init", "--yes", "--no-setup", *flags, stdin=stdin)

    def host(self, *flags: str) -> dict:
        self.init("--person", self.name)
        return self.cli("team", "host", "--yes", *flags)

    def join(self, admin: Person) -> None:
        self.init("--join", "-", stdin=admin.cli("team", "invite", self.name)["ticket"])
        assert until(lambda: self.name in admin.run("contact", "list").stdout)


if __name__ == "__main__":
    iroh_relay()
    debian("tinyproxy-bin")
