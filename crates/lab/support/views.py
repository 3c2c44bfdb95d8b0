"""Reads an item as the command line shows it."""

import json

from support.lab import Window, until


def typed(person, line):
    """Types a command in a new terminal."""
    window = Window(person.lab, ["/bin/bash", "--norc"], person.env, person.work)
    window.keys("-l", f"clear; messaging {line}; exit\n")
    return window


def printed(person, line):
    window = typed(person, line)
    assert window.shows("ENDED"), window.screen
    return window.screen


def need(person, kind):
    found = until(lambda: [one for one in person.cli("status")["needs"] if one["kind"] == kind])
    assert found, person.cli("status")
    return found[0]


def ask(person, to, text):
    """Asks without waiting, and returns the question's id."""
    return json.loads(person.run("--json", "ask", to, text, "--no-wait").stdout)["id"]


def received(person):
    """Lists the mail in a person's mailbox as its text and the id that it replies to, in the order of the texts."""
    items = person.cli("inbox", "--all", "-n", "200")["items"]
    return sorted((item["preview"], item.get("replyTo", "")) for item in items)


def open_questions(person):
    return sorted(one["text"] for one in person.cli("status")["needs"] if one["kind"] == "question")
