//! Suspensions, lapsed sign-ins, and how soon the feed is read.

use messaging_core::time::Ms;

use super::*;
use crate::SignInLimit;
use crate::{DeviceMembership, list_people};

const DAY_MS: u64 = 86_400_000;

fn page(events: &[(&str, &str)]) -> AccountFeedResponse {
    let events: Vec<_> =
        events.iter().map(|(kind, sub)| json!({"kind": kind, "iss": ISSUER, "sub": sub})).collect();
    let page = json!({"events": events, "cursor": "c", "more": false, "poll_seconds": 20});
    AccountFeedResponse::Page(page.to_string().into_bytes())
}

fn rig() -> RelayEngineFixture {
    let mut rig = RelayEngineFixture::directory();
    rig.outside().feed.push_back(page(&[]));
    rig.again_with(following())
}

fn hear(rig: &mut RelayEngineFixture, kind: &str, sub: &str) {
    rig.outside().feed.push_back(page(&[(kind, sub)]));
    rig.pass(20_000);
}

fn membership(rig: &mut RelayEngineFixture, number: u8) -> DeviceMembership {
    let realm = rig.realm();
    let (engine, rows) = rig.relay.machine_and_view();
    engine.membership_at(&rows, &realm, &device(number), rig.now.wall).unwrap()
}

/// Moves the wall clock, and lets one purge run.
fn days_later(rig: &mut RelayEngineFixture, days: u64) {
    rig.now =
        Now { wall: rig.now.wall.plus(days * DAY_MS), mono: rig.now.mono.plus(days * DAY_MS) };
    rig.turn(vec![RelayInput::Tick]);
    rig.pass(60_000);
}

#[test]
fn a_deletion_holds_within_20_seconds_also_after_failed_polls_and_a_takeover() {
    let mut rig = rig();
    rig.bind("alice", 1);
    rig.outside().feed.push_back(AccountFeedResponse::Unauthorized);
    let mut rig = rig.again_with(following());
    rig.pass(600_000);
    hear(&mut rig, "account.deleted", "acc_alice");
    assert_eq!(membership(&mut rig, 1), DeviceMembership::Erased);
}

#[test]
fn a_suspended_person_or_device_is_shut_out_and_gets_its_mail_after_resuming() {
    for (what, sub, sibling) in [
        ("account", "acc_alice".to_owned(), DeviceMembership::Paused),
        ("device", device(1).to_string(), DeviceMembership::Current),
    ] {
        let mut rig = rig();
        let alice = rig.join("alice", 1);
        rig.bind("alice", 3);
        rig.bind_and_publish("bob", 2);
        rig.look(alice);
        hear(&mut rig, &format!("{what}.suspended"), &sub);
        closed(&rig.look(alice), "forbidden", 4001);

        let mut rig = rig.again_with(following());
        let conn = rig.open();
        let hello = rig.hosted(conn, "alice", 1);
        rig.look(conn);
        rig.say(conn, &hello);
        closed(&rig.look(conn), "forbidden", 4001);
        assert_eq!(
            [membership(&mut rig, 1), membership(&mut rig, 3)],
            [DeviceMembership::Paused, sibling]
        );
        let listed = list_people(&rig.relay.view()).unwrap();
        let listed = listed
            .iter()
            .find(|one| one.account.as_ref().unwrap().as_str() == "acc_alice")
            .unwrap();
        assert_eq!(
            [listed.is_suspended, listed.devices[0].is_cut_off],
            [what == "account", what == "device"]
        );
        let bob = rig.enter("bob", 2);
        let env = rig.seal_mail(("bob", 2), ("alice", 1));
        assert_eq!(rig.ask(bob, &send(&env)), [acked(&env)]);

        hear(&mut rig, &format!("{what}.resumed"), &sub);
        let conn = rig.open();
        let hello = rig.hosted(conn, "alice", 1);
        assert_eq!(rig.ask(conn, &hello)[1], delivered(&env));
    }
}

#[test]
fn an_old_sign_in_is_warned_then_holds_mail_back_until_it_is_renewed() {
    let mut rig = RelayEngineFixture::directory();
    let (engine, rows) = rig.relay.machine_and_view();
    engine.limit_sign_in_age(SignInLimit::of(None, &rows, Ms(0)).unwrap());
    let alice = rig.join("alice", 1);
    rig.epoch();
    days_later(&mut rig, 37);
    assert!(rig.frames(alice).iter().all(|frame| frame["t"] != "error"));
    days_later(&mut rig, 1);
    errored(&rig.frames(alice), "admission_invalid");
    let bob = rig.join("bob", 2);
    rig.epoch();
    rig.look(bob);
    days_later(&mut rig, 7);
    errored(&rig.frames(alice), "admission_required");

    let outgoing = rig.seal_mail(("alice", 1), ("bob", 2));
    nacked(&rig.ask(alice, &send(&outgoing)), &outgoing["id"], "relay_unavailable");
    let incoming = rig.seal_mail(("bob", 2), ("alice", 1));
    assert_eq!(rig.ask(bob, &send(&incoming)), [acked(&incoming)]);
    rig.pass(120_000);
    assert!(rig.frames(alice).is_empty());
    assert_eq!(membership(&mut rig, 1), DeviceMembership::Paused);

    let attest = LogOp::Attest { label: None, kind: None };
    let entry = rig.entry("alice", &attest, 1, rig.token("alice", 1), 1);
    let replies = rig.ask(alice, &json!({"t": "dir.append", "req": "a", "entry": entry}));
    assert_eq!(replies[1..], [delivered(&incoming)]);
    assert_eq!(rig.ask(alice, &send(&outgoing)), [acked(&outgoing)]);
}

#[test]
fn only_the_default_limit_spares_old_sign_ins_and_only_once() {
    let day = |number: u64| Ms(number * 86_400_000);
    let records = crate::initial_meta_records("relay");
    let store =
        messaging_store::SqlStore::open_in_memory(&crate::DIRECTORY_RELAY, &records).unwrap();
    for started_on in [100, 110, 500] {
        store.write(|tx| SignInLimit::record_start(tx, day(started_on))).unwrap();
        let lapse = |days, signed_in_on| {
            let limit = SignInLimit::of(days, &store.view(), day(started_on)).unwrap();
            limit.map(|limit| limit.lapse_of(day(signed_in_on)))
        };
        assert_eq!([lapse(None, 1), lapse(None, 90)], [Some(day(114)), Some(day(135))]);
        assert_eq!([lapse(Some(45), 1), lapse(Some(0), 1)], [Some(day(46)), None]);
    }
}
