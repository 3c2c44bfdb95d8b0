"""Chats through the real programs: linked devices, a lost laptop, and what the commands say."""

import contextlib
import json
import sqlite3

import pytest

from support.devices import add_device, in_terminal, link, typed
from support.lab import until


def test_a_new_laptop_reads_searches_saves_and_exports_the_copies(lab):
    alice, bob = lab.alice, lab.bob
    (bob.work / "CHANGES.rst").write_text("notes")
    alice.cli("channel", "create", "dev", "bob")
    bob.cli("send", "alice", "For the release.", "--file", "CHANGES.rst")
    (hit,) = until(lambda: alice.cli("search", "changes.rst")["hits"])
    alice.cli("send", "bob", "Thanks.", "--reply", hit["id"][-4:])
    for number in range(5):
        bob.cli("send", "#dev", f"post {number}")

    laptop = add_device(lab, "alice", "laptop")
    assert "Your messages from desk are missing" in laptop.run("chat", "bob").stderr
    link(alice, "laptop")
    link(laptop, "desk")
    assert until(lambda: laptop.cli("search", "post 4")["hits"])
    screen = in_terminal(laptop, "messaging chat bob")
    assert "╭ bob (copy): For the release." in screen and "you: Thanks." in screen
    assert screen.count("copied from desk") == 1
    laptop.cli("read", hit["id"][-4:], "--save", "saved")
    assert (laptop.work / "saved/CHANGES.rst").read_text() == "notes"
    for kind in ("jsonl", "html", "mbox"):
        laptop.cli("export", "--format", kind, "--to", kind)
        assert any("copied" in file.read_text().lower() for file in (laptop.work / kind).glob(f"*.{kind}"))

    screen = in_terminal(laptop, "messaging chat '#dev' -n 2")
    assert "post 1" in screen and "post 2" not in screen and "not shown" in screen
    screen = in_terminal(laptop, "messaging chat '#dev'")
    assert screen.index("post 1") < screen.index("-- new --") < screen.index("post 2") and "added" not in screen
    assert until(lambda: all(chat["unread"] == 0 for chat in alice.cli("chat")["conversations"]))


@pytest.mark.long
def test_a_script_that_follows_a_chat_gets_no_old_copies(lab):
    lab.alice.cli("send", "bob", "old order")
    laptop = add_device(lab, "alice", "laptop")
    script = typed(laptop, "messaging chat bob --follow | cat")
    assert script.shows("are missing")

    link(lab.alice, "laptop")
    link(laptop, "desk")
    lab.alice.cli("send", "bob", "new order")
    assert script.shows("new order") and "old order" not in script.screen


def test_commands_say_what_became_of_a_lost_laptops_messages(lab):
    alice = lab.alice
    cleo = add_device(lab, "cleo", "lost")
    assert until(lambda: alice.run("channel", "create", "dev", "cleo").returncode == 0) and cleo.knows("alice/cli")
    cleo.cli("send", "alice/cli", "A question.")
    (request,) = until(lambda: alice.cli("request", "list")["requests"])
    cleo.cli("daemon", "stop", "--yes")
    alice.cli("send", "cleo", "Are you there?")
    assert "Are you there?" in alice.run("sent").stdout

    assert "'#dev'" in alice.run("chat", "dev").stderr

    alice.cli("team", "remove", "cleo@lost", "--yes")
    allowed = alice.run("allow", request["id"], "--yes")
    assert allowed.returncode == 1 and "its sender's device was removed" in allowed.stdout
    assert "not delivered to cleo: the device was removed" in in_terminal(alice, "messaging chat cleo")
    add_device(lab, "cleo", "new")
    assert until(lambda: "messaging channel invite dev cleo" in json.dumps(alice.cli("notices")))
    assert "channel invite dev cleo" in " ".join(in_terminal(alice, "messaging status").split())


def test_a_new_home_keeps_old_chats_until_its_owner_sets_a_limit(lab):
    alice = lab.alice
    alice.cli("send", "bob", "From long ago.")
    alice.cli("daemon", "stop", "--yes")
    with contextlib.closing(sqlite3.connect(alice.home / ".messaging/messaging.db")) as database, database:
        database.execute("UPDATE lines SET filed_at = 1")
    alice.cli("daemon", "start")
    alice.flush(lab.bob)
    assert "From long ago." in alice.run("chat", "bob").stdout and not alice.cli("notices")["notices"]

    alice.cli("config", "set", "retention.transcriptDays", "30")
    alice.cli("daemon", "restart", "--yes")
    assert until(lambda: "Older messages deleted: 1" in alice.run("chat", "bob").stderr)
