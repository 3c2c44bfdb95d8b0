"""Lays out a repository and the transcripts that Entire has published for it, as its author's computer would have them.

A commit's trailer `Entire-Checkpoint` names the transcripts that were recorded for it. The product never reads that trailer.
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
from collections.abc import Iterator
from typing import Any

from support.lab import BIN
from support.model import strings

BRANCH = "entire/checkpoints/v1"
TERMINALS = itertools.count()


def git(folder: pathlib.Path, *args: str) -> bytes:
    return subprocess.run(["git", "-C", folder, *args], capture_output=True, check=False).stdout


def alphanumeric(text: str) -> str:
    return re.sub(r"[\W_]+", "", text.replace("\\n", "").replace("\\t", ""))


class PublicHome:
    """A home folder with the checkout `work`, and each conversation's longest transcript."""

    def __init__(self, source: pathlib.Path, home: pathlib.Path) -> None:
        self.home, self.work = home, home / "work"
        home.mkdir()
        os.mkfifo(home / "usage")
        git(home, "clone", "--shared", "--no-checkout", str(source), "work")
        git(self.work, "reset")
        git(self.work, "checkout-index", "--all")
        self.transcripts: dict[str, bytes] = {}
        self.recorded = self._read_checkpoints(source)
        self.save("work", range(1))

    def _read_checkpoints(self, source: pathlib.Path) -> dict[str, set[str]]:
        """Returns the conversations of each commit whose transcripts are all whole."""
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
            self.transcripts[name] = max(text, self.transcripts.get(name, b""), key=len)
            if b'"source":{"subagent"' not in text.partition(b"\n")[0]:
                recorded[checkpoint].add(name)

        trailers = "--format=%H %(trailers:key=Entire-Checkpoint,valueonly,separator= )"
        commits = map(str.split, git(self.work, "log", "--no-merges", trailers).decode().splitlines())
        whole = {commit: checkpoints for commit, *checkpoints in commits if incomplete.isdisjoint(checkpoints)}
        names = {commit: set().union(*(recorded[one] for one in checkpoints)) for commit, checkpoints in whole.items()}
        return {commit: found for commit, found in names.items() if found}

    def path_of(self, name: str, project: str = "work", copy: int = 0) -> pathlib.Path:
        is_codex = b'"session_meta"' in self.transcripts[name][:200]
        folder = self.home / (".codex/sessions" if is_codex else ".claude/projects") / project
        return folder / (f"{name}-{copy}.jsonl" if copy else f"{name}.jsonl")

    def save(self, project: str, copies: range) -> None:
        """Stores the transcripts as those of a project. Each further copy gets another id."""
        for name, text in self.transcripts.items():
            if started_in := re.search(rb'"cwd":"([^"]*)"', text):
                text = re.sub(re.escape(started_in[1]) + rb"(?![\w.-])", bytes(self.home / project), text)
            for copy in copies:
                path = self.path_of(name, project, copy)
                path.parent.mkdir(parents=True, exist_ok=True)
                path.write_bytes(text.replace(name.encode(), path.stem.encode(), 2))

    def measure(self, *argv: object) -> tuple[bytes, float, float]:
        """Runs a command in a terminal. Returns its output, its CPU seconds and its peak memory in MB."""
        # `why` accepts only a shell as its parent, so that shell becomes the program which reads its child's usage.
        report = "import resource; print(*resource.getrusage(resource.RUSAGE_CHILDREN)[:3])"
        line = f"{shlex.join(map(str, argv))} >~/output; exec {shlex.join([sys.executable, '-Sc', report])} >~/usage"
        tmux = ["tmux", "-S", self.home / f"tmux-{next(TERMINALS)}", "new", "-d", "sh", "-c", line]
        subprocess.run(tmux, cwd=self.work, env={"HOME": str(self.home), "PATH": os.environ["PATH"]}, check=True)
        user, system, kilobytes = map(float, (self.home / "usage").read_text().split())
        return (self.home / "output").read_bytes(), user + system, kilobytes / 1000

    def why(self, place: str) -> tuple[dict[str, Any], float, float]:
        """Returns the JSON of `why`, and what it cost."""
        output, seconds, memory = self.measure(BIN / "messaging", "--json", "why", place, "--to", "me")
        return json.loads(output or '{"conversations": []}'), seconds, memory

    def calls_of(self, name: str) -> Iterator[str]:
        """Lists the texts of a conversation's calls and patches. This shares no code with the product."""
        for line in self.transcripts[name].splitlines():
            if re.search(rb'"(tool_use|structuredPatch|custom_tool_call|function_call)"', line) and line[-1:] == b"}":
                record = json.loads(line)
                details = record.get("toolUseResult")
                patch = details.get("structuredPatch") if isinstance(details, dict) else None
                yield "\n".join(strings(record.get("payload") or patch or record.get("message")))

    def has_written(self, name: str, line: str) -> bool:
        return any(alphanumeric(line) in alphanumeric(text) for text in self.calls_of(name))

    def has_committed(self, name: str, subject: str) -> bool:
        subject = alphanumeric(re.sub(r" \(#\d+\)$", "", subject))
        return any("commit" in text and subject in alphanumeric(text) for text in self.calls_of(name))
