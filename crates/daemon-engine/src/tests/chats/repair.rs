//! Tests channels whose member lists differ, and what a channel says about its people.
//! Spec: §6.8 "Repair"

use messaging_core::roster::Op;
use serde_json::{Value, json};

use super::{ALICE, ALICE_PAD, BOB, CAROL, CONN, DaemonEngineFixture, found, room, say, texts};
use crate::tests::roster::entry;

const PEOPLE: [(&str, &str); 4] = [("alice", "pc"), ("bob", "pc"), ("carol", "pc"), ("dave", "pc")];

/// Returns a channel of Alice's after she and Bob have changed it at the same time, and everyone has written.
fn crossed(members: &[&str], alices_method: &str) -> DaemonEngineFixture {
    let mut bench = DaemonEngineFixture::connected(&PEOPLE);
    (0..4).for_each(|at| bench.admin(at));
    found(&mut bench, 0, "ops", members);

    bench.take_offline(0);
    bench.call(0, CONN, alices_method, json!({"name": "ops", "persons": ["carol"]})).unwrap();
    bench.call(1, CONN, "channel.invite", json!({"name": "ops", "persons": ["dave"]})).unwrap();
    bench.relay.up = true;
    bench.advance(60_000);
    everyone_writes(&mut bench);
    bench
}

fn everyone_writes(bench: &mut DaemonEngineFixture) {
    for at in 0..4 {
        if !room(bench, at, "channel:ops").is_null() {
            say(bench, at, "channel:ops", "hello").unwrap();
            bench.advance(1_000);
        }
    }
}

fn disputed(bench: &mut DaemonEngineFixture, at: usize) -> Value {
    bench.call(at, CONN, "conv.list", json!({"copies": true})).unwrap()["conversations"][0]["disputed"].clone()
}

/// Repairs the channel, and returns the length of each person's list.
fn repair(
    bench: &mut DaemonEngineFixture,
    at: usize,
    add: &[&str],
    remove: &[&str],
) -> Result<[usize; 4], String> {
    bench.call(at, CONN, "channel.repair", json!({"name": "ops", "add": add, "remove": remove}))?;
    bench.advance(1_000);
    everyone_writes(bench);
    Ok([0, 1, 2, 3]
        .map(|at| room(bench, at, "channel:ops")["persons"].as_array().map_or(0, Vec::len)))
}

#[test]
fn crossed_invitations_are_reported_until_a_repair() {
    let mut bench = crossed(&["bob"], "channel.invite");
    assert_eq!(disputed(&mut bench, 1), json!(["carol", "dave"]));
    assert_eq!(repair(&mut bench, 1, &["carol", "dave"], &[]).unwrap(), [4; 4]);
    assert!((0..4).all(|at| disputed(&mut bench, at).is_null()));
}

#[test]
fn repair_readmits_no_skipped_person_and_only_the_creator_removes() {
    let mut bench = crossed(&["bob", "carol"], "channel.remove");
    assert_eq!(disputed(&mut bench, 3), json!(["carol"]));
    bench.call(3, CONN, "channel.repair", json!({"name": "ops", "add": [], "remove": []})).unwrap();
    assert_eq!(repair(&mut bench, 3, &[], &[]).unwrap(), [3, 3, 0, 4]);
    assert_eq!(repair(&mut bench, 3, &[], &["carol"]).unwrap_err(), "forbidden");
    assert_eq!(repair(&mut bench, 0, &[], &["alice"]).unwrap_err(), "invalid_request");
    assert_eq!(repair(&mut bench, 0, &["nobody"], &[]).unwrap_err(), "not_found");
    assert_eq!(repair(&mut bench, 0, &[], &["carol"]).unwrap(), [3, 3, 0, 3]);
}

#[test]
fn departure_from_the_team_gets_the_same_note_on_each_device() {
    let mut bench = super::bench();
    found(&mut bench, 0, "ops", &["carol"]);
    let removal =
        entry(&bench, &Op::MemberRemove { machine: bench.machine(super::CAROL) }, bench.now.wall);
    bench.append_and_settle(&removal);

    assert_eq!(texts(&mut bench, 0, "channel:ops")[1..], ["carol left the team"]);
    let [first, second] =
        [0, 1].map(|at| super::lines(&mut bench, at, "channel:ops")[1]["id"].take());
    assert_eq!(first, second);
}

#[test]
fn here_notifies_unless_the_channel_is_muted() {
    let mut bench = DaemonEngineFixture::two_with_admin_clients();
    bench.configure(1, |config| {
        config.notify.desktop = true;
        config.notify.muted_channels = vec!["#Random".to_owned()];
    });
    found(&mut bench, 0, "ops", &["bob"]);
    found(&mut bench, 0, "random", &["bob"]);

    for (channel, text, expected) in [
        ("ops", "Lunch, @here?", 1),
        ("ops", "me@here", 0),
        ("random", "@here", 0),
        ("random", "@bob", 1),
    ] {
        bench.daemons[1].notified.clear();
        say(&mut bench, 0, &format!("channel:{channel}"), text).unwrap();
        bench.settle();
        assert_eq!(bench.daemons[1].notified.len(), expected, "{channel}: {text}");
    }
}

#[test]
fn only_a_choice_about_that_person_undoes_a_removal() {
    // Bob posts and repairs before he hears of the removal.
    let mut bench = DaemonEngineFixture::connected(&PEOPLE);
    (0..4).for_each(|at| bench.admin(at));
    found(&mut bench, 0, "ops", &["bob", "carol"]);
    bench.take_offline(1);
    bench.call(0, CONN, "channel.remove", json!({"name": "ops", "persons": ["carol"]})).unwrap();
    repair(&mut bench, 1, &[], &[]).unwrap();
    bench.relay.up = true;
    bench.advance(60_000);
    assert_eq!(room(&mut bench, 0, "channel:ops")["persons"], json!(["alice", "bob"]));
    assert!(disputed(&mut bench, 0).is_null());

    // Dave was never sent the removal, and learns of it from the others' posts.
    let mut bench = crossed(&["bob", "carol"], "channel.remove");
    for at in [0, 3] {
        let list = bench.call(at, CONN, "conv.list", json!({"copies": true})).unwrap();
        assert_eq!(list["conversations"][0]["removed"], json!(["carol"]));
    }
    assert_eq!(repair(&mut bench, 3, &["carol"], &[]).unwrap()[..2], [4, 4]);
}

#[test]
fn a_name_means_one_channel() {
    let mut bench = super::bench();
    found(&mut bench, CAROL, "dev", &["alice"]);
    found(&mut bench, BOB, "dev", &["alice"]);
    for room in ["channel:dev", "channel:dev-2"] {
        assert_eq!(say(&mut bench, ALICE, room, "hi").unwrap_err(), "invalid_state");
    }

    bench.call(ALICE, CONN, "channel.rename", json!({"name": "dev-2", "to": "dev"})).unwrap_err();
    bench.call(ALICE, CONN, "channel.rename", json!({"name": "dev-2", "to": "bobs"})).unwrap();
    say(&mut bench, ALICE, "channel:dev", "hi").unwrap();
    assert_eq!(texts(&mut bench, CAROL, "channel:dev")[1], "hi");
    assert_eq!(say(&mut bench, ALICE_PAD, "channel:dev", "hi").unwrap_err(), "invalid_state");

    for at in [ALICE, CAROL] {
        bench.call(at, CONN, "channel.leave", json!({"name": "dev"})).unwrap();
    }
    found(&mut bench, CAROL, "dev", &["alice"]);
    assert_eq!(say(&mut bench, ALICE, "channel:dev", "hi").unwrap_err(), "not_found");
}
