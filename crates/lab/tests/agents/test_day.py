"""Only a conversation that was shown a request answers it, and a script is left alone (R72)."""

import json
import os

import pytest

from support.day import Day
from support.harnesses import HARNESSES, Qwen

SEED = int(os.environ.get("LAB_SEED", "0"))


@pytest.mark.only("claude-code")
@pytest.mark.parametrize("seed", [SEED, pytest.param(SEED + 1, marks=pytest.mark.long)])
@pytest.mark.parametrize("name", HARNESSES)
def test_a_persons_day_leaves_no_request_behind(lab, name, seed):
    day = Day(lab.bob, HARNESSES[name], seed)
    for scene in day.scenes():
        print(scene.__name__)
        scene()
        day.check_answer()


@pytest.mark.long
def test_a_request_is_answered_after_a_slow_clear(lab):
    """A slow `/clear` makes it likelier that Qwen Code runs no hook in the next woken turn."""
    day = Day(lab.bob, Qwen, SEED)
    day.close(day.window)
    file = lab.bob.home / ".qwen/settings.json"
    settings = json.loads(file.read_text())
    settings["hooks"]["SessionStart"].append({"hooks": [{"type": "command", "command": "sleep 3"}]})
    file.write_text(json.dumps(settings))
    day.window = day.open_window()
    day.prompt(day.window)

    day.stop_and_clear()
    day.check_answer()
