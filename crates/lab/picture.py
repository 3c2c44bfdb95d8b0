"""Records the README's picture from the real programs and the real Claude Code, with a scripted model."""

import html

from support.agents import install
from support.harnesses import ClaudeCode
from support.lab import CHECKOUT, Lab, Person, Window, until
from support.why import REASON, press, shell, write_answer
from support.window_requests import requests

QUESTION = "Why no cache?"
ANSWER = "It served stale prices after a refund, even with a short expiry."
TARGET = CHECKOUT / "docs/question.svg"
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
    agent.trust(bob.home / "shop")
    bob.cli("join", "-", "--yes", stdin=ada.cli("invite", "bob", "--yes", "--address", "127.0.0.1")["line"])
    for person in (ada, bob):
        person.work = person.work.rename(person.home / "shop")

    process = agent.headless(REASON, "--permission-mode", "acceptEdits")
    turn = agent.model.next(60).call(*agent.write(bob.work / "price.py", "\n" * 41 + "price = fetch_price(item)\n"))
    turn.say("Removed. It served stale prices after a refund.")
    process.wait()
    shell(bob, "git add price.py; git -c user.name=Bob -c user.email=bob@example.org commit -m 'Drop the price cache'")
    shell(ada, f"git fetch {bob.work}; git reset --hard FETCH_HEAD")

    asking, answering = (Window(lab, ["bash", "--norc"], one.env | {"PS1": "$ "}, one.work) for one in (ada, bob))
    answering.type("stty cols 86")
    asking.type(f'messaging why price.py:42 "{QUESTION}"')
    press(asking, "Who is", "bob")
    assert until(lambda: requests(bob)), asking.screen
    answering.type("messaging answer")
    write_answer(answering, ANSWER)

    return {
        "1. Ada asks about a line": rows(asking, QUESTION, "> price"),
        "2. Bob sees the conversation that wrote it": rows(answering, "messaging answer", "even with"),
        "3. Ada gets only what he sent": rows(asking, "answers:", "short expiry"),
    }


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
