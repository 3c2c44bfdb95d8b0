"""Asks Bob's agent, and answers the line or the form in its window."""

import json
import re

from support.lab import until

LINE = "alice has a request"
FORM = "alice asks this agent"
QUESTION = "Which port, ALICE-WORDS?"


def requests(person):
    return person.cli("request", "list")["requests"]


def ask(lab, text=QUESTION):
    lab.alice.run("ask", "bob/mcp", text, "--wait", "1s")
    return until(lambda: requests(lab.bob))[-1]["id"]


def choose(window, title):
    """Picks an answer in the open form, and submits it."""
    assert window.shows("not set"), window.screen
    assert until(lambda: window.keys("Right") or window.shows("(Later", 2)), window.screen
    titles = re.findall(r"◯ \((.*)\)", window.screen)
    position = next(at for at, found in enumerate(titles) if found.startswith(title))
    for passed in titles[1 : position + 1]:
        window.keys("Down")
        assert window.shows(f"❯ ◯ ({passed}"), window.screen
    window.keys("Enter")
    assert window.shows("❯ Accept"), window.screen
    # Claude Code can ignore an Enter that comes this quickly.
    assert until(lambda: window.keys("Enter") or until(lambda: "❯ Accept" not in window.screen, 3)), window.screen


def remove_hook(path, event):
    settings = json.loads(path.read_text())
    del settings["hooks"][event]
    path.write_text(json.dumps(settings))
