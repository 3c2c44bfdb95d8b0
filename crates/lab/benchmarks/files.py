"""Sends a 2 GiB file: beside `age`, and then while the relay and both daemons are killed. See docs/operators/performance.md."""

import filecmp
import os
import pathlib
import shutil
import signal
import statistics
import subprocess
import time
from collections.abc import Callable

from support.lab import BIN, Lab, Person, until

SIZE = 2 << 30


def timed(work: Callable[[], object]) -> float:
    os.sync()
    start = time.monotonic()
    work()
    return time.monotonic() - start


def start(person: Person, *args: str) -> subprocess.Popen:
    command = [BIN / "messaging", *args]
    return subprocess.Popen(command, env=person.env, cwd=person.work, stdout=subprocess.DEVNULL)


def peak(pid: int) -> int:
    """Returns a running process's highest resident memory, in MiB."""
    status = pathlib.Path(f"/proc/{pid}/status").read_text()
    return int(status.split("VmHWM:")[1].split()[0]) // 1024


def finish(process: subprocess.Popen) -> int:
    """Waits for a command that has to succeed, and returns its highest resident memory in MiB."""
    _, status, usage = os.wait4(process.pid, 0)
    assert status == 0
    return usage.ru_maxrss // 1024


def daemon(person: Person) -> int:
    return int((person.home / ".messaging/run/messagingd.lock").read_text())


def check_and_clear(lab: Lab) -> None:
    assert filecmp.cmp(lab.alice.work / "big", lab.bob.work / "in/big", shallow=False)
    shutil.rmtree(lab.bob.work / "in")
    shutil.rmtree(lab.dir / "relay.db-files")
    lab.start_relay()
    lab.alice.mail("bob/cli", "cleared")


def one_round(lab: Lab) -> float:
    steps = "age -e -i key -o a big; sync a; cp a b; sync b; age -d -i key -o c b; sync c"
    baseline = timed(lambda: subprocess.run(["sh", "-ec", steps], cwd=lab.alice.work, check=True))
    subprocess.run(["rm", "a", "b", "c"], cwd=lab.alice.work, check=True)
    memory = []
    send = timed(lambda: memory.append(finish(start(lab.alice, "send", "bob/cli", "--file", "big"))))
    save = timed(lambda: memory.append(finish(start(lab.bob, "read", "last", "--save", "in"))))
    memory += [peak(pid) for pid in (daemon(lab.alice), lab.relay.pid, daemon(lab.bob))]
    print(
        f"age {baseline:.1f} s, send {send:.1f} s, save {save:.1f} s; MiB in send, read, daemon, relay, daemon: {memory}"
    )
    check_and_clear(lab)
    return (send + save) / baseline


def with_kills(lab: Lab) -> None:
    def mail() -> float:
        begun = time.monotonic()
        lab.alice.cli("send", "bob/cli", "ping", "--wait=delivered")
        return (time.monotonic() - begun) * 1000

    def restart(person: Person) -> None:
        os.kill(daemon(person), signal.SIGKILL)
        assert until(lambda: person.run("daemon", "start").returncode == 0)

    def uploaded(segments: int) -> bool:
        return until(lambda: len(list(lab.dir.glob("relay.db-files/*/*"))) >= segments, 120)

    def downloaded(share: float) -> bool:
        return until(lambda: sum(it.stat().st_size for it in lab.bob.work.glob("in/.*")) >= share * SIZE, 120)

    idle = [mail() for _ in range(9)]
    sending = start(lab.alice, "send", "bob/cli", "--file", "big")
    assert uploaded(1)
    sent = until(lambda: [it["id"] for it in lab.bob.cli("inbox")["items"] if it["attachments"]])[0]
    busy = [mail() for _ in range(9)]
    print(
        f"mail to its receipt: {statistics.median(idle):.0f} ms, and {statistics.median(busy):.0f} ms during the upload"
    )
    lab.start_relay()
    assert uploaded(600) and sending.poll() is None
    restart(lab.alice)
    finish(sending)
    saving = start(lab.bob, "read", sent, "--save", "in")
    assert downloaded(0.2)
    lab.start_relay()
    assert downloaded(0.5)
    restart(lab.bob)
    assert saving.wait() != 0
    finish(start(lab.bob, "read", sent, "--save", "in"))
    check_and_clear(lab)
    print("intact after two kills of the relay, one of the sender and one of the recipient")


if __name__ == "__main__":
    with Lab() as running:
        steps = f"age-keygen -o key 2>/dev/null; (printf '\\0'; head -c {SIZE - 1} /dev/urandom) >big"
        subprocess.run(["sh", "-ec", steps], cwd=running.alice.work, check=True)
        running.alice.knows("bob/cli")
        print(f"median ratio to age: {statistics.median(one_round(running) for _ in range(3)):.2f}")
        with_kills(running)
