"""A home that uses every feature is backed up and restored as the manual says."""

import re
import shutil
import subprocess
import textwrap

import pytest

from support.harnesses import ClaudeCode
from support.lab import CHECKOUT, Person, until
from support.offers import busy_offer, person_with_work
from support.phone import new_token
from support.shares import open_shop, share
from support.tau import TOKEN, hears, join, start_spine, state

pytestmark = pytest.mark.servers
MANUAL = CHECKOUT / "docs/users/backup.md"


def add_tau_contact(lab, person):
    person.env["TAU_NET_ALLOW_INSECURE"] = "1"
    person.cli("daemon", "restart", "--yes")
    (person.work / "token").write_text(TOKEN)
    init = ("tau", "init", "--name", "Carol", "--spine", f"http://{start_spine(lab)}", "--token-file", "token")
    address = person.cli(*init)["address"]
    person.cli("tau", "add", join(lab, lab.alice))
    assert until(lambda: state(lab.alice) == ["pending_in"])
    lab.alice.cli("tau", "accept", address, "--yes")
    assert until(lambda: state(person) == ["accepted"])
    return address, init


def restore(person):
    commands = re.search(r"    messaging daemon stop\n    mv .*\n(    .*\n)+", MANUAL.read_text())[0]
    for line in textwrap.dedent(commands).splitlines():
        if line.startswith("messaging "):
            person.cli(*line.split()[1:], "--yes")
        else:
            subprocess.run(["bash", "-c", line], cwd=person.work, env=person.env, check=True)


def test_every_feature_works_after_a_restore_or_is_named(lab):
    carol, _ = person_with_work(lab)
    carol.cli("config", "set", "scp.serve", "scp/1", "--yes")
    address, _ = add_tau_contact(lab, carol)
    carol.cli("setup", "codex", "--yes")
    carol.cli("team", "host", "--yes", "--address", "127.0.0.1")
    dave, desk = Person(lab, "dave"), Person(lab, "desk")
    dave.cli("init", "--yes", "--no-setup")
    for device, name in ((dave, "dave"), (desk, carol.cli("status")["status"]["identity"]["person"])):
        ticket = carol.cli("team", "invite", name, "--yes")["ticket"]
        device.cli("join", ticket, "--yes", "--no-setup", "--label", "desk")
    assert until(lambda: carol.run("device", "approver", "add", "desk", "--yes").returncode == 0)
    carol.cli("device", "history", "add", "desk", "--yes")
    busy_offer(carol)
    shutil.rmtree(carol.home / "bin")
    share(carol, "dave", open_shop(carol, ClaudeCode))
    carol.cli("web", "start")
    new_token(carol)
    (carol.work / "plan").write_bytes(bytes(1 << 20))
    carol.cli("send", "dave", "The plan.", "--file", "plan")
    carol.cli("send", "me/cli@" + carol.cli("status")["status"]["identity"]["label"], "A note.", "--as", "notes")
    assert until(lambda: any(carol.home.glob(".messaging/chat-files/*")))

    for person in (carol, dave):
        assert person.cli("snapshot", "--to", "backup/monday", "--with-keys")["unknown"] == []
    assert any(carol.work.glob("backup/monday/relay/relay.db-files/*/*"))
    assert (dave.work / "backup/monday/archive/1/identity.json").exists()
    without_keys = {file["name"] for file in carol.cli("snapshot", "--to", "public")["files"]}
    data = {"messaging.db", "config.json", "tau/tau.db", "tau/settings.json", "tau/net.md"}
    assert {name for name in without_keys if "files/" not in name} == data
    restore(carol)

    lab.alice.cli("tau", "send", address, "Still there?")
    hears(carol, text="Still there?")
    dave.cli("send", name, "Welcome back.")
    assert until(lambda: "Welcome back." in carol.run("chat", "dave").stdout, 90)
    assert "A note." in carol.run("inbox").stdout
    carol.cli("export", "--format", "html", "--to", "export", "--files")
    assert any(file.stat().st_size == 1 << 20 for file in (carol.work / "export").rglob("*"))

    off = ("approver desk", "exchanged with desk", "browser script", "offer tests", "share work-ask")
    off += ("phone page", "SCP", "workers")
    assert len(carol.cli("status")["turnedOff"]) == len(off)
    for command in ("status", "doctor"):
        report = carol.run(command).stdout
        assert all(feature in report for feature in off), report
    carol.cli("web", "start")
    assert "phone page is off" not in carol.run("status").stdout


def test_doctor_names_the_tau_data_that_a_backup_lacks(lab):
    _, init = add_tau_contact(lab, lab.bob)
    lab.bob.cli("snapshot", "--to", "backup/monday", "--with-keys")
    tau = lab.bob.work / "backup/monday/tau"
    shutil.rmtree(tau)
    tau.mkdir()
    shutil.copy(lab.bob.home / ".messaging/tau/identity.json", tau)
    restore(lab.bob)

    assert "tau/settings.json is missing" in lab.bob.run("doctor").stdout
    lab.bob.cli(*init)
    for command in ("status", "doctor"):
        assert "contacts were lost" in lab.bob.run(command).stdout
