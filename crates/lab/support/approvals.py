"""Brings up permission prompts, and lists them."""

import pytest

from support.agents import install
from support.harnesses import Codex, OpenCode
from support.lab import merge, until

REASON = "Use the staging database."


def kinds(*classes):
    return pytest.mark.parametrize("kind", classes, ids=[one.name for one in classes])


def touch(agent, name):
    """A call that the harness asks about, and that creates a file."""
    if isinstance(agent, Codex):
        call = f'{{cmd: "touch {name}", sandbox_permissions: "require_escalated", justification: "Why"}}'
        return "functions.exec", f"text((await tools.exec_command({call})).output)"
    return agent.shell(f"touch {name}")


def prompts(person, count=1):
    assert until(lambda: len(person.cli("request", "list")["approvals"]) == count), person.cli("request", "list")
    return person.cli("request", "list")["approvals"]


def in_window(lab, kind):
    (agent,) = install(lab.bob, kind)
    if kind is OpenCode:
        merge(agent.settings, {"permission": {"bash": "ask"}})
    window = agent.interactive()
    window.type("Work.")
    return agent, window, agent.model.next(60)


def as_worker(lab, agent, *flags):
    lab.bob.cli("spawn", "--harness", agent.name, "--name", "w", *flags, "Work.", "--", *trusted(agent))
    return agent.model.next(60)


def trusted(agent):
    return agent.unattended if isinstance(agent, Codex) else ()


def ran(lab):
    return sorted(path.name for path in lab.bob.work.glob("f-*"))
