"""Measures the CPU time of `status`, `agents` and the page's state as ended workers pile up.

With MESSAGING_BASELINE set to another build's `messaging`, it also compares `status` with that build's.
"""

import json
import os
import pathlib
import resource
import subprocess
import urllib.request
from collections.abc import Callable

from lab import BIN, Lab, Person
from test_offers import git

ROUNDS = 20


def cpu_ms(lab: Lab, action: Callable[[], object]) -> float:
    """The mean CPU time of an action, in the commands that it runs and in the lab's servers."""

    def used() -> float:
        threads = (it for pid in lab.processes() for it in pathlib.Path(f"/proc/{pid}/task").glob("*/schedstat"))
        commands = resource.getrusage(resource.RUSAGE_CHILDREN)
        return sum(int(it.read_text().split()[0]) for it in threads) / 1e6 + 1e3 * (commands[0] + commands[1])

    action()
    before = used()
    for _ in range(ROUNDS):
        action()
    return (used() - before) / ROUNDS


def page(person: Person) -> Callable[[], object]:
    """Pairs a client with the phone page, and returns its request for the state."""
    person.cli("web", "start")
    origin, _, code = person.cli("web", "pair")["url"].partition("/#pair=")
    headers = {"origin": origin}

    def post(name: str, body: object) -> dict[str, str]:
        request = urllib.request.Request(f"{origin}/api/{name}", json.dumps(body).encode(), headers)
        with urllib.request.build_opener(urllib.request.ProxyHandler({})).open(request) as response:
            return json.load(response)

    headers["authorization"] = "Bearer " + post("pair", {"code": code, "name": "bench"})["token"]
    return lambda: post("state", {"version": None, "open": None, "pages": 1})


def ended_workers(lab: Lab) -> None:
    bob = lab.bob
    bob.cli("config", "set", "local.perMinute", "0")
    bob.cli("daemon", "restart", "--yes")
    actions = {"status": lambda: bob.run("status"), "agents": lambda: bob.run("agents"), "page": page(bob)}
    times = []
    for more in (60, 540):
        for _ in range(more):
            bob.cli("spawn", "--wait", "--", "true")
        times.append({name: cpu_ms(lab, action) for name, action in actions.items()})
    for name in actions:
        few, many = (it[name] for it in times)
        print(f"{name}: {few:.1f} ms with 60 ended workers, {many / few:.2f} x with 600")


def unmerged_workers(lab: Lab) -> None:
    bob = lab.bob
    git(bob, "commit", "--allow-empty", "-m", "first")
    git(bob, "config", "messaging.check", "true")
    actions = {"status": lambda: bob.run("status"), "page": page(bob)}
    times = []
    for numbers in (range(2), range(2, 20)):
        for number in numbers:
            bob.cli("spawn", "--name", f"w{number}", "--worktree", "--wait", "--", "touch", f"file{number}")
        times.append({name: cpu_ms(lab, action) for name, action in actions.items()})
    for name in actions:
        few, many = (measured[name] for measured in times)
        print(f"{name}: {few:.1f} ms with 2 unmerged workers, {many / few:.2f} x with 20")

    for number in range(20):
        bob.cli("check", f"w{number}")
    print(f"status: {cpu_ms(lab, actions['status']) / times[1]['status']:.1f} x once all 20 are checked")


def needs(lab: Lab, baseline: str) -> None:
    bob = lab.bob
    git(bob, "commit", "--allow-empty", "-m", "first")
    for number in range(10):
        bob.cli("spawn", "--name", f"agent{number}", "--", "sleep", "600")
    for number in range(5):
        bob.cli("spawn", "--name", f"w{number}", "--worktree", "--", "touch", f"file{number}")
        bob.cli("workers", "wait", f"w{number}")
    assert len(bob.cli("status")["needs"]) >= 5

    def status(program: object) -> float:
        return cpu_ms(lab, lambda: subprocess.run([program, "status"], env=bob.env, capture_output=True, check=True))

    old, new = status(baseline), status(BIN / "messaging")
    print(f"status with its needs: {new:.1f} ms, {new / old:.2f} x the baseline")


if __name__ == "__main__":
    with Lab() as lab:
        ended_workers(lab)
    with Lab() as lab:
        unmerged_workers(lab)
    if baseline := os.environ.get("MESSAGING_BASELINE"):
        with Lab() as lab:
            needs(lab, baseline)
