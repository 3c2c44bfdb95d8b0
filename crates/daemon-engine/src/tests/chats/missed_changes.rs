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
    let mut bench =
        DaemonEngineFixture::connected(&[("alice", "laptop"), ("bob", "desk"), (third, "pc")]);
    (0..3).for_each(|at| bench.admin(at));
    bench.call(BOB, CONN, "identity.rotateEnc", json!({})).unwrap();
    bench.advance(3_000);
    bench
}

/// Starts Bob without his seed, after `meanwhile` has queued envelopes for it.
fn lose_seed(bench: &mut DaemonEngineFixture, meanwhile: impl FnOnce(&mut DaemonEngineFixture)) {
    let store = bench.kill(BOB);
    meanwhile(bench);
    bench.daemons[BOB].keys.xwing.clear();
    bench.start(BOB, store);
    bench.admin(BOB);
    bench.advance(3_000);
}

fn change(bench: &mut DaemonEngineFixture, op: &str, person: &str) {
    let (by, params) = match op {
        "leave" => (CAROL, json!({"name": "ops"})),
        _ => (ALICE, json!({"name": "ops", "persons": [person]})),
    };
    bench.call(by, CONN, &format!("channel.{op}"), params).unwrap();
    bench.advance(1_000);
}

fn members(bench: &mut DaemonEngineFixture, at: usize) -> Value {
    room(bench, at, "channel:ops")["persons"].clone()
}

fn assert_converges(bench: &mut DaemonEngineFixture, about: &str) {
    bench.advance(180_000);
    assert!(members(bench, ALICE).is_array());
    assert_eq!(members(bench, BOB), members(bench, ALICE), "{about}");
    for at in [ALICE, CAROL] {
        assert_eq!(bench.count(at, "SELECT count(*) FROM unconfirmed"), 0, "{about}");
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
        let mut bench = team("carol");
        found(&mut bench, ALICE, "ops", first);
        lose_seed(&mut bench, |bench| change(bench, op, person));

        assert_converges(&mut bench, op);
    }
}

#[test]
fn a_connected_sender_resends_as_soon_as_the_device_has_a_new_key() {
    let mut bench = team("carol");
    found(&mut bench, ALICE, "ops", &["bob", "carol"]);
    bench.advance(61_000);
    lose_seed(&mut bench, |bench| change(bench, "remove", "carol"));
    assert_eq!(members(&mut bench, BOB), json!(["alice", "bob"]));

    bench.call(ALICE, CONN, "team.rekey", json!({"machine": bench.machine(BOB)})).unwrap();
    change(&mut bench, "invite", "carol");
    bench.advance(600_000);
    assert_eq!(members(&mut bench, BOB), json!(["alice", "bob"]));
    bench.call(BOB, CONN, "identity.rotateEnc", json!({})).unwrap();
    bench.advance(1_000);
    assert_eq!(members(&mut bench, BOB), json!(["alice", "bob", "carol"]));
}

#[test]
fn a_resend_does_not_undo_a_later_change() {
    for (first, missed, later) in
        [(&["bob"][..], "invite", "remove"), (&["bob", "carol"], "remove", "invite")]
    {
        let mut bench = team("carol");
        found(&mut bench, ALICE, "ops", first);
        lose_seed(&mut bench, |bench| change(bench, missed, "carol"));
        change(&mut bench, later, "carol");
        assert_converges(&mut bench, missed);
    }
}

#[test]
fn a_removal_reaches_a_device_that_was_offline_until_it_expired() {
    let mut bench = team("carol");
    found(&mut bench, ALICE, "ops", &["bob", "carol"]);
    let store = bench.kill(BOB);
    change(&mut bench, "remove", "carol");

    bench.doze(8 * DAY);
    bench.start(BOB, store);
    bench.admin(BOB);
    assert_converges(&mut bench, "expired");
}

#[test]
fn a_restored_snapshot_resends_no_change() {
    let mut bench = team("carol");
    found(&mut bench, ALICE, "ops", &["bob"]);
    lose_seed(&mut bench, |bench| {
        change(bench, "invite", "carol");
        bench.restore(ALICE);
    });
    bench.advance(180_000);
    assert_eq!(members(&mut bench, BOB), json!(["alice", "bob"]));
}

#[test]
fn a_block_reaches_an_own_device_that_lost_its_seed() {
    let mut bench = team("bob");
    let chat = |bench: &mut DaemonEngineFixture| {
        bench.call(BOB, CONN, "grant.list", json!({})).unwrap()["grants"][0]["chat"].clone()
    };
    lose_seed(&mut bench, |bench| {
        let block = json!({"subject": {"person": "alice"}, "chat": "blocked"});
        bench.call(2, CONN, "grant.set", block).unwrap();
    });
    assert_ne!(chat(&mut bench), "blocked");

    bench.advance(60_000);
    assert_eq!(chat(&mut bench), "blocked");
}
