//! Tests how tasks end: by their executor, by a cancel, by a timeout, or because they were never
//! received.

use messaging_core::code::Code;
use messaging_core::limits::{CLOCK_SKEW_MS, TTL_MS};
use serde_json::json;

use super::{RequestedTestTask, TaskFixture};

const DAY: u64 = 86_400_000;
const STATES: [&[&str]; 7] = [
    &[],
    &["WORKING"],
    &["INPUT_REQUIRED"],
    &["WORKING", "AUTH_REQUIRED"],
    &["WORKING", "COMPLETED"],
    &["FAILED"],
    &["REJECTED"],
];

#[test]
fn a_cancel_ends_a_live_task_and_leaves_an_ended_one_alone() {
    let (mut pair, _) = TaskFixture::asked();
    for states in STATES {
        let asked = pair.ask("x");
        for state in states {
            pair.say(&asked, state);
        }
        let before = pair.state(&asked);
        pair.events(0);
        pair.events(1);
        let answer = pair.cancel(&asked);
        let ended = states.last().is_some_and(|s| ["COMPLETED", "FAILED", "REJECTED"].contains(s));
        assert_eq!(answer["sent"], !ended, "{states:?}");
        if ended {
            assert_eq!(pair.state(&asked), before);
            assert!(pair.events(0).is_empty() && pair.events(1).is_empty());
        } else {
            assert_eq!(pair.state(&asked), "CANCELED: enough");
            assert_eq!(pair.events(1), ["peer CANCELED status"]);
            assert_eq!(pair.events(0).last().unwrap(), "peer CANCELED status");
            let again = pair.cancel(&asked);
            assert_eq!(again["sent"], false);
        }
        pair.engines.advance(60_000);
    }
}

#[test]
fn result_for_an_ended_requester_goes_to_its_successor_session() {
    let (mut pair, asked) = TaskFixture::asked();
    let old = pair.ask("long ago");
    pair.say(&old, "COMPLETED");
    pair.engines.doze(DAY + 60_000);
    pair.engines.leave(&pair.alice);
    pair.say(&asked, "COMPLETED");
    let heir = pair.engines.session(0, "api", json!({}));
    let found = pair.engines.ask(&heir, "task.get", json!({"taskId": asked.task})).unwrap();
    assert_eq!(found["task"]["status"]["state"], "TASK_STATE_COMPLETED");
    let gone = pair.engines.ask(&heir, "task.get", json!({"taskId": old.task}));
    assert_eq!(gone, Err("not_found".into()));
}

#[test]
fn cancel_that_crosses_the_tasks_completion_changes_nothing() {
    let (mut pair, asked) = TaskFixture::asked();
    pair.engines.relay.holds_back = true;
    pair.say(&asked, "COMPLETED");
    let answer = pair.cancel(&asked);
    assert_eq!(answer["sent"], true);
    assert_eq!(answer["task"]["status"]["state"], "TASK_STATE_SUBMITTED");
    pair.engines.relay.holds_back = false;
    pair.engines.relay.redeliver();
    pair.engines.advance(1_000);
    assert_eq!(pair.state(&asked), "COMPLETED");
    assert!(pair.engines.relay.all_acked());
    let cancel = pair.sent(0, "task.cancel").remove(0);
    assert_eq!(cancel["from"]["agent"], "api");
    assert_eq!(cancel["replyTo"], json!(asked.request));
    assert_eq!(pair.engines.answer_to(1, 0, &cancel).as_deref(), Some("delivered"));
    // The reverse order: the executor receives the cancel first, and its completion is refused.
    let asked = pair.ask("y");
    pair.cancel(&asked);
    let late = pair.update(&asked, json!({"state": "TASK_STATE_COMPLETED"}));
    assert_eq!(late, Err("invalid_state".into()));
    assert_eq!(pair.state(&asked), "CANCELED: enough");
}

#[test]
fn a_task_that_waits_ends_after_a_day_of_silence() {
    for state in ["INPUT_REQUIRED", "AUTH_REQUIRED"] {
        let (mut pair, asked) = TaskFixture::asked();
        pair.say(&asked, state);
        pair.events(0);
        pair.events(1);
        pair.engines.doze(DAY - 120_000);
        assert_eq!(pair.state(&asked), state);
        pair.engines.advance(180_000);
        assert_eq!(pair.state(&asked), "FAILED: timed out waiting for input");
        assert_eq!(pair.events(0), ["peer FAILED status"]);
        assert_eq!(pair.events(1), ["peer FAILED status"]);
        let sent = pair.sent(1, "task.status").pop().unwrap();
        assert!(sent["from"].get("agent").is_none(), "the daemon speaks");
    }
}

#[test]
fn input_timeout_restarts_on_activity_and_applies_only_to_input_required() {
    let (mut pair, asked) = TaskFixture::asked();
    let waiting = pair.ask("submitted");
    let working = pair.ask("working");
    pair.say(&working, "WORKING");
    pair.say(&asked, "INPUT_REQUIRED");
    pair.engines.doze(DAY - 120_000);
    pair.reply(&asked, "not yet").unwrap();
    pair.engines.doze(DAY - 120_000);
    assert_eq!(pair.state(&asked), "INPUT_REQUIRED");
    pair.update(&asked, json!({"artifact": super::artifact("a", "x")})).unwrap();
    pair.engines.doze(DAY - 120_000);
    assert_eq!(pair.state(&asked), "INPUT_REQUIRED");
    pair.engines.advance(180_000);
    assert_eq!(pair.state(&asked), "FAILED: timed out waiting for input");
    assert_eq!(pair.state(&waiting), "SUBMITTED");
    assert_eq!(pair.state(&working), "WORKING");
}

#[test]
fn a_request_that_the_relay_refuses_is_rejected() {
    let mut pair = TaskFixture::new();
    pair.engines.relay.nacks.push_back((Code::UnknownDevice, None));
    let asked = pair.ask("x");
    let [record, _] = [super::record(&mut pair.engines, &pair.alice, &asked), json!(null)];
    assert_eq!(record["status"]["state"], "TASK_STATE_REJECTED");
    assert_eq!(
        record["status"]["message"]["parts"][0]["text"],
        "delivery rejected: unknown_device"
    );
    assert_eq!(pair.events(0), ["local SUBMITTED -", "peer REJECTED status"]);
}

#[test]
fn a_request_that_nobody_took_in_time_has_failed() {
    for relayed in [false, true] {
        let mut pair = TaskFixture::new();
        let store = pair.engines.kill(1);
        pair.engines.relay.up = relayed;
        if !relayed {
            pair.engines.cut(0);
        }
        let asked = pair.ask("x");
        pair.engines.doze(DAY);
        let record = super::record(&mut pair.engines, &pair.alice, &asked);
        assert_eq!(record["delivery"]["stage"], if relayed { "relayed" } else { "accepted" });
        assert_eq!(record["status"]["state"], "TASK_STATE_SUBMITTED");
        pair.events(0);
        pair.engines.doze(TTL_MS + 2 * CLOCK_SKEW_MS);
        let record = super::record(&mut pair.engines, &pair.alice, &asked);
        assert_eq!(record["status"]["state"], "TASK_STATE_FAILED", "relayed: {relayed}");
        let text = "delivery failed: expired";
        assert_eq!(record["status"]["message"]["parts"][0]["text"], text);
        assert_eq!(record["delivery"]["stage"], "expired");
        assert_eq!(pair.events(0), ["peer FAILED status"]);
        // The executor comes back, and has no task.
        pair.engines.relay.up = true;
        pair.engines.start(1, store);
        pair.engines.advance(60_000);
        assert_eq!(pair.engines.count(1, "SELECT count(*) FROM tasks"), 0);
    }
}

#[test]
fn executor_update_after_the_request_expired_changes_no_state() {
    let mut pair = TaskFixture::new();
    // The request reaches Bob, but none of Bob's updates reach Alice.
    let asked = pair.ask("x");
    let store = pair.engines.kill(0);
    pair.say_alone(&asked, "WORKING");
    let store = crate::tests::fixture::write(store, |tx| {
        // Simulate that Alice's record never got past `relayed`.
        tx.execute("UPDATE sent SET stage = 'relayed', settled_at = NULL, exp = ts", ())?;
        tx.execute("UPDATE tasks SET delivery = json_set(delivery, '$.stage', 'relayed')", ())
            .map(drop)
    });
    pair.engines.relay.holds_back = true;
    pair.engines.start(0, store);
    pair.engines.advance(10 * 60_000);
    pair.alice = pair.engines.resume(&pair.alice);
    let record = super::record(&mut pair.engines, &pair.alice, &asked);
    assert_eq!(record["status"]["message"]["parts"][0]["text"], "delivery failed: expired");
    pair.engines.relay.holds_back = false;
    pair.engines.relay.redeliver();
    pair.engines.advance(1_000);
    pair.say(&asked, "COMPLETED");
    let [after, _] = pair.records(&asked);
    assert_eq!(after["status"], record["status"]);
    assert_eq!(after["late"]["state"], "TASK_STATE_COMPLETED");
    let late = pair.update(&asked, json!({"state": "TASK_STATE_WORKING"}));
    assert_eq!(late, Err("invalid_state".into()));
}

#[test]
fn task_survives_a_restart_of_either_side_in_every_state() {
    for restarted in [0, 1] {
        for states in STATES {
            let (mut pair, asked) = TaskFixture::asked();
            for state in states {
                pair.restart(restarted);
                pair.say(&asked, state);
            }
            let before = pair.records(&asked);
            pair.restart(restarted);
            assert_eq!(pair.records(&asked), before, "{restarted} {states:?}");
            let ended = pair.cancel(&asked)["sent"] == false;
            pair.restart(restarted);
            let state = pair.state(&asked);
            assert_eq!(state.starts_with("CANCELED"), !ended, "{state}");
        }
    }
}

#[test]
fn task_updates_and_cancels_reach_a_peer_that_was_offline() {
    for away in [0, 1] {
        let (mut pair, asked) = TaskFixture::asked();
        let store = pair.engines.kill(away);
        if away == 0 {
            pair.say_alone(&asked, "WORKING");
            pair.say_alone(&asked, "COMPLETED");
        } else {
            pair.engines.ask(&pair.alice, "task.cancel", json!({"taskId": asked.task})).unwrap();
        }
        pair.engines.doze(3 * DAY);
        pair.engines.start(away, store);
        pair.engines.advance(5_000);
        pair.alice = pair.engines.resume(&pair.alice);
        pair.bob = pair.engines.resume(&pair.bob);
        let state = pair.state(&asked);
        assert_eq!(state, if away == 0 { "COMPLETED" } else { "CANCELED" });
    }
}

#[test]
fn a_requester_that_was_away_too_long_still_learns_the_end() {
    let (mut pair, asked) = TaskFixture::asked();
    let store = pair.engines.kill(0);
    pair.say_alone(&asked, "WORKING");
    let done = json!({"state": "TASK_STATE_COMPLETED", "artifact": super::artifact("r", "x")});
    super::update(&mut pair.engines, &pair.bob, &asked, done).unwrap();
    // Everything that was sent meanwhile has expired.
    pair.engines.doze(8 * DAY);
    pair.engines.start(0, store);
    pair.engines.advance(10 * 60_000);
    pair.alice = pair.engines.resume(&pair.alice);
    pair.bob = pair.engines.resume(&pair.bob);
    assert_eq!(pair.state(&asked), "COMPLETED");
}

#[test]
fn task_results_that_expire_before_the_final_status_still_arrive() {
    for is_end_known in [false, true] {
        let (mut pair, asked) = TaskFixture::asked();
        pair.engines.relay.holds_back = true;
        for (text, append) in [("a", false), ("b", true)] {
            let piece = json!({"artifact": super::artifact("r", text), "append": append});
            pair.update(&asked, piece).unwrap();
        }

        pair.engines.doze(DAY);
        pair.say(&asked, "COMPLETED");
        if is_end_known {
            let end = pair.sent(1, "task").pop().unwrap();
            pair.engines.deliver(0, &end);
        }

        // The artifacts have expired, but the final status has not.
        pair.engines.doze(TTL_MS - DAY + 2 * CLOCK_SKEW_MS);
        pair.alice = pair.engines.resume(&pair.alice);
        pair.bob = pair.engines.resume(&pair.bob);
        let [requester, _] = pair.records(&asked);
        let state = if is_end_known { "TASK_STATE_COMPLETED" } else { "TASK_STATE_SUBMITTED" };
        assert_eq!(requester["status"]["state"], state);
        assert_eq!(requester["artifacts"], json!([]));

        pair.engines.relay.holds_back = false;
        pair.engines.relay.redeliver();
        pair.engines.advance(1_000);
        assert_eq!(pair.state(&asked), "COMPLETED");
        let [requester, _] = pair.records(&asked);
        let parts = json!([{"text": "a"}, {"text": "b"}]);
        assert_eq!(requester["artifacts"][0]["parts"], parts, "{is_end_known}");
    }
}

#[test]
fn successively_expiring_task_updates_are_each_resent_once() {
    let (mut pair, asked) = TaskFixture::asked();
    let store = pair.engines.kill(0);
    for text in ["a", "b", "c"] {
        let piece = json!({"artifact": super::artifact("r", text), "append": true});
        super::update(&mut pair.engines, &pair.bob, &asked, piece).unwrap();
        pair.engines.advance(3_600_000);
    }
    let sent = "SELECT count(*) FROM sent WHERE type = 'task.artifact'";
    assert_eq!(pair.engines.count(1, sent), 3);
    pair.engines.doze(TTL_MS + 2 * CLOCK_SKEW_MS);
    assert_eq!(pair.engines.count(1, sent), 6);
    pair.engines.start(0, store);
    pair.engines.advance(10 * 60_000);
    pair.alice = pair.engines.resume(&pair.alice);
    pair.bob = pair.engines.resume(&pair.bob);
    assert_eq!(pair.state(&asked), "SUBMITTED");
    let [requester, _] = pair.records(&asked);
    let parts = json!([{"text": "a"}, {"text": "b"}, {"text": "c"}]);
    assert_eq!(requester["artifacts"][0]["parts"], parts);
}

#[test]
fn ended_tasks_go_after_their_days_and_open_ones_stay() {
    let (mut pair, ended) = TaskFixture::asked();
    let open = pair.ask("open");
    pair.say(&ended, "COMPLETED");
    // Only the first device has a period for tasks.
    pair.engines.configure(0, |config| config.retention.keeps_tasks = false);
    pair.engines.skip(31 * DAY);
    pair.engines.doze(7 * 3_600_000);
    assert_eq!([0, 1].map(|at| pair.engines.count(at, "SELECT count(*) FROM tasks")), [1, 2]);
    let left = format!("SELECT count(*) FROM tasks WHERE id = '{}'", open.task);
    assert_eq!(pair.engines.count(0, &left), 1);
}

impl TaskFixture {
    /// Reports a state as the executor while the requester's daemon is down.
    fn say_alone(&mut self, asked: &RequestedTestTask, state: &str) {
        let state = json!({"state": format!("TASK_STATE_{state}")});
        super::update(&mut self.engines, &self.bob, asked, state).unwrap();
        self.engines.advance(1_000);
    }
}
