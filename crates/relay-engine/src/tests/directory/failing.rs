//! Writes and commits that fail, and crashes between any two steps: nothing is lost, and nothing committed twice.
//! Spec: §15.10

use super::*;

const FAULT_MODES: [StoreFaultMode; 3] =
    [StoreFaultMode::Lost, StoreFaultMode::AppliedButReportedLost, StoreFaultMode::EndsTransaction];

/// Checks that every acknowledged change is present, and that a client with the earlier head
/// accepts the later one.
fn check(
    mut rig: RelayEngineFixture,
    known: &mut VerifyingTestReader,
    expected: &[u8],
    what: &str,
) -> RelayEngineFixture {
    rig.relay.set_faults(FaultPlan::none());
    rig.pass(130_000);
    let conn = rig.enter("alice", 1);
    known.conn = conn;
    known.adopt(&mut rig);
    assert_eq!(devices_of(&known.look_up(&mut rig, "alice")), sorted(expected), "{what}");
    let mut fresh = VerifyingTestReader::new(&rig, conn);
    fresh.adopt(&mut rig);
    assert_eq!(devices_of(&fresh.look_up(&mut rig, "alice")), sorted(expected), "{what}");
    let sizes: Vec<u64> = rig.outside().witness.iter().map(|line| line.size.get()).collect();
    assert_eq!(sizes, (1..=rig.size()).collect::<Vec<_>>(), "{what}");
    rig
}

fn with_alice() -> (RelayEngineFixture, VerifyingTestReader, ConnId) {
    let (mut rig, alice) = RelayEngineFixture::directory_with_alice();
    rig.publish(alice, "alice", 1, 1);
    rig.epoch();
    let mut reader = VerifyingTestReader::at_head(&mut rig, alice);
    reader.look_up(&mut rig, "alice");
    (rig, reader, alice)
}

#[test]
fn device_returning_after_days_is_admitted_while_the_disk_is_full() {
    const DAYS_MS: u64 = 3 * 86_400_000;
    let (mut rig, _, alice) = with_alice();
    rig.turn(vec![RelayInput::Closed { conn: alice }]);
    rig.now = Now { wall: rig.now.wall.plus(DAYS_MS), mono: rig.now.mono.plus(DAYS_MS) };
    let back = rig.now.wall.as_i64();
    rig.relay.set_faults(FaultPlan::always(StoreError::Full));
    rig.enter("alice", 1);
    let here = format!("SELECT COUNT(*) FROM dir_persons WHERE active_at >= {back}");
    assert_eq!(rig.count(&here), 0);
    rig.relay.set_faults(FaultPlan::none());
    rig.pass(130_000);
    assert_eq!(rig.count(&here), 1, "it is remembered when there is room");
}

#[test]
fn last_active_time_is_recorded_despite_a_failed_write() {
    const DAYS_MS: u64 = 3 * 86_400_000;
    for (step, how) in (0..8).flat_map(|step| FAULT_MODES.map(|how| (step, how))) {
        let (mut rig, _, alice) = with_alice();
        let bob = rig.join("bob", 2);
        rig.epoch();
        rig.turn(vec![RelayInput::Closed { conn: alice }, RelayInput::Closed { conn: bob }]);
        rig.now = Now { wall: rig.now.wall.plus(DAYS_MS), mono: rig.now.mono.plus(DAYS_MS) };
        let back = rig.now.wall.as_i64();
        for (account, number) in [("alice", 1), ("bob", 2)] {
            let conn = rig.enter(account, number);
            rig.turn(vec![RelayInput::Closed { conn }]);
        }
        rig.relay.set_faults(FaultPlan::nth(step, how, StoreError::Full));
        rig.pass(130_000);
        let here = format!("SELECT COUNT(*) FROM dir_persons WHERE active_at >= {back}");
        assert_eq!(rig.count(&here), 2, "{step} {how:?}");
    }
}

#[test]
fn frames_queued_behind_an_unstorable_binding_are_still_served() {
    let mut rig = RelayEngineFixture::directory();
    rig.outside().issuer = Issuer::new([71; 32], "k2");
    rig.outside().held = Some(vec![]);
    rig.now.mono = rig.now.mono.plus(60_000);
    let conn = rig.open_and_skip_challenge();
    let frame = json!({"t": "dir.bind", "req": "b", "entry": rig.bind_entry("alice", 1)});
    rig.say_all(&[(conn, frame), (conn, json!({"t": "ping"})), (conn, json!({"t": "ping"}))]);
    rig.relay.set_faults(FaultPlan::always(StoreError::Full));
    rig.release();
    let kinds: Vec<Value> = rig.frames(conn).iter().map(|frame| frame["t"].clone()).collect();
    assert_eq!(kinds, [json!("nack"), json!("pong"), json!("pong")]);
}

#[test]
fn internal_errors_are_counted_by_operation() {
    use crate::events::InternalErrorSite;
    let (mut rig, ..) = with_alice();
    rig.relay.set_faults(FaultPlan::always(StoreError::Full));
    rig.pass(601_500);
    let errors = rig.relay.machine().metrics().internal_errors.clone();
    assert!(
        errors[&InternalErrorSite::Heartbeat] >= 2,
        "once, and again a second later: {errors:?}"
    );
    let mut outside = MockDirectoryServices::new();
    outside.down = true;
    let following = DirectoryConfig { deletion_feed: true, ..config() };
    let rig = RelayEngineFixture::serve(new_store(&following), following, outside, START);
    let rig = rig.map_err(|(refused, _)| refused).unwrap();
    let errors = &rig.relay.machine().metrics().internal_errors;
    assert_eq!((errors[&InternalErrorSite::Feed], errors[&InternalErrorSite::Keys]), (1, 1));
}

#[test]
fn epoch_whose_write_fails_is_rebuilt_identically() {
    for (step, how) in (0..12).flat_map(|step| FAULT_MODES.map(|how| (step, how))) {
        let (mut rig, mut reader, alice) = with_alice();
        rig.bind("alice", 2);
        rig.publish(alice, "alice", 1, 2);
        rig.relay.set_faults(FaultPlan::nth(step, how, StoreError::Full));
        rig.epoch();
        check(rig, &mut reader, &[1, 2], &format!("{step} {how:?}"));
    }
}

#[test]
fn a_crash_between_any_two_steps_of_an_epoch_loses_nothing() {
    for steps in 0..5 {
        let (mut rig, mut reader, alice) = with_alice();
        rig.bind("alice", 2);
        rig.publish(alice, "alice", 1, 2);
        rig.outside().held = Some(vec![]);
        rig.epoch();
        for _ in 0..steps {
            let held = rig.outside().held.replace(vec![]).unwrap();
            for job in held {
                let answer = rig.outside().run(job);
                rig.turn(vec![RelayInput::Answer(answer)]);
            }
        }
        check(rig.again(), &mut reader, &[1, 2], &format!("after {steps} steps"));
    }
}

#[test]
fn a_crash_at_any_write_of_an_epoch_loses_nothing() {
    for (step, how) in (0..12).flat_map(|step| FAULT_MODES.map(|how| (step, how))) {
        let (mut rig, mut reader, alice) = with_alice();
        rig.bind("alice", 2);
        rig.publish(alice, "alice", 1, 2);
        rig.relay.set_faults(FaultPlan::nth(step, how, StoreError::Io));
        rig.epoch();
        check(rig.again(), &mut reader, &[1, 2], &format!("{step} {how:?}"));
    }
}

#[test]
fn a_change_that_cannot_be_stored_is_refused_and_can_be_made_again() {
    for (step, how) in (0..8).flat_map(|step| FAULT_MODES.map(|how| (step, how))) {
        let (mut rig, mut reader, alice) = with_alice();
        let conn = rig.open_and_skip_challenge();
        let entry = rig.bind_entry("alice", 2);
        let frame = json!({"t": "dir.bind", "req": "b", "entry": entry});
        rig.relay.set_faults(FaultPlan::nth(step, how, StoreError::Full));
        let replies = rig.ask(conn, &frame);
        rig.relay.set_faults(FaultPlan::none());
        if replies[0]["t"] != "dir.ok" {
            nacked(&replies, &json!("b"), "internal");
            if rig.log_head("alice").unwrap().seq == LogSeq(0) {
                assert_eq!(rig.ask(conn, &frame)[0]["t"], "dir.ok", "{step} {how:?}");
            }
        }
        rig.relay.set_faults(FaultPlan::nth(step, how, StoreError::Full));
        let gone = rig.unbind(alice, "alice", 2, 1);
        rig.relay.set_faults(FaultPlan::none());
        if gone[0]["t"] != "dir.ok" && rig.log_head("alice").unwrap().seq == LogSeq(1) {
            assert_eq!(rig.unbind(alice, "alice", 2, 1)[0]["t"], "dir.ok", "{step} {how:?}");
        }
        check(rig, &mut reader, &[1], &format!("{step} {how:?}"));
    }
}

#[test]
fn a_removal_that_is_stored_although_its_commit_failed_ends_the_device() {
    for step in 0.. {
        let (mut rig, one, two) = RelayEngineFixture::directory_with_two_devices();
        let bob = rig.join("bob", 3);
        rig.epoch();
        let watch = json!({"t": "presence.watch", "req": "p", "persons": [person("bob")]});
        assert_eq!(rig.ask(two, &watch)[0]["t"], "dir.ok");
        rig.relay.set_faults(FaultPlan::nth(
            step,
            StoreFaultMode::AppliedButReportedLost,
            StoreError::Io,
        ));
        let replies = rig.unbind(one, "alice", 2, 1);
        rig.relay.set_faults(FaultPlan::none());
        assert_eq!(replies[0]["t"], "nack", "no step was its commit");
        if rig.log_head("alice").unwrap().seq == LogSeq(1) {
            continue;
        }
        let here = rig.here("bob", 3, 1);
        rig.say(bob, &json!({"t": "presence", "env": here}));
        assert!(rig.frames(two).is_empty(), "she learns nothing of bob any more");
        rig.pass(10_000);
        let seen = rig.look(two);
        let [ObservedConnEvent::Frame(unbound), ObservedConnEvent::Closed(4003)] = &seen[..] else {
            panic!("{seen:?}")
        };
        assert_eq!(unbound["t"], "dir.unbound");
        return;
    }
}

#[test]
fn entries_that_are_dropped_although_the_commit_failed_end_their_device() {
    for step in 0.. {
        let (mut rig, ..) = with_alice();
        rig.bind("alice", 2);
        // Fail every write and advance the clock, so that the binding's token expires before any
        // epoch commits the binding.
        rig.relay.set_faults(FaultPlan::always(StoreError::Full));
        rig.pass(60_000);
        rig.now = Now { wall: rig.now.wall.plus(1_300_000), mono: rig.now.mono.plus(1_300_000) };
        let mut rig = rig.again();
        let two = rig.enter("alice", 2);
        rig.relay.set_faults(FaultPlan::nth(
            step,
            StoreFaultMode::AppliedButReportedLost,
            StoreError::Io,
        ));
        rig.turn(vec![RelayInput::Tick]);
        rig.relay.set_faults(FaultPlan::none());
        if rig.log_head("alice").unwrap().seq == LogSeq(1) {
            continue;
        }
        assert!(rig.relay.machine().metrics().store_errors > 0, "no step was its commit");
        assert_eq!(rig.look(two), [ObservedConnEvent::Closed(4003)], "its binding is gone");
        return;
    }
}
