"""Measures the bytes that each harness's model is sent because of messaging."""

import html
import json
import re

from support.harnesses import HARNESSES, Harness
from support.lab import Lab, Terminal


def size(agent: Harness, texts: list[str]) -> tuple[int, list[int]]:
    """Returns the bytes of the first request, and those around each message."""
    _, turn = agent.work()
    first, around = len(json.dumps(turn.body)), []
    terminal = Terminal(agent.person)
    for command in texts:
        terminal.run(command)
        turn = turn.call(*agent.shell(f"echo {len(around)}"))
        note = re.search(r"Messaging:.*</messaging-peer-\w+> .*?\.", html.unescape(turn.new), re.DOTALL)
        around.append(len(note[0].encode()) - len("TEXT"))
    return first, around


COMMANDS = [
    "messaging send me/mcp TEXT",
    "messaging send me/mcp TEXT",
    "messaging ask me/mcp TEXT --wait 0",
    "messaging task send me/mcp TEXT",
    "messaging send me/mcp TEXT </dev/null",
]

if __name__ == "__main__":
    for harness in HARNESSES.values():
        with Lab() as lab:
            without, _ = size(harness(lab.alice), [])
            agent = harness(lab.bob)
            agent.setup("--allow")
            first, around = size(agent, COMMANDS)
            print(
                f"{harness.name}: {first - without} bytes a conversation, and {around[0] - around[1]} with its first "
                f"message; around a typed message, question and task, and a script's message: {around[1:]}"
            )
