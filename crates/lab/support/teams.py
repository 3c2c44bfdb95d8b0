"""Puts Alice into a further team, globex, for her folder `client`. Another Bob is in it, and Carol."""

import copy
import pathlib

from support.lab import Lab, Person, until
from support.why import shell


def in_folder(person: Person, folder: str) -> Person:
    """Returns the person as they run commands in a repository of their home, which is created if it is missing."""
    there = copy.copy(person)
    there.work = person.home / folder
    there.work.mkdir(parents=True, exist_ok=True)
    shell(there, "git init -q")
    return there


def found_globex(lab: Lab) -> Person:
    """Returns globex's Bob."""
    bob = Person(lab, "other-bob")
    relay = f"ws://127.0.0.1:{lab.port}/v1/connect"
    bob.cli("team", "create", "--relay", relay, "--name", "globex", "--person", "bob", "--label", "desk")
    return bob


def invitation(bob: Person, name: str = "alice") -> str:
    return str(bob.cli("team", "invite", name)["ticket"]) + "\n"


def join_globex(lab: Lab) -> tuple[Person, Person]:
    """Returns Alice in `client`, and globex's Bob."""
    bob, client = found_globex(lab), in_folder(lab.alice, "client")
    client.cli("join", "-", "--label", "desk", "--no-setup", "--yes", stdin=invitation(bob))
    client.welcome("bob")
    bob.welcome("alice")
    assert bob.knows("alice/cli") and client.knows("bob/cli")
    return client, bob


def agents_seen_by(person: Person) -> set[str]:
    """Lists the names of Alice's agents that a colleague sees."""
    addresses = (entry["address"] for entry in person.cli("contact", "list")["entries"])
    return {address.split("/")[1].split("@")[0] for address in addresses if address.startswith("alice/")} - {"cli"}


def sees_only(person: Person, *names: str) -> bool:
    return bool(until(lambda: agents_seen_by(person) == set(names)))


def table_of(person: Person) -> pathlib.Path:
    return pathlib.Path(person.home / ".messaging/teams.json")
