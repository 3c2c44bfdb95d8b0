"""Records the README's picture from the real programs and the real Claude Code, with a scripted model."""

import html
import re

from support.agents import install
from support.harnesses import ClaudeCode
from support.lab import CHECKOUT, Lab, Person, Window, until
from support.why import REASON, press, shell, write_answer
from support.window_requests import requests

QUESTION = "Why no cache?"
ANSWER = "It served stale prices after a refund, even with a short expiry."
TARGET = CHECKOUT / "docs/question.svg"
WIDTH, LINE_HEIGHT = 720, 19
COLOUR_CODE = re.compile(r"\x1b\[([0-9;]*)m")
STYLES = {
    "1": {"font-weight": "bold"},
    "2": {"fill": "#9399b2"},
    "31": {"fill": "#f38ba8"},
    "32": {"fill": "#a6e3a1"},
    "33": {"fill": "#f9e2af"},
    "36": {"fill": "#94e2d5"},
}


def rows(window: Window, first: str, last: str) -> list[str]:
    """Returns the rows of a screen with their colour codes, from the one that has `first` to the one that has `last`."""
    assert window.shows(last), window.screen
    lines = window.lab.tmux("capture-pane", "-p", "-e", "-t", window.name).splitlines()
    plain = [COLOUR_CODE.sub("", line) for line in lines]
    start, end = (next(at for at, line in enumerate(plain) if text in line) for text in (first, last))
    # The scripted model's address means nothing to a reader.
    return [re.sub(r", at 127\.0\.0\.1:\d+", "", line) for line in lines[start : end + 1]]


def paint(line: str) -> str:
    """Turns a row's colour codes into SVG."""
    first, *rest = COLOUR_CODE.split(line)
    spans, style = [html.escape(first)], {}
    for codes, text in zip(rest[::2], rest[1::2], strict=True):
        for code in codes.split(";"):
            style = {} if code in ("", "0", "22", "39") else style | STYLES.get(code, {})
        attributes = "".join(f' {name}="{value}"' for name, value in style.items())
        spans.append(f"<tspan{attributes}>{html.escape(text)}</tspan>" if style and text else html.escape(text))
    return "".join(spans)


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

    look = {"PS1": r"\[\e[32m\]$\[\e[0m\] ", "NO_COLOR": "", "TERM": "xterm-256color"}
    asking, answering = (Window(lab, ["bash", "--norc"], one.env | look, one.work) for one in (ada, bob))
    for window in (asking, answering):
        window.type("stty cols 80; clear")
    asking.type(f'messaging why price.py:42 "{QUESTION}"')
    press(asking, "Who is", "bob")
    assert until(lambda: requests(bob)), asking.screen
    answering.type("messaging answer")
    write_answer(answering, ANSWER)

    return {
        "1. Ada asks about a line": rows(asking, QUESTION, QUESTION),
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
            shapes.append(f'<text x="16" y="{baseline}" xml:space="preserve">{paint(line)}</text>')
        top += height + 6

    style = 'font-family="Menlo, Consolas, monospace" font-size="14" fill="#e6e6f0"'
    start = f'<svg xmlns="http://www.w3.org/2000/svg" width="{WIDTH}" height="{top}" {style}>'
    return "\n".join([start, *shapes, "</svg>\n"])


if __name__ == "__main__":
    with Lab() as started:
        TARGET.write_text(draw(record(started)))
