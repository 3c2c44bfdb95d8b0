//! Tests channels whose member lists differ, and what a channel says about its people.
//! Spec: §6.8 "Repair"

use messaging_core::roster::Op;
use serde_json::{Value, json};

use super::{ALICE, ALICE_PAD, BOB, CAROL, CONN, DaemonEngineFixture, found, room, say, texts};
use crate::tests::roster::entry;

const PEOPLE: [(&str, &str); 4] = [("alice", "pc"), ("bob", "pc"), ("carol", "pc"), ("dave", "pc")];

/// Returns a channel of Alice's after she and Bob have changed it at the same time, and everyone has written.
fn crossed(members: &[&str], alices_method: &str) -> DaemonEngineFixture {
    let mut engines = DaemonEngineFixture::connected(&PEOPLE);
    for at in 0..4 {
        engines.admin(at);
    }
    found(&mut engines, 0, "ops", members);

    engines.take_offline(0);
    engines.call(0, CONN, alices_method, json!({"name": "ops", "persons": ["carol"]})).unwrap();
    engines.call(1, CONN, "channel.invite", json!({"name": "ops", "persons": ["dave"]})).unwrap();
    engines.relay.up = true;
    engines.advance(60_000);
    everyone_writes(&mut engines);
    engines
}

fn everyone_writes(engines: &mut DaemonEngineFixture) {
    for at in 0..4 {
        if room(engines, at, "channel:ops")["persons"].get(0).is_some() {
            say(engines, at, "channel:ops", "hello").unwrap();
            engines.advance(1_000);
        }
    }
}

fn disputed(engines: &mut DaemonEngineFixture, at: usize) -> Value {
    engines.call(at, CONN, "conv.list", json!({"copies": true})).unwrap()["conversations"][0]["disputed"].clone()
}

/// Repairs the channel, and returns the length of each person's list.
fn repair(
    engines: &mut DaemonEngineFixture,
    at: usize,
    add: &[&str],
    remove: &[&str],
) -> Result<[usize; 4], String> {
    engines.call(
        at,
        CONN,
        "channel.repair",
        json!({"name": "ops", "add": add, "remove": remove}),
    )?;
    engines.advance(1_000);
    everyone_writes(engines);
    Ok([0, 1, 2, 3]
        .map(|at| room(engines, at, "channel:ops")["persons"].as_array().map_or(0, Vec::len)))
}

#[test]
fn crossed_invitations_are_reported_until_a_repair() {
    let mut engines = crossed(&["bob"], "channel.invite");
    assert_eq!(disputed(&mut engines, 1), json!(["carol", "dave"]));
    assert_eq!(repair(&mut engines, 1, &["carol", "dave"], &[]).unwrap(), [4; 4]);
    assert!((0..4).all(|at| disputed(&mut engines, at).is_null()));
}

#[test]
fn repair_readmits_no_skipped_person_and_only_the_creator_removes() {
    let mut engines = crossed(&["bob", "carol"], "channel.remove");
    assert_eq!(disputed(&mut engines, 3), json!(["carol"]));
    engines
        .call(3, CONN, "channel.repair", json!({"name": "ops", "add": [], "remove": []}))
        .unwrap();
    assert_eq!(repair(&mut engines, 3, &[], &[]).unwrap(), [3, 3, 0, 4]);
    assert_eq!(repair(&mut engines, 3, &[], &["carol"]).unwrap_err(), "forbidden");
    assert_eq!(repair(&mut engines, 0, &[], &["alice"]).unwrap_err(), "invalid_request");
    assert_eq!(repair(&mut engines, 0, &["nobody"], &[]).unwrap_err(), "not_found");
    assert_eq!(repair(&mut engines, 0, &[], &["carol"]).unwrap(), [3, 3, 0, 3]);
}

#[test]
fn departure_from_the_team_gets_the_same_note_on_each_device() {
    let mut engines = super::engines();
    found(&mut engines, 0, "ops", &["carol"]);
    let removal = entry(
        &engines,
        &Op::MemberRemove { machine: engines.machine(super::CAROL) },
        engines.now.wall,
    );
    engines.append_and_settle(&removal);

    assert_eq!(texts(&mut engines, 0, "channel:ops")[1..], ["carol left the team"]);
    let [first, second] =
        [0, 1].map(|at| super::lines(&mut engines, at, "channel:ops")[1]["id"].take());
    assert_eq!(first, second);
}

#[test]
fn here_notifies_unless_the_channel_is_muted() {
    let mut engines = DaemonEngineFixture::two_with_admin_clients();
    engines.configure(1, |config| {
        config.notify.desktop = true;
        config.notify.muted_channels = vec!["#Random".to_owned()];
    });
    found(&mut engines, 0, "ops", &["bob"]);
    found(&mut engines, 0, "random", &["bob"]);

    for (channel, text, expected) in [
        ("ops", "Lunch, @here?", 1),
        ("ops", "me@here", 0),
        ("random", "@here", 0),
        ("random", "@bob", 1),
    ] {
        engines.daemons[1].notified.clear();
        say(&mut engines, 0, &format!("channel:{channel}"), text).unwrap();
        engines.settle();
        assert_eq!(engines.daemons[1].notified.len(), expected, "{channel}: {text}");
    }
}

#[test]
fn only_a_choice_about_that_person_undoes_a_removal() {
    // Bob posts and repairs before he hears of the removal.
    let mut engines = DaemonEngineFixture::connected(&PEOPLE);
    for at in 0..4 {
        engines.admin(at);
    }
    found(&mut engines, 0, "ops", &["bob", "carol"]);
    engines.take_offline(1);
    engines.call(0, CONN, "channel.remove", json!({"name": "ops", "persons": ["carol"]})).unwrap();
    repair(&mut engines, 1, &[], &[]).unwrap();
    engines.relay.up = true;
    engines.advance(60_000);
    assert_eq!(room(&mut engines, 0, "channel:ops")["persons"], json!(["alice", "bob"]));
    assert!(disputed(&mut engines, 0).is_null());

    // Dave was never sent the removal, and learns of it from the others' posts.
    let mut engines = crossed(&["bob", "carol"], "channel.remove");
    for at in [0, 3] {
        let list = engines.call(at, CONN, "conv.list", json!({"copies": true})).unwrap();
        assert_eq!(list["conversations"][0]["removed"], json!(["carol"]));
    }
    assert_eq!(repair(&mut engines, 3, &["carol"], &[]).unwrap()[..2], [4, 4]);
}

#[test]
fn a_name_means_one_channel() {
    let mut engines = super::engines();
    found(&mut engines, CAROL, "dev", &["alice"]);
    found(&mut engines, BOB, "dev", &["alice"]);
    for room in ["channel:dev", "channel:dev-2"] {
        assert_eq!(say(&mut engines, ALICE, room, "hi").unwrap_err(), "invalid_state");
    }

    engines.call(ALICE, CONN, "channel.rename", json!({"name": "dev-2", "to": "dev"})).unwrap_err();
    engines.call(ALICE, CONN, "channel.rename", json!({"name": "dev-2", "to": "bobs"})).unwrap();
    say(&mut engines, ALICE, "channel:dev", "hi").unwrap();
    assert_eq!(texts(&mut engines, CAROL, "channel:dev")[1], "hi");
    assert_eq!(say(&mut engines, ALICE_PAD, "channel:dev", "hi").unwrap_err(), "invalid_state");

    for at in [ALICE, CAROL] {
        engines.call(at, CONN, "channel.leave", json!({"name": "dev"})).unwrap();
    }
    found(&mut engines, CAROL, "dev", &["alice"]);
    assert_eq!(say(&mut engines, ALICE, "channel:dev", "hi").unwrap_err(), "not_found");
}
