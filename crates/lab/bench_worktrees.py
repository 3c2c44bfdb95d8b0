"""Compares `spawn --worktree` with `git worktree add`, and `workers merge` with `git merge`, among 50,000 files."""

import collections
import statistics
import time
from collections.abc import Callable

from lab import Lab, Person
from test_worktrees import sh

ROUNDS = 5
times: dict[str, list[float]] = collections.defaultdict(list)


def timed(name: str, action: Callable[..., object], *args: object) -> None:
    began = time.monotonic()
    action(*args)
    times[name].append(1e3 * (time.monotonic() - began))


def fill(person: Person) -> None:
    for number in range(50_000):
        path = person.work / f"d{number // 100}/f{number % 100}"
        path.parent.mkdir(exist_ok=True)
        path.write_text(f"file {number}\n" * 50)
    sh(person, "git config user.name b; git config user.email b@example.org; git config gc.auto 0")
    sh(person, "git add .; git commit -qm first; git gc -q")


def compare(person: Person) -> None:
    """Times each command once. Both merges meet a branch that has moved."""
    timed("git worktree add", sh, person, "git worktree add -q ../plain")
    # Git reads every file again that is as new as its index, which no real worker is fast enough for.
    edit = "sleep 1; echo more >> d1/f1"
    timed("spawn --worktree", person.cli, "spawn", "--worktree", "--name", "w", "--", "sh", "-c", edit)
    person.cli("workers", "wait", "w")
    sh(person, "echo more | tee -a d2/f2 >> ../plain/d3/f3; git commit -qam mine; git -C ../plain commit -qam plain")

    timed("git merge", sh, person, "git merge -q --no-edit plain")
    timed("workers merge", person.cli, "workers", "merge", "w")
    person.cli("workers", "clean", "w")
    sh(person, "git worktree remove ../plain; git branch -d plain")


if __name__ == "__main__":
    with Lab() as lab:
        fill(lab.bob)
        for _ in range(ROUNDS):
            compare(lab.bob)
    for ours, plain in [("spawn --worktree", "git worktree add"), ("workers merge", "git merge")]:
        new, old = (statistics.median(times[name]) for name in (ours, plain))
        print(f"{ours}: {new:.0f} ms, {new / old:.2f} x `{plain}` ({old:.0f} ms)")
