"""Compares a share's search with `git grep` on one commit of 50,000 files, and measures peak memory."""

import itertools
import json
import os
import pathlib
import re
import resource
import shutil
import statistics
import subprocess
import tempfile
import time

from support.lab import BIN, CHECKOUT

FILES = 50_000
FILE_BYTES = 4000
ROUNDS = 5
QUERIES = {"no match": "Nowhere at all", "the last file": f"file number {FILES - 1}", "most files": "let "}


def fill(root: str) -> str:
    """Commits pieces of this project's source, and returns the commit."""
    source = b"".join(path.read_bytes() for path in sorted((CHECKOUT / "crates").rglob("*.rs")))
    offsets = itertools.cycle(range(0, len(source) - FILE_BYTES, FILE_BYTES))

    subprocess.run(["git", "init", "-qb", "main", root], check=True)
    with subprocess.Popen(["git", "fast-import", "--quiet"], cwd=root, stdin=subprocess.PIPE) as git:
        git.stdin.write(b"commit refs/heads/main\ncommitter b <b@example.org> 0 +0000\ndata 0\n")
        for number, offset in zip(range(FILES), offsets, strict=False):
            text = b"// file number %d\n%b" % (number, source[offset : offset + FILE_BYTES])
            git.stdin.write(b"M 644 inline d%03d/f%d\ndata %d\n%b\n" % (number // 100, number, len(text), text))
    return subprocess.check_output(["git", "rev-parse", "main"], cwd=root, text=True).strip()


def time_request(server: subprocess.Popen, method: str, **params: object) -> float:
    began = time.monotonic()
    print(json.dumps({"jsonrpc": "2.0", "id": 1, "method": method, "params": params}), file=server.stdin, flush=True)
    assert not json.loads(server.stdout.readline())["result"].get("isError")
    return time.monotonic() - began


def measure(root: str, text: str) -> tuple[float, ...]:
    """Returns the seconds of `git grep`, of a new server's start and of its search, and the server's peak in MB."""
    began = time.monotonic()
    subprocess.call(["git", "grep", "-Fin", text, "main"], cwd=root, stdout=subprocess.DEVNULL)
    grep = time.monotonic() - began

    command = [BIN / "messaging", "share", "files", f"{root}/commit.json"]
    env = {"HOME": root, "PATH": os.environ["PATH"]}
    with subprocess.Popen(command, env=env, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as server:
        start = time_request(server, "initialize")
        search = time_request(server, "tools/call", name="search", arguments={"text": text})
        peak = re.search(r"VmHWM:\s*(\d+)", pathlib.Path(f"/proc/{server.pid}/status").read_text())[1]
    return grep, start, search, int(peak) / 1024


def compare(root: str) -> None:
    commit = {"repository": {"root": root, "git": shutil.which("git")}, "id": fill(root), "paths": []}
    pathlib.Path(root, "commit.json").write_text(json.dumps(commit))

    for name, text in QUERIES.items():
        rounds = [measure(root, text) for _ in range(ROUNDS)]
        grep, start, search, peak = map(statistics.median, zip(*rounds, strict=True))
        print(f"{name}: git grep {grep:.2f} s, search {search:.2f} s ({search / grep:.2f} x)", end="; ")
        print(f"server start {start:.2f} s, peak {peak:.0f} MB")
    print(f"largest git process: {resource.getrusage(resource.RUSAGE_CHILDREN).ru_maxrss / 1024:.0f} MB")


if __name__ == "__main__":
    with tempfile.TemporaryDirectory() as folder:
        compare(folder)
