"""Fixtures: a lab for each test, and bob's installation of each harness in turn."""

import os

import pytest

from harnesses import HARNESSES
from lab import Lab

# These tests need the programs that `.ci/windows lab` builds.
collect_ignore = [] if "MESSAGING_WINDOWS_BIN" in os.environ else ["test_windows.py"]


@pytest.fixture
def lab():
    with Lab() as running:
        yield running


@pytest.fixture(params=HARNESSES)
def agent(request, lab):
    return HARNESSES[request.param](lab.bob)
