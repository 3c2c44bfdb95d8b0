"""Ordinary things happen to the laptop that hosts a team, and its people follow what the programs print."""

import os
import re
import shlex
import shutil

import pytest

from support.devices import typed
from support.hosting import exchange, failing, people, put_back, receives
from support.lab import Person, until

DAY_MS = 86_400_000


def team(lab):
    """Returns Ann, who hosts, and two members."""
    ann, ben, cat = people(lab)
    for member in (ben, cat):
        line = ann.cli("invite", member.name, "--yes", "--address", "10.9.0.1")["line"]
        member.cli("join", "--yes", "--no-setup", "--label", "pc", stdin=line)
    assert until(lambda: len(ben.cli("team", "list")["members"]) == 3)
    return ann, ben, cat


def start_later(days, *persons):
    """Restarts these daemons, and their relay, with clocks that are this far ahead."""
    for person in persons:
        person.run("daemon", "stop")
    for person in persons:
        person.env["MESSAGING_DEBUG_AHEAD_MS"] = str(days * DAY_MS)
        person.cli("daemon", "start")


def advice(person, pattern):
    """Waits until `doctor` names a command, and returns its arguments."""
    found = until(lambda: re.search(f"`messaging ({pattern}[^`]*)`", person.run("doctor").stdout), 90)
    assert found, person.run("doctor").stdout
    return shlex.split(found[1])


def entry(person):
    return person.cli("team", "list")["seq"]


@pytest.mark.long
def test_two_people_who_have_both_run_invite_end_up_in_one_team(lab):
    ann, ben, _ = people(lab)
    line = ann.cli("invite", "ben", "--yes", "--address", "10.9.0.1")["line"]
    ben.cli("invite", "ann", "--yes", "--no-setup", "--person", "ben", "--address", "10.9.0.2")
    old_team = ben.cli("team", "list")["team"]
    (ben.work / "line").write_text(line)

    refused = ben.run("join", "--yes", "--no-setup", stdin=line)
    assert refused.returncode and "`messaging team leave`" in refused.stderr, refused.stderr
    unconfirmed = ben.run("join", "--no-setup", stdin=line)
    assert unconfirmed.returncode == 2 and "messaging team leave" in unconfirmed.stderr, unconfirmed.stderr
    for key in ("", "y"):
        assert ben.cli("team", "list")["team"] == old_team
        window = typed(ben, "messaging join --no-setup --no-service - <line")
        assert window.shows("Continue?") and "Stop that team's relay" in window.screen, window.screen
        window.keys("-l", key + "\n")
        assert window.shows("ENDED", 60), window.screen

    exchange(ben, ann)
    archive = ben.home / ".messaging/archive/1"
    assert (archive / "relay/relay.db").exists() and not (ben.home / ".messaging/relay").exists()
    assert ben.run("doctor").returncode == 0, ben.run("doctor").stdout


def test_only_a_teams_only_person_archives_it_by_leaving(lab):
    ann, ben, cat = people(lab)
    ann.cli("team", "host", "--yes", "--address", "10.9.0.1")
    ben.cli("join", "--yes", "--no-setup", "--label", "spare", stdin=ann.cli("device", "add")["ticket"])
    cat.cli("join", "--yes", "--no-setup", "--label", "pc", stdin=ann.cli("invite", "cat")["line"])
    assert until(lambda: len(ann.cli("team", "list")["members"]) == 3)
    assert "team role" in ann.run("team", "leave", "--yes").stderr

    ann.cli("team", "remove", "cat@pc", "--yes")
    window = typed(ann, "messaging team leave")
    assert window.shows("Continue?") and "(spare)" in window.screen, window.screen
    window.keys("-l", "y\n")
    assert window.shows("its keys and messages are in", 60), window.screen
    assert until(lambda: ben.cli("status")["status"]["relay"]["state"] != "connected")
    assert ann.cli("uninstall", "--purge", "--yes")["left"] == []


def test_a_snapshot_from_before_a_rotation_works_after_one_confirmed_command(lab):
    ann, ben, cat = team(lab)
    assert "does not lack a key" in ann.run("identity", "rotate-enc", "--restored", "--yes").stderr
    ann.cli("snapshot", "--to", "backup", "--with-keys")
    ann.cli("identity", "rotate-enc")
    assert until(lambda: entry(ben) == entry(cat) == entry(ann))

    put_back(ann, ann.work / "backup")
    ann.cli("daemon", "start")
    command = advice(ann, "identity rotate-enc")
    assert ann.run("identity", "rotate-enc").returncode and ann.run(*command).returncode == 2
    assert until(lambda: "rotationWaitsFor" not in ann.cli("status")["status"], 90)
    assert "somebody else has" in ann.run(*command, "--yes").stderr

    exchange(ben, ann)
    assert "alarm" not in ann.cli("status")["status"]


def test_a_restored_disk_catches_up_and_keeps_a_removal(lab):
    ann, ben, cat = team(lab)
    ann.cli("daemon", "stop")
    shutil.copytree(ann.home / ".messaging", ann.work / "disk", ignore=shutil.ignore_patterns("*.sock"))
    ann.cli("daemon", "start")
    assert until(lambda: ann.run("team", "remove", "cat@pc", "--yes").returncode == 0)
    assert until(lambda: entry(ben) == entry(ann))

    # Her key is due when she returns, and the only device that knows of the removal is off.
    ben.cli("daemon", "stop")
    put_back(ann, ann.work / "disk")
    start_later(9, ann)
    assert until(lambda: "rotation_postponed" in failing(ann))
    before = entry(ann)
    for command in ("invite dan", "device add", "team remove ben", "team role ben@pc admin"):
        window = typed(ann, f"messaging {command}")
        assert window.shows("only asleep or off"), window.screen
        window.keys("-l", "n\n")
    assert entry(ann) == before
    start_later(9, ben)

    exchange(ben, ann)
    assert [member["person"] for member in ann.cli("team", "list")["members"] if member["person"] == cat.name] == []
    assert "restored from an older copy" in ann.run("status").stdout


def test_both_sides_of_a_split_are_told_and_a_new_invitation_works_at_once(lab):
    ann, ben, cat = team(lab)
    cat.cli("daemon", "stop")
    ann.cli("daemon", "stop")
    shutil.copytree(ann.home / ".messaging", ann.work / "disk", ignore=shutil.ignore_patterns("*.sock"))
    ann.cli("daemon", "start")
    assert until(lambda: ann.run("team", "remove", "cat@pc", "--yes").returncode == 0)
    assert until(lambda: entry(ben) == entry(ann))

    ben.cli("daemon", "stop")
    put_back(ann, ann.work / "disk")
    ann.cli("daemon", "start")
    assert until(lambda: ann.run("team", "invite", "dan").returncode == 0)
    ben.cli("daemon", "start")
    assert until(lambda: "roster_forked" in ben.run("doctor").stdout)
    assert until(lambda: "different team history" in ann.run("doctor").stdout), ann.run("doctor").stdout

    ann.cli("team", "remove", "ben", "--yes")
    line = ann.cli("invite", "ben")["line"]
    ben.cli("join", "--yes", "--no-setup", "--label", "pc", stdin=line)
    exchange(ben, ann)


def test_a_removed_device_does_not_blame_its_host(lab):
    ann, _, cat = team(lab)
    ann.cli("team", "remove", "cat", "--yes")
    assert until(lambda: "was removed" in cat.run("doctor").stdout)
    report = cat.run("doctor").stdout + cat.run("status").stdout
    assert "does not answer" not in report and "asleep" not in report


def test_a_replaced_host_that_returns_after_eight_days_follows_in_two_steps(lab):
    ann, ben, cat = team(lab)
    ann.cli("team", "role", "ben@pc", "admin", "--yes")
    assert until(lambda: entry(ben) == entry(cat) == entry(ann))
    ann.cli("daemon", "stop")
    line = ben.cli("team", "host", "--yes", "--address", "10.9.0.2")["command"].split()[1:]
    cat.cli(*line)

    start_later(8, ben, cat, ann)
    ann.cli(*advice(ann, "team host --stop"), "--yes")
    ann.cli(*line)
    exchange(ann, cat)


@pytest.mark.long
@pytest.mark.parametrize("damage", ["deleted", "emptied", "overwritten", "cut"])
def test_doctor_rebuilds_the_hosted_relays_database(lab, damage):
    ann, ben, cat = team(lab)
    cat.cli("daemon", "stop")
    ben.cli("send", "cat", "at the lost relay")
    assert "relay_database_lost" not in failing(ann)
    ann.cli("daemon", "stop")

    database = ann.home / ".messaging/relay/relay.db"
    content = database.read_bytes()
    for file in database.parent.glob("relay.db-[ws][ah][lm]"):
        file.unlink()
    database.unlink()
    if damage != "deleted":
        database.write_bytes({"emptied": b"", "overwritten": b"x" * len(content), "cut": content[:20_000]}[damage])

    ann.cli("daemon", "start")
    fixed = ann.run(*advice(ann, "doctor --fix"), "--yes")
    assert fixed.returncode == 0 and list(database.parent.glob("relay.db.damaged-*")), fixed.stdout + fixed.stderr
    for member in (ben, cat):
        member.cli("daemon", "restart")
    exchange(ann, cat)
    assert receives(cat, ben, "at the lost relay")
    assert ann.cli("uninstall", "--purge", "--yes")["left"] == []


def test_doctor_does_not_rebuild_a_relay_from_a_lost_roster(lab):
    ann, _, _ = team(lab)
    ann.cli("daemon", "stop")
    home = ann.home / ".messaging"
    for file in [*home.glob("messaging.db*"), *home.glob("relay/relay.db*")]:
        file.unlink()
    (home / "relay/relay.db").write_bytes(b"x" * 20_000)

    ann.cli("daemon", "start")
    fixed = ann.run("doctor", "--fix", "--yes")
    assert fixed.returncode != 0 and "lost its own copy" in fixed.stdout + fixed.stderr, fixed
    assert not list(home.glob("relay/relay.db.damaged-*"))


def test_a_device_that_cannot_ask_its_relay_is_not_the_only_person(lab):
    ann, ben, cat = people(lab)
    ann.cli("team", "host", "--yes", "--address", "10.9.0.1")
    ben.cli("join", "--yes", "--no-setup", "--label", "spare", stdin=ann.cli("device", "add")["ticket"])
    ben.cli("daemon", "stop")
    cat.cli("join", "--yes", "--no-setup", "--label", "pc", stdin=ann.cli("invite", "cat")["line"])
    ann.cli("daemon", "stop")

    other = Person(lab, "dan", lab.computer("10.9.0.9"))
    line = other.cli("invite", "ann", "--yes", "--address", "10.9.0.9")["line"]
    ben.cli("daemon", "start")
    assert "already in another team" in ben.run("join", "--yes", "--no-setup", stdin=line).stderr
    assert not (ben.home / ".messaging/archive").exists()


def test_a_member_is_told_whose_computer_does_not_answer(lab):
    ann, _, cat = team(lab)
    assert cat.knows("ben/cli") and until(lambda: cat.cli("status")["status"].get("relayHost") == "ann")
    ann.cli("daemon", "stop")

    words = "ann's computer carries the team's messages, and does not answer"
    assert until(lambda: words in cat.run("status").stdout), cat.run("status").stdout
    for command in (["doctor"], ["send", "ben", "Hello?"], ["ask", "ben/cli", "Why?", "--wait", "1"]):
        done = cat.run(*command)
        assert words in done.stdout + done.stderr, done
    (cat.work / "notes").write_text("notes")
    assert "still on its way" in cat.run("send", "ben", "a file", "--file", "notes", "--timeout", "1").stderr


def test_an_invitation_mentions_the_sleeping_host_once_and_an_earlier_ticket(lab):
    ann, _, _ = people(lab)
    notes = [ann.run("invite", name, "--yes", "--address", "10.9.0.1").stderr for name in ("ben", "ben", "cat", "dan")]
    assert ["always-on.md" in note for note in notes] == [False, False, True, False]
    assert ["is still valid" in note for note in notes] == [False, True, False, False]


def test_a_members_second_computer_is_asked_about_prompts(lab):
    spare = Person(lab, "spare")
    (spare.work / "line").write_text(lab.alice.cli("invite", "bob", "--yes")["line"])
    window = typed(spare, "messaging team join --label spare <line")
    assert window.shows(lab.bob.fingerprint()), window.screen
    window.keys("-l", "y\n")
    assert window.shows("Let desk,"), window.screen
    window.keys("-l", "y\n")
    assert window.shows("desk can now answer"), window.screen


@pytest.mark.long
def test_a_team_moves_to_a_server_with_its_waiting_mail_and_files(lab):
    """Follows docs/teams/always-on.md."""
    ann, ben, cat = team(lab)
    cat.cli("grant", "set", "ben", "--ask", "open", "--yes")
    assert ben.knows("cat/cli")
    cat.cli("daemon", "stop")
    data = os.urandom(3_000_000)
    (ben.work / "report").write_bytes(data)

    uploads = ben.home / ".messaging/chat-files"
    withdrawn = ben.cli("send", "cat/cli", "a mistake", "--file", "report")["envelopeId"]
    assert until(lambda: list(uploads.glob("*.sent")))
    ben.cli("withdraw", withdrawn, "--yes")
    assert until(lambda: not list(uploads.glob("*.sent")))
    mail = ben.cli("send", "cat/cli", "the report", "--file", "report")["envelopeId"]
    assert until(lambda: list(uploads.glob("*.sent")) and list(uploads.glob("*.kept")))
    ben.cli("send", "cat/cli", "an afterthought")

    server = Person(lab, "server", lab.computer("10.9.0.9"))
    server.cli("join", "--yes", "--no-setup", "--label", "server", stdin=ann.cli("device", "add")["ticket"])
    assert until(lambda: ann.run("team", "role", "ann@server", "admin", "--yes").returncode == 0)
    assert until(lambda: server.cli("status")["status"]["team"]["role"] == "admin")
    line = server.cli("team", "host", "--yes", "--address", "10.9.0.9")["command"].split()[1:]
    ann.cli("team", "host", "--stop", "--yes")
    cat.cli("daemon", "start")
    for member in (ann, ben, cat):
        member.cli(*line)

    assert until(lambda: cat.got("an afterthought"), 150), [person.run("status").stdout for person in (ben, cat)]
    assert cat.got("the report") and not cat.got("a mistake")
    # The message can arrive before Ben's daemon has uploaded its file again.
    assert until(lambda: cat.run("read", mail, "--save", ".").returncode == 0, 90)
    assert (cat.work / "report").read_bytes() == data
    assert until(lambda: ann.run("team", "role", "ann@server", "member", "--yes").returncode == 0, 90)
    exchange(ann, cat)


def test_an_address_replaces_a_rendezvous_server_that_cannot_be_reached(lab):
    ann, ben, _ = people(lab)
    refused = ann.run("invite", "ben", "--yes", "--rendezvous", "https://10.9.0.1:1")
    assert refused.returncode == 7 and "`messaging invite NAME --address HOST`" in refused.stderr, refused.stderr

    ben.cli("join", "--yes", "--no-setup", stdin=ann.cli("invite", "ben", "--yes", "--address", "10.9.0.1")["line"])
    exchange(ben, ann)


@pytest.mark.parametrize("is_restarted", [True, False])
def test_a_hosts_doctor_names_the_command_that_rebuilds_its_deleted_relay(lab, is_restarted):
    ann, ben, cat = team(lab)
    shutil.rmtree(ann.home / ".messaging/relay")
    if is_restarted:
        ann.cli("daemon", "restart")
    else:
        assert until(lambda: "host_folder_lost" in failing(ann))
        ann.cli(*advice(ann, "daemon restart"))
    assert "ask its host" not in ann.run("doctor").stdout

    line = ann.cli(*advice(ann, "team host --address"), "--yes")["command"]
    for member in (ben, cat):
        member.cli(*shlex.split(line)[1:], "--yes")
    exchange(ben, ann)


def test_a_hosts_doctor_says_that_a_restored_member_waits(lab):
    ann, ben, cat = team(lab)
    ben.cli("snapshot", "--to", "backup", "--with-keys")
    before = entry(ann)
    ben.cli("identity", "rotate-enc")
    assert until(lambda: entry(ann) > before)
    cat.cli("daemon", "stop")
    put_back(ben, ben.work / "backup")
    start_later(2, ann, ben)

    repair = advice(ben, "identity rotate-enc")
    assert ben.run(*repair, "--yes").returncode
    command = advice(ann, "team finish-move")
    assert "member_waits" in failing(ann) and "ben@pc" in ann.run("doctor").stdout
    ann.cli(*command, "--yes")
    assert until(lambda: ben.run(*repair, "--yes").returncode == 0)
    exchange(ben, ann)


def test_a_second_computer_follows_its_owner_into_another_team(lab):
    ann, laptop, desk = people(lab)
    laptop.cli("init", "--yes", "--no-setup", "--person", "ben")
    laptop.cli("team", "host", "--yes", "--address", "10.9.0.2")
    desk.cli("join", "--yes", "--no-setup", "--label", "desk", stdin=laptop.cli("device", "add")["ticket"])

    for label, computer in (("laptop", laptop), ("desk", desk)):
        (computer.work / "line").write_text(ann.cli("invite", "ben", "--yes", "--address", "10.9.0.1")["line"])
        window = typed(computer, f"messaging join --no-setup --no-service --label {label} - <line")
        assert window.shows("Continue?", 60) and ("does not answer" in window.screen) == (computer is desk), (
            window.screen
        )
        window.keys("-l", "y\n")
        if computer is desk:
            assert window.shows(laptop.fingerprint(), 60), window.screen
            window.keys("-l", "y\n")
            assert window.shows("Optional: Let laptop", 60), window.screen
            window.keys("Enter")
        assert window.shows("ENDED", 60), window.screen
    assert until(lambda: len(ann.cli("team", "list")["members"]) == 3)
