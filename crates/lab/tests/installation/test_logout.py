"""The warning that a logout ends what others rely on. A script stands in for `loginctl`."""

import pytest

from support.agents import install
from support.harnesses import Codex
from support.lab import Person, Terminal, until


@pytest.mark.parametrize(
    ("command", "ended"),
    [
        ("web start --port 19544", "the phone's page"),
        ("team host --address 127.0.0.1 --listen 127.0.0.1:19543", "your team's relay"),
        ("offer add tests --harness codex --from me@desk", "your offers"),
    ],
)
@pytest.mark.long
def test_what_others_rely_on_warns_of_a_logout_and_offers_lingering(lab, command, ended):
    carol = Person(lab, "carol")
    install(carol, Codex, flags=None)
    carol.cli("init", "--label", "desk", "--yes")
    carol.cli("daemon", "install", "--keeper", "systemd")
    called = carol.home / "called"
    script = carol.home / "bin" / "loginctl"
    script.write_text(f'#!/bin/sh\necho "$@" >{called}\n')
    script.chmod(0o755)
    carol.env["PATH"] = f"{script.parent}:{carol.env['PATH']}"
    assert "logging out" not in carol.run("doctor").stdout

    ran = carol.run(*command.split(), "--yes")
    assert f"logging out ends {ended}" in ran.stderr and not called.exists(), ran
    assert "ends_at_logout" in carol.run("doctor").stdout

    terminal = Terminal(carol)
    terminal.keys("-l", f"messaging {command}\n")
    questions = 2 if command.startswith("offer") else 1
    for asked in range(1, questions + 1):
        assert until(lambda asked=asked: terminal.screen.count("Continue?") == asked), terminal.screen
        terminal.keys("-l", "y\n")
    assert until(lambda: called.exists() and called.read_text() == "enable-linger\n"), terminal.screen
