"""An agent in a window of 80 by 24, which writes to a colleague whom its person does not trust."""

import re

from support.agents import install
from support.harnesses import ClaudeCode, Harness
from support.lab import Person, Window, until
from support.model import Turn

DIALOG = "Do you want"
LETTER = re.compile(r"Type (\w) and Enter")


def held(person: Person) -> list[dict]:
    """Lists the person's held messages."""
    return [one for one in person.cli("request", "list")["requests"] if one.get("hold", {}).get("outgoingTo")]


def open_small_window(agent: Harness, *flags: str) -> Window:
    window = agent.interactive(*flags)
    agent.lab.tmux("resize-window", "-t", window.name, "-x", "80", "-y", "24")
    return window


def prompt(agent: Harness, window: Window, text: str) -> Turn:
    window.type(text)
    turn = agent.model.maybe(30)
    assert turn, window.screen
    return turn


def start_sending(agent: Harness, turn: Turn, **args: object) -> None:
    """Plays a model that sends a message, and does what the result says, up to the call that asks the person."""
    turn, call = agent.tool(turn, "send", **args)
    if isinstance(agent, ClaudeCode):
        turn = turn.call(*call)
        told = re.search(r"Call messaging_confirm now with (.*?) and the same text", turn.new)
        assert told, turn.new
        named = dict(re.findall(r'(to|note) \\*"(.*?)\\*"', told[1]))
        call = "messaging_confirm", {**named, "text": args["text"]}
    turn.start(call)


def shown_letter(window: Window) -> str:
    found = until(lambda: LETTER.search(window.screen))
    assert found, window.screen
    return found[1]


def wait_for_question(agent: Harness, window: Window, text: str) -> None:
    """Waits until the window asks about a message with this text."""
    asks = window.shows(DIALOG) if isinstance(agent, ClaudeCode) else shown_letter(window)
    assert asks and text in window.screen, window.screen


def confirm(agent: Harness, window: Window) -> None:
    """Presses Enter in Claude Code, and types the letter first in Codex."""
    if isinstance(agent, ClaudeCode):
        # It ignores a key that comes right after the dialog.
        assert until(lambda: window.keys("Enter") or until(lambda: DIALOG not in window.screen, 3)), window.screen
    else:
        window.type(shown_letter(window))


class Writer:
    """Bob's agent, after he has told it to ask Alice."""

    def __init__(self, lab, kind: type[Harness], *flags: str, prepare=None) -> None:
        lab.bob.restore_defaults(lab.alice)
        (self.agent,) = install(lab.bob, kind, flags=("--allow", "--wake"))
        if prepare:
            prepare(self.agent)
        self.window = open_small_window(self.agent, *flags)
        self.turn = prompt(self.agent, self.window, "Ask Alice which port.")
