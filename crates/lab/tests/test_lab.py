"""The lab itself: tests that run side by side must not end each other's processes."""

import contextlib
import os
import signal
import subprocess


def test_a_new_network_is_never_taken_for_an_emptied_one_of_the_lab(lab):
    for _, namespace in [lab.computer(f"10.9.0.{n}") for n in range(1, 4)]:
        holder = int(namespace.split("/")[2])
        assert holder in lab.processes()
        os.kill(holder, signal.SIGKILL)

    # Linux frees a namespace a moment after its last process, and gives the lowest free number to the next one.
    command = ["unshare", "--net", "sh", "-c", "echo; exec cat"]
    with contextlib.ExitStack() as others:
        for _ in range(100):
            other = others.enter_context(subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE))
            assert other.stdout.readline()
            assert other.pid not in lab.processes()
