"""What a newcomer types in a real shell, where we expected something else."""

import json

import pytest

from support.desk import Desk
from support.devices import add_device, in_terminal
from support.harnesses import ClaudeCode, Codex
from support.lab import Terminal, until


def requests(person):
    return person.cli("request", "list")["requests"]


def exchanges(person):
    return person.cli("api", "agents.attention")["exchanges"]


@pytest.fixture
def team(lab):
    """Alice, and Bob with a mailbox `shop`, whose mail waits for his approval."""
    lab.bob.cli("grant", "set", "alice", "--ask", "request", "--yes")
    lab.bob.cli("inbox", "--as", "shop")
    assert lab.alice.knows("bob/shop") and lab.alice.knows("bob/cli")
    return lab.alice, lab.bob


@pytest.mark.both_realms
def test_a_persons_name_works_in_place_of_an_address_or_an_id(team):
    alice, bob = team
    asking, answering = Terminal(alice), Terminal(bob)
    for address, agent in [("@bob", "cli"), ("bob@shop", "shop"), ("shop@bob", "shop")]:
        asking.type(f"clear; messaging ask {address} 'Why {address}?' --wait 1s")
        (request,) = until(lambda: requests(bob)) or pytest.fail(asking.screen)
        assert request["to"] == agent

        refused = bob.run("allow", "alice", "--yes")
        assert refused.returncode == 6 and f"messaging allow {request['id']}" in refused.stderr
        answering.type("clear; messaging deny alice")
        assert answering.shows(f"Why {address}?") and answering.shows("Continue?"), answering.screen
        answering.type("y")
        assert until(lambda: not requests(bob)), answering.screen

    assert "no request from alice is waiting" in bob.run("allow", "alice").stderr
    listed = alice.cli("contact", "list", "bob")["entries"]
    assert {entry["agent"] for entry in listed} == {"cli", "shop"} and len({entry["person"] for entry in listed}) == 1
    assert alice.run("contact").stdout == alice.run("contact", "list").stdout


@pytest.mark.both_realms
def test_a_wrong_label_leads_to_an_address_that_works(lab, team):
    _, bob = team
    server = add_device(lab, "bob", "server")

    def send(address, command="send", text="hello"):
        line = f"set -m; messaging {command} {address} {text}; echo ENDED $?; read line"
        return " ".join(in_terminal(bob, line).split())

    assert until(lambda: '"me@server"' in send("me@sevrer"))
    server.cli("inbox", "--as", "web")
    assert until(lambda: "web@server" in bob.run("contact").stdout)
    (label,) = {entry["label"] for entry in until(lambda: bob.cli("contact", "list", "alice")["entries"])}
    for typed, advice in [
        ("me/web@sevrer", 'mean "me/web@server"?'),
        ("me@elsewhere", 'or "me@server"'),
        ("web@elsewhere", '"web@server"'),
        ("server", '"me@server"'),
        ("bob@server", '"bob/cli@server"'),
        (f"alice@{label}x", f'"alice/cli@{label}"'),
        ("alice/cli@elsewhere", f'mean "alice/cli@{label}"?'),
        ("alice@server", "me/alice@server"),
    ]:
        shown = send(typed)
        assert advice in shown and "ENDED 0" not in shown, shown
    assert '"me@server"' in send("server", "ask") and bob.run("sent").stdout == ""
    assert "or me/web@server." in bob.run("task", "list", "--with", "me/web@sevrer").stderr
    assert "No confirmed device" not in bob.run("task", "list", "--with", "me/web@server").stderr
    assert '"me@server"' in bob.run("task", "list", "--with", "server").stderr
    assert 'mean "me/web@server"?' in bob.run("wait", "me/web@sevrer").stderr
    assert "takes no tasks" in bob.run("wait", "me@sevrer").stderr
    assert "me@server" in bob.run("log", "me@sevrer").stderr
    for command, offers_person in [("send", True), ("log", True), ("wait", False), ("stop", False)]:
        shown = send("alice@server", command, "hello" * (command == "send"))
        assert "alice/AGENT" in shown and ("alice for the colleague" in shown) == offers_person, shown

    for meant in ["me@server", "web@server", f"alice/cli@{label}"]:
        assert "ENDED 0" in send(meant)
    for name in ["web", "me/web", "web@server"]:
        assert "hello" in bob.run("log", name).stdout, name

    rejected = json.loads(bob.run("send", "me/gone@server", "hello", "--wait", "--json").stdout)["envelopeId"]
    assert "`messaging read ID`" in in_terminal(bob, "set -m; messaging sent; echo ENDED; read line")
    assert "unknown_session" in bob.run("read", rejected).stdout

    server.cli("daemon", "stop")
    shown = in_terminal(bob, "set -m; stty cols 30; messaging ask web@server hello --wait 1s; echo ENDED; read line")
    assert "pending: no answer from\nweb@server yet" in shown, shown


@pytest.mark.both_realms
def test_your_other_device_keeps_its_names_while_the_relay_is_down(lab):
    bob, server = lab.bob, add_device(lab, "bob", "server")
    server.cli("inbox", "--as", "web")
    assert until(lambda: "web@server" in bob.run("contact").stdout)
    lab.relay.kill()
    assert until(lambda: bob.cli("status")["status"]["relay"]["state"] != "connected")

    for name in ["web@server", "me/web@server", "me@server"]:
        sent = bob.run("send", name, "hello")
        assert "(queued until the relay is reachable)" in sent.stdout, sent.stderr
    waited = bob.run("send", "web@server", "hello", "--wait", "--timeout", "1")
    assert waited.returncode == 8 and "relay" in waited.stdout and "time to wait is up" in waited.stderr


def test_a_script_is_told_the_address_and_sends_nothing(team):
    alice, _ = team
    for typed, meant in [("bob@shop", "bob/shop"), ("bob@web", "bob/web")]:
        refused = alice.run("ask", typed, "Why?")
        assert refused.returncode == 2 and meant in refused.stderr, refused.stderr
    assert alice.run("sent").stdout == ""


def test_a_typed_pipeline_counts_as_typed_and_a_scripts_does_not(team):
    """Only a typed `ask` takes this address, and the same rule lifts its time limit."""
    alice, bob = team
    terminal, address = Terminal(alice), "bob@shop"
    pipeline = f"echo TEXT | messaging ask {address} --stdin --wait 1s"

    script = f"{pipeline}; echo status $?"
    orphan = f"({pipeline} 2>ended &); until grep -sq Next ended; do sleep 0.1; done; echo status 2"
    for number, line in enumerate([script, orphan], 1):
        terminal.type(f"rm -f ended; bash -c '{line}'")
        assert until(lambda number=number: terminal.screen.count("\nstatus 2") == number), terminal.screen
    terminal.type(f"echo TEXT | messaging ask {address} Why?")
    assert terminal.shows("add --stdin") and requests(bob) == [], terminal.screen

    terminal.type(pipeline)
    assert until(lambda: requests(bob)), terminal.screen


def test_each_way_to_cancel_a_question_leads_to_withdraw(team):
    alice, _ = team
    end = alice.cli("send", "bob/shop", "Why?")["envelopeId"][-6:]
    for command in ["cancel", "unsend", "stop", "task cancel"]:
        assert "withdraw" in alice.run(*command.split(), end).stderr, command


@pytest.mark.parametrize(
    "asker, address, grant, state",
    [
        ("alice", "bob/cli", "open", "with_person"),
        ("alice", "bob/cli", "request", "needs_approval"),
        ("bob", "alice/cli", "open", "with_person"),
    ],
)
def test_nobody_waits_for_a_person_who_has_left(lab, asker, address, grant, state):
    lab.bob.cli("grant", "set", "alice", "--ask", grant, "--yes")
    getattr(lab, asker).run("ask", address, "Why?", "--wait", "1s")
    assert until(lambda: [exchange["state"] for exchange in exchanges(lab.alice)] == [state])

    lab.bob.cli("team", "leave", "--yes")
    outcomes = ["undelivered"] if asker == "alice" else []
    assert until(lambda: [exchange["state"] for exchange in exchanges(lab.alice)] == outcomes)

    terminal = Terminal(lab.alice)
    terminal.type("messaging log bob")
    assert terminal.shows("Why?"), terminal.screen


@pytest.mark.parametrize("flag", ["", "--all"])
@pytest.mark.parametrize("answer", ["once", "always"])
def test_an_approval_shows_exactly_the_requests_that_it_delivers(team, answer, flag):
    alice, bob = team
    texts = {alice.cli("send", "bob/shop", text)["envelopeId"]: text for text in ("FIRST", "SECOND")}
    assert until(lambda: len(requests(bob)) == 2)

    terminal = Terminal(bob)
    terminal.type(f"messaging request {answer} {min(texts)} {flag}; echo status $?")
    assert terminal.shows("[y/N]"), terminal.screen
    shown = {id for id, text in texts.items() if text in terminal.screen}
    terminal.type("y")
    assert terminal.shows("status 0"), terminal.screen
    assert shown == texts.keys() - {request["id"] for request in requests(bob)}


def test_a_person_who_has_left_is_not_told_to_leave_or_that_they_were_removed(lab, team):
    lab.alice.cli("send", "bob/shop", "Hello.")
    assert until(lambda: requests(lab.bob))
    terminal = Terminal(lab.bob)
    terminal.type("messaging team leave")
    assert until(lambda: "lose 1 request" in " ".join(terminal.screen.split())), terminal.screen
    terminal.type("y")
    assert terminal.shows("left the team"), terminal.screen

    for command in ["status", "doctor", "agents", "inbox", "log alice", "send alice Hi", "send me Hi", "team list"]:
        ran = lab.bob.run(*command.split())
        text = ran.stdout + ran.stderr
        for wrong in ["team leave", "device was removed", "request list", "check the network"]:
            assert wrong not in text, command

    assert "messaging join -" in lab.bob.run("status").stdout
    ticket = lab.alice.cli("team", "invite", "bob", "--yes")["ticket"]
    lab.bob.cli("join", "-", "--yes", "--no-service", "--no-setup", "--no-notify", stdin=ticket)
    assert until(lambda: len(lab.alice.cli("team", "list")["members"]) == 2)


@pytest.mark.parametrize("command", ["team leave", "join - --no-service <ticket", "init --no-service --join - <ticket"])
def test_each_way_to_archive_a_team_names_the_workers_that_it_stops(lab, command):
    lab.bob.cli("spawn", "--name", "done", "--wait", "--", "true")
    lab.bob.cli("spawn", "--name", "busy", "--", "tail", "-f", "/dev/null")
    lab.bob.cli("team", "leave", "--yes")
    (lab.bob.work / "ticket").write_text(lab.alice.cli("team", "invite", "bob", "--yes")["ticket"])

    terminal = Terminal(lab.bob)
    terminal.type(f"messaging {command}")
    assert terminal.shows("workers: busy."), terminal.screen


@pytest.mark.parametrize("is_off", [False, True])
@pytest.mark.parametrize("who, departure", [("bob", "leave"), ("alice", "remove bob")])
def test_held_requests_end_when_their_recipient_is_gone(lab, team, who, departure, is_off):
    alice, bob = team
    message = alice.cli("send", "bob/shop", "Hello.")["envelopeId"]
    alice.run("ask", "bob/cli", "Why?", "--wait", "1s")

    def stages():
        return [item["stage"] for item in alice.cli("sent")["items"]]

    assert until(lambda: stages() == ["held"] * 2)
    if is_off:
        (alice if who == "bob" else bob).cli("daemon", "stop", "--yes")
    getattr(lab, who).cli("team", *departure.split(), "--yes")
    alice.run("daemon", "start")

    assert until(lambda: stages() == ["rejected"] * 2)
    assert "not delivered to bob/cli" in alice.run("status").stdout
    withdrawn = alice.run("withdraw", message, "--yes")
    assert withdrawn.returncode == 1 and "may still have" in withdrawn.stdout, withdrawn


@pytest.mark.long
@pytest.mark.parametrize("kind", [ClaudeCode, Codex])
def test_a_window_keeps_its_name_in_a_new_team_beside_a_worker(lab, kind):
    desk = Desk(lab, kind)
    lab.bob.cli("spawn", kind.name, "--name", "w", "Work.")
    desk.agent.model.next(60)
    lab.bob.cli("team", "leave", "--yes")

    ticket = lab.alice.cli("team", "invite", "bob", "--yes")["ticket"]
    lab.bob.cli("join", "-", "--yes", "--no-service", "--no-setup", "--no-notify", stdin=ticket)
    assert until(lambda: lab.bob.agent().get("state") == "idle")
    assert "mcp-2" not in lab.bob.run("agents", "--all").stdout
