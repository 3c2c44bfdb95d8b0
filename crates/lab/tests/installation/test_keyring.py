"""The device's keys in the real GNOME Keyring."""

import json
import shutil
import subprocess
from itertools import takewhile

import pytest

from support.agents import install, key_of
from support.harnesses import Codex
from support.keyring import Keyring
from support.lab import CHECKOUT, Person, Window, until

COLLECTIONS = "/org/freedesktop/secrets/collection"


def identity(person):
    return (person.home / ".messaging/identity.json").read_text()


def migrate(person, *flags):
    return person.run("identity", "migrate", "--to", *flags)


def test_an_item_of_version_4edf6576_still_opens_its_home(lab):
    recording = CHECKOUT / "crates/daemon-engine/src/tests/released/4edf6576/keyring"
    item = json.loads((recording / "item.json").read_text())
    owner = Person(lab, "owner")
    Keyring(owner)
    owner.cli("daemon", "stop", "--yes")
    home = owner.home / ".messaging"
    for file in home.glob("messaging.db*"):
        file.unlink()
    for name in ("config.json", "identity.json", "messaging.db"):
        shutil.copyfile(recording / name, home / name)
        (home / name).chmod(0o600)
    store = ["secret-tool", "store", "--label=messaging", *item["attributes"]]
    subprocess.run(store, input=item["secret"], env=owner.env, text=True, check=True)

    owner.cli("daemon", "start")
    assert owner.fingerprint() == item["fingerprint"] and owner.mail("me/cli", "The keys work.")


def test_no_connection_begins_by_reading_a_property_which_can_crash_the_keyring(lab):
    bob = lab.bob
    keyring = Keyring(bob)
    bob.cli("daemon", "stop", "--yes")
    watch = ["dbus-monitor", "--profile", "destination=org.freedesktop.secrets"]
    monitor = subprocess.Popen(watch, env=bob.env, stdout=subprocess.PIPE, text=True)
    assert any("NameLost" in line for line in monitor.stdout), "the monitor has started"

    assert migrate(bob, "keychain").returncode == 0
    bob.cli("daemon", "start")
    keyring.call("Lock", f"array:objpath:{COLLECTIONS}/login")
    calls = {}
    for line in takewhile(lambda line: not line.endswith("\tLock\n"), monitor.stdout):
        fields = line.split()
        calls.setdefault(fields[3], []).append(fields[-1])
    assert any("Get" in members for members in calls.values())
    assert all(members[0] != "Get" for members in calls.values()), calls


def test_keys_move_to_the_keyring_and_back_and_a_locked_one_makes_no_new_keys(lab):
    bob = lab.bob
    keyring = Keyring(bob)
    (agent,) = install(bob, Codex)
    key = key_of(bob)
    assert all("--to keychain" in bob.run(*command).stdout for command in (["doctor"], ["init", "--yes"]))
    bob.cli("daemon", "stop", "--yes")

    moved = migrate(bob, "keychain")
    assert "plain text" not in moved.stderr
    assert "After a reboot" in moved.stderr and "network access" in moved.stderr and key not in identity(bob)
    bob.cli("daemon", "start")
    bob.cli("identity", "rotate-enc", "--yes")
    assert lab.alice.mail("bob/cli", "sealed") and bob.got("sealed") and until(lambda: keyring.count() == 1)
    assert "--to keychain" not in bob.run("doctor").stdout

    account = json.loads(identity(bob))["account"]
    turn = agent.work()[1].call(*agent.shell(f"secret-tool lookup service messaging account {account}; echo probed"))
    assert "probed" in turn.new and key not in turn.text
    assert key in keyring.run("secret-tool", "lookup", "service", "messaging", "account", account)

    bob.cli("daemon", "stop", "--yes")
    pointer = identity(bob)
    keyring.call("Lock", f"array:objpath:{COLLECTIONS}/login")
    for refused in (bob.run("daemon", "start"), migrate(bob, "file")):
        assert refused.returncode and "the keyring is locked" in refused.stderr
    assert "keys is locked" in bob.run("doctor").stdout and "exit cleanly" not in bob.run("doctor").stdout
    assert bob.run("init", "--yes").returncode and identity(bob) == pointer

    keyring.log_in()
    assert migrate(bob, "file").returncode == 0 and key_of(bob) == key and keyring.count() == 0


def test_after_a_reset_of_the_keyring_the_history_opens_and_doctor_says_how_to_join_again(lab):
    bob = lab.bob
    keyring, folder = Keyring(bob), bob.home / ".local/share/keyrings"
    bob.cli("send", "alice", "earlier words")
    bob.cli("daemon", "stop", "--yes")
    assert migrate(bob, "keychain").returncode == 0
    pointer = identity(bob)
    folder.rename(bob.home / "old")
    keyring.log_in()

    bob.cli("daemon", "start")
    report = bob.run("doctor").stdout
    assert "keyring_reset" in report and "join again" in report and "ok    keys" not in report, report
    assert "earlier words" in bob.run("chat", "alice").stdout
    bob.run("init", "--yes")
    assert identity(bob) == pointer and keyring.count() == 0

    shutil.rmtree(folder, ignore_errors=True)
    (bob.home / "old").rename(folder)
    keyring.log_in()
    bob.cli("daemon", "restart", "--yes")
    assert lab.alice.mail("bob/cli", "found again") and bob.got("found again")


@pytest.mark.parametrize(
    ("change", "flags", "cause"),
    [
        (("SetAlias", "string:default", f"objpath:{COLLECTIONS}/session"), [], "outlasts a logout"),
        (("Lock", f"array:objpath:{COLLECTIONS}/login"), [], "is locked"),
        (("ReadAlias", "string:default"), ["--prompt"], "only on macOS"),
    ],
    ids=["session", "locked", "prompt"],
)
def test_a_keyring_that_cannot_keep_the_keys_is_refused(lab, change, flags, cause):
    Keyring(lab.bob).call(*change)
    lab.bob.cli("daemon", "stop", "--yes")
    before = identity(lab.bob)

    refused = migrate(lab.bob, "keychain", *flags)

    assert refused.returncode and cause in refused.stderr and identity(lab.bob) == before


@pytest.mark.parametrize(
    ("folder", "name"),
    [(".local/share", "Default_keyring"), (".gnome2", "plain"), ("data", "my keys")],
)
def test_a_keyring_without_a_password_is_named_before_the_move(lab, folder, name):
    bob = lab.bob
    if folder == "data":
        bob.env["XDG_DATA_HOME"] = str(bob.home / folder)
    file = bob.home / folder / f"keyrings/{name}.keyring"
    file.parent.mkdir(parents=True)
    file.write_text(f"[keyring]\ndisplay-name={name}\nlock-on-idle=false\nlock-after=false\n")
    file.with_name("default").write_text(name)
    Keyring(bob)
    # Even this keyring is locked until its first use.
    subprocess.run(["secret-tool", "store", "--label=other", "app", "other"], input=b"other", env=bob.env, check=True)
    key = key_of(bob)
    bob.cli("daemon", "stop", "--yes")

    window = Window(lab, ["messaging", "identity", "migrate", "--to", "keychain"], bob.env, bob.work)
    assert window.shows("plain text") and window.shows("[y/N]")
    window.keys("Enter")
    assert window.shows("Nothing was done") and key in identity(bob)

    moved = migrate(bob, "keychain")
    assert moved.returncode == 0 and "plain text" in moved.stderr and key in file.read_text()
    bob.cli("setup", "codex", "--yes")
    assert "has no password" in bob.run("doctor").stdout


@pytest.mark.parametrize("rotates", [False, True])
def test_a_copied_home_leaves_the_originals_item_alone(lab, rotates):
    bob = lab.bob
    keyring = Keyring(bob)
    bob.cli("daemon", "stop", "--yes")
    keys = json.loads(identity(bob))
    assert migrate(bob, "keychain").returncode == 0
    copy = f"--home={shutil.copytree(bob.home / '.messaging', bob.home / 'copy')}"

    if rotates:
        for command in ("daemon start", "identity rotate-enc", "daemon stop"):
            bob.cli(copy, *command.split(), "--yes")
    moved = migrate(bob, "file", copy)

    assert moved.returncode == 0 and ("the original's keys stay" in moved.stdout) != rotates
    assert migrate(bob, "file").returncode == 0 and json.loads(identity(bob)) == keys and keyring.count() == 0


def test_a_copy_gets_its_own_item_and_a_link_to_the_home_is_no_copy(lab):
    bob = lab.bob
    keyring = Keyring(bob)
    bob.cli("daemon", "stop", "--yes")
    (bob.home / "link").symlink_to(bob.home)
    assert migrate(bob, "keychain", f"--home={bob.home}/link/.messaging").returncode == 0
    copy = f"--home={shutil.copytree(bob.home / '.messaging', bob.home / 'copy')}"

    assert migrate(bob, "keychain", copy).returncode == 0 and keyring.count() == 2

    assert migrate(bob, "file").returncode == 0 and migrate(bob, "file", copy).returncode == 0
    assert keyring.count() == 0


def type_init(lab, person, **variables):
    """Types `init` on a desktop, says yes to its plan, and returns the window."""
    command = ["messaging", "init", "--no-setup", "--no-service", "--no-notify"]
    window = Window(lab, command, person.env | {"DISPLAY": ":0"} | variables, person.work)
    if until(lambda: "[y/N]" in window.screen or "Next:" in window.screen) and "[y/N]" in window.screen:
        window.type("y")
    assert window.shows("Next:"), window.screen
    return window


def test_a_typed_init_keeps_the_keys_in_the_keyring_through_a_reboot_a_backup_and_a_purge(lab):
    bob = lab.bob
    keyring, key, home = Keyring(bob), key_of(bob), bob.home / ".messaging"
    assert "Store your keys in your keyring" in type_init(lab, bob).screen
    assert keyring.count() == 1 and key not in identity(bob)
    assert lab.alice.mail("bob/cli", "first") and bob.got("first")

    bob.cli("snapshot", "--to", str(bob.home / "backup"), "--with-keys")
    assert key in (bob.home / "backup/identity.json").read_text() and keyring.count() == 1

    # After a reboot, the keyring is locked until the person logs in.
    bob.cli("daemon", "stop", "--yes")
    pointer = identity(bob)
    keyring.call("Lock", f"array:objpath:{COLLECTIONS}/login")
    assert bob.run("daemon", "start").returncode and identity(bob) == pointer
    keyring.log_in()
    bob.cli("daemon", "start")

    assert bob.cli("uninstall", "--purge", "--yes")["left"] == [] and keyring.count() == 0
    shutil.copytree(bob.home / "backup", home)
    bob.cli("daemon", "start")
    bob.welcome("alice")
    assert lab.alice.mail("bob/cli", "second") and until(lambda: bob.got("second"))


@pytest.mark.parametrize("case", ["absent", "locked", "ssh", "no desktop", "script", "chosen"])
def test_the_keys_stay_in_the_file_unless_a_desktop_can_keep_them(lab, case):
    bob = lab.bob
    before = identity(bob)
    keyring = None if case == "absent" else Keyring(bob)
    if case == "locked":
        keyring.call("Lock", f"array:objpath:{COLLECTIONS}/login")
    if case == "chosen":
        bob.cli("config", "set", "identity.store", "file")

    if case == "script":
        bob.env["DISPLAY"] = ":0"
        bob.cli("init", "--no-setup", "--no-service", "--yes")
    else:
        variables = {"ssh": {"SSH_CONNECTION": "::1 1 ::1 22"}, "no desktop": {"DISPLAY": ""}}.get(case, {})
        assert "keyring" not in type_init(lab, bob, **variables).screen
    assert identity(bob) == before and bob.cli("daemon", "status")
