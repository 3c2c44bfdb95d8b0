//! Tests that a replaced encryption key still decrypts for a week, and is then erased everywhere.
//! Spec: §4 "Encryption-key rotation", §12 "Forward secrecy is bounded", §8.5
//!
//! The tests skip the week by setting the clock ahead, which builds with debug assertions allow.

use std::fs;
use std::path::Path;

use data_encoding::HEXLOWER;
use serde_json::Value;

use crate::harness::{E2eDevice, E2eFixture, wait};
use crate::invitations::free_address;

const DAY_MS: u64 = 86_400_000;

fn keys(machine: &E2eDevice) -> Value {
    serde_json::from_slice(&fs::read(machine.home().join("identity.json")).unwrap()).unwrap()
}

/// Returns the encodings in which a private key could be on disk: text, raw bytes and hexadecimal.
fn forms(key: &str) -> [Vec<u8>; 3] {
    let bytes = messaging_core::b64::decode_array::<32>(key).unwrap();
    let hex = HEXLOWER.encode(&bytes);
    [key.as_bytes().to_vec(), bytes.to_vec(), hex.into_bytes()]
}

/// Returns the files under a folder that contain a key. Sockets are skipped.
fn holders(folder: &Path, key: &str) -> Vec<String> {
    let forms = forms(key);
    let mut found = Vec::new();
    for entry in fs::read_dir(folder).unwrap() {
        let path = entry.unwrap().path();
        if path.is_dir() {
            found.extend(holders(&path, key));
        } else if path.is_file() {
            let bytes = fs::read(&path).unwrap();
            if forms.iter().any(|form| bytes.windows(form.len()).any(|at| at == form)) {
                found.push(path.file_name().unwrap().to_string_lossy().into_owned());
            }
        }
    }
    found
}

/// Starts a stopped device with its clock `days` ahead.
fn later(machine: &mut E2eDevice, days: u64) {
    machine.daemon().set_ahead(days * DAY_MS);
    machine.start();
}

#[test]
fn the_bytes_of_a_replaced_key_are_nowhere_once_its_time_is_over() {
    let mut fixture = E2eFixture::new();
    let (mut alice, mut bob) = fixture.two();
    let mut api = alice.agent_known_to(&bob, "alice/api@laptop");
    let mut desk = bob.agent("desk");
    desk.send("alice/api", "sealed to the first key");
    api.holds(1);
    let first = keys(&alice)["encKey"].as_str().unwrap().to_owned();
    assert_eq!(holders(alice.home(), &first), ["identity.json"]);
    let seed = keys(&alice)["xwingKey"].as_str().unwrap().to_owned();
    let spare = keys(&alice)["pending"]["encKey"].as_str().unwrap().to_owned();

    alice.connected();
    alice.ok(&["identity", "rotate-enc"]);
    let held = keys(&alice);
    assert_eq!(held["retained"][0]["encKey"].as_str(), Some(&*first), "it still opens");
    assert_ne!(held["encKey"].as_str(), Some(&*first));
    assert_eq!(held["retained"][0]["xwingKey"], seed);
    assert_ne!(held["xwingKey"].as_str().unwrap(), seed);
    let second = held["encKey"].as_str().unwrap().to_owned();
    desk.send("alice/api", "sealed to the second");
    api.holds(2);
    drop((api, desk));

    // The old key is still needed after six days, but not after eight.
    for (days, is_held) in [(6, true), (8, false)] {
        bob.stop();
        alice.stop();
        fixture.relay.stop().unwrap();
        fixture.relay.set_ahead(days * DAY_MS);
        fixture.relay.restart().unwrap();
        later(&mut bob, days);
        later(&mut alice, days);
        alice.connected();
        let found = wait("what becomes of the key", || {
            let found = holders(alice.home(), &first);
            (is_held || found.is_empty()).then_some(found)
        });
        assert_eq!(found, if is_held { vec!["identity.json"] } else { vec![] }, "day {days}");
        assert_eq!(keys(&alice).to_string().contains(&seed), is_held, "day {days}");
    }
    // The second key was rotated on the seventh day, and is now in its own week of retention.
    wait("the scheduled rotation", || (keys(&alice)["encKey"] != *second).then_some(()));
    bob.connected();
    alice.connected();
    let mut desk = bob.agent("desk");
    let mut api = alice.agent_known_to(&bob, "alice/api2@laptop");
    desk.send("alice/api2", "sealed to the third");
    assert_eq!(api.holds(1), ["sealed to the third"]);
    alice.stop();
    for key in [first, seed, spare] {
        assert!(holders(alice.home(), &key).is_empty(), "nor after a stop");
    }
}

#[test]
fn the_task_commands_say_that_a_task_may_run_while_its_executor_cannot_decrypt_the_cancel() {
    let (_fixture, alice, bob) = E2eFixture::alice_and_bob();
    let mut api = bob.agent_known_to(&alice, "bob/api@desk");
    alice.ok(&["task", "send", "bob/api", "count"]);
    api.holds(1);

    alice.ok(&["team", "rekey", "bob@desk", "--yes"]);
    alice.ok(&["task", "cancel", "last"]);
    assert!(alice.run(&["task", "wait"]).stdout.contains("the task may run"));
    assert!(alice.run(&["task", "list"]).stderr.contains("may still be running"));
    assert!(alice.ok(&["task", "cancel", "last"]).contains("may still be running"));
}

#[test]
fn a_new_host_that_missed_entries_does_not_fork_the_roster_with_its_overdue_key() {
    let mut fixture = E2eFixture::new();
    let (mut alice, mut bob) = fixture.two();
    alice.ok(&["team", "role", "bob@desk", "admin"]);
    bob.roster("the role", |team| !team.to_string().contains(r#""role":"member""#));
    bob.stop();
    alice.ok(&["identity", "rotate-enc", "--yes"]);
    let head = alice.json(&["team", "list"])["hash"].clone();
    alice.stop();
    fixture.relay.stop().unwrap();

    later(&mut alice, 10);
    later(&mut bob, 10);
    let hosted = bob.json(&["team", "host", "--yes", "--address", &free_address()]);
    alice.ok(&hosted["command"].as_str().unwrap().split(' ').skip(1).collect::<Vec<_>>());
    bob.roster("the missed entry", |team| team["hash"] == head);

    // After this absence too, the host waits until Alice has connected.
    alice.stop();
    bob.stop();
    later(&mut bob, 18);
    wait("the wait", || bob.json(&["status"])["status"].get("rotationWaitsFor").map(drop));
    later(&mut alice, 18);
    wait("the end of the wait", || {
        (alice.run(&["identity", "rotate-enc", "--yes"]).status == 0).then_some(())
    });
    wait("the postponed rotation", || {
        (bob.json(&["status"])["status"]["rotation"]["retained"] == 1).then_some(())
    });
}
