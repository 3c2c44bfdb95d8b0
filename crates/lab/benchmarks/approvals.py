"""Measures a worker's permission prompt: from the model's call to its row in `messaging ui`, and from `y` to the running tool."""

import statistics
import time
from collections.abc import Callable

from support.agents import install
from support.approvals import as_worker, prompts, touch
from support.harnesses import ClaudeCode, Codex
from support.lab import Lab, Window

ROUNDS = 10


def when(look: Callable[[], object]) -> float:
    """Returns the time at which `look` first holds."""
    while not look():
        time.sleep(0.002)
    return time.time()


def measure(lab: Lab, kind: type[ClaudeCode | Codex]) -> list[tuple[float, float]]:
    (agent,) = install(lab.bob, kind)
    ui = Window(lab, ["messaging", "ui"], lab.bob.env, lab.bob.work)
    turn = as_worker(lab, agent)
    times = []
    for name in (f"f-{n}" for n in range(ROUNDS)):
        asked = time.time()
        turn.start(touch(agent, name))
        shown = when(lambda name=name: f"w: Bash touch {name}" in ui.screen)
        prompts(lab.bob)
        ui.keys("g", "o")
        ui.shows("Allow this call")
        answered = time.time()
        ui.keys("y")
        times.append((shown - asked, when((lab.bob.work / name).exists) - answered))
        turn = agent.model.next()
    return times


if __name__ == "__main__":
    for kind in (ClaudeCode, Codex):
        with Lab() as lab:
            to_row, to_tool = (statistics.median(column) for column in zip(*measure(lab, kind), strict=True))
            print(f"{kind.name} {kind.version}: {to_row:.2f} s to the row, {to_tool:.2f} s to the tool (medians)")
