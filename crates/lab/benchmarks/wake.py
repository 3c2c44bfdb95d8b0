"""Measures the time from `messaging send` to an idle agent's next model request, for each harness."""

import statistics
import time

from support.agents import finish, idle
from support.harnesses import HARNESSES
from support.lab import Lab

WAKES = 5  # the sixth in a row waits for Claude Code to rest

if __name__ == "__main__":
    for harness in HARNESSES.values():
        with Lab() as lab:
            agent, seconds = harness(lab.bob), []
            idle(agent)
            for _ in range(WAKES):
                time.sleep(1)  # lets the harness finish drawing its last turn
                began = time.monotonic()
                lab.bob.cli("send", "me/mcp", "wake up")
                turn = agent.model.next()
                seconds.append(time.monotonic() - began)
                finish(agent, turn)
            print(
                f"{harness.name} {harness.version}: median {statistics.median(seconds):.2f} s, longest {max(seconds):.2f} s"
            )
