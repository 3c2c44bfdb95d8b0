"""Compares `spawn --worktree` with `git worktree add`, and `workers merge` with `git merge`, among 50,000 files."""

import collections
import statistics
import time
from collections.abc import Callable

from support.lab import Lab, Person
from support.worktrees import sh

ROUNDS = 3
times: dict[str, list[float]] = collections.defaultdict(list)


def timed(name: str, action: Callable[..., object], *args: object) -> None:
    began = time.monotonic()
    action(*args)
    times[name].append(1e3 * (time.monotonic() - began))


def fill(person: Person, files: int = 50_000) -> None:
    for number in range(files):
        path = person.work / f"d{number // 100}/f{number % 100}"
        path.parent.mkdir(exist_ok=True)
        path.write_text(f"file {number}\n" * 50)
    sh(person, "git config user.name b; git config user.email b@example.org; git config gc.auto 0")
    sh(person, "git add .; git commit -qm first; git gc -q")


def compare(person: Person, kind: str) -> None:
    """Times each command once. Both merges have three commits, and meet a branch that has moved."""
    timed("git worktree add", sh, person, "git worktree add -q ../plain")
    # Git reads every file again that is as new as its index, which no real worker is fast enough for.
    edits = "sleep 1; for n in 1 2 3; do echo more >> d$D/f$n; git commit -nqam $n; done"
    script = ("sh", "-c", f"D=1; {edits}")
    timed("spawn --worktree", person.cli, "spawn", "--worktree", "--name", "w", "--", *script)
    person.cli("workers", "wait", "w")
    sh(person, f"echo more >> d2/f2; git commit -nqam mine; cd ../plain; D=3; {edits}")

    timed(f"git merge {kind}", sh, person, "git merge -q --no-edit plain")
    timed(f"merge {kind}", person.cli, "merge", "w", "--yes")
    person.cli("workers", "clean", "w")
    sh(person, "git worktree remove ../plain; git branch -d plain")


if __name__ == "__main__":
    with Lab() as lab:
        fill(lab.bob)
        # The stage lasts as long as any worktree.
        lab.bob.cli("spawn", "--worktree", "--wait", "--name", "idle", "--", "true")
        for _ in range(ROUNDS):
            compare(lab.bob, "without hooks")
        sh(lab.bob, "ln -s /bin/true .git/hooks/pre-commit")
        compare(lab.bob, "with a new stage")
        for _ in range(ROUNDS):
            compare(lab.bob, "with a hook")
    merges = [(f"merge {kind}", f"git merge {kind}") for kind in ("without hooks", "with a new stage", "with a hook")]
    for ours, plain in [("spawn --worktree", "git worktree add"), *merges]:
        new, old = (statistics.median(times[name]) for name in (ours, plain))
        print(f"{ours}: {new:.0f} ms, {new / old:.2f} x `{plain}` ({old:.0f} ms)")
