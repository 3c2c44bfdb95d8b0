"""The main run of CI has the tests that the threat model cites."""

import pathlib
import re
import subprocess
import sys

from support.lab import CHECKOUT

TESTS = pathlib.Path(__file__).parent


def defined_in(name):
    (file,) = TESTS.rglob(name)
    return set(re.findall(r"(?m)^def (test_\w+)", file.read_text()))


def test_no_cited_test_is_left_out():
    cited = set()
    for name in re.findall(r"`(test_[\w.]+)`", (CHECKOUT / "docs/protocol/12-threat-model.md").read_text()):
        cited |= defined_in(name) if name.endswith(".py") else {name}
    assert cited
    collect = [sys.executable, "-m", "pytest", "--collect-only", "-q", "-m", "not long"]
    main = set(re.findall(r"::(\w+)", subprocess.check_output(collect, cwd=TESTS, text=True)))
    assert cited - main - defined_in("test_windows.py") == set()
