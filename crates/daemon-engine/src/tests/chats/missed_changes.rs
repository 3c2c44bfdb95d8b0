//! Tests that a device learns the changes that expired for it, or that it could not decrypt.
//! Spec: §6.8 "Delivery", §6.9 "Sync"

use serde_json::{Value, json};

use super::{CONN, DaemonEngineFixture, found, room};

const ALICE: usize = 0;
/// The device that misses the changes.
const BOB: usize = 1;
const CAROL: usize = 2;
const DAY: u64 = 86_400_000;

/// Builds a team of Alice, Bob and a third device. Bob has an X-Wing key.
fn team(third: &str) -> DaemonEngineFixture {
    let mut engines =
        DaemonEngineFixture::connected(&[("alice", "laptop"), ("bob", "desk"), (third, "pc")]);
    for at in 0..3 {
        engines.admin(at);
    }
    engines.call(BOB, CONN, "identity.rotateEnc", json!({})).unwrap();
    engines.advance(3_000);
    engines
}

/// Starts Bob without his seed, after `meanwhile` has queued envelopes for it.
fn lose_seed(engines: &mut DaemonEngineFixture, meanwhile: impl FnOnce(&mut DaemonEngineFixture)) {
    let store = engines.kill(BOB);
    meanwhile(engines);
    engines.daemons[BOB].keys.xwing.clear();
    engines.start(BOB, store);
    engines.admin(BOB);
    engines.advance(3_000);
}

fn change(engines: &mut DaemonEngineFixture, op: &str, person: &str) {
    let (by, params) = match op {
        "leave" => (CAROL, json!({"name": "ops"})),
        _ => (ALICE, json!({"name": "ops", "persons": [person]})),
    };
    engines.call(by, CONN, &format!("channel.{op}"), params).unwrap();
    engines.advance(1_000);
}

fn members(engines: &mut DaemonEngineFixture, at: usize) -> Value {
    room(engines, at, "channel:ops")["persons"].clone()
}

fn assert_converges(engines: &mut DaemonEngineFixture, about: &str) {
    engines.advance(180_000);
    assert!(members(engines, ALICE).is_array());
    assert_eq!(members(engines, BOB), members(engines, ALICE), "{about}");
    for at in [ALICE, CAROL] {
        assert_eq!(engines.count(at, "SELECT count(*) FROM unconfirmed"), 0, "{about}");
    }
}

#[test]
fn each_change_arrives_after_a_lost_seed() {
    for (first, op, person) in [
        (&["carol"][..], "invite", "bob"),
        (&["bob"], "invite", "carol"),
        (&["bob", "carol"], "remove", "carol"),
        (&["bob", "carol"], "leave", "carol"),
    ] {
        let mut engines = team("carol");
        found(&mut engines, ALICE, "ops", first);
        lose_seed(&mut engines, |engines| change(engines, op, person));

        assert_converges(&mut engines, op);
    }
}

#[test]
fn a_connected_sender_resends_as_soon_as_the_device_has_a_new_key() {
    let mut engines = team("carol");
    found(&mut engines, ALICE, "ops", &["bob", "carol"]);
    engines.advance(61_000);
    lose_seed(&mut engines, |engines| change(engines, "remove", "carol"));
    assert_eq!(members(&mut engines, BOB), json!(["alice", "bob"]));

    engines.call(ALICE, CONN, "team.rekey", json!({"machine": engines.machine(BOB)})).unwrap();
    change(&mut engines, "invite", "carol");
    engines.advance(600_000);
    assert_eq!(members(&mut engines, BOB), json!(["alice", "bob"]));
    engines.call(BOB, CONN, "identity.rotateEnc", json!({})).unwrap();
    engines.advance(1_000);
    assert_eq!(members(&mut engines, BOB), json!(["alice", "bob", "carol"]));
}

#[test]
fn a_resend_does_not_undo_a_later_change() {
    for (first, missed, later) in
        [(&["bob"][..], "invite", "remove"), (&["bob", "carol"], "remove", "invite")]
    {
        let mut engines = team("carol");
        found(&mut engines, ALICE, "ops", first);
        lose_seed(&mut engines, |engines| change(engines, missed, "carol"));
        change(&mut engines, later, "carol");
        assert_converges(&mut engines, missed);
    }
}

#[test]
fn a_removal_reaches_a_device_that_was_offline_until_it_expired() {
    let mut engines = team("carol");
    found(&mut engines, ALICE, "ops", &["bob", "carol"]);
    let store = engines.kill(BOB);
    change(&mut engines, "remove", "carol");

    engines.doze(8 * DAY);
    engines.start(BOB, store);
    engines.admin(BOB);
    assert_converges(&mut engines, "expired");
}

#[test]
fn a_restored_snapshot_resends_no_change() {
    let mut engines = team("carol");
    found(&mut engines, ALICE, "ops", &["bob"]);
    lose_seed(&mut engines, |engines| {
        change(engines, "invite", "carol");
        engines.restore(ALICE);
    });
    engines.advance(180_000);
    assert_eq!(members(&mut engines, BOB), json!(["alice", "bob"]));
}

#[test]
fn a_block_reaches_an_own_device_that_lost_its_seed() {
    let mut engines = team("bob");
    let chat = |engines: &mut DaemonEngineFixture| {
        engines.call(BOB, CONN, "grant.list", json!({})).unwrap()["grants"][0]["chat"].clone()
    };
    lose_seed(&mut engines, |engines| {
        let block = json!({"subject": {"person": "alice"}, "chat": "blocked"});
        engines.call(2, CONN, "grant.set", block).unwrap();
    });
    assert_ne!(chat(&mut engines), "blocked");

    engines.advance(60_000);
    assert_eq!(chat(&mut engines), "blocked");
}
