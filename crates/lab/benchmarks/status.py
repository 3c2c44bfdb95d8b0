"""Measures the CPU time of `status`, `agents` and the page's state as workers pile up, idle views, and a repeated check.

Arguments choose among `ended_workers`, `unmerged_workers`, `kept_small_check` and `kept_check`.
With MESSAGING_BASELINE set to another build's `messaging`, it also compares `status` with that build's.
"""

import contextlib
import json
import os
import pathlib
import resource
import shutil
import statistics
import subprocess
import sys
import time
import urllib.request
from collections.abc import Callable

from benchmarks.worktrees import fill, timed, times
from support.lab import BIN, Lab, Person, Window
from support.worktrees import git, sh

RUST = {"CARGO_HOME": ".cargo", "RUSTUP_HOME": ".rustup"}
ROUNDS = 20


def used_ms(lab: Lab) -> float:
    """The CPU time so far of our commands, of the lab's processes, and of their ended children."""
    commands = resource.getrusage(resource.RUSAGE_CHILDREN)
    total = 1e3 * (commands[0] + commands[1])
    for process in (pathlib.Path(f"/proc/{pid}") for pid in lab.processes() if pid != os.getpid()):
        with contextlib.suppress(OSError):
            total += sum(int(file.read_text().split()[0]) for file in process.glob("task/*/schedstat")) / 1e6
            ticks = (process / "stat").read_text().rpartition(")")[2].split()[13:15]
            total += 1e3 * sum(map(int, ticks)) / os.sysconf("SC_CLK_TCK")
    return total


def cpu_ms(lab: Lab, action: Callable[[], object]) -> float:
    """The mean CPU time of an action, in the commands that it runs and in the lab's servers."""
    action()
    before = used_ms(lab)
    for _ in range(ROUNDS):
        action()
    return (used_ms(lab) - before) / ROUNDS


def page(person: Person) -> Callable[..., dict[str, str]]:
    """Pairs a client with the phone page, and returns its request for the state."""
    person.cli("web", "start")
    origin, _, code = person.cli("web", "pair")["url"].partition("/#pair=")
    headers = {"origin": origin}

    def post(name: str, body: object) -> dict[str, str]:
        request = urllib.request.Request(f"{origin}/api/{name}", json.dumps(body).encode(), headers)
        with urllib.request.build_opener(urllib.request.ProxyHandler({})).open(request) as response:
            return json.load(response)

    headers["authorization"] = "Bearer " + post("pair", {"code": code, "name": "bench"})["token"]
    return lambda version=None: post("state", {"version": version, "open": None, "pages": 1})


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
    fill(bob, 20_000)
    git(bob, "config", "messaging.check", "true")
    actions = {"status": lambda: bob.run("status"), "page": page(bob)}

    def add(numbers: range, is_checked: bool = True) -> None:
        for number in numbers:
            bob.cli("spawn", "--name", f"w{number}", "--worktree", "--wait", "--", "touch", f"d1/file{number}")
            if is_checked:
                bob.cli("check", f"w{number}")

    add(range(2), is_checked=False)
    few = {name: cpu_ms(lab, action) for name, action in actions.items()}
    for number in range(2):
        bob.cli("check", f"w{number}")
    add(range(2, 10))
    idle_views(lab, actions["page"])
    add(range(10, 20))
    for name, action in actions.items():
        print(
            f"{name}: {few[name]:.1f} ms with 2 unchecked workers, {cpu_ms(lab, action) / few[name]:.2f} x with 20 checked"
        )


def idle_views(lab: Lab, state: Callable[..., dict[str, str]]) -> None:
    """Measures the interface, and then a page that waits for changes, for a minute each."""

    def share(name: str, wait: Callable[[], object]) -> None:
        before, began = used_ms(lab), time.monotonic()
        while time.monotonic() < began + 60:
            wait()
        print(
            f"{name}, idle with 10 checked workers: {(used_ms(lab) - before) / (time.monotonic() - began) / 10:.2f} % of a core"
        )

    window = Window(lab, [BIN / "messaging", "ui"], lab.bob.env, lab.bob.work)
    assert window.shows("review"), window.screen
    time.sleep(5)
    share("ui", lambda: time.sleep(1))
    window.keys("q")
    time.sleep(2)
    version = state()["version"]
    share("page", lambda: state(version))


def kept_small_check(lab: Lab) -> None:
    kept_check(lab, 1_000)


def kept_check(lab: Lab, files: int = 20_000) -> None:
    """Compares a repeated check with the same `cargo test` in a warm checkout, after an edit of the same file."""
    bob = lab.bob
    bob.env |= {name: os.environ.get(name, str(pathlib.Path.home() / folder)) for name, folder in RUST.items()}
    bob.env["PATH"] += os.pathsep + str(pathlib.Path(shutil.which("cargo")).parent)
    sh(
        bob,
        "cargo init -q --lib --name shop --vcs none; cargo generate-lockfile -q --offline; echo target > .gitignore",
    )
    fill(bob, files)
    sh(
        bob,
        "git config messaging.check 'cargo test -q --offline'; git config messaging.keep target; git clone -q . ~/warm",
    )
    bob.cli("spawn", "--name", "w", "--worktree", "--wait", "--", "true")
    folder = bob.cli("workers", "show", "w")["worker"]["cwd"]

    for number in range(7):
        time.sleep(1)
        sh(bob, f"echo '// {number}' | tee -a ~/warm/src/lib.rs >> {folder}/src/lib.rs")
        timed("warm", sh, bob, "cd ~/warm; cargo test -q --offline")
        timed("check", bob.cli, "check", "w")
    check, warm = (statistics.median(times[name][-5:]) for name in ("check", "warm"))
    print(f"kept check of {files} files: {check:.0f} ms, {check / warm:.2f} x a warm checkout ({warm:.0f} ms)")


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
    for measure in (ended_workers, unmerged_workers, kept_small_check, kept_check):
        if measure.__name__ in sys.argv or len(sys.argv) == 1:
            with Lab() as lab:
                measure(lab)
    if baseline := os.environ.get("MESSAGING_BASELINE"):
        with Lab() as lab:
            needs(lab, baseline)
