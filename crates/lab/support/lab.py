"""A relay and two persons with a daemon each, in a network namespace of their own. See README.md."""

import ctypes
import glob
import json
import os
import pathlib
import re
import shlex
import shutil
import signal
import socket
import subprocess
import sys
import tempfile
import time
import urllib.parse
import urllib.request

SUPPORT = pathlib.Path(__file__).resolve().parent
CHECKOUT = SUPPORT.parents[2]
TARGET = pathlib.Path(os.environ.get("CARGO_TARGET_DIR") or CHECKOUT / "target")
BIN = pathlib.Path(os.environ.get("MESSAGING_BIN") or TARGET / "debug").resolve()
CLONE_NEWNET = 0x40000000
CLONE_NEWNS = 0x20000


def isolate():
    """Moves this thread, and all that it starts, into a new network that has only loopback."""
    if ctypes.CDLL(None, use_errno=True).unshare(CLONE_NEWNET):
        raise OSError(ctypes.get_errno(), "cannot create a network namespace; start the tests with ./run")
    subprocess.run(["ip", "link", "set", "lo", "up"], check=True)
    if "LAB_OPENCODE_VERSION" in os.environ:
        # Keeps the fixed port of OpenCode 2's server free. The kernel would otherwise give it to any socket.
        pathlib.Path("/proc/sys/net/ipv4/ip_local_reserved_ports").write_text("49374")


def descendants(pid):
    """A process and all that it started, parents first."""
    yield pid
    # Unlike `Path.glob`, this one ignores a process that has just ended.
    for children in glob.glob(f"/proc/{pid}/task/*/children"):
        try:
            listed = pathlib.Path(children).read_text().split()
        except OSError:
            continue
        for child in listed:
            yield from descendants(int(child))


def until(look, seconds=30, pause=None):
    """What `look` gives once that is true, or its last answer."""
    end = time.monotonic() + seconds
    while True:
        began = time.monotonic()
        if (seen := look()) or time.monotonic() >= end:
            return seen
        # A look that starts a program gets a longer pause, to leave the processor to the harnesses.
        time.sleep(pause or max(0.05, min(0.3, 8 * (time.monotonic() - began))))


def without_evidence(env: dict[str, str]) -> dict[str, str]:
    """A person's variables, for a program that must not count as the person because of them."""
    return {name: value for name, value in env.items() if name != "MESSAGING_AS_PERSON"}


def free_port():
    with socket.socket() as s:
        s.bind(("127.0.0.1", 0))
        return s.getsockname()[1]


def listens(port: int) -> bool:
    with socket.socket() as s:
        return s.connect_ex(("127.0.0.1", port)) == 0


def merge(path, more):
    """Adds to a JSON file: objects are merged, lists joined."""

    def both(old, new):
        if isinstance(old, dict) and isinstance(new, dict):
            return {**old, **{key: both(old.get(key), value) for key, value in new.items()}}
        return old + new if isinstance(old, list) and isinstance(new, list) else new

    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_text(json.dumps(both(json.loads(path.read_text()) if path.exists() else {}, more), indent=2))


class Lab:
    """`with Lab() as lab:` gives `lab.alice` and `lab.bob` in one team, each open to the other."""

    def __init__(self):
        self._relay_flags = ["--genesis-allow", "any"]
        self._ids: dict[str, str] = {}
        self._nets: dict[str, int] = {}
        self.dir = pathlib.Path(tempfile.mkdtemp(prefix="lab"))
        self.database = str(self.dir / "relay.db")
        self._windows = 0
        self._mounted: list[str] = []

        isolate()
        self._hold_network("/proc/thread-self/ns/net")

    def _hold_network(self, path: str) -> None:
        """Keeps a namespace open until the lab ends, or Linux could give its number to another test's namespace."""
        self._nets[os.readlink(path)] = os.open(path, os.O_RDONLY)

    def __enter__(self):
        try:
            self._begin()
        except BaseException:
            self.__exit__()
            raise
        return self

    def start_relay(self, **variables: str) -> None:
        """Starts the relay with these variables, after killing the one that runs."""
        if self.relay:
            self.relay.kill()
            self.relay.wait()
        flags = ["--listen", f"127.0.0.1:{self.port}", "--db", self.database, *self._relay_flags]
        with open(self.dir / "relay.log", "ab") as log:
            command = [BIN / "messaging-relay", *flags]
            self.relay = subprocess.Popen(command, env=variables, stdin=subprocess.DEVNULL, stdout=log, stderr=log)
        until(lambda: listens(self.port))

    def _begin(self):
        self.port, self.relay = free_port(), None
        self.start_relay()
        self.alice, self.bob = Person(self, "alice"), Person(self, "bob")
        # The first presence then lists the terminals. The second would come two seconds later.
        self.alice.run("inbox")
        self.bob.run("inbox")
        self._join_realm()
        self.alice.cli("teams", "assign")
        self.bob.cli("teams", "assign")
        self.alice.welcome("bob")
        self.bob.welcome("alice")
        # A test may stop a daemon at once, before it has announced its terminal.
        assert self.alice.knows("bob/cli") and self.bob.knows("alice/cli")

    def _join_realm(self):
        self.alice.cli(
            "team",
            "create",
            "--relay",
            f"ws://127.0.0.1:{self.port}/v1/connect",
            "--name",
            "lab",
            "--person",
            "alice",
            "--label",
            "desk",
        )
        self.bob.cli("team", "join", "--label", "desk", stdin=self.alice.cli("team", "invite", "bob")["ticket"] + "\n")

    def sign_in(self, *persons):
        """Signs in where the realm has accounts. A team has none."""

    def join_as(self, person: str, device: "Person") -> None:
        """Adds a device, labelled with its name, to a person."""
        ticket = self.alice.cli("team", "invite", person, "--yes")["ticket"]
        first = {"alice": self.alice, "bob": self.bob}.get(person)
        known = ["--confirm", first.fingerprint()] if first else []
        device.cli("team", "join", "--label", device.name, *known, stdin=ticket + "\n")
        if first is self.bob:
            confirm = ["device", "confirm", device.fingerprint(), "--yes"]
            assert until(lambda: self.bob.run(*confirm).returncode == 0)
            # Alice is asked only if she lets her agents write to him.
            assert until(lambda: device.name in self.alice.run("team", "list").stdout)
            self.alice.run(*confirm)

    def remove_device(self, person: str, device: "Person") -> None:
        self.alice.cli("team", "remove", f"{person}@{device.name}", "--yes")

    def with_id(self, address: str) -> str:
        """Returns `PERSON/AGENT` as JSON has it."""
        person, slash, agent = address.partition("/")
        return self._ids.get(person, person) + slash + agent

    def computer(self, address: str) -> list[str]:
        """Adds a network namespace with this address on the lab's own switch. Returns the wrapper that runs a command there."""
        holder = subprocess.Popen(["unshare", "--net", "sh", "-c", "echo; exec sleep inf"], stdout=subprocess.PIPE)
        holder.stdout.readline()
        self._hold_network(f"/proc/{holder.pid}/ns/net")
        port = f"port{len(self._nets)}"
        wrapper = [shutil.which("nsenter"), f"--net=/proc/{holder.pid}/ns/net"]
        outside = "" if len(self._nets) > 2 else "link add switch up type bridge\n"
        outside += f"link add {port} up master switch type veth peer name eth0 netns {holder.pid}\n"
        inside = f"link set lo up\nlink set eth0 up\naddress add {address}/24 dev eth0\n"
        for prefix, commands in (([], outside), (wrapper, inside)):
            subprocess.run([*prefix, "ip", "-batch", "-"], input=commands, text=True, check=True)
        return wrapper

    def replace_system_path(self, path: str, source: pathlib.Path) -> None:
        """Puts `source` in the place of a file or folder, for this thread and all that it starts until the lab ends."""
        if not self._mounted:
            if ctypes.CDLL(None, use_errno=True).unshare(CLONE_NEWNS):
                raise OSError(ctypes.get_errno(), "cannot create a mount namespace")
            subprocess.run(["mount", "--make-rslave", "/"], check=True)
        subprocess.run(["mount", "--bind", source, path], check=True)
        self._mounted.append(path)

    def join_switch(self, address: str) -> None:
        """Gives the lab's own network an address on the switch that `computer` made."""
        subprocess.run(["ip", "address", "add", f"{address}/24", "dev", "switch"], check=True)

    def tmux(self, *args):
        return subprocess.run(
            ["tmux", "-L", "harness", "-f", os.devnull, "-u", *args],
            check=False,
            capture_output=True,
            text=True,
            env={"PATH": os.environ["PATH"], "TMUX_TMPDIR": str(self.dir), "SHELL": "/bin/sh"},
        ).stdout

    def processes(self):
        """Ids of all that this lab started, however far they went: nobody else is in its network."""

        def is_ours(pid):
            try:
                return os.readlink(f"/proc/{pid}/ns/net") in self._nets
            except OSError:
                return False

        return [int(pid) for pid in os.listdir("/proc") if pid.isdigit() and int(pid) != os.getpid() and is_ours(pid)]

    def __exit__(self, *_):
        for _ in range(20):
            if not (left := self.processes()):
                break
            for pid in left:
                try:
                    os.kill(pid, signal.SIGKILL)
                except ProcessLookupError:
                    pass
            time.sleep(0.1)

        while self._mounted:
            subprocess.run(["umount", "--lazy", self._mounted.pop()], check=True)
        while self._nets:
            os.close(self._nets.popitem()[1])

        if os.environ.get("HARNESS_LAB_KEEP"):
            print(f"kept: {self.dir}", file=sys.stderr)
        else:
            shutil.rmtree(self.dir, ignore_errors=True)


class DirectoryLab(Lab):
    """The same lab in a key directory, where everybody is a colleague at example.org."""

    def _begin(self):
        port = free_port()
        self.issuer = f"http://127.0.0.1:{port}"
        subprocess.Popen([BIN / "messaging-dev-issuer", f"--port={port}"], stdout=subprocess.DEVNULL)
        assert until(lambda: listens(port))

        keys = {name: self.dir / f"{name}.jwk" for name in ("epoch", "service")}
        subprocess.run([BIN / "messaging-relay", "keygen", *keys.values()], check=True, capture_output=True)
        self._relay_flags = ["--directory=on", f"--issuer={self.issuer}", "--resource=https://messaging.example"]
        self._relay_flags += ["--org-domains=example.org", *(f"--{name}-key={path}" for name, path in keys.items())]
        super()._begin()

    def _join_realm(self):
        self.sign_in(self.alice, self.bob)

    def join_as(self, person: str, device: "Person") -> None:
        link = device.cli("link", f"127.0.0.1:{self.port}", "--label", device.name, "--yes", "--no-wait")
        getattr(self, person).cli("device", "add", stdin=f"{link['link']}\n{link['sas']}\n")
        device.wait_for_id()

    def remove_device(self, person: str, device: "Person") -> None:
        device.cli("device", "remove", "--self", "--yes")

    def sign_in(self, *persons):
        browser = urllib.request.build_opener(urllib.request.ProxyHandler({}))
        for person in persons:
            shown = person.cli("login", f"127.0.0.1:{self.port}", "--label", "desk", "--yes", "--no-wait")
            form = {"user_code": shown["userCode"], "account": person.name, "decision": "approve"}
            browser.open(f"{self.issuer}/link/decide", urllib.parse.urlencode(form).encode()).close()

        for person in persons:
            person.cli("login", "status", "--wait", "50")
            self._ids[person.name] = person.wait_for_id()


class Person:
    """A fresh HOME with a daemon in its usual place, and a folder to work in."""

    def __init__(self, lab, name, wrapper=(), programs=BIN):
        """`wrapper` is the command that runs each of this person's commands, for example in another network."""
        self.wrapper, self.programs = wrapper, programs
        self.lab, self.name, self.home = lab, name, lab.dir / name
        self.work = self.home / "work"
        for folder in (self.work, lab.dir / f"{name}-tmp", lab.dir / f"{name}-run"):
            folder.mkdir(parents=True, mode=0o700)
        node = pathlib.Path(shutil.which("node")).parent
        self.env = {
            "HOME": str(self.home),
            "PATH": f"{programs}:{node}:/usr/bin:/bin",
            "SHELL": "/bin/bash",
            "USER": name,
            "LANG": "C.UTF-8",
            "TERM": "xterm-256color",
            "TMPDIR": str(lab.dir / f"{name}-tmp"),
            "XDG_RUNTIME_DIR": str(lab.dir / f"{name}-run"),
            "MESSAGING_AS_PERSON": "1",
            "MESSAGING_RUNNER_PID": str(os.getpid()),
        }
        (self.home / ".profile").write_text(f"export PATH={shlex.quote(self.env['PATH'])}\n")  # for login shells
        subprocess.run(["git", "init", "-q"], cwd=self.work, env=self.env, check=True)
        self.run("daemon", "start")

    def run(self, *args, stdin=""):
        return subprocess.run(
            [*self.wrapper, self.programs / "messaging", *args],
            check=False,
            input=stdin,
            capture_output=True,
            text=True,
            env=self.env,
            cwd=self.work,
            timeout=60,
        )

    def cli(self, *args, stdin=""):
        """`messaging --json ...`, which has to succeed."""
        done = self.run("--json", *args, stdin=stdin)
        if done.returncode:
            raise RuntimeError(f"messaging {' '.join(args)}: {done.stdout}{done.stderr}")
        return json.loads(done.stdout) if done.stdout.strip() else None

    def welcome(self, other):
        """Lets mail pass in both directions without approval, and gives the terminal its address, PERSON/cli."""
        levels = ("--ask", "open", "--send", "open")
        assert until(lambda: self.run("grant", "set", other, *levels, "--yes").returncode == 0)
        self.cli("inbox")

    def fingerprint(self) -> str:
        return self.cli("device", "status")["fingerprint"]

    def restore_defaults(self, other: "Person") -> None:
        """Takes back what `welcome` gave."""
        self.cli("grant", "clear", other.name, "--yes")

    def configure(self, settings: dict[str, object]) -> None:
        """Adds to the daemon's settings, and restarts it."""
        merge(self.home / ".messaging/config.json", settings)
        self.cli("daemon", "restart", "--yes")

    def wait_for_id(self) -> str:
        """Returns this person's ID. A daemon has it only once its keys are published."""
        return str(until(lambda: self.cli("status")["status"].get("identity"), 90)["person"])

    def knows(self, agent):
        """Waits until an agent that has just started can be written to from here."""
        agent = self.lab.with_id(agent)
        return until(
            lambda: any(entry["address"].startswith(f"{agent}@") for entry in self.cli("contact", "list")["entries"])
        )

    def mail(self, to, text):
        """Sends from the terminal, waits until the other daemon has it, and gives its id."""
        self.knows(to.replace("me/", f"{self.name}/"))
        return self.cli("send", to, text, "--wait=delivered")["envelopeId"]

    def stage(self, id):
        """What the sender is told of it."""
        return next(item["stage"] for item in self.cli("sent")["items"] if item["id"] == id)

    def got(self, text):
        """From whom the terminal has this mail, if it has."""
        return next((item["from"]["address"] for item in self.cli("inbox")["items"] if item["preview"] == text), None)

    def reaches(self, id, stage):
        """Waits until the sender is told this stage."""
        return until(lambda: self.stage(id) == stage)

    def trust(self, other):
        self.cli("grant", "trust", other.name, "--for", "1d", "--yes")

    def agent(self, name="mcp"):
        """The entry of one of this device's agents in `messaging agents`; empty if there is none."""
        return next((one for one in self.cli("agents")["agents"] if one["agent"] == name), {})

    def expects(self, address):
        """When this person is told that the agent would see a message."""
        address = self.lab.with_id(address)
        entries = self.cli("contact", "list")["entries"]
        return next((one["expect"] for one in entries if one["address"].startswith(f"{address}@")), None)

    def flush(self, other):
        """Waits until `other` has every receipt that this device sent so far; they arrive in order."""
        self.mail(f"{other.name}/cli", "flush")

    def unread(self, agent):
        return sum(one["unread"] for one in self.cli("agents")["agents"] if one["agent"] == agent)


class Window:
    """A program in a terminal of the lab's own tmux."""

    def __init__(self, lab, argv, env, cwd, keep=()):
        """`keep` names variables of tmux that the program gets too."""
        lab._windows += 1
        self.lab, self.name = lab, f"w{lab._windows}"
        kept = "".join(f'{name}="${name}" ' for name in keep)
        line = f"env -i {kept}" + shlex.join([*(f"{key}={value}" for key, value in env.items()), *map(str, argv)])
        lab.tmux(
            "new-session", "-d", "-s", self.name, "-x", "160", "-y", "50", "-c", str(cwd), f"{line}; echo ENDED; read x"
        )
        # A server that exits with its last window can take the next one with it.
        lab.tmux("set-option", "-s", "exit-empty", "off")

    @property
    def screen(self):
        lines = self.lab.tmux("capture-pane", "-p", "-t", self.name).splitlines()
        return "\n".join(line.rstrip() for line in lines if line.strip())

    def shows(self, words, seconds=30):
        """Waits for words on the screen, also if the program has wrapped the line between two of them."""
        return until(lambda: words in self.screen or words in " ".join(self.screen.split()), seconds)

    def keys(self, *keys):
        self.lab.tmux("send-keys", "-t", self.name, *keys)

    def type(self, text):
        """Types a line. Enter comes apart from it, or it is taken for a part of a paste."""
        earlier = self.screen.count(text[-20:])  # the same line may have been typed before
        self.keys("-l", text)
        until(lambda: self.screen.count(text[-20:]) > earlier, 5)
        time.sleep(0.3)  # no event marks the end of a harness's paste detection
        self.keys("Enter")


class Terminal(Window):
    """A person's own shell, in which commands are typed."""

    def __init__(self, person: Person) -> None:
        super().__init__(person.lab, ["/bin/bash", "--norc"], without_evidence(person.env), person.work)
        self._file = person.lab.dir / f"{self.name}.out"

    def start(self, line: str) -> None:
        self._file.write_text("")
        self.keys("-l", f"{{ {line}\n}} >{self._file} 2>&1; echo status $? >>{self._file}\n")

    @property
    def output(self) -> str:
        return self._file.read_text()

    def finish(self) -> tuple[int, str]:
        """Waits for the command, and returns its status and output."""
        ended = until(lambda: re.search(r"status (\d+)\n\Z", self.output), 60)
        assert ended, self.output
        return int(ended[1]), self.output

    def run(self, line: str) -> tuple[int, str]:
        self.start(line)
        return self.finish()
