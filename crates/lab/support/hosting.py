"""Invites people to a hosted team, and checks that their messages arrive."""

import json
import os
import shutil
import subprocess

from support.lab import Person, until
from support.networks import Laptop


def people(lab):
    ann, ben, cat = (Person(lab, name, lab.computer(f"10.9.0.{n}")) for n, name in enumerate(["ann", "ben", "cat"], 1))
    ann.cli("init", "--yes", "--no-setup", "--person", "ann")
    return ann, ben, cat


def sh(person, line):
    command = [*person.wrapper, "sh", "-c", line]
    return subprocess.run(command, cwd=person.work, check=False, capture_output=True, text=True)


def has(person, other, text):
    return until(lambda: text in person.run("chat", other).stdout, 60)


def failing(person):
    return {check.get("code") for check in json.loads(person.run("doctor", "--json").stdout)["checks"]}


def put_back(person, backup):
    person.run("daemon", "stop")
    home = person.home / ".messaging"
    shutil.rmtree(home)
    backup.rename(home)


def invite(host: Laptop, guest: Laptop, *flags: str) -> None:
    guest.cli("join", "--yes", stdin=host.cli("invite", guest.name, "--yes", *flags)["line"])
    assert until(lambda: guest.name in host.run("contact", "list").stdout)


def exchange(first, second):
    """Has each send the other a message, and waits until both have arrived."""
    directions = [(first, second, os.urandom(4).hex()), (second, first, os.urandom(4).hex())]
    for sender, recipient, text in directions:
        sender.cli("send", recipient.name, text)
    for sender, recipient, text in directions:
        assert receives(recipient, sender, text), sender.run("status").stdout + recipient.run("status").stdout


def receives(recipient, sender, text):
    return until(lambda: text in recipient.run("chat", sender.name).stdout, 150, 0.5)
