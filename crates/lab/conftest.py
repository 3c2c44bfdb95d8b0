"""Fixtures: a lab for each test, and bob's installation of each harness in turn."""

import pytest

from harnesses import HARNESSES
from lab import Lab


@pytest.fixture
def lab():
    with Lab() as running:
        yield running


@pytest.fixture(params=HARNESSES)
def agent(request, lab):
    return HARNESSES[request.param](lab.bob)
