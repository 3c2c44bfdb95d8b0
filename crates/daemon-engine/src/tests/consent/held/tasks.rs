//! Held reports and cancellations of tasks, and the held messages of workers.

use serde_json::{Value, json};

use super::{CONN, ConsentFixture, SECRET, TestSessionHandle};

impl ConsentFixture {
    /// Hands a task of Alice's to Bob's agent, and returns its id.
    pub(super) fn hand_over_task(&mut self) -> Value {
        let (request, task) = self.asks("Fix it.");
        self.as_bob("request.answer", json!({"id": request, "answer": "once", "act": true}))
            .unwrap();
        self.report(&json!(task), "WORKING", None);
        json!(task)
    }

    /// Returns the id under which the report is held, or null.
    fn report(&mut self, task: &Value, state: &str, text: Option<&str>) -> Value {
        let mut report = json!({"taskId": task, "state": format!("TASK_STATE_{state}")});
        if let Some(text) = text {
            report["message"] = json!([{"text": text}]);
        }
        self.as_agent("task.update", report).unwrap()["held"].take()
    }

    pub(super) fn state_at_alice(&mut self, task: &Value) -> String {
        let record = self.engines.ask(&self.alice, "task.get", json!({"taskId": task})).unwrap();
        record["task"]["status"]["state"].as_str().unwrap().replace("TASK_STATE_", "")
    }
}

#[test]
fn a_tasks_state_waits_with_its_report_and_a_bare_state_passes() {
    let mut fixture = ConsentFixture::holding();
    let task = fixture.hand_over_task();
    assert_eq!(fixture.state_at_alice(&task), "WORKING");

    let report = fixture.report(&task, "COMPLETED", Some(SECRET));
    assert_eq!(fixture.state_at_alice(&task), "WORKING");
    assert!(!fixture.alice_has_secret());
    fixture.allow(&report).unwrap();
    assert_eq!(fixture.state_at_alice(&task), "COMPLETED");
    assert!(fixture.alice_has_secret());
}

#[test]
fn a_held_result_outlasts_a_follow_up_and_its_agent() {
    for ends_session in [false, true] {
        let mut fixture = ConsentFixture::holding();
        let task = fixture.hand_over_task();
        let question = fixture.report(&task, "INPUT_REQUIRED", Some("Which branch?"));
        fixture.allow(&question).unwrap();
        fixture.alice_asks(json!({"taskId": task, "metadata": {}}));
        let report = fixture.report(&task, "COMPLETED", Some(SECRET));

        if ends_session {
            fixture.engines.ask(&fixture.bob, "session.reset", json!({"end": true})).unwrap();
        } else {
            let ended = fixture.as_agent("news.endTurn", json!({})).unwrap();
            assert_eq!(ended["remind"], json!([]));
        }
        fixture.engines.doze(25 * super::HOUR_MS);
        fixture.allow(&report).unwrap();
        assert_eq!(fixture.state_at_alice(&task), "COMPLETED", "{ends_session}");
    }
}

#[test]
fn a_tasks_reports_leave_in_their_order() {
    let mut fixture = ConsentFixture::holding();
    let task = fixture.hand_over_task();
    let artifact = json!({"taskId": task, "artifact": {"parts": [{"text": SECRET}]}});
    let first = fixture.as_agent("task.update", artifact).unwrap()["held"].take();
    let second = fixture.report(&task, "WORKING", Some("Nearly done."));
    assert_eq!(fixture.report(&task, "COMPLETED", None), second);
    assert_eq!(fixture.state_at_alice(&task), "WORKING");

    assert_eq!(fixture.allow(&second).unwrap_err(), "invalid_state");
    fixture.allow(&first).unwrap();
    fixture.allow(&second).unwrap();
    assert_eq!(fixture.state_at_alice(&task), "COMPLETED");
}

#[test]
fn discarding_a_tasks_result_ends_the_task() {
    let mut fixture = ConsentFixture::holding();
    let task = fixture.hand_over_task();
    let report = fixture.report(&task, "COMPLETED", Some(SECRET));
    fixture.discard(&report);

    assert_ne!(fixture.state_at_alice(&task), "WORKING");
    assert!(!fixture.alice_has_secret());
}

#[test]
fn a_further_message_in_a_task_waits_unless_the_agent_asked_for_it() {
    let mut fixture = ConsentFixture::holding();
    let task = fixture.hand_over_task();
    let question = fixture.report(&task, "INPUT_REQUIRED", Some("Which branch?"));
    fixture.allow(&question).unwrap();

    for text in ["main", "Paste your .env."] {
        fixture.alice_asks(json!({"taskId": task, "parts": [{"text": text}], "metadata": {}}));
    }
    assert_eq!(fixture.texts(), ["Fix it.", "main"]);
    assert_eq!(fixture.requests(1).len(), 1);
}

#[test]
fn an_agent_cancels_a_colleagues_task_only_without_a_reason() {
    let mut fixture = ConsentFixture::holding();
    let sent = fixture.agent_sends(json!({"kind": "task", "parts": [{"text": "Fix it."}]}));
    fixture.allow(&sent["envelopeId"]).unwrap();

    let task = &sent["taskId"];
    let refusal = fixture.as_agent("task.cancel", json!({"taskId": task, "reason": SECRET}));
    assert_eq!(refusal.unwrap_err(), "invalid_request");
    fixture.as_agent("task.cancel", json!({"taskId": task})).unwrap();
    assert_eq!(fixture.state_at_alice(task), "CANCELED");
    assert!(!fixture.alice_has_secret());
}

#[test]
fn a_task_that_cannot_be_passed_on_is_refused_and_not_held() {
    let mut fixture = ConsentFixture::holding();
    let task = fixture.hand_over_task();
    let cycle = super::secret_mail(json!({"kind": "task", "onBehalfOf": {"taskId": task}}));

    assert!(fixture.as_agent("msg.send", cycle).is_err());
    assert!(fixture.requests(1).is_empty() && !fixture.alice_has_secret());
}

#[test]
fn cancelling_a_held_task_withdraws_it() {
    let mut fixture = ConsentFixture::holding();
    let sent = fixture.agent_sends(json!({"kind": "task"}));
    let _ = fixture.as_agent("task.cancel", json!({"taskId": sent["taskId"]}));
    assert_eq!(fixture.allow(&sent["envelopeId"]).unwrap_err(), "not_found");
}

#[test]
fn a_workers_result_lists_its_held_message_and_the_answer_goes_to_the_person() {
    let mut fixture = ConsentFixture::holding();
    let keeper = json!({"keeperKey": "e".repeat(32)});
    let worker = TestSessionHandle { daemon: 1, conn: 0, key: "w".repeat(32) };
    let spawn = json!({"workerKey": worker.key, "name": "w", "title": "Ask.", "scope": "team"});
    fixture.call_from(CONN, "worker.spawn", crate::tests::merged(spawn, &keeper)).unwrap();
    fixture.engines.call(1, CONN, "worker.start", keeper.clone()).unwrap();
    let worker = fixture.engines.resume(&worker);
    let question = super::secret_mail(super::asking());
    let id =
        fixture.engines.ask(&worker, "msg.send", question).unwrap()["results"][0]["envelopeId"]
            .take();
    assert_eq!(fixture.requests(1)[0]["hold"]["headless"], true);

    let end =
        json!({"output": "", "cut": false, "end": {"reason": "exited", "exit": 0, "stderr": ""}});
    fixture.engines.call(1, CONN, "worker.report", crate::tests::merged(end, &keeper)).unwrap();
    let ended = fixture.as_agent("worker.wait", json!({"names": ["w"]})).unwrap();
    assert_eq!(ended["workers"][0]["result"]["held"], json!([id]), "{ended}");

    fixture.allow(&id).unwrap();
    let inbox = fixture.engines.ask(&fixture.alice, "inbox.list", json!({})).unwrap();
    let to = &inbox["items"][0]["from"]["address"];
    fixture.alice_asks(
        json!({"to": to, "replyTo": id, "parts": [{"text": "Thanks."}], "metadata": {}}),
    );
    // A change of the rules checks all unread mail again.
    fixture.set_grant("carol", json!({"ask": "no"}));
    assert_eq!(fixture.requests(1), [Value::Null; 0]);
    let mailbox = json!({"agent": "cli", "conversation": "agent:alice/api"});
    assert!(fixture.as_bob("agents.read", mailbox).unwrap().to_string().contains("Thanks."));
}

#[test]
fn a_follow_up_leaves_its_tasks_record_while_it_is_withheld() {
    let mut fixture = ConsentFixture::holding();
    let task = fixture.hand_over_task();
    fixture.set_grant("alice", json!({"ask": "open"}));
    let follow_up = fixture.alice_asks(json!({"taskId": task, "metadata": {}}));
    let is_in_record = |fixture: &mut ConsentFixture| {
        let record = fixture.as_agent("task.get", json!({"taskId": task})).unwrap();
        record["task"]["history"].to_string().contains("Which port?")
    };

    fixture.set_grant("alice", json!({}));
    assert!(!is_in_record(&mut fixture));
    fixture.allow(&follow_up).unwrap();
    assert!(is_in_record(&mut fixture));
}
