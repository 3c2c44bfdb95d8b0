//! Tests taking a backup while mail flows, restoring it, and running from an outdated backup.
//! Spec: §8.2 "Backups", §8.9

use std::fs;
use std::os::unix::fs::{DirBuilderExt as _, PermissionsExt as _, symlink};
use std::path::{Path, PathBuf};

use serde_json::{Value, json};

use crate::harness::{E2eDevice, E2eFixture, failure, wait};
use crate::secrets::holders;

fn mode(path: &Path) -> u32 {
    path.symlink_metadata().unwrap().permissions().mode() & 0o777
}

/// Restores a backup as a person would, by copying its files into a private folder.
fn restored_home(fixture: &E2eFixture, name: &str, copy: &Path) -> PathBuf {
    let home = fixture.path().join(name);
    fs::DirBuilder::new().mode(0o700).create(&home).unwrap();
    for file in ["messaging.db", "config.json"] {
        fs::copy(copy.join(file), home.join(file)).unwrap();
        fs::set_permissions(home.join(file), fs::Permissions::from_mode(0o600)).unwrap();
    }
    home
}

fn alarm(machine: &E2eDevice) -> Value {
    machine.call("daemon.health", json!({}))["alarm"].clone()
}

#[test]
fn a_copy_of_a_home_at_work_is_whole_private_and_holds_no_key() {
    let (fixture, mut alice, bob) = E2eFixture::alice_and_bob();
    let mut api = alice.agent("api");
    let mut desk = bob.agent_known_to(&alice, "bob/desk@desk");
    api.send("bob/desk", "before the copy");
    desk.holds(1);

    let to = fixture.path().join("monday");
    let taken = alice.json(&["snapshot", "--to", to.to_str().unwrap()]);
    let names: Vec<&str> =
        taken["files"].as_array().unwrap().iter().map(|f| f["name"].as_str().unwrap()).collect();
    assert_eq!(names, ["messaging.db", "config.json"]);
    let mut found: Vec<_> =
        fs::read_dir(&to).unwrap().map(|e| e.unwrap().file_name().into_string().unwrap()).collect();
    found.sort();
    assert_eq!(found, [".gitignore", "config.json", "manifest.json", "messaging.db"]);
    assert_eq!(mode(&to), 0o700);
    assert!(found.iter().all(|name| mode(&to.join(name)) == 0o600));
    assert_eq!(
        fs::read(to.join("config.json")).unwrap(),
        fs::read(alice.home().join("config.json")).unwrap()
    );
    let manifest: Value =
        serde_json::from_slice(&fs::read(to.join("manifest.json")).unwrap()).unwrap();
    assert_eq!(manifest["files"], taken["files"]);
    assert_eq!(manifest["storeSchema"], 14);
    assert!(!alice.home().join("run/snapshot").exists(), "the command let it go");

    let keys: Value =
        serde_json::from_slice(&fs::read(alice.home().join("identity.json")).unwrap()).unwrap();
    assert_eq!(holders(&to, "before the copy"), ["messaging.db"]);
    for key in ["signingKey", "encKey", "xwingKey"] {
        let secret = keys[key].as_str().unwrap();
        assert!(holders(&to, secret).is_empty(), "{key}");
    }

    assert_eq!(
        alice.fails(&["snapshot", "--to", to.to_str().unwrap()]),
        failure(2, "invalid_request"),
        "will not be overwritten"
    );
    // A snapshot held by a client is deleted on release, when the daemon stops, and when the next
    // daemon starts.
    let held = alice.call("daemon.snapshot", json!({}));
    let folder = PathBuf::from(held["folder"].as_str().unwrap());
    assert_eq!((mode(&folder), mode(&folder.join("messaging.db"))), (0o700, 0o600));
    let second = fixture.path().join("tuesday");
    let args = ["snapshot", "--to", second.to_str().unwrap()];
    assert_eq!(alice.fails(&args), failure(1, "invalid_state"));
    assert_eq!(alice.ok(&["snapshot", "--release"]), "released the snapshot\n");
    assert_eq!(alice.ok(&["snapshot", "--release"]), "no snapshot was held\n");
    assert!(!folder.exists());
    alice.call("daemon.snapshot", json!({}));
    alice.stop();
    assert!(!folder.exists());
    alice.start();
    alice.call("daemon.snapshot", json!({}));
    alice.kill();
    assert!(folder.exists());
    alice.start();
    assert!(!folder.exists());
}

#[test]
fn a_home_from_a_copy_misses_its_keys_until_they_are_put_back() {
    let (fixture, mut alice, bob) = E2eFixture::alice_and_bob();
    let mut desk = bob.agent_known_to(&alice, "bob/desk@desk");
    let mut api = alice.agent("api");
    let id = api.send("bob/desk", "before the copy");
    desk.holds(1);
    let copy = fixture.path().join("copy");
    alice.ok(&["snapshot", "--to", copy.to_str().unwrap()]);
    let keys = fs::read(alice.home().join("identity.json")).unwrap();
    alice.stop();

    let home = restored_home(&fixture, "restored", &copy);
    let mut back = E2eDevice::at(&home);
    assert_eq!(alarm(&back), "keys_missing");
    let refused = back.run(&["send", "bob/desk", "x"]);
    let said = refused.stderr;
    assert!(refused.status == 4 && said.contains("no_identity: "), "{said}");
    // Creating or joining a team does not fix this.
    assert!(said.contains("Next: restore identity.json from a backup"), "{said}");
    let url = fixture.relay.url();
    let found = ["team", "create", "--relay", &url, "--name", "other", "--person", "alice"];
    assert_eq!(
        back.fails(&[&found[..], &["--label", "laptop"]].concat()),
        failure(1, "invalid_state")
    );
    let doctor = back.run(&["doctor"]);
    assert_eq!(doctor.status, 9);
    assert!(doctor.stdout.contains("restore identity.json from a backup"), "{doctor:?}");

    back.stop();
    fs::write(home.join("identity.json"), &keys).unwrap();
    fs::set_permissions(home.join("identity.json"), fs::Permissions::from_mode(0o600)).unwrap();
    back.start_connected();
    assert_eq!(alarm(&back), Value::Null);
    let mut api = back.agent("api");
    let sent = api.call("item.read", json!({"id": id}));
    assert_eq!(sent["kind"], "sent", "its mail is here");
    back.knows("bob/desk@desk");
    api.send("bob/desk", "from the copy");
    assert_eq!(desk.holds(2), ["before the copy", "from the copy"]);
}

#[test]
fn a_home_from_before_a_rotation_says_so_and_publishes_nothing_until_its_keys_are_put_back() {
    let (fixture, mut alice, bob) = E2eFixture::alice_and_bob();
    let copy = fixture.path().join("copy");
    alice.ok(&["snapshot", "--to", copy.to_str().unwrap()]);
    let old = fs::read(alice.home().join("identity.json")).unwrap();
    alice.connected();
    alice.ok(&["identity", "rotate-enc"]);
    let new = fs::read(alice.home().join("identity.json")).unwrap();
    alice.stop();

    let home = restored_home(&fixture, "restored", &copy);
    fs::write(home.join("identity.json"), &old).unwrap();
    fs::set_permissions(home.join("identity.json"), fs::Permissions::from_mode(0o600)).unwrap();
    let mut back = E2eDevice::at(&home);
    wait("the alarm", || (alarm(&back) == "restored").then_some(()));
    assert_eq!(back.fails(&["identity", "rotate-enc"]), failure(1, "invalid_state"));
    assert_eq!(back.fails(&["team", "invite", "carol"]), failure(1, "invalid_state"));
    let doctor = back.run(&["doctor"]);
    assert!(doctor.status == 9 && doctor.stdout.contains("older backup"), "{doctor:?}");
    // `connected` calls `daemon.woke`, which makes the daemon notify the person of alarms now
    // instead of within a minute.
    back.connected();
    wait("the notice", || {
        let notices = back.call("notice.list", json!({}));
        let text = "This device was restored from an older backup. Run `messaging doctor` before you use it.";
        notices["notices"].as_array()?.iter().any(|notice| notice["line"] == text).then_some(())
    });

    back.stop();
    fs::write(home.join("identity.json"), &new).unwrap();
    back.start_connected();
    wait("the end of the alarm", || (alarm(&back) == Value::Null).then_some(()));
    back.ok(&["identity", "rotate-enc"]);
    let mut desk = bob.agent_known_to(&back, "bob/desk@desk");
    back.agent("api").send("bob/desk", "we are back");
    assert_eq!(desk.holds(1), ["we are back"]);
}

#[test]
fn a_restored_snapshot_brings_back_no_approver_and_status_says_so() {
    let fixture = E2eFixture::new();
    let mut desk = fixture.founder("alice", "desk");
    let _tablet = fixture.stranger(&desk, "alice", "tablet");
    wait("the tablet", || desk.ok(&["device", "list"]).contains("tablet").then_some(()));
    let add = ["device", "approver", "add", "tablet", "--yes"];
    desk.ok(&add);
    let copy = fixture.path().join("copy");
    desk.ok(&["snapshot", "--to", copy.to_str().unwrap()]);
    let approvers = |desk: &E2eDevice| desk.call("approver.list", json!({}))["approvers"].take();
    assert_ne!(approvers(&desk), json!([]), "the snapshot changes only its copy");

    desk.stop();
    let _ = fs::remove_file(desk.home().join("messaging.db-wal"));
    fs::copy(copy.join("messaging.db"), desk.home().join("messaging.db")).unwrap();
    desk.start();
    assert_eq!(approvers(&desk), json!([]));
    assert!(desk.ok(&["status"]).contains("The approver tablet is off since a restore."));

    desk.ok(&add);
    assert_eq!(desk.json(&["status"]).get("turnedOff"), None);
}

#[test]
fn a_backup_has_the_keys_exactly_if_it_says_so() {
    let (fixture, alice, _bob) = E2eFixture::alice_and_bob();
    let keys = alice.home().join("identity.json");
    let backup = fixture.path().join("monday");
    let with_keys = ["snapshot", "--with-keys", "--to", backup.to_str().unwrap()];
    let moved = fixture.path().join("keys");
    fs::rename(&keys, &moved).unwrap();
    assert_eq!(alice.fails(&with_keys), failure(1, "invalid_state"));
    symlink(&moved, &keys).unwrap();
    assert_eq!(alice.fails(&with_keys), failure(1, "invalid_state"));
    fs::remove_file(&keys).unwrap();
    fs::write(&keys, &fs::read(&moved).unwrap()[..150]).unwrap();
    assert_eq!(alice.fails(&with_keys), failure(1, "invalid_state"));

    fs::rename(&moved, &keys).unwrap();
    alice.ok(&["tau", "init", "--name", "Alice"]);
    symlink(&keys, alice.home().join("tau/note.md")).unwrap();
    assert_eq!(alice.json(&with_keys)["unknown"], json!(["tau/note.md"]));
    assert_eq!(mode(&backup.join("identity.json")), 0o600);

    fs::remove_dir_all(&backup).unwrap();
    fs::write(alice.home().join("tau/identity.json"), "").unwrap();
    assert_eq!(alice.fails(&with_keys), failure(1, "invalid_state"));
}
