//! Tests that a task's result or cancel arrives although its recipient lacked the key for a while.

use messaging_core::limits::TTL_MS;
use messaging_ipc::shapes::TaskListItem;
use serde_json::json;

use super::{RequestedTestTask, TaskFixture, artifact, update};
use crate::identity::IdentityFile;
use crate::tests::fixture::CONN;

/// Rotates a device's key, and returns the new keys.
fn rotate(pair: &mut TaskFixture, at: usize) -> IdentityFile {
    pair.engines.admin(at);
    pair.engines.call(at, CONN, "identity.rotateEnc", json!({})).unwrap();
    pair.engines.advance(3_000);
    pair.engines.daemons[at].keys.clone()
}

/// Reports a result in two pieces, then the end. The requester restarts with `keys` after `queued` of these three.
fn finish(pair: &mut TaskFixture, asked: &RequestedTestTask, keys: IdentityFile, queued: usize) {
    let updates = [
        json!({"artifact": artifact("r", "a")}),
        json!({"artifact": artifact("r", "b"), "append": true}),
        json!({"state": "TASK_STATE_COMPLETED"}),
    ];
    let store = pair.engines.kill(0);
    for said in &updates[..queued] {
        update(&mut pair.engines, &pair.bob, asked, said.clone()).unwrap();
    }

    pair.engines.daemons[0].keys = keys;
    pair.engines.start(0, store);
    pair.alice = pair.engines.resume(&pair.alice);
    pair.engines.advance(5_000);
    assert_eq!(pair.records(asked)[0]["artifacts"], json!([]));
    for said in &updates[queued..] {
        pair.update(asked, said.clone()).unwrap();
    }
}

#[test]
fn updates_for_a_lost_seed_are_resent_once_and_before_the_end() {
    for (queued, envelopes) in [(1, 5), (2, 5), (3, 6)] {
        let (mut pair, asked) = TaskFixture::asked();
        let mut keys = rotate(&mut pair, 0);
        keys.xwing.clear();
        finish(&mut pair, &asked, keys, queued);

        pair.engines.advance(60_000);
        assert_eq!(pair.state(&asked), "COMPLETED", "{queued}");
        assert_eq!(pair.events(0).last().unwrap(), "peer COMPLETED status", "{queued}");
        pair.engines.advance(600_000);
        assert_eq!(pair.sent(1, "task").len(), envelopes, "{queued}");
    }
}

#[test]
fn resends_back_off_until_a_restored_device_has_its_keys() {
    let (mut pair, asked) = TaskFixture::asked();
    let old = rotate(&mut pair, 0);
    let current = rotate(&mut pair, 0);
    finish(&mut pair, &asked, old, 3);

    pair.engines.advance(30 * 60_000);
    assert!((4..=7).contains(&pair.sent(1, "task.status").len()));
    assert!(pair.sent(1, "task").iter().all(|env| env["xwing"].is_string()));

    pair.engines.daemons[0].keys = current;
    pair.restart(0);
    pair.engines.advance(32 * 60_000);
    assert_eq!(pair.state(&asked), "COMPLETED");
}

#[test]
fn the_end_does_not_overtake_an_artifact_whose_rejection_is_still_to_come() {
    let (mut pair, asked) = TaskFixture::asked();
    rotate(&mut pair, 0);
    pair.engines.relay.holds_back = true;
    pair.update(&asked, json!({"artifact": artifact("r", "a")})).unwrap();
    pair.engines.daemons[0].keys.xwing.clear();
    pair.restart(0);

    let end =
        json!({"artifact": artifact("r", "b"), "append": true, "state": "TASK_STATE_COMPLETED"});
    pair.update(&asked, end).unwrap();
    pair.engines.relay.holds_back = false;
    pair.engines.relay.redeliver();
    pair.engines.advance(1_000);
    assert_eq!(pair.state(&asked), "COMPLETED");
}

#[test]
fn a_cancel_that_was_undecrypted_or_expired_still_stops_the_executor() {
    for loses_seed in [true, false] {
        let (mut pair, asked) = TaskFixture::asked();
        pair.say(&asked, "WORKING");
        rotate(&mut pair, 1);
        let store = pair.engines.kill(1);
        pair.cancel(&asked);
        if loses_seed {
            pair.engines.daemons[1].keys.xwing.clear();
        } else {
            pair.engines.doze(TTL_MS + 3_600_000);
            pair.engines.advance(180_000);
            let mut page = pair.engines.ask(&pair.alice, "task.list", json!({})).unwrap();
            let task: TaskListItem = serde_json::from_value(page["tasks"][0].take()).unwrap();
            assert!(task.status.is_cancel_pending(task.role));
        }

        pair.engines.start(1, store);
        pair.bob = pair.engines.resume(&pair.bob);
        pair.engines.advance(70_000);
        let [requester, executor] = pair.records(&asked);
        assert_eq!(executor["status"]["state"], "TASK_STATE_CANCELED", "{loses_seed}");
        assert!(requester["status"].to_string().contains("the cancel was delayed"));
        assert_eq!(requester["late"], executor["status"]);

        pair.engines.advance(600_000);
        assert_eq!(pair.sent(0, "task.cancel").len(), 2);
    }
}

#[test]
fn a_receipt_for_a_missing_key_raises_an_alert_if_a_message_waits_for_one() {
    for is_revoked in [true, false] {
        let (mut pair, asked) = TaskFixture::asked();
        let old = rotate(&mut pair, 1);
        if is_revoked {
            pair.engines.admin(0);
            let machine = pair.engines.machine(1);
            pair.engines.call(0, CONN, "team.rekey", json!({"machine": machine})).unwrap();
        } else {
            rotate(&mut pair, 1);
            pair.engines.daemons[1].keys = old;
            pair.restart(1);
        }
        let alerts = "SELECT count(*) FROM notices WHERE text LIKE '%sent a receipt%'";

        pair.update(&asked, json!({"state": "TASK_STATE_WORKING"})).unwrap();
        pair.engines.advance(3_000);
        assert_eq!(pair.engines.count(1, alerts), 0);

        for _ in 0..2 {
            pair.engines.send(&pair.bob, "alice/api", "hello");
            pair.engines.advance(3_000);
            assert_eq!(pair.engines.count(1, alerts), 1, "{is_revoked}");
        }
    }
}
