"""A local `send` and an empty `inject` over SCP, each beside the same over the daemon's socket. See docs/operators/performance.md."""

import json
import pathlib
import socket
import statistics
import time
from collections.abc import Callable
from typing import Any

from support.lab import Lab, until


def connect(path: pathlib.Path | str) -> Callable[..., Any]:
    stream = socket.socket(socket.AF_UNIX)
    stream.connect(str(path))
    lines = stream.makefile()

    def call(method: str, **params: object) -> Any:
        stream.sendall(json.dumps({"jsonrpc": "2.0", "id": 1, "method": method, "params": params}).encode() + b"\n")
        answer = next(frame for frame in map(json.loads, lines) if "id" in frame)
        assert "result" in answer, answer
        return answer["result"]

    return call


def compare(name: str, scp: Callable[[], object], ours: Callable[[], object]) -> None:
    times: tuple[list[float], list[float]] = ([], [])
    for _ in range(300):
        for work, taken in zip((scp, ours), times, strict=True):
            start = time.perf_counter()
            work()
            taken.append((time.perf_counter() - start) * 1000)
            # Lets the other process finish what the call set off.
            time.sleep(0.003)
    first, second = map(statistics.median, times)
    print(f"{name}: SCP {first:.2f} ms, IPC {second:.2f} ms, ratio {first / second:.2f}")


with Lab() as lab:
    for key, value in (("scp.serve", "scp/1"), ("local.perMinute", "6000"), ("local.pairLimit", "6000")):
        lab.alice.cli("config", "set", key, value)
    lab.alice.run("daemon", "restart", "--yes")
    path = until(lambda: lab.alice.cli("scp", "status")["servers"])[0]["socket"]
    person, reader = connect(path), connect(path)
    person("hello", protocol="scp/1", human=True)
    reader("hello", protocol="scp/1", claim={"handle": "reader"})
    daemon, keys = connect(next(lab.alice.home.rglob("admin.sock"))), ("w" * 32, "r" * 32)
    daemon("session.register", key=keys[0], agent="cli", name="writer")
    daemon("session.register", key=keys[1], agent="codex", name="native")
    compare("empty inject", lambda: reader("inject"), lambda: daemon("inbox.list", key=keys[1], unreadOnly=True))
    compare(
        "local send",
        lambda: person("send", to="reader", body="word " * 200),
        lambda: daemon("msg.send", key=keys[0], to="alice/native", parts=[{"text": "word " * 200}]),
    )
