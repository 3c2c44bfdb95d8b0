//! Tests a device that lost its database or its membership, and a known name that reappears with
//! different keys.
//! Spec: §8.9, §6.9, §3

use std::fs;

use serde_json::{Value, json};

use crate::harness::{E2eDevice, E2eFixture, OutputExt as _, failure, wait};

/// Restarts a device with only `identity.json` and a `config.json` modified by `edit`.
fn lose_database(machine: &mut E2eDevice, edit: impl FnOnce(&mut Value)) {
    machine.stop();
    fs::remove_file(machine.home().join("messaging.db")).unwrap();
    let file = machine.home().join("config.json");
    let mut config = serde_json::from_slice(&fs::read(&file).unwrap()).unwrap();
    edit(&mut config);
    fs::write(file, config.to_string()).unwrap();
    machine.start();
}

fn device(machine: &E2eDevice) -> Value {
    machine.json(&["status"])["status"]["identity"]["device"].clone()
}

fn wait_for_output(machine: &E2eDevice, command: &[&str], words: &str) {
    wait(words, || machine.run(command).stdout.contains(words).then_some(()));
}

/// A guard that stops a home's daemon on drop, for daemons that a command started.
struct RestartedDaemonGuard<'a>(&'a E2eDevice);

impl Drop for RestartedDaemonGuard<'_> {
    fn drop(&mut self) {
        self.0.run(&["daemon", "stop"]);
    }
}

#[test]
fn keys_and_settings_alone_recover_an_admin_and_nothing_overwrites_them() {
    let mut fixture = E2eFixture::new();
    let (mut alice, bob) = fixture.two();
    let ticket = alice.ok(&["team", "invite", "carol"]);
    let keys = |machine: &E2eDevice| fs::read(machine.home().join("identity.json")).unwrap();
    let before = keys(&alice);
    let url = fixture.relay.url();
    fixture.relay.stop().unwrap();
    lose_database(&mut alice, |_| {});
    let status = alice.ok(&["status"]);
    assert!(status.contains("its database is missing") && !status.contains("init"), "{status}");
    let create = ["team", "create", "--relay", &url, "--name", "new", "--person", "alice"];
    assert_eq!(alice.fails(&create), failure(1, "invalid_state"));
    assert_eq!(alice.join(&ticket, "laptop").failure(), failure(1, "invalid_state"));

    fixture.relay.restart().unwrap();
    alice.connected();
    assert_eq!(keys(&alice), before);
    wait_for_output(&alice, &["notices"], "recovered from the relay");
    alice.ok(&["team", "invite", "dave"]);
    bob.connected();
    bob.ok(&["send", "alice", "welcome back"]);
    wait_for_output(&alice, &["chat", "bob"], "welcome back");
}

#[test]
fn settings_from_before_the_team_id_say_how_to_add_it() {
    let (_fixture, mut alice, bob) = E2eFixture::alice_and_bob();
    let before = device(&alice);
    lose_database(&mut alice, |config| drop(config.as_object_mut().unwrap().remove("teamId")));
    wait_for_output(&alice, &["status"], "config set teamId");
    let team = bob.json(&["status"])["status"]["team"]["id"].as_str().unwrap().to_owned();
    alice.stop();
    alice.ok(&["config", "set", "teamId", "--", &team]);
    alice.start_connected();
    assert_eq!(device(&alice), before);
}

#[test]
fn keys_without_settings_are_used_again() {
    let (fixture, mut alice, mut bob) = E2eFixture::alice_and_bob();
    let before = [device(&alice), device(&bob)];
    lose_database(&mut bob, |config| *config = json!({}));
    assert_eq!(bob.join(&alice.ok(&["team", "invite", "bob", "--yes"]), "other").status, 0);
    lose_database(&mut alice, |config| *config = json!({}));
    alice.ok(&[
        "team",
        "create",
        "--relay",
        &fixture.relay.url(),
        "--name",
        "new",
        "--person",
        "alice",
    ]);
    assert_eq!([device(&alice), device(&bob)], before);
}

#[test]
fn a_device_that_was_removed_while_offline_is_told_and_can_join_again() {
    let (_fixture, alice, mut bob) = E2eFixture::alice_and_bob();
    bob.stop();
    alice.ok(&["team", "remove", "bob@desk", "--yes"]);
    bob.start();
    wait_for_output(&bob, &["status"], "messaging team leave");
    wait_for_output(&bob, &["doctor"], "probably removed");
    for to in ["alice", "alice/api@laptop"] {
        assert_eq!(bob.fails(&["send", to, "hello"]), failure(4, "not_member"), "{to}");
    }
    let _restarted = RestartedDaemonGuard(&bob);
    bob.ok(&["team", "leave", "--yes"]);
    assert!(bob.home().join("archive/1/identity.json").exists());
    assert_eq!(bob.join(&alice.ok(&["team", "invite", "bob"]), "desk").status, 0);
    bob.connected();
}

#[test]
fn new_keys_under_an_old_name_inherit_no_trust_and_no_reply() {
    let (fixture, alice, bob) = E2eFixture::alice_and_bob();
    let carol = fixture.guest(&alice, "carol", "pc");
    bob.roster("carol", |team| team["members"].as_array().unwrap().len() == 3);
    bob.ok(&["grant", "trust", "carol", "--yes"]);
    let mut web = bob.agent("web");
    let first = carol.agent("api").send("bob/web@desk", "first");
    web.holds(1);
    web.try_call("item.read", json!({"id": first})).unwrap();

    alice.ok(&["team", "remove", "carol@pc", "--yes"]);
    let other = fixture.stranger(&alice, "carol", "new");
    wait_for_output(&bob, &["notices"], "permissions that you gave them have lapsed");
    wait_for_output(&bob, &["notices"], "with new keys");
    wait_for_output(&bob, &["grant", "review"], "carol");
    let mut namesake = other.agent("api");
    namesake.send_until("bob/web@desk", "second", "held");

    let reply = json!({"to": "carol/api", "replyTo": first, "parts": [{"text": "secret"}]});
    assert_eq!(web.try_call("msg.send", reply).unwrap_err().code, "no_recipients");
}

#[test]
fn the_only_admin_is_warned_until_there_is_another() {
    let (_fixture, alice, _bob) = E2eFixture::alice_and_bob();
    let is_warned = |command: &[&str]| {
        let ran = alice.run(command);
        (ran.stdout + &ran.stderr).contains("messaging team role")
    };
    let commands: [&[&str]; 3] = [&["status"], &["doctor"], &["team", "list"]];
    assert_eq!(commands.map(is_warned), [true; 3]);
    alice.ok(&["team", "role", "bob@desk", "admin"]);
    assert_eq!(commands.map(is_warned), [false; 3]);
}

#[test]
fn no_second_daemon_starts_where_the_sockets_are_hidden() {
    let fixture = E2eFixture::new();
    let alice = fixture.machine("alice");
    fs::rename(alice.home().join("run"), fixture.path().join("hidden")).unwrap();
    let _restarted = RestartedDaemonGuard(&alice);
    let ran = alice.run(&["daemon", "start", "--wait", "1"]);
    assert!(
        ran.status == 1 && ran.stderr.contains("another daemon owns this messaging folder"),
        "{ran:?}"
    );
}
