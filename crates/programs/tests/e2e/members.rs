//! Tests team membership: removals, roles, and what happens to an admin's open invites.
//! Spec: §4, §7 "Removal"

use serde_json::{Value, json};

use crate::harness::{E2eDevice, E2eFixture, OutputExt as _, failure, wait};

fn members(list: &Value) -> Vec<String> {
    let name = |m: &Value| format!("{}@{} {}", m["person"], m["label"], m["role"]).replace('"', "");
    let mut names: Vec<_> = list["members"].as_array().unwrap().iter().map(name).collect();
    names.sort();
    names
}

fn has(list: &Value, names: &[&str]) -> bool {
    members(list) == names
}

fn invites(list: &Value) -> usize {
    list["invites"].as_array().unwrap().len()
}

fn binding(machine: &E2eDevice) -> Value {
    machine.json(&["device", "status"])["binding"].clone()
}

#[test]
fn a_member_that_is_online_is_removed() {
    let (fixture, alice, bob) = E2eFixture::alice_and_bob();
    let carol = fixture.guest(&alice, "carol", "pc");
    let mut api = bob.agent("api");
    let mut reader = carol.agent("reader");
    let mut writer = alice.agent("writer");
    writer.send("bob/api@desk", "before");
    assert_eq!(api.holds(1), ["before"]);
    carol.knows("bob/api@desk");
    let listed = || {
        let found = carol.call("contacts.list", json!({}));
        found["entries"].as_array().unwrap().iter().any(|entry| entry["person"] == "bob")
    };
    assert!(listed());

    // Removal requires confirmation.
    assert_eq!(alice.fails(&["team", "remove", "bob@desk"]), failure(2, "invalid_request"));
    assert_eq!(bob.fails(&["team", "remove", "carol@pc", "--yes"]), failure(5, "forbidden"));
    alice.ok(&["team", "remove", "bob@desk", "--yes"]);

    wait("bob's own view", || (binding(&bob) == "removed").then_some(()));
    assert_eq!(bob.fails(&["send", "alice/writer@laptop", "x"]), failure(4, "not_member"));
    assert_eq!(api.texts(), ["before"], "what it had, it keeps");
    assert_eq!(bob.json(&["status"])["health"]["relay"], "offline");
    carol.roster("the removal", |list| has(list, &["alice@laptop admin", "carol@pc member"]));
    for machine in [&alice, &carol] {
        assert_eq!(machine.fails(&["send", "bob/api@desk", "x"]), failure(6, "no_recipients"));
    }
    assert!(reader.texts().is_empty() && !listed());
    // A removal is permanent. This home cannot rejoin, so a new invite needs a new device.
    let ticket = alice.ok(&["team", "invite", "bob"]);
    assert_eq!(bob.join(&ticket, "desk").failure(), failure(1, "invalid_state"));
    let again = fixture.machine("bob-again");
    assert_eq!(again.join(&ticket, "desk").status, 0, "the label is free again");
}

#[test]
fn a_member_that_is_offline_is_removed() {
    let (fixture, alice, mut bob) = E2eFixture::alice_and_bob();
    let carol = fixture.guest(&alice, "carol", "pc");
    let mut reader = carol.agent("reader");
    bob.agent("api");
    bob.knows("carol/reader@pc");
    bob.stop();
    let mut writer = alice.agent("writer");
    writer.send_until("bob/api@desk", "queued for a machine that never comes back", "relayed");
    alice.ok(&["team", "remove", "bob@desk", "--yes"]);
    carol.roster("the removal", |list| has(list, &["alice@laptop admin", "carol@pc member"]));

    // The relay's refusal does not prove a removal. The device keeps its membership, but refuses
    // outgoing mail, which it could not send.
    bob.start();
    let words = wait("the relay's refusal", || {
        let status = bob.json(&["status"]);
        status["status"]["relay"]["lastError"].as_str().map(ToOwned::to_owned)
    });
    assert_eq!(words, "the relay does not recognize this device as a member");
    assert_eq!(binding(&bob), "bound");
    assert_eq!(bob.fails(&["send", "carol/reader@pc", "from outside"]), failure(4, "not_member"));
    assert!(bob.agent("api").texts().is_empty(), "its queue is gone");
    writer.send("carol/reader@pc", "from inside");
    assert_eq!(reader.holds(1), ["from inside"]);
}

#[test]
fn a_member_leaves_by_itself() {
    let (_fixture, alice, bob) = E2eFixture::alice_and_bob();
    bob.ok(&["team", "leave", "--yes"]);
    assert_eq!(binding(&bob), "removed");
    alice.roster("the departure", |list| has(list, &["alice@laptop admin"]));
    assert_eq!(bob.fails(&["send", "alice/cli@laptop", "x"]), failure(4, "not_member"));
}

#[test]
fn roles_change_and_the_last_admin_stays() {
    let (fixture, alice, bob) = E2eFixture::alice_and_bob();
    let last = failure(5, "forbidden");
    assert_eq!(alice.fails(&["team", "role", "alice@laptop", "member"]), last);
    assert_eq!(alice.fails(&["team", "remove", "alice@laptop", "--yes"]), last);
    assert_eq!(alice.fails(&["team", "leave", "--yes"]), last);
    assert_eq!(bob.fails(&["team", "invite", "carol"]), failure(5, "forbidden"));
    assert_eq!(bob.fails(&["team", "role", "bob@desk", "admin"]), failure(5, "forbidden"));

    alice.ok(&["team", "role", "bob@desk", "admin"]);
    bob.roster("the promotion", |list| has(list, &["alice@laptop admin", "bob@desk admin"]));
    fixture.guest(&bob, "carol", "pc");
    alice.ok(&["team", "role", "alice@laptop", "member"]);
    let now = ["alice@laptop member", "bob@desk admin", "carol@pc member"];
    bob.roster("the demotion", |list| has(list, &now));
    assert_eq!(alice.fails(&["team", "invite", "dave"]), failure(5, "forbidden"));
    assert_eq!(bob.fails(&["team", "leave", "--yes"]), last);
    alice.ok(&["team", "leave", "--yes"]);
    bob.roster("the departure", |list| has(list, &now[1..]));
}

/// Checks that demoting or removing an admin revokes that device's open invites and no others.
fn assert_revokes_invites(act: &[&str], is_killed: bool) {
    let (fixture, mut alice, bob) = E2eFixture::alice_and_bob();
    alice.ok(&["team", "role", "bob@desk", "admin"]);
    bob.roster("the promotion", |list| has(list, &["alice@laptop admin", "bob@desk admin"]));
    let his = bob.ok(&["team", "invite", "carol"]);
    let hers = alice.ok(&["team", "invite", "dave"]);
    alice.roster("both invites", |list| invites(list) == 2);
    alice.ok(act);
    if is_killed {
        // The pending revocations must survive a crash.
        alice.kill();
        alice.start_connected();
    }
    let left = alice.roster("the revocation", |list| invites(list) == 1);
    assert_eq!(left["invites"][0]["person"], "dave");
    let carol = fixture.machine("carol");
    assert_eq!(carol.join(&his, "pc").failure(), failure(5, "invite_invalid"));
    let dave = fixture.machine("dave");
    assert_eq!(dave.join(&hers, "pc").status, 0);
}

#[test]
fn a_demoted_admins_open_invites_are_revoked() {
    assert_revokes_invites(&["team", "role", "bob@desk", "member"], false);
}

#[test]
fn a_removed_admins_open_invites_are_revoked() {
    assert_revokes_invites(&["team", "remove", "bob@desk", "--yes"], false);
}

#[test]
fn a_machine_that_dies_after_a_removal_still_revokes() {
    assert_revokes_invites(&["team", "remove", "bob@desk", "--yes"], true);
    assert_revokes_invites(&["team", "role", "bob@desk", "member"], true);
}
