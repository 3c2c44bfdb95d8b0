//! Tests of epochs: when they are made, what they commit, and who is notified.
//! Spec: §15.10

use super::*;
use crate::events::InternalErrorSite;

#[test]
fn a_new_directory_has_an_epoch_at_once_and_then_a_heartbeat() {
    let mut rig = RelayEngineFixture::directory();
    assert_eq!(rig.size(), 1);
    rig.pass(599_999);
    assert_eq!(rig.size(), 1);
    rig.pass(1);
    assert_eq!(rig.size(), 2, "every ten minutes without a change");
    rig.bind("alice", 1);
    assert_eq!(rig.size(), 2, "at most one in five seconds");
    rig.pass(4_999);
    assert_eq!(rig.size(), 2);
    rig.pass(1);
    assert_eq!(rig.size(), 3);
    rig.pass(10_000);
    rig.bind("bob", 2);
    rig.pass(0);
    assert_eq!(rig.size(), 4, "the last one is long ago");
}

#[test]
fn epoch_commits_pending_changes_and_a_client_verifies_them() {
    let (mut rig, alice) = RelayEngineFixture::directory_with_alice();
    let mut reader = VerifyingTestReader::at_head(&mut rig, alice);
    assert_eq!(devices_of(&reader.look_up(&mut rig, "alice")), [], "it waits for the next epoch");
    assert!(rig.publish(alice, "alice", 1, 1)[0]["t"] == "dir.ok");
    rig.epoch();
    reader.adopt(&mut rig);
    assert_eq!(devices_of(&reader.look_up(&mut rig, "alice")), [device(1)]);
    for (number, seq) in [(2, 2), (3, 3)] {
        rig.bind("alice", number);
        assert!(rig.publish(alice, "alice", 1, seq)[0]["t"] == "dir.ok");
        rig.epoch();
        reader.adopt(&mut rig);
        let PersonState::Live(held) = reader.look_up(&mut rig, "alice") else { panic!("live") };
        assert_eq!(held.keys[&device(1)].seq, KeysSeq(seq));
    }
    rig.unbind(alice, "alice", 2, 1);
    rig.epoch();
    reader.adopt(&mut rig);
    assert_eq!(devices_of(&reader.look_up(&mut rig, "alice")), sorted(&[1, 3]));
    let mut fresh = VerifyingTestReader::new(&rig, alice);
    fresh.adopt(&mut rig);
    assert_eq!(fresh.look_up(&mut rig, "alice"), reader.persons[&person("alice")]);
}

#[test]
fn change_arriving_during_an_epoch_waits_for_the_next() {
    let (mut rig, alice) = RelayEngineFixture::directory_with_alice();
    rig.publish(alice, "alice", 1, 1);
    rig.outside().held = Some(vec![]);
    rig.epoch();
    rig.bind("alice", 2);
    rig.publish(alice, "alice", 1, 2);
    rig.release();
    let mut reader = VerifyingTestReader::new(&rig, alice);
    assert_eq!(reader.adopt(&mut rig).size.get(), 2);
    let PersonState::Live(held) = reader.look_up(&mut rig, "alice") else { panic!("live") };
    assert_eq!((held.log.entries().len(), held.keys[&device(1)].seq), (1, KeysSeq(1)));
    rig.epoch();
    assert_eq!(reader.adopt(&mut rig).size.get(), 3);
    let PersonState::Live(held) = reader.look_up(&mut rig, "alice") else { panic!("live") };
    assert_eq!((held.log.entries().len(), held.keys[&device(1)].seq), (2, KeysSeq(2)));
}

#[test]
fn a_head_is_served_when_its_line_is_on_disk() {
    let (mut rig, alice) = RelayEngineFixture::directory_with_alice();
    let ask = json!({"t": "dir.sth", "req": "s"});
    rig.outside().held = Some(vec![]);
    rig.epoch();
    let held = rig.outside().held.take().unwrap();
    rig.outside().held = Some(vec![]);
    for job in held {
        let answer = rig.outside().run(job);
        rig.turn(vec![RelayInput::Answer(answer)]);
    }
    assert_eq!(rig.size(), 2, "it is stored");
    assert_eq!(rig.ask(alice, &ask)[0]["sth"]["size"], 1, "and not served");
    rig.release();
    assert_eq!(rig.ask(alice, &ask)[0]["sth"]["size"], 2);
    assert_eq!(rig.outside().witness.len(), 2);

    rig.outside().witness_fails = true;
    rig.bind_and_publish("alice", 2);
    assert_eq!(rig.ask(alice, &ask)[0]["sth"]["size"], 3, "the store is the record");
    let failed = |event: &RelayLogEvent| {
        matches!(event, RelayLogEvent::Internal { place: InternalErrorSite::Witness, .. })
    };
    assert!(rig.logs.iter().any(failed));
    rig.outside().witness_fails = false;
    rig.bind_and_publish("alice", 3);
    let sizes: Vec<u64> = rig.outside().witness.iter().map(|line| line.size.get()).collect();
    assert_eq!(sizes, [1, 2, 3, 4], "the next epoch makes up for it");
}

#[test]
fn entries_that_no_epoch_can_witness_in_time_are_dropped_and_asked_again() {
    let (mut rig, alice) = RelayEngineFixture::directory_with_alice();
    rig.epoch();
    rig.bind("alice", 2);
    rig.unbind(alice, "alice", 1, 1);
    // The database is full, so no epoch is made for longer than a token's lifetime.
    rig.relay.set_faults(FaultPlan::always(StoreError::Full));
    rig.pass(60_000);
    assert_eq!(rig.size(), 2);
    rig.now.wall = rig.now.wall.plus(1_300_000);
    rig.now.mono = rig.now.mono.plus(1_300_000);
    let mut rig = rig.again();
    let two = rig.enter("alice", 2);
    rig.pass(10_000);
    assert_eq!(rig.look(two), [ObservedConnEvent::Closed(4003)], "its binding is gone");
    let dropped = RelayLogEvent::TailDropped { person: person("alice"), seq: 1 };
    assert!(rig.logs.contains(&dropped), "{:?}", rig.logs);
    let conn = rig.say_hello("alice", 1);
    closed(&rig.look(conn), "unknown_device", 4001);
    let two = rig.join("alice", 2);
    rig.epoch();
    let mut reader = VerifyingTestReader::at_head(&mut rig, two);
    assert_eq!(devices_of(&reader.look_up(&mut rig, "alice")), sorted(&[1, 2]), "as its log says");
}

#[test]
fn state_derived_from_dropped_entries_is_removed_with_them() {
    let mut rig = RelayEngineFixture::directory();
    let bob = rig.join("bob", 2);
    rig.epoch();

    let dave = rig.join("dave", 5);
    let mail = rig.seal_mail(("bob", 2), ("dave", 5));
    assert_eq!(rig.ask(bob, &send(&mail)), [acked(&mail)]);
    let here = rig.here("dave", 5, 1);
    rig.say(dave, &json!({"t": "presence", "env": here}));

    let of_dave = |rig: &RelayEngineFixture| {
        let person = person("dave");
        let rows = ["dir_persons", "dir_terms", "presence"].map(|table| {
            rig.count(&format!("SELECT COUNT(*) FROM {table} WHERE person = '{person}'"))
        });
        (rows.map(|rows| rows > 0), rig.queued())
    };
    assert_eq!(of_dave(&rig), ([true; 3], 1));

    rig.relay.set_faults(FaultPlan::always(StoreError::Full));
    rig.pass(60_000);
    rig.now = Now { wall: rig.now.wall.plus(1_300_000), mono: rig.now.mono.plus(1_300_000) };
    let mut rig = rig.again();

    // A full disk must not cause retries in a tight loop.
    rig.relay.set_faults(FaultPlan::always(StoreError::Full));
    rig.now.mono = rig.now.mono.plus(5_000);
    for _ in 0..3 {
        rig.turn(vec![RelayInput::Tick]);
    }
    assert!(rig.relay.deadline().is_some_and(|at| at > rig.now.mono));

    rig.relay.set_faults(FaultPlan::none());
    rig.pass(70_000);
    assert_eq!(of_dave(&rig), ([false; 3], 0), "as if he had never been there");
    rig.join("dave", 5);
}

#[test]
fn while_the_clocks_disagree_only_removals_are_taken_and_a_dropped_one_ends_its_device() {
    const HOURS_MS: u64 = 7_200_000;
    let (mut rig, one, two) = RelayEngineFixture::directory_with_two_devices();
    rig.epoch();
    // The monotonic clock stopped, which the relay cannot detect.
    rig.now.wall = rig.now.wall.plus(HOURS_MS);
    rig.pass(600_000);
    let conn = rig.open_and_skip_challenge();
    let frame = json!({"t": "dir.bind", "req": "b", "entry": rig.bind_entry("carol", 3)});
    nacked(&rig.ask(conn, &frame), &json!("b"), "internal");
    assert_eq!(rig.unbind(one, "alice", 2, 1)[0]["t"], "dir.ok");
    rig.look(two);
    rig.pass(1_300_000);
    assert!(rig.look(two).is_empty());
    rig.now.mono = rig.now.mono.plus(HOURS_MS);
    rig.pass(70_000);
    assert_eq!(rig.look(two), [ObservedConnEvent::Closed(4003)], "no epoch will tell it");
    let attest = LogOp::Attest { label: None, kind: None };
    let entry = rig.entry("alice", &attest, 1, rig.token("alice", 1), 1);
    rig.ask(one, &json!({"t": "dir.append", "req": "a", "entry": entry}));
    rig.epoch();
    assert!(rig.look(two).is_empty());
}

#[test]
fn no_head_is_signed_while_the_clock_leaps() {
    let mut rig = RelayEngineFixture::directory();
    rig.now.wall = rig.now.wall.plus(3_700_000);
    rig.pass(700_000);
    assert_eq!(rig.size(), 1);
    assert!(rig.logs.iter().any(|event| matches!(event, RelayLogEvent::ClockLeapt { .. })));
    rig.now.wall = Ms(rig.now.wall.0 - 3_700_000);
    rig.pass(60_000);
    assert_eq!(rig.size(), 2, "it is right again");
    rig.now.wall = Ms(rig.now.wall.0 - 1_000_000);
    rig.pass(600_000);
    let times = rig
        .relay
        .view()
        .rows("SELECT ts FROM dir_epochs ORDER BY epoch", (), |row| row.get::<_, i64>(0));
    assert!(times.unwrap().is_sorted(), "time never goes back");
}
