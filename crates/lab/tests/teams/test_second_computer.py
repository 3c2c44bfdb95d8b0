"""`device add`, and the question that the new computer asks after it has joined."""

import base64
import json
import re
import time
import urllib.request

import pytest

from support.agents import install
from support.approvals import prompts, touch
from support.devices import typed
from support.harnesses import ClaudeCode
from support.lab import DirectoryLab, Person, until

QUESTION = "answer this device's permission prompts"


def approvers(person):
    return [one["label"] for one in person.cli("device", "approver", "list")["approvers"]]


def test_two_commands_connect_a_computer_whose_prompt_is_answered_on_the_first(lab):
    laptop = Person(lab, "laptop", lab.computer("10.9.0.1"))
    laptop.cli("init", "--yes", "--no-setup", "--person", "ann", "--label", "laptop")
    # The second computer is in the lab's own network, where the scripted model listens.
    lab.join_switch("10.9.0.2")
    server = Person(lab, "server")
    server.cli("daemon", "stop")

    first = typed(laptop, "messaging device add")
    assert first.shows("Number or address")
    first.keys("Enter")
    assert first.shows("Continue?")
    first.keys("y", "Enter")
    assert first.shows("Wait here") and "  messaging join -\n" in first.screen, first.screen
    ticket = re.search(r"(messaging1\.[\w\n-]+)\nIt works", first.screen)[1].replace("\n", "")
    fingerprint = re.search(r"fingerprint (.+)\.", first.screen)[1]

    first.keys("y", "Enter")
    laptop.cli("send", "me", "from before")

    second = typed(server, "messaging join -")
    assert second.shows("Ticket:")
    second.keys("-l", ticket + "\n")
    assert second.shows("Continue?")
    second.keys("y", "Enter")
    assert second.shows(QUESTION) and approvers(server) == [], second.screen
    second.keys("y", "Enter")
    for window in (first, second):
        assert window.shows("Exchange all your chats"), window.screen
        window.keys("y", "Enter")
    assert first.shows("an admin too")
    first.keys("Enter")
    assert first.shows("ENDED") and second.shows("ENDED")
    assert second.screen.count(fingerprint) == 2, second.screen
    assert until(lambda: "from before\tcopied from laptop" in server.run("chat", "me").stdout)
    assert (approvers(server), approvers(laptop)) == (["laptop"], [])

    (agent,) = install(server, ClaudeCode)
    server.cli("spawn", "--harness", agent.name, "--name", "w", "Work.")
    agent.model.next(60).start(touch(agent, "allowed"))
    laptop.cli("request", "once", prompts(laptop)[0]["id"], "--yes")
    assert until((server.work / "allowed").exists)
    assert "your device laptop" in server.run("device", "add").stderr


def test_only_a_typed_yes_makes_ones_own_inviting_device_an_approver(lab):
    assert "ask alice@desk to run `messaging invite bob`" in lab.bob.run("device", "add").stderr
    for label, flags, answer, expected in [
        ("flag", "--yes", None, []),
        ("script", "2>log", None, []),
        ("default", "", "", []),
        ("typed", "", "y", ["desk"]),
    ]:
        added = lab.alice.cli("device", "add")
        assert 14 * 60 < added["expires"] / 1000 - time.time() <= 15 * 60
        new = Person(lab, label)
        window = typed(new, f"echo {added['ticket']} | messaging team join --label {label} {flags}")
        if answer is not None:
            assert window.shows("Continue?") and "Let desk," in window.screen
            window.keys("-l", answer + "\n")
        assert window.shows("ENDED") and approvers(new) == expected, window.screen

    # Bob has a device with the same label as Alice's, and neither is offered.
    ticket = lab.alice.cli("team", "invite", "bob", "--yes")["ticket"].removeprefix("messaging1.")
    named = json.loads(base64.urlsafe_b64decode(ticket + "=="))
    named["inviter"] = next(one["machine"] for one in lab.alice.cli("team", "list")["members"] if one.get("self"))
    ticket = base64.urlsafe_b64encode(json.dumps(named).encode()).decode().rstrip("=")
    window = typed(Person(lab, "other"), f"echo messaging1.{ticket} | messaging team join --label other")
    assert window.shows("has your name"), window.screen
    window.keys("-l", "n\n")
    assert window.shows("ENDED") and "bob@other" in window.screen and "prompts" not in window.screen


@pytest.mark.long
def test_login_offers_the_setup_and_the_history_link():
    with DirectoryLab() as lab:
        for label, reply in [("declines", ""), ("agrees", "y")]:
            device = Person(lab, label)
            (device.home / ".claude").mkdir()
            window = typed(device, f"messaging login 127.0.0.1:{lab.port} --label {label}")
            assert window.shows("Continue?")
            window.keys("y", "Enter")
            assert window.shows("Enter code"), window.screen
            code = re.search(r"Enter code\s+(\S+)", window.screen)[1]
            browser = urllib.request.build_opener(urllib.request.ProxyHandler({}))
            browser.open(f"{lab.issuer}/link/decide", f"user_code={code}&account=bob&decision=approve".encode()).close()

            assert window.shows("Nothing has been changed yet", 60), window.screen
            window.keys("-l", reply + "\n")
            assert window.shows("Exchange all your chats"), window.screen
            window.keys("-l", "n\n")
            if reply:  # Bob now has two other devices.
                assert window.shows("To exchange chats with"), window.screen
                assert until(lambda window=window: window.screen.endswith("[y/N]")), window.screen
                window.keys("-l", "n\n")
            assert window.shows("ENDED"), window.screen
            output = lab.tmux("capture-pane", "-pJ", "-S", "-", "-t", window.name)
            assert len(re.findall(r"^\s*You  ", output, re.MULTILINE)) == 1, output
            assert ("not_set_up" in device.run("doctor").stdout) == (not reply)
            assert ("run `messaging init`" in device.run("login").stderr) == (not reply)
