"""Plans, menus and confirmations in a small terminal: no word, command or choice is broken, and the first plans fit."""

import re

import pytest

from support.agents import install
from support.harnesses import ClaudeCode, Codex
from support.lab import Person, Window, until
from support.why import shell

PROMPT = re.compile(r"(\[y/N\]|\[[a-z/]+/N\]|\]:|^>)\s*$", re.MULTILINE)


def draw(person, columns, command, ticket=None):
    """Returns the rows of a command up to its first question, as the command has broken them, and ends it."""
    window = Window(
        person.lab, ["sh", "-c", f"stty cols {columns} rows 24; messaging {command}"], person.env, person.work
    )
    if ticket:
        assert window.shows("Ticket:")
        window.keys("-l", ticket)
        window.keys("Enter")
    assert until(lambda: PROMPT.search(window.screen.rstrip()) or "ENDED" in window.screen), window.screen
    rows = window.screen.rstrip().splitlines()
    person.lab.tmux("kill-session", "-t", window.name)
    return rows


def check(rows, columns):
    """The window is wider than the command believes, so a row that a terminal would break is too long here."""
    screen = "\n".join(rows)
    for row in rows:
        is_one_unit = re.fullmatch(r"\s*(\S+|`[^`]*`\S*)", row)
        assert len(row) <= columns or is_one_unit, screen
        assert row.count("`") % 2 == 0, screen
    if "[w]" in screen:
        assert "[w] write an answer" in screen and "[Enter] later" in screen, screen


@pytest.mark.parametrize("columns", [80, 60])
def test_plans_menus_and_confirmations_break_no_word(lab, columns):
    alice, bob, carol = lab.alice, lab.bob, Person(lab, "carol")
    install(carol, ClaudeCode, Codex, flags=None)
    carol.env["DISPLAY"] = ":0"
    ticket = alice.cli("team", "invite", "carol")["ticket"]
    for command, pasted in (("init", None), ("invite dan", None), ("join -", ticket)):
        rows = draw(carol, columns, command, pasted)
        check(rows, columns)
        assert rows[-1].endswith("[y/N]") and "--explain" in "".join(rows), rows
        assert columns < 80 or len(rows) <= 23, "\n".join(rows)
    assert "settings.json" in carol.run("init", "--explain").stdout and not (carol.home / ".claude/projects").exists()
    assert "messaging" not in (carol.home / ".claude/settings.json").read_text()

    install(bob, ClaudeCode, Codex)
    bob.cli("grant", "set", "alice", "--ask", "request", "--yes")
    shell(bob, "echo 'a = 1' >a.py; git add a.py; git -c user.name=Bob -c user.email=b@example.org commit -m A")
    bob.cli("inbox")
    assert alice.knows("bob/cli")
    alice.run("ask", "bob/cli", "Why did you take the price cache out again, after all?", "--no-wait")
    (request,) = until(lambda: bob.cli("request", "list")["requests"])
    commands = [
        *(
            "answer",
            f"allow {request['id']}",
            f"deny {request['id']}",
            "uninstall",
            "uninstall --purge",
            "keep-history",
        ),
        *("grant block alice", "grant trust alice", "setup codex --remove", "setup claude-code --allow --allow-files"),
        *("team leave", "identity rotate-enc", "why a.py:1", "read 01ARZ3NDEKTSV4RRFFQ69G5FAV", "device add"),
    ]
    for command in commands:
        check([row for row in draw(bob, columns, command) if not re.match(r"\s*[-+]|\s{4}", row)], columns)
    bob.cli("daemon", "stop")
    for command in ("doctor", "uninstall --yes"):
        check([row for row in draw(bob, columns, command) if not re.match(r"\s*[-+]", row)], columns)
    for command in ("team remove bob", "team role bob@desk admin", "team host --address 127.0.0.1", "phone"):
        check(draw(alice, columns, command), columns)
