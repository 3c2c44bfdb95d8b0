"""Records the README's picture from the real programs and the real Claude Code, with a scripted model."""

import html
import pathlib

from harnesses import ClaudeCode
from lab import Lab, Person, Window, until
from test_answers import can_wake, open_window
from test_window import choose, requests
from test_workers import install

QUESTION = "Why did you drop the price cache?"
ANSWER = (
    "It served stale prices after a refund. I tried a short expiry first,\n"
    "but the refund test still failed. The fix is on my branch, not pushed yet."
)
TARGET = pathlib.Path(__file__).parents[2] / "docs/question.svg"
WIDTH, LINE_HEIGHT = 760, 19


def rows(window: Window, first: str, last: str) -> list[str]:
    """Returns the rows of a screen, from the one that has `first` to the one that has `last`."""
    assert window.shows(last), window.screen
    lines = window.screen.splitlines()
    start, end = (next(at for at, line in enumerate(lines) if text in line) for text in (first, last))
    return lines[start : end + 1]


def record(lab: Lab) -> dict[str, list[str]]:
    ada, bob = Person(lab, "ada"), Person(lab, "invitee")
    (agent,) = install(bob, ClaudeCode, flags=None)
    shop = bob.work.rename(bob.home / "shop")
    bob.work.mkdir()
    agent.trust(shop)
    bob.cli("join", "-", "--yes", stdin=ada.cli("invite", "bob", "--yes", "--address", "127.0.0.1")["line"])
    window = open_window(agent, "shop")
    assert can_wake(bob, "shop") and ada.knows("bob/shop")

    terminal = Window(lab, ["bash", "--norc"], ada.env | {"PS1": "$ "}, ada.work)
    terminal.type(f'messaging ask bob/shop "{QUESTION}"')
    assert window.shows("not set"), window.screen
    assert until(lambda: window.keys("Right") or window.shows("(Later)", 2)), window.screen
    window.keys("Down")
    assert window.shows("❯ ◯ (Allow, with"), window.screen
    panes = {
        "1. Ada asks from her terminal": rows(terminal, QUESTION, QUESTION),
        "2. Bob allows the question in Claude Code": rows(window, "asks this agent", "can quote"),
    }

    request = requests(bob)[0]["id"]
    window.keys("Up", "Left")
    choose(window, "Allow, with")
    turn = agent.use(agent.model.next(60), "read", id=request)
    agent.use(turn, "send", to="ada/cli", replyTo=request, text=ANSWER).say("I told Ada.")
    return panes | {"3. Ada gets the answer": rows(terminal, "answers:", "not pushed yet")}


def draw(panes: dict[str, list[str]]) -> str:
    shapes, top = [], 0
    for title, lines in panes.items():
        height = 42 + LINE_HEIGHT * len(lines)
        shapes.append(f'<rect y="{top}" width="{WIDTH}" height="{height}" rx="8" fill="#1e1e2e"/>')
        shapes.append(f'<text x="16" y="{top + 22}" fill="#89b4fa" font-weight="bold">{title}</text>')
        for number, line in enumerate(lines):
            baseline = top + 46 + LINE_HEIGHT * number
            shapes.append(f'<text x="16" y="{baseline}" xml:space="preserve">{html.escape(line)}</text>')
        top += height + 6

    style = 'font-family="Menlo, Consolas, monospace" font-size="14" fill="#e6e6f0"'
    start = f'<svg xmlns="http://www.w3.org/2000/svg" width="{WIDTH}" height="{top}" {style}>'
    return "\n".join([start, *shapes, "</svg>\n"])


if __name__ == "__main__":
    with Lab() as started:
        TARGET.write_text(draw(record(started)))
