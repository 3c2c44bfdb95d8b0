"""A removal lasts: an unpaired phone's tasks, a restored snapshot, and a purge of every kind of file."""

import os
import re
import shutil

import pytest

from support.lab import Person, Window, until
from support.offers import busy_offer, person_with_work, reaches, second_device
from support.phone import new_token, post
from support.worktrees import git


def give_from_phone(token, count):
    for key in range(count):
        status, text = post("act", {"action": {"task": "bob/tests@desk"}, "text": "Work.", "key": f"k{key}"}, token)
        assert status == 200, text


def workers(person):
    return person.cli("workers", "--all")["workers"]


def test_a_removed_phones_tasks_end_and_a_restore_brings_back_nothing(lab):
    bob = lab.bob
    home = bob.home / ".messaging"
    second_device(lab)
    bob.cli("device", "approver", "add", "laptop", "--yes")
    busy_offer(bob)
    bob.cli("web", "start")
    token = new_token(bob)
    give_from_phone(token, 3)
    assert until(lambda: workers(bob))
    tasks = {task["id"] for task in bob.cli("task", "list")["tasks"]}
    bob.cli("snapshot", "--to", "night")

    bob.cli("web", "remove", "script")
    for task in tasks:
        reaches(bob, task, "canceled")
    assert len(tasks) == 3 and until(lambda: [bool(it.get("result")) for it in workers(bob)] == [True])

    bob.cli("offer", "remove", "tests")
    bob.cli("daemon", "stop", "--yes")
    (home / "messaging.db-wal").unlink(missing_ok=True)
    shutil.copy(bob.work / "night/messaging.db", home)
    bob.cli("daemon", "start")
    assert until(lambda: bob.cli("web", "list")["serving"]) and post("state", {}, token)[0] == 401
    status = bob.run("status").stdout
    assert all(name in status for name in ("approver laptop", "browser script", "offer tests")), status
    assert bob.run("task", "send", "me/tests@desk", "Work.").returncode != 0
    for task in tasks:
        reaches(bob, task, "canceled")
    assert len(workers(bob)) == 1


def test_a_purge_knows_the_files_of_an_archive_a_hosted_relay_and_scp(lab):
    carol = Person(lab, "carol")
    carol.cli("init", "--yes", "--no-setup")
    carol.cli("config", "set", "scp.serve", "scp/1", "--yes")
    carol.cli("daemon", "restart", "--yes")
    carol.cli("team", "host", "--yes", "--address", "127.0.0.1")
    dave = Person(lab, "dave")
    dave.cli("init", "--yes", "--no-setup")
    dave.cli("init", "--yes", "--no-setup", "--join", "-", stdin=carol.cli("team", "invite", "dave")["ticket"])
    (dave.work / "big").write_bytes(bytes(2 << 20))
    dave.cli("send", "carol", "A file.", "--file", "big")
    dave.cli("send", "me/cli", "A file.", "--file", "big", "--as", "notes")
    dave.cli("api", "daemon.snapshot")
    assert until(lambda: any((carol.home / ".messaging/relay/relay.db-files").glob("*/*")))
    assert (carol.home / ".messaging/scp/scp.db").exists() and (dave.home / ".messaging/archive/1").exists()

    for person in (dave, carol):
        assert person.cli("uninstall", "--purge", "--yes")["left"] == []
        assert not any(person.home.glob(".messaging*"))


def kill_a_merge(carol):
    killer = carol.home / "bin/git"
    killer.parent.mkdir()
    has_note = "ls ~/.messaging/harness/merges/*.json >/dev/null 2>&1"
    killer.write_text(f'#!/bin/sh\n{has_note} && rm "$0" && exec kill -9 $PPID\nexec {shutil.which("git")} "$@"\n')
    killer.chmod(0o755)
    carol.env["PATH"] = f"{killer.parent}:{carol.env['PATH']}"
    assert carol.run("merge", "w", "--yes").returncode != 0


def test_a_purge_waits_for_a_killed_merge_and_then_deletes_its_temporary_folders(lab):
    carol, _ = person_with_work(lab)
    kill_a_merge(carol)
    assert any(carol.home.glob(".messaging/harness/messaging-scratch-*"))

    refusal = carol.run("uninstall", "--purge", "--yes").stderr
    carol.cli(*re.search("`messaging (merge .*?)`", refusal)[1].split(), "--yes")

    assert (carol.work / "file").read_text() == "work\n"
    assert carol.cli("uninstall", "--purge", "--yes")["left"] == []


@pytest.mark.parametrize("lost", ["checkout", "worktree"])
def test_a_purge_names_the_way_out_of_a_merge_that_cannot_be_finished(lab, lost):
    carol, worktree = person_with_work(lab)
    kill_a_merge(carol)
    if lost == "checkout":
        shutil.rmtree(carol.work / ".git")
        for command in (["workers", "clean"], ["discard"]):
            refused = carol.run(*command, "w", "--yes")
            assert "was moved or deleted" in refused.stdout + refused.stderr
    else:
        git(carol, "worktree", "remove", "--force", "--force", str(worktree))

    refusal = carol.run("uninstall", "--purge", "--yes").stderr
    os.remove(re.search(r"delete (\S+json)", refusal)[1])

    assert carol.cli("uninstall", "--purge", "--yes")["left"] == []
    assert (worktree / "file").exists() == (lost == "checkout")


def replace_with_pipe(note):
    note.unlink()
    os.mkfifo(note)


def name_a_missing_commit(note):
    note.write_text(re.sub(r'("after":")\w+', r"\g<1>" + "1" * 40, note.read_text()))


def replace_its_folder_with_a_file(note):
    shutil.rmtree(note.parent)
    note.parent.touch()


DAMAGE = {
    "empty": lambda note: note.write_text(""),
    "cut": lambda note: note.write_text(note.read_text()[:40]),
    "pipe": replace_with_pipe,
    "pruned": name_a_missing_commit,
    "folder": replace_its_folder_with_a_file,
}


@pytest.mark.parametrize("damage", DAMAGE)
def test_a_damaged_merge_record_stops_every_step_that_could_hide_half_a_merge(lab, damage):
    carol, worktree = person_with_work(lab)
    kill_a_merge(carol)
    (note,) = carol.home.glob(".messaging/harness/merges/*.json")
    DAMAGE[damage](note)
    damaged = note.parent if damage == "folder" else note

    assert carol.run("merge", "w", "--yes").returncode != 0
    for command in (["uninstall", "--purge"], ["discard", "w"], ["workers", "clean", "w", "--force"]):
        refused = carol.run(*command, "--yes")
        assert f"delete {damaged}" in refused.stdout + refused.stderr, refused
        assert (worktree / "file").exists() and (carol.home / ".messaging/identity.json").exists()
    window = Window(lab, ["messaging", "workers"], carol.env, carol.work)
    assert window.shows("Its merge has not finished"), window.screen

    damaged.unlink()
    carol.cli("merge", "w", "--yes")
    assert (carol.work / "file").read_text() == "work\n"


def test_a_purge_is_refused_for_a_merge_that_began_during_its_question(lab):
    carol, _ = person_with_work(lab)
    window = Window(lab, ["/bin/bash", "--norc"], carol.env, carol.work)
    window.type("messaging uninstall --purge")
    assert window.shows("Continue?"), window.screen

    kill_a_merge(carol)
    window.keys("y", "Enter")

    assert window.shows("was not purged"), window.screen
    carol.cli("merge", "w", "--yes")
    assert (carol.work / "file").read_text() == "work\n"


def test_discard_is_refused_for_a_merge_that_was_killed_in_a_checkout_that_has_moved(lab):
    carol, worktree = person_with_work(lab)
    kill_a_merge(carol)
    carol.work = carol.work.rename(carol.home / "moved")

    refused = carol.run("discard", "w", "--yes")
    assert worktree.exists()

    os.remove(re.search(r"delete (\S+json)", refused.stdout + refused.stderr)[1])
    carol.cli("discard", "w", "--yes")
    assert not worktree.exists()


def test_a_purge_lists_unmerged_work_without_the_daemon_and_outside_its_repository(lab):
    carol, worktree = person_with_work(lab)
    carol.cli("uninstall", "--yes")
    carol.work = carol.home

    assert carol.cli("uninstall", "--purge", "--yes")["unmerged"] == [str(worktree)]


@pytest.mark.parametrize("is_moved", [False, True])
def test_uninstall_names_the_branch_of_a_missing_worktree(lab, is_moved):
    carol, worktree = person_with_work(lab)
    if is_moved:
        git(carol, "worktree", "move", "--force", "--force", str(worktree), "../elsewhere")
    else:
        shutil.rmtree(worktree)

    report = carol.cli("uninstall", "--yes")

    assert report["unmerged"] == []
    assert report["branches"] == [{"branch": f"worker-{worktree.name}", "checkout": str(carol.work)}]


def test_a_purge_keeps_other_files_among_a_worktrees_records(lab):
    carol, worktree = person_with_work(lab)
    state = carol.home / ".messaging/harness"
    records = state / "worktrees" / worktree.name
    files = [records / "notes.json", records / ".tmpl.html", state / "messaging-scratch-backup/list"]
    pipe = state / "merges/pipe"
    for path in [*files, pipe]:
        path.parent.mkdir(mode=0o700, exist_ok=True)
    for path in files:
        path.write_text("mine")
    os.mkfifo(pipe)

    carol.cli("uninstall", "--purge", "--yes")

    assert {path for path in state.rglob("*") if not path.is_dir()} == {*files, pipe}
