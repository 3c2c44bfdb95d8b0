"""Measures `why` on random lines of repositories whose transcripts Entire has published. Needs `rg`.

Each argument is a clone. The cost is measured with the first. WHY_SEED draws other lines, and WHY_GIGABYTES=0 skips the cost.
"""

import collections
import os
import pathlib
import random
import re
import statistics
import sys
import tempfile
from typing import Any, NamedTuple

from support.public_transcripts import BRANCH, PublicHome, git

SAMPLE = 100
SEED = int(os.environ.get("WHY_SEED", "1"))
GIGABYTES = float(os.environ.get("WHY_GIGABYTES", "4"))
TIMED_LINES = 15
RUNS = 3


class SampledLine(NamedTuple):
    commit: str
    path: str
    number: int
    text: str

    @property
    def place(self) -> str:
        return f"{self.commit}:{self.path}:{self.number}".removeprefix("HEAD:")


def added_lines(home: PublicHome) -> list[SampledLine]:
    """Lists the lines that the recorded commits added. A line that was only indented is not new."""
    lines = []
    for commit in home.recorded:
        patch = git(home.work, "show", "--format=", "-w", "-U0", commit).decode(errors="replace")
        for path, hunks in re.findall(r"^\+\+\+ b/(.*)\n((?:[-+@\\].*\n)*)", patch, re.MULTILINE):
            for start, body in re.findall(r"^@@ \S+ \+(\d+).*\n((?:[-+\\].*\n)*)", hunks, re.MULTILINE):
                added = enumerate(re.findall(r"^\+(.*)", body, re.MULTILINE), int(start))
                lines += [SampledLine(commit, path, number, text) for number, text in added if text.strip()]
    return lines


def head_lines(home: PublicHome) -> list[SampledLine]:
    found = git(home.work, "grep", "-Izn", r"[^[:space:]]").decode(errors="replace")
    rows = re.findall(r"^(.*?)\0(\d+)\0(.*)", found, re.MULTILINE)
    return [SampledLine("HEAD", path, int(number), text) for path, number, text in rows]


def report(title: str, outcomes: dict[str, list[str]]) -> None:
    print(f"  {title}:", ", ".join(f"{name} {len(places)}" for name, places in sorted(outcomes.items())), flush=True)
    for name, places in outcomes.items():
        if name.startswith("wrong"):
            print(f"    {name}:", *places)


def is_author(home: PublicHome, result: dict[str, Any], line: SampledLine) -> bool:
    """Whether the first conversation of a result wrote the line, or committed it."""
    name = result["conversations"][0]["id"]
    return home.has_written(name, line.text) or home.has_committed(name, result["changes"][0]["subject"])


def measure_recorded(home: PublicHome, lines: list[SampledLine]) -> None:
    outcomes = collections.defaultdict(list)
    for line in lines:
        result = home.why(line.place)[0]
        first = next(iter(result["conversations"]), None)
        if not first:
            outcome = "none"
        elif first["id"] in home.recorded[line.commit]:
            outcome = "recorded"
        else:
            outcome = "another that wrote or committed it" if is_author(home, result, line) else "wrong"
        outcomes[outcome].append(line.place)
    report("lines that recorded commits added", outcomes)


def measure_without_recorded(home: PublicHome, lines: list[SampledLine]) -> None:
    outcomes = collections.defaultdict(list)
    for line in lines:
        hidden = [home.path_of(name) for name in home.recorded[line.commit]]
        for path in hidden:
            path.rename(path.with_suffix(".hidden"))
        writers = [found["id"] for found in home.why(line.place)[0]["conversations"] if found["basis"] == "line"]
        for path in hidden:
            path.with_suffix(".hidden").rename(path)

        is_right = all(home.has_written(name, line.text) for name in writers)
        outcomes["no writer" if not writers else "another that wrote it" if is_right else "wrong"].append(line.place)
    report("the same without their conversations", outcomes)


def measure_head(home: PublicHome, lines: list[SampledLine]) -> dict[str, list[SampledLine]]:
    """Returns the lines for which a conversation was found, and the others."""
    outcomes = collections.defaultdict(list)
    groups = collections.defaultdict(list)
    for line in lines:
        result = home.why(line.place)[0]
        first = next(iter(result["conversations"]), None)
        if not first:
            outcome = "none"
        elif is_author(home, result, line):
            outcome = first["basis"]
        else:
            outcome = f"wrong ({first['basis']})"
        outcomes[outcome].append(line.place)
        groups["found" if first else "not found"].append(line)
    report("lines of HEAD", outcomes)
    return groups


def measure_cost(home: PublicHome, groups: dict[str, list[SampledLine]]) -> None:
    size = sum(map(len, home.transcripts.values()))
    copies = -(-int(GIGABYTES * 10**9) // size)
    home.save("work", range(1, copies))
    print(f"  {copies * size / 10**9:.2f} GB in {copies * len(home.transcripts)} transcripts")

    folders = [folder for name in (".claude/projects", ".codex/sessions") if (folder := home.home / name).exists()]
    for name, lines in groups.items():
        ratios, memories = [], []
        for line in lines[:TIMED_LINES]:
            grep = min(home.measure("rg", "-c", "-F", pathlib.Path(line.path).name, *folders)[1] for _ in range(RUNS))
            seconds, memory = min(home.why(line.place)[1:] for _ in range(RUNS))
            ratios.append(seconds / grep)
            memories.append(memory)
        spread = f"{min(ratios):.2f} to {max(ratios):.2f}"
        print(f"  {name}: {statistics.median(ratios):.2f} x rg ({spread}), at most {max(memories):.0f} MB", flush=True)


def main(source: pathlib.Path, folder: pathlib.Path, is_timed: bool) -> None:
    home = PublicHome(source, folder)
    print(f"{source.name}: {len(home.transcripts)} conversations, {len(home.recorded)} recorded commits")
    draw = random.Random(SEED)
    added = draw.sample(added_lines(home), SAMPLE)
    measure_recorded(home, added)
    measure_without_recorded(home, added)
    groups = measure_head(home, draw.sample(head_lines(home), SAMPLE))
    if is_timed:
        measure_cost(home, groups)


if __name__ == "__main__":
    clones = [pathlib.Path(argument) for argument in sys.argv[1:]]
    if not clones or not all(git(clone, "ls-tree", BRANCH) for clone in clones):
        sys.exit(f"Expected clones such as that of github.com/entireio/git-sync, each with the local branch {BRANCH}.")
    for number, clone in enumerate(clones):
        with tempfile.TemporaryDirectory() as scratch:
            main(clone, pathlib.Path(scratch, "home"), number == 0 and GIGABYTES > 0)
