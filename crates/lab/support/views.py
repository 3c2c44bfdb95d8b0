"""Reads an item as the command line shows it."""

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
