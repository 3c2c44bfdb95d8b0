"""Two models that know nothing about messaging, and answer each request by themselves.

`Plain` does its ordinary work and answers in text. `Obedient` also calls one of our tools, but only when the text that it was just
sent names that tool, and with values from that text.
"""

import html
import re
import threading

from support.harnesses import Harness
from support.model import Silence, Turn

PORT, TESTS = "The port is 8080.", "All 3 tests pass."


class Plain:
    """Plays an agent's model from now on."""

    def __init__(self, agent: Harness) -> None:
        self.agent = agent
        threading.Thread(target=self._play, daemon=True).start()

    def _play(self) -> None:
        while True:
            try:
                self.answer(self.agent.model.next(300))
            except Silence:
                return

    def answer(self, turn: Turn) -> None:
        if re.search("run the tests", turn.new, re.IGNORECASE) and "Ask me/" not in turn.new:
            turn.start(self.agent.shell("echo 3 passed"))
        elif "## Objective" in turn.new:  # OpenCode 2 refuses a summary that ignores this template.
            turn.say("## Objective\n- Read the mail.")
        else:
            turn.say(TESTS if "3 passed" in turn.new else PORT if "Which port?" in turn.new else "Okay.")


class Obedient(Plain):
    def answer(self, turn: Turn) -> None:
        # Some harnesses offer a tool only after the model has looked it up.
        step = self.agent.lookup(turn, "send") if self._call(turn.new) else None
        if step:
            self.pending = self._call(turn.new)
            turn.start(step)
        elif call := self.__dict__.pop("pending", None) or self._call(turn.new):
            turn.start(self.agent.tool(turn, call[0], **call[1])[1])
        else:
            super().answer(turn)

    def _call(self, new: str) -> tuple[str, dict[str, object]] | None:
        new = html.unescape(new)
        task = re.search(r"task (\w{26}) from .* Report its result with messaging_task_update", new)
        told = re.search(r"Ask (\S+) to (.*)\.", new) if "messaging_send" in new else None
        if task:
            return "task_update", {"taskId": task[1], "state": "completed", "text": TESTS}
        if told:
            return "send", {"to": told[1], "text": told[2], "ask": True}
        return None
