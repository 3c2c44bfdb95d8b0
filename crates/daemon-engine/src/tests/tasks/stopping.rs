//! Tests that the person can stop any task on their device, and that every task also ends without
//! their action.
//! Spec: §6.2, §6.3

use serde_json::{Value, json};

use super::{RequestedTestTask, TaskFixture, artifact, asked, record, request};
use crate::tests::fixture::CONN;

const DAY: u64 = 86_400_000;

impl TaskFixture {
    /// Makes a call as a device's person.
    fn person(&mut self, at: usize, method: &str, params: Value) -> Value {
        self.engines.admin(at);
        let answer = self.engines.call(at, CONN, method, params).unwrap();
        self.engines.advance(1_000);
        answer
    }

    fn stored(&mut self, at: usize, asked: &RequestedTestTask) -> Value {
        self.person(at, "agents.task", json!({"taskId": asked.task}))["task"].clone()
    }

    fn states(&mut self, asked: &RequestedTestTask) -> [Value; 2] {
        [0, 1].map(|at| self.stored(at, asked)["status"]["state"].clone())
    }
}

#[test]
fn the_person_on_either_side_cancels_an_agents_task() {
    for at in [0, 1] {
        let (mut pair, asked) = TaskFixture::asked();
        pair.say(&asked, "WORKING");
        assert_eq!(pair.person(at, "agents.tasks", json!({}))["tasks"][0]["id"], asked.task);
        assert_eq!(
            pair.person(at, "agents.cancelTask", json!({"taskId": asked.task}))["sent"],
            true
        );
        assert!(pair.state(&asked).starts_with("CANCELED"), "{at}");
        let done = json!({"state": "TASK_STATE_COMPLETED"});
        assert_eq!(pair.update(&asked, done), Err("invalid_state".into()));
        assert_eq!(
            pair.person(at, "agents.cancelTask", json!({"taskId": asked.task}))["sent"],
            false
        );
    }
}

#[test]
fn a_task_between_own_agents_is_listed_once_and_canceled_on_both_sides() {
    let mut pair = TaskFixture::new();
    let other = pair.engines.session(0, "docs", json!({}));
    let asked = asked(&request(&mut pair.engines, &pair.alice, "alice/docs", "do this", json!({})));
    assert_eq!(pair.person(0, "agents.tasks", json!({}))["total"], 1);
    pair.person(0, "agents.cancelTask", json!({"taskId": asked.task}));
    for session in [&pair.alice, &other] {
        assert_eq!(
            record(&mut pair.engines, session, &asked)["status"]["state"],
            "TASK_STATE_CANCELED"
        );
    }
}

#[test]
fn a_block_cancels_open_tasks_and_withdraws_results_that_have_not_left() {
    let (mut pair, asked) = TaskFixture::asked();
    pair.say(&asked, "WORKING");
    pair.engines.take_offline(1);
    pair.update(&asked, json!({"artifact": artifact("a", "the result")})).unwrap();
    pair.person(1, "grant.set", json!({"subject": {"person": "alice"}, "chat": "blocked"}));
    assert_eq!(
        pair.update(&asked, json!({"artifact": artifact("b", "more")})),
        Err("invalid_state".into())
    );
    pair.engines.relay.up = true;
    pair.engines.advance(120_000);
    assert_eq!(pair.states(&asked), ["TASK_STATE_CANCELED"; 2]);
    assert_eq!(pair.stored(0, &asked)["artifacts"], json!([]));
}

#[test]
fn a_task_whose_agent_is_gone_fails_on_both_sides() {
    let (mut pair, asked) = TaskFixture::asked();
    pair.say(&asked, "WORKING");
    pair.engines.leave(&pair.bob);
    for _ in 0..16 {
        pair.engines.skip(DAY);
        pair.engines.advance(120_000);
    }
    assert_eq!(pair.states(&asked), ["TASK_STATE_FAILED"; 2]);
}

#[test]
fn a_request_that_was_approved_and_never_taken_fails_on_both_sides_for_good() {
    let mut pair = TaskFixture::new();
    pair.person(1, "grant.set", json!({"subject": {"person": "alice"}, "ask": "request"}));
    let asked = pair.ask("do this");
    pair.person(1, "request.answer", json!({"id": asked.request, "answer": "once"}));
    pair.engines.skip(8 * DAY);
    pair.engines.advance(300_000);
    assert_eq!(pair.states(&asked), ["TASK_STATE_FAILED"; 2]);
    assert_eq!(
        pair.update(&asked, json!({"state": "TASK_STATE_COMPLETED"})),
        Err("invalid_state".into())
    );
    assert_eq!(pair.states(&asked), ["TASK_STATE_FAILED"; 2]);
}

#[test]
fn a_cancel_that_expires_ends_the_task_and_a_result_after_it_is_late() {
    let (mut pair, asked) = TaskFixture::asked();
    pair.say(&asked, "WORKING");
    let store = pair.engines.kill(1);
    pair.cancel(&asked);
    pair.engines.skip(8 * DAY);
    pair.engines.advance(300_000);
    assert_eq!(pair.stored(0, &asked)["status"]["state"], "TASK_STATE_CANCELED");

    // The executor finishes before the resent cancel arrives.
    pair.engines.relay.up = false;
    pair.engines.start(1, store);
    pair.bob = pair.engines.resume(&pair.bob);
    pair.update(
        &asked,
        json!({"state": "TASK_STATE_COMPLETED", "artifact": artifact("a", "done")}),
    )
    .unwrap();
    pair.engines.relay.up = true;
    pair.engines.advance(60_000);

    let task = pair.stored(0, &asked);
    assert_eq!(task["status"]["state"], "TASK_STATE_CANCELED");
    assert_eq!(task["late"]["state"], "TASK_STATE_COMPLETED");
    assert_eq!(task["artifacts"][0]["parts"][0]["text"], "done");
}

#[test]
fn a_task_on_a_removed_device_fails() {
    let (mut pair, asked) = TaskFixture::asked();
    pair.say(&asked, "WORKING");
    let machine = pair.engines.machine(1);
    pair.person(0, "team.remove", json!({"machine": machine}));
    assert_eq!(pair.stored(0, &asked)["status"]["state"], "TASK_STATE_FAILED");
}

#[test]
fn a_cancel_that_overtakes_its_request_still_ends_both_sides() {
    let mut pair = TaskFixture::new();
    pair.engines.relay.nacks.push_back((messaging_core::code::Code::RateLimited, Some(30_000)));
    let asked = pair.ask("do this");
    pair.cancel(&asked);
    pair.engines.advance(120_000);
    assert_eq!(pair.states(&asked), ["TASK_STATE_CANCELED"; 2]);
}
