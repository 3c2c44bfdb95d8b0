//! Tests that a task's result arrives although its requester lacked the key for a while.

use serde_json::json;

use super::{Asked, Pair, artifact, update};
use crate::identity::IdentityFile;
use crate::tests::bench::CONN;

/// Rotates the requester's key, and returns the new keys.
fn rotate(pair: &mut Pair) -> IdentityFile {
    pair.bench.admin(0);
    pair.bench.call(0, CONN, "identity.rotateEnc", json!({})).unwrap();
    pair.bench.advance(3_000);
    pair.bench.daemons[0].keys.clone()
}

/// Reports a result in two pieces, then the end. The requester restarts with `keys` after `queued` of these three.
fn finish(pair: &mut Pair, asked: &Asked, keys: IdentityFile, queued: usize) {
    let updates = [
        json!({"artifact": artifact("r", "a")}),
        json!({"artifact": artifact("r", "b"), "append": true}),
        json!({"state": "TASK_STATE_COMPLETED"}),
    ];
    let store = pair.bench.kill(0);
    for said in &updates[..queued] {
        update(&mut pair.bench, &pair.bob, asked, said.clone()).unwrap();
    }

    pair.bench.daemons[0].keys = keys;
    pair.bench.start(0, store);
    pair.alice = pair.bench.resume(&pair.alice);
    pair.bench.advance(5_000);
    assert_eq!(pair.records(asked)[0]["artifacts"], json!([]));
    for said in &updates[queued..] {
        pair.update(asked, said.clone()).unwrap();
    }
}

#[test]
fn updates_for_a_lost_seed_are_resent_once() {
    for queued in 1..=3 {
        let (mut pair, asked) = Pair::asked();
        let mut keys = rotate(&mut pair);
        keys.xwing.clear();
        finish(&mut pair, &asked, keys, queued);

        pair.bench.advance(60_000);
        assert_eq!(pair.state(&asked), "COMPLETED", "{queued}");
        pair.bench.advance(600_000);
        assert_eq!(pair.sent(1, "task").len(), 6, "{queued}");
    }
}

#[test]
fn resends_back_off_until_a_restored_device_has_its_keys() {
    let (mut pair, asked) = Pair::asked();
    let old = rotate(&mut pair);
    let current = rotate(&mut pair);
    finish(&mut pair, &asked, old, 3);

    pair.bench.advance(30 * 60_000);
    assert!((4..=7).contains(&pair.sent(1, "task.status").len()));
    assert!(pair.sent(1, "task").iter().all(|env| env["xwing"].is_string()));

    pair.bench.daemons[0].keys = current;
    pair.restart(0);
    pair.bench.advance(32 * 60_000);
    assert_eq!(pair.state(&asked), "COMPLETED");
}
