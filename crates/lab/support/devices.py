"""Adds a person's further devices, and links them."""

from support.lab import Person, Window, until


def add_device(lab, person, label):
    device = Person(lab, label)
    lab.join_as(person, device)
    return device


def link(person, label):
    assert until(lambda: person.run("device", "history", "add", label, "--yes").returncode == 0)


def in_terminal(person, command):
    window = typed(person, command)
    assert window.shows("ENDED"), window.screen
    return window.screen


def typed(person, line):
    return Window(person.lab, [*person.wrapper, "sh", "-c", line], person.env, person.work)
