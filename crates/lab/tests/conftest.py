"""Fixtures: a lab for each test, and bob's installation of each harness in turn."""

import os

import pytest

from support.harnesses import HARNESSES, Harness
from support.lab import DirectoryLab, Lab

# These tests need other builds of the programs, whose folder the variable names.
OTHER_BUILDS = {"installation/test_windows.py": "MESSAGING_WINDOWS_BIN"}
collect_ignore = [file for file, variable in OTHER_BUILDS.items() if variable not in os.environ]


def harnesses_of(item):
    """The names of the harnesses among a test's parameters."""
    for value in item.callspec.params.values() if hasattr(item, "callspec") else ():
        if isinstance(value, type) and issubclass(value, Harness):
            yield value.name
        elif isinstance(value, str) and value in HARNESSES:
            yield value


@pytest.hookimpl(tryfirst=True)
def pytest_collection_modifyitems(items):
    """Marks a case as long if it has a harness that the main run leaves out. README.md explains the markers."""
    for item in items:
        only = item.get_closest_marker("only")
        usual = only.args if only else ("claude-code", "codex")
        main = {*usual, *(name for mark in item.iter_markers("also") for name in mark.args)}
        if not main.issuperset(harnesses_of(item)):
            item.add_marker("long")


def pytest_generate_tests(metafunc):
    """Runs a test that is marked `both_realms` in a team and in a key directory."""
    if marker := metafunc.definition.get_closest_marker("both_realms"):
        marks = () if marker.kwargs.get("main") else pytest.mark.long
        realms = [pytest.param(Lab, id="team"), pytest.param(DirectoryLab, id="directory", marks=marks)]
        metafunc.parametrize("lab", realms, indirect=True)


@pytest.fixture
def lab(request):
    with getattr(request, "param", Lab)() as running:
        yield running


@pytest.fixture(params=HARNESSES)
def agent(request, lab):
    return HARNESSES[request.param](lab.bob)
