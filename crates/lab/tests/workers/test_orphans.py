"""A worker's processes on an imitated Mac: the keeper cannot adopt orphans, and shells hide their variables."""

import os
import platform
import signal
import subprocess
import sys

import pytest

from support.lab import until

# Runs a command for which prctl(PR_SET_CHILD_SUBREAPER) fails, by a seccomp filter.
NO_SUBREAPER = """
import ctypes, os, struct, sys
LOAD, EQUALS, RETURN, EINVAL, ALLOW = 0x20, 0x15, 0x06, 0x50016, 0x7FFF0000
steps = [(LOAD, 0, 0, 0), (EQUALS, 0, 3, int(sys.argv[1])), (LOAD, 0, 0, 16), (EQUALS, 0, 1, 36)]
steps += [(RETURN, 0, 0, EINVAL), (RETURN, 0, 0, ALLOW)]
code = ctypes.create_string_buffer(b"".join(struct.pack("HBBI", *step) for step in steps))
prctl = ctypes.CDLL(None).prctl
assert prctl(38, 1, 0, 0, 0) == 0 and prctl(22, 2, struct.pack("HP", len(steps), ctypes.addressof(code))) == 0
assert prctl(36, 1, 0, 0, 0) == -1
os.execv(sys.argv[2], sys.argv[2:])
"""
PRCTL = {"x86_64": "157", "aarch64": "167"}


@pytest.mark.parametrize("ending", ["stop", "lost"])
def test_an_orphaned_shell_ends_with_its_worker(lab, ending):
    bob = lab.bob
    tail = f"tail -f {bob.home}/.profile"
    hidden = f"env -i sh -c '{tail}; true'"
    jobs = [
        f'bash -c "set -m; {hidden} &"',  # in another group of the keeper's session
        f'setsid -w sh -c "{hidden} & {tail} &"',  # beside a program that shows its variables
    ]
    if ending == "stop":  # in the session of a harness's shell, which has since ended
        jobs.append(f'setsid -w sh -c "{hidden} & sleep 0.9"')

    def running():
        return subprocess.run(["pgrep", "-f", f"^{tail}"], capture_output=True, check=False).stdout.split()

    bob.wrapper = [sys.executable, "-c", NO_SUBREAPER, PRCTL[platform.machine()]]
    script = "; ".join([*jobs, "echo ready", "exec tail -f /dev/null"])
    worker = bob.cli("spawn", "--name", "w", "--", "sh", "-c", script)["worker"]
    bob.wrapper = ()
    assert until(lambda: "ready" in bob.run("workers", "logs", "w").stdout and len(running()) == len(jobs) + 1)

    if ending == "stop":
        bob.cli("workers", "stop", "w", "--yes")
    else:
        os.kill(worker["keeperPid"], signal.SIGKILL)
    bob.cli("workers", "wait", "w")
    assert running() == []
