"""Starts a worker in a worktree, and waits for its end."""

import pathlib
import subprocess

import pytest

from support.agents import install
from support.harnesses import HARNESSES
from support.lab import Person

every_harness = pytest.mark.parametrize("kind", HARNESSES.values(), ids=HARNESSES)


def sh(person, script):
    return subprocess.check_output(["sh", "-ec", script], env=person.env, cwd=person.work, text=True)


def after_init(lab, kind):
    """A person who has one harness and a repository, and has run only `init`."""
    carol = Person(lab, "carol")
    (agent,) = install(carol, kind, flags=None)
    carol.cli("init", "--yes")
    sh(carol, "git config user.name c; git config user.email c@example.org; echo PRIVATE-ROWS > helpdesk-export.csv")
    sh(carol, "git add .; git commit -qm first")
    return carol, agent


def start(person, agent, *extra, prompt="Work."):
    """Returns a new worker's folder and first request."""
    ran = person.run("spawn", "--harness", agent.name, "--worktree", "--no-ask", "--name", "w", prompt, "--", *extra)
    assert ran.returncode == 0 and (extra or "It may edit files" in ran.stderr), ran.stderr
    return pathlib.Path(person.cli("workers", "show", "w")["worker"]["cwd"]), agent.model.next(60)


def ended(person):
    return person.cli("workers", "wait", "w")["workers"][0]


def git(person, *args):
    command = ["git", "-c", "user.name=Lab", "-c", "user.email=lab@example.org", *args]
    subprocess.run(command, cwd=person.work, env=person.env, check=True, capture_output=True)
