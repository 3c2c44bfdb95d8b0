"""A message and a file through a direct iroh connection, beside plain TCP; the idle child. See docs/operators/performance.md."""

import collections
import fcntl
import filecmp
import functools
import multiprocessing
import os
import select
import statistics
import struct
import time
from collections.abc import Callable

from benchmarks.files import finish, start
from support.lab import until
from support.networks import Computer, Internet, Laptop, Router, memory

FILE_BYTES = 50_000_000
ONE_WAY_SECONDS = 0.025
IDLE_SECONDS = 60
TUNSETIFF = 0x400454CA
TAP_WITHOUT_HEADER = 0x1002

Pair = tuple[Laptop, Laptop]


def open_tap(computer: Computer, name: str) -> int:
    with computer.entered():
        tap = os.open("/dev/net/tun", os.O_RDWR)
        fcntl.ioctl(tap, TUNSETIFF, struct.pack("16sH22x", name.encode(), TAP_WITHOUT_HEADER))
    computer.sh(f"ip link set {name} up txqueuelen 10000")
    return tap


def forward_late(first: int, second: int) -> None:
    """Passes each frame to the other device after a delay. Not every kernel has netem."""
    queue = collections.deque()
    while True:
        wait = max(0, queue[0][0] - time.monotonic()) if queue else None
        for tap in select.select([first, second], [], [], wait)[0]:
            queue.append((time.monotonic() + ONE_WAY_SECONDS, second if tap == first else first, os.read(tap, 2048)))
        while queue and queue[0][0] <= time.monotonic():
            os.write(*queue.popleft()[1:])


def add_delay(laptop: Laptop) -> None:
    laptop.cli("daemon", "stop")
    laptop.computer.sh("ip link delete eth0")
    taps = (open_tap(laptop.computer, "eth0"), open_tap(laptop.router, "late"))
    laptop.router.sh("ip link set late master lan")
    laptop.configure_interface()
    multiprocessing.get_context("fork").Process(target=forward_late, args=taps, daemon=True).start()

    laptop.cli("daemon", "start")
    assert until(laptop.is_connected, 90)


def team(lab: Internet, name: str, has_route: bool) -> Pair:
    router = Router(lab)
    host, member = Laptop(f"{name}-host", router), Laptop(f"{name}-member", router)
    host.host(*(["--rendezvous", lab.server.url] if has_route else ["--address", host.address]))
    member.join(host)
    host.welcome(member.name)
    assert member.knows(f"{host.name}/cli")
    (member.work / "big").write_bytes(b"\0" + os.urandom(FILE_BYTES - 1))
    return host, member


def send(host: Laptop, member: Laptop, *arguments: str) -> float:
    with member.computer.entered():
        began = time.perf_counter()
        finish(start(member, "send", f"{host.name}/cli", *arguments))
        return time.perf_counter() - began


def send_message(host: Laptop, member: Laptop) -> float:
    return send(host, member, "ping", "--wait=delivered")


def send_file(host: Laptop, member: Laptop) -> float:
    """Times the upload alone, because the host's download does not cross the network."""
    seconds = send(host, member, "--file", "big")
    host.cli("read", "last", "--save", ".")
    assert filecmp.cmp(host.work / "big", member.work / "big", shallow=False)
    (host.work / "big").unlink()
    return seconds


def compare(routed: Pair, plain: Pair, name: str, work: Callable[[Laptop, Laptop], float], rounds: int) -> None:
    assert routed[1].has_path("direct")
    times = [(work(*routed), work(*plain)) for _ in range(rounds)]
    first, second = (statistics.median(column) * 1000 for column in zip(*times, strict=True))
    print(f"{name}: iroh {first:.1f} ms, TCP {second:.1f} ms, ratio {first / second:.2f}", flush=True)


def report_idle_child(member: Laptop) -> None:
    (child,) = member.computer.processes("--tunnel")
    cpu_clock = (~child << 3) | 2  # as clock_getcpuclockid(3) computes it
    before = time.clock_gettime(cpu_clock)
    time.sleep(IDLE_SECONDS)
    share = (time.clock_gettime(cpu_clock) - before) / IDLE_SECONDS
    print(f"idle child: {memory(child):.1f} MB, {memory(child, 'RssAnon'):.1f} MB of it private; {share:.3%} of a core")


if __name__ == "__main__":
    with Internet() as running:
        running.server.start()
        pairs = (team(running, "iroh", has_route=True), team(running, "tcp", has_route=False))
        measure = functools.partial(compare, *pairs)
        measure("a message to its receipt", send_message, 25)
        measure("uploading 50 MB", send_file, 3)
        report_idle_child(pairs[0][1])

        for _, delayed in pairs:
            add_delay(delayed)
        measure("uploading 50 MB with a round trip of 50 ms", send_file, 3)
