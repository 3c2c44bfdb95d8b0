"""Measures `why` on the public transcripts of entireio/git-sync, whose clone is the argument. Needs `rg`.

A commit's trailer `Entire-Checkpoint` names the transcripts that were recorded for it.
"""

import collections
import itertools
import json
import os
import pathlib
import re
import shlex
import subprocess
import sys
import tempfile

from support.lab import BIN

BRANCH = "entire/checkpoints/v1"
GIGABYTE = 10**9
RUNS = 5
TERMINALS = itertools.count()


def git(folder: pathlib.Path, *args: str) -> bytes:
    return subprocess.run(["git", "-C", folder, *args], capture_output=True, check=False).stdout


def measure(home: pathlib.Path, *argv: object) -> tuple[bytes, float, float]:
    """Runs a command in a terminal. Returns its output, its CPU seconds and its peak memory in MB."""
    # `why` accepts only a shell as its parent, so that shell becomes the program which reads its child's usage.
    report = "import resource; print(*resource.getrusage(resource.RUSAGE_CHILDREN)[:3])"
    line = f"{shlex.join(map(str, argv))} >~/output; exec {shlex.join([sys.executable, '-c', report])} >~/usage"
    tmux = ["tmux", "-S", home / f"tmux-{next(TERMINALS)}", "new", "-d", "sh", "-c", line]
    subprocess.run(tmux, cwd=home / "work", env={"HOME": str(home), "PATH": os.environ["PATH"]}, check=True)
    user, system, kilobytes = map(float, (home / "usage").read_text().split())
    return (home / "output").read_bytes(), user + system, kilobytes / 1000


def why(home: pathlib.Path, place: str) -> tuple[list[str], float, float]:
    """Returns the conversations that matching lines found, and what that cost."""
    output, seconds, memory = measure(home, BIN / "messaging", "--json", "why", place, "--to", "me")
    found = json.loads(output)["conversations"]
    return [match["id"] for match in found if match["basis"] in ("line", "commit")], seconds, memory


def read_checkpoints(source: pathlib.Path) -> tuple[dict[str, bytes], dict[str, set[str]]]:
    """Returns each conversation's longest transcript, and the conversations of each checkpoint that is whole."""
    transcripts: dict[str, bytes] = {}
    recorded = collections.defaultdict(set)
    incomplete = set()
    for path in re.findall(r"\S+/full.jsonl$", git(source, "ls-tree", "-r", BRANCH).decode(), re.MULTILINE):
        checkpoint = "".join(path.split("/")[:2])
        text = git(source, "cat-file", "blob", f"{BRANCH}:{path}")
        match = re.search(rb'"(?:sessionId|session_meta","payload":\{.*?"id)":"([0-9a-f-]{36})"', text)
        if not match:
            incomplete.add(checkpoint)
            continue
        name = match[1].decode()
        transcripts[name] = max(text, transcripts.get(name, b""), key=len)
        if b'"source":{"subagent"' not in text.partition(b"\n")[0]:
            recorded[checkpoint].add(name)
    return transcripts, {checkpoint: names for checkpoint, names in recorded.items() if checkpoint not in incomplete}


def save(home: pathlib.Path, transcripts: dict[str, bytes], project: str, copies: range) -> None:
    """Stores the transcripts as those of a project. Each further copy gets another id."""
    for name, text in transcripts.items():
        is_codex = b'"session_meta"' in text[:200]
        folder = home / (".codex/sessions" if is_codex else ".claude/projects") / project
        folder.mkdir(parents=True, exist_ok=True)
        text = re.sub(rb'"cwd":"[^"]*"', f'"cwd":"{home / project}"'.encode(), text)
        for copy in copies:
            other = f"{name}-{copy}" if copy else name
            (folder / f"{other}.jsonl").write_bytes(text.replace(name.encode(), other.encode(), 2))


def measure_matches(home: pathlib.Path, recorded: dict[str, set[str]]) -> list[str]:
    """Prints how often the best match is the recorded conversation. Returns the commits for which it is."""
    outcomes = collections.defaultdict(list)
    log = git(
        home / "work", "log", "--no-merges", "--format=%H %(trailers:key=Entire-Checkpoint,valueonly,separator= )"
    )
    for commit, *checkpoints in map(str.split, log.decode().splitlines()):
        if expected := set().union(*(recorded.get(checkpoint, ()) for checkpoint in checkpoints)):
            found = why(home, commit)[0]
            outcomes["none" if not found else "recorded" if found[0] in expected else "another"].append(commit)
    for outcome, commits in outcomes.items():
        print(outcome, len(commits), *(commit[:8] for commit in commits if outcome != "recorded"), flush=True)
    return outcomes["recorded"]


def choose_lines(home: pathlib.Path, commits: list[str]) -> list[str]:
    """Picks one line of those commits in each of the five files that changed most often."""
    changes = collections.Counter(git(home / "work", "log", "--format=", "--name-only").decode().split())
    places = []
    for path, _ in changes.most_common(20):
        lines = enumerate(git(home / "work", "blame", "-lsw", path).decode().splitlines(), 1)
        numbers = [number for number, line in lines if line[:40] in commits and len(line.split(")", 1)[1]) > 40]
        places += [f"{path}:{numbers[len(numbers) // 2]}"] if numbers else []
    return places[:5]


def measure_cost(home: pathlib.Path, places: list[str]) -> None:
    for place in places:
        name = pathlib.Path(place.split(":")[0]).name
        folders = [home / ".claude/projects/work", home / ".codex/sessions/work"]
        grep = min(measure(home, "rg", "-c", "-F", name, *folders)[1] for _ in range(RUNS))
        found, seconds, memory = min(why(home, place) for _ in range(RUNS))
        print(f"{place}: {len(found)} found, {seconds:.2f} s, {seconds / grep:.1f} x rg, {memory:.0f} MB", flush=True)


def main(source: pathlib.Path, home: pathlib.Path) -> None:
    os.mkfifo(home / "usage")
    git(home, "clone", "--shared", str(source), "work")
    transcripts, recorded = read_checkpoints(source)
    save(home, transcripts, "work", range(1))
    places = choose_lines(home, measure_matches(home, recorded))

    size = sum(map(len, transcripts.values()))
    copies = -(-GIGABYTE // size)
    save(home, transcripts, "work", range(1, copies))
    print(f"{copies * size / GIGABYTE:.2f} GB in {copies * len(transcripts)} transcripts")
    measure_cost(home, places)

    for project in range(10):
        git(home, "init", f"other-{project}")
        save(home, transcripts, f"other-{project}", range(copies))
    print("with ten times as much in other projects")
    measure_cost(home, places)


if __name__ == "__main__":
    if len(sys.argv) != 2 or not git(pathlib.Path(sys.argv[1]), "ls-tree", BRANCH):
        sys.exit(f"Expected one argument: a clone of github.com/entireio/git-sync with the local branch {BRANCH}.")
    with tempfile.TemporaryDirectory() as scratch:
        main(pathlib.Path(sys.argv[1]), pathlib.Path(scratch))
