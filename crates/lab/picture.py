"""Records the README's picture from the real programs, Claude Code and Codex, with a scripted model."""

import html
import re

from support.agents import can_wake, install
from support.confirming import confirm, prompt, start_sending, wait_for_question
from support.harnesses import ClaudeCode, Codex, Harness
from support.lab import CHECKOUT, Lab, Person, Window, until
from support.why import shell

TARGET = CHECKOUT / "docs/story.svg"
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


def open_window(agent: Harness, folder: str) -> Window:
    agent.trust(agent.home / folder)
    window = agent.interactive(cwd=agent.home / folder)
    agent.lab.tmux("resize-window", "-t", window.name, "-x", "80", "-y", "40")
    return window


def record(lab: Lab) -> dict[str, list[str]]:
    ada, bob = Person(lab, "ada"), Person(lab, "invitee")
    ada.work = ada.work.rename(ada.home / "shop")
    (ada.home / "web").mkdir()
    shell(ada, "git config user.name Ada; git config user.email ada@example.org; git commit -q --allow-empty -m First")
    shell(ada, "git update-ref refs/remotes/origin/main HEAD; git switch -qc refunds; echo 'fee = 1' > refund.py")
    claude, codex = install(ada, ClaudeCode, Codex, flags=None)
    ada.cli("init", "--yes")
    bob.cli("join", "-", "--yes", stdin=ada.cli("invite", "bob", "--yes", "--address", "127.0.0.1")["line"])
    shop = open_window(claude, "shop")
    open_window(codex, "web")
    assert can_wake(ada, "web") and ada.knows("bob/cli")
    panes = {}

    turn = prompt(claude, shop, "Ask me/web whether the refund tests pass.")
    turn, call = claude.tool(turn, "send", to="me/web", text="Do the refund tests pass?", wait=30)
    turn.start(call)
    codex.use(codex.model.next(60), "send", replyTo="last", text="One fails: test_refund.").say()
    answered = claude.model.next()
    assert "test_refund" in answered.new
    answered.say("web says that test_refund fails.")
    panes["1. Ada's Claude Code asks her idle Codex, which wakes and answers"] = rows(shop, "Ask me/web", "web says")

    question = "Which port does staging use?"
    start_sending(claude, prompt(claude, shop, "Ask Bob about the port."), to="bob", text=question)
    wait_for_question(claude, shop, question)
    panes["2. She sees what it sends to a colleague"] = rows(shop, "Tool use", "1. Yes")
    confirm(claude, shop)
    claude.model.next().say("I have asked Bob.")
    assert until(lambda: "I have asked Bob." in shop.screen)

    look = {"PS1": r"\[\e[32m\]$\[\e[0m\] ", "NO_COLOR": "", "TERM": "xterm-256color"}
    terminal = Window(lab, ["bash", "--norc"], ada.env | look, ada.work)
    terminal.type("stty cols 80; clear")
    terminal.type('messaging handoff bob "Refunds still fail."')
    command = rows(terminal, "messaging handoff", "messaging handoff")
    panes["3. She hands him the conversation and her changes"] = command + rows(terminal, "over to bob", "[s] send")
    return panes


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
