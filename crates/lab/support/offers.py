"""Makes an offer, and gives it tasks from a second device."""

import pathlib

from support.agents import install
from support.approvals import trusted
from support.lab import Person, until
from support.worktrees import git

OFFER = "me/tests@desk"


def second_device(lab, label="laptop"):
    """Another device of bob's, with a clone of his repository."""
    device = Person(lab, label)
    lab.join_as("bob", device)
    assert until(lambda: label in lab.bob.run("device", "list").stdout)
    return device


def offer(lab, kind, *flags):
    """Returns the harness that bob's desk offers to his laptop, and the laptop."""
    server = lab.bob
    laptop = second_device(lab)
    (agent,) = install(server, kind)
    git(server, "commit", "--allow-empty", "-m", "Start")
    git(laptop, "pull", server.work)
    server.cli("daemon", "restart", "--yes")  # The stand-in model's address is in the variables.
    add = ["offer", "add", "tests", "--harness", agent.name, "--from", "me@laptop", "--yes", *flags]
    server.cli(*add, "--", *trusted(agent))
    assert laptop.knows("bob/tests")
    return agent, laptop


def give(device, text, *flags):
    return device.cli("task", "send", OFFER, text, *flags)["taskId"]


def reaches(device, task, words):
    """Waits until `task show` has these words, and returns its text."""
    assert until(lambda: words in device.run("task", "show", task).stdout, 60), device.run("task", "show", task)
    return device.run("task", "show", task).stdout


def workers(lab):
    return lab.bob.cli("workers", "--all")["workers"]


def apply_patch(device, task):
    device.cli("task", "show", task, "--save", str(device.home / task))
    git(device, "apply", "--3way", device.home / task / "changes.patch")


def busy_offer(person):
    """Offers a stand-in for Claude Code whose workers never end."""
    program = person.home / "bin/claude"
    program.parent.mkdir()
    program.write_text('#!/bin/sh\n[ "$1" = --version ] || exec sleep inf\n')
    program.chmod(0o755)
    person.env["PATH"] = f"{program.parent}:{person.env['PATH']}"
    person.cli("offer", "add", "tests", "--harness", "claude-code", "--from", "desk", "--max", "1", "--yes")


def person_with_work(lab):
    carol = Person(lab, "carol")
    git(carol, "commit", "--allow-empty", "-m", "First")
    carol.cli("init", "--yes", "--no-setup")
    carol.cli("spawn", "--worktree", "--wait", "--name", "w", "--", "sh", "-c", "echo work >file")
    return carol, pathlib.Path(carol.cli("wait", "w")["workers"][0]["cwd"])
