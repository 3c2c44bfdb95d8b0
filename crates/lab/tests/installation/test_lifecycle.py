"""A device's life on a laptop: a linked install, a shared file system, a deleted home, and `uninstall`."""

import os
import pathlib
import shutil
import subprocess

import pytest

from support.agents import install
from support.harnesses import HARNESSES, ClaudeCode, Codex
from support.lab import BIN, Person, until
from support.worktrees import git


def ours(lab, person):
    """The command lines of our programs that run with this person's HOME."""
    found = []
    for process in (pathlib.Path(f"/proc/{pid}") for pid in lab.processes()):
        try:
            if (process / "exe").resolve().parent == BIN and f"HOME={person.home}\0" in (
                process / "environ"
            ).read_text():
                found.append((process / "cmdline").read_text())
        except OSError:
            continue
    return found


def texts(person):
    return {
        path: path.read_bytes() for path in person.home.rglob("*") if path.is_file() and ".messaging" not in path.parts
    }


def test_init_and_uninstall_leave_every_file_as_it_was(lab):
    carol = Person(lab, "carol")
    install(carol, *HARNESSES.values(), flags=None)
    before = texts(carol)
    carol.cli("init", "--yes")
    carol.cli("daemon", "install")
    assert carol.run("uninstall").returncode != 0 and texts(carol) != before
    assert not carol.cli("uninstall", "--yes")["purged"] and (carol.home / ".messaging/identity.json").exists()
    assert texts(carol) == before and ours(lab, carol) == []
    assert "not a messaging folder" in carol.run("uninstall", "--purge", "--yes", "--home", carol.work).stderr
    carol.cli("uninstall", "--purge", "--yes")
    assert not any(carol.home.glob(".messaging*")) and not (carol.home / ".config/systemd").exists()


def test_a_purge_after_a_days_use_leaves_no_setting_and_no_process(lab):
    carol = Person(lab, "carol")
    codex, claude = install(carol, Codex, ClaudeCode, flags=None)
    git(carol, "commit", "--allow-empty", "-m", "First")
    carol.cli("init", "--yes")
    for agent in (codex, claude):
        agent.interactive().type("hello")
        agent.model.next().say()
    carol.cli(
        "spawn", "--worktree", "--name", "w", "--", "sh", "-c", "echo work >file; touch ~/written; exec sleep inf"
    )
    assert until(lambda: (carol.home / "written").exists()) and "trusted_hash" in codex.settings.read_text()
    (unmerged,) = carol.cli("uninstall", "--purge", "--yes")["unmerged"]
    assert (pathlib.Path(unmerged) / "file").read_text() == "work\n"
    assert until(lambda: ours(lab, carol) == []), ours(lab, carol)
    assert "hooks" not in codex.settings.read_text() and not (carol.home / ".codex/hooks.json").exists()
    assert "messaging" not in codex.settings.read_text() + claude.settings.read_text()
    assert not any(carol.home.glob(".messaging*"))
    assert not (state := carol.home / ".local/state/messaging").exists(), list(map(str, state.rglob("*")))


@pytest.mark.long
def test_nothing_runs_on_after_the_home_is_deleted(lab):
    carol = Person(lab, "carol")
    carol.cli("init", "--yes", "--no-setup")
    carol.cli("team", "host", "--yes", "--address", "127.0.0.1")
    carol.cli("spawn", "--", "sleep", "inf")
    assert len(ours(lab, carol)) == 3
    shutil.rmtree(carol.home / ".messaging")
    assert until(lambda: ours(lab, carol) == []), ours(lab, carol)
    assert not (carol.home / ".messaging").exists() and not any(carol.home.glob(".local/state/messaging/harness"))


def test_the_service_names_the_link_and_not_the_versioned_file(lab):
    bob = lab.bob
    bob.cli("daemon", "install")
    links = bob.home / "profile"
    links.mkdir()
    (links / "messaging").symlink_to(BIN / "messaging")
    bob.env["PATH"] = f"{links}:{bob.env['PATH']}"
    assert "service_outdated" in bob.run("doctor").stdout
    unit = pathlib.Path(bob.cli("daemon", "install")["file"]).read_text()
    assert str(links) in unit and str(BIN) not in unit and "service_outdated" not in bob.run("doctor").stdout


@pytest.mark.long
def test_a_second_daemon_is_refused_where_locks_are_not_shared(lab):
    """Needs bindfs. Each of its mounts has its own locks, as two computers have on NFS without a lock manager."""
    folders = [lab.dir / name for name in ("disk", "one", "two")]
    for folder in folders:
        folder.mkdir()
    homes = [("--home", folder / "home") for folder in folders]
    try:
        for mount in folders[1:]:
            subprocess.run(["bindfs", "--no-allow-other", folders[0], mount], check=True)
        assert "MESSAGING_HOME" in lab.bob.run("init", "--yes", "--no-setup", *homes[1]).stderr
        assert "shared_home" in lab.bob.run("doctor", *homes[1]).stdout
        for home in (homes[0], homes[2]):
            assert "shared file system" in lab.bob.run("daemon", "start", *home).stderr
        os.kill(lab.bob.cli("status", *homes[1])["status"]["pid"], 9)
        assert until(lambda: lab.bob.run("daemon", "start", *homes[2]).returncode == 0)
    finally:
        subprocess.run(["umount", "--lazy", *folders[1:]], check=False)
