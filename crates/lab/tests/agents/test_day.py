"""Only a conversation that was shown a request answers it, and a script is left alone (R72)."""

import os

import pytest

from support.day import Day
from support.harnesses import HARNESSES

SEED = int(os.environ.get("LAB_SEED", "0"))


@pytest.mark.parametrize("seed", [SEED, pytest.param(SEED + 1, marks=pytest.mark.long)])
@pytest.mark.parametrize("name", HARNESSES)
def test_a_persons_day_leaves_no_request_behind(lab, name, seed):
    day = Day(lab.bob, HARNESSES[name], seed)
    for scene in day.scenes():
        print(scene.__name__)
        scene()
        day.check_answer()
