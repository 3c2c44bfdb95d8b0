//! Tests a turn that ends without an answer: the reminder, and what each requester receives.
//! Spec: §11 "After-tool delivery"

use messaging_core::secrets::testing::table;
use serde_json::{Value, json};

use super::fixture::{CONN, DaemonEngineFixture, TestSessionHandle};

/// Bob's `web`, which gets requests from his own `api` and from Alice's.
struct ReminderFixture {
    engines: DaemonEngineFixture,
    web: TestSessionHandle,
    own: TestSessionHandle,
    alice: TestSessionHandle,
}

fn question(required: bool) -> Value {
    json!({"metadata": {"urn:messaging:ext:reply:v1": {"required": required}}})
}

fn task() -> Value {
    json!({"kind": "task"})
}

impl ReminderFixture {
    fn new() -> Self {
        let mut engines = DaemonEngineFixture::two_with_admin_clients();
        let [alice, own] = engines.sessions([(0, "api"), (1, "api")]);
        let web = engines.session(1, "web", json!({"hooks": true}));
        engines.advance(3_000);
        Self { engines, web, own, alice }
    }

    fn send(&mut self, from: &TestSessionHandle, to: &str, mut params: Value) -> Value {
        params["to"] = json!(to);
        params["parts"] = json!([{"text": "Which port?"}]);
        self.engines.advance(10);
        self.engines.ask(from, "msg.send", params).unwrap()["results"][0].clone()
    }

    fn web(&mut self, method: &str, params: Value) -> Value {
        self.engines.ask(&self.web, method, params).unwrap()
    }

    /// Shows `web` all its news.
    fn show(&mut self) {
        let page = self.web("news.list", json!({}));
        let id = |entry: &Value| entry.get("item").unwrap_or(&entry["task"])["id"].clone();
        let ids: Vec<Value> = page["entries"].as_array().unwrap().iter().map(id).collect();
        self.web("news.ack", json!({"ids": ids}));
    }

    /// Ends a turn of `web`, and returns how many items it is reminded of.
    fn stop(&mut self, text: &str) -> usize {
        self.web("news.endTurn", json!({"text": text}))["remind"].as_array().unwrap().len()
    }

    fn status(&mut self, of: &TestSessionHandle, sent: &Value) -> Value {
        self.engines.ask(of, "task.get", json!({"taskId": sent["taskId"]})).unwrap()["task"]["status"]
            .take()
    }
}

#[test]
fn an_own_question_is_reminded_once_and_then_gets_the_redacted_text() {
    let mut fixture = ReminderFixture::new();
    let own = fixture.own.clone();
    let sent = fixture.send(&own, "bob/web", question(false));
    assert_eq!(fixture.stop("unrelated"), 0, "it was not shown yet");
    fixture.show();
    for _ in 0..2 {
        assert_eq!(
            fixture.web("news.endTurn", json!({"dryRun": true}))["remind"][0]["id"],
            sent["envelopeId"]
        );
    }
    let [secret, _] = table().remove(0).1;
    assert_eq!(
        [fixture.stop("8080"), fixture.stop(&format!("8080 {secret}")), fixture.stop("later")],
        [1, 0, 0]
    );
    let [reply] = &fixture.engines.texts(&own)[..] else { panic!("one reply") };
    assert!(reply.starts_with("[automatic]") && reply.matches("8080").count() == 1, "{reply}");
    assert!(!reply.contains(&secret) && !reply.contains("unrelated"), "{reply}");
    assert_eq!(fixture.engines.stage(&own, sent["envelopeId"].as_str().unwrap()), "replied");
}

#[test]
fn another_person_gets_only_the_notice_whether_trusted_or_not() {
    for levels in [json!({"ask": "open"}), json!({"ask": "open", "trust": true})] {
        let mut fixture = ReminderFixture::new();
        let mut grant = levels.clone();
        grant["subject"] = json!({"person": "alice"});
        fixture.engines.call(1, CONN, "grant.set", grant).unwrap();
        let alice = fixture.alice.clone();
        fixture.send(&alice, "bob/web", question(false));
        let asked = fixture.send(&alice, "bob/web", task());
        fixture.show();
        assert_eq!([fixture.stop("private"), fixture.stop("private")], [2, 0], "{levels}");
        assert_eq!(
            fixture.engines.texts(&alice),
            ["[automatic] The agent ended its turn without sending a reply."]
        );
        let status = fixture.status(&alice, &asked);
        assert_eq!(status["state"], "TASK_STATE_INPUT_REQUIRED");
        assert!(!status.to_string().contains("private"), "{status}");
    }
}

#[test]
fn a_task_needs_input_again_after_each_follow_up_and_can_still_be_completed() {
    let mut fixture = ReminderFixture::new();
    let own = fixture.own.clone();
    let sent = fixture.send(&own, "bob/web", task());
    for text in ["first", "second"] {
        fixture.show();
        assert_eq!([fixture.stop(text), fixture.stop("Done."), fixture.stop("later")], [1, 0, 0]);
        let status = fixture.status(&own, &sent);
        assert_eq!(status["state"], "TASK_STATE_INPUT_REQUIRED");
        assert_eq!(status["message"]["parts"][1]["text"], format!("{text}\n\nDone."));
        fixture.send(&own, "bob/web", json!({"taskId": sent["taskId"]}));
    }
    fixture.show();
    fixture.web("task.update", json!({"taskId": sent["taskId"], "state": "TASK_STATE_COMPLETED"}));
    assert_eq!(fixture.stop("Done."), 0);
}

#[test]
fn answered_questions_and_plain_messages_get_no_reminder() {
    let mut fixture = ReminderFixture::new();
    let own = fixture.own.clone();
    fixture.send(&own, "bob/web", json!({}));
    let asked = fixture.send(&own, "bob/web", question(true));
    let given = fixture.send(&own, "bob/web", task());
    fixture.show();
    fixture.web(
        "msg.send",
        json!({"to": "bob/api", "parts": [{"text": "8080"}], "replyTo": asked["envelopeId"]}),
    );
    fixture.web(
        "task.update",
        json!({"taskId": given["taskId"], "state": "TASK_STATE_INPUT_REQUIRED"}),
    );
    assert_eq!(fixture.stop("Done."), 0);
    assert_eq!(fixture.engines.texts(&own), ["8080"]);
}

#[test]
fn a_required_reply_is_reminded_three_times() {
    let mut fixture = ReminderFixture::new();
    let own = fixture.own.clone();
    fixture.send(&own, "bob/web", question(true));
    fixture.show();
    assert_eq!(["a"; 5].map(|text| fixture.stop(text)), [1, 1, 1, 0, 0]);
    assert_eq!(fixture.engines.texts(&own).len(), 1);
}

#[test]
fn an_agent_that_waits_for_its_own_request_has_not_ended() {
    for request in [question(false), task()] {
        let mut fixture = ReminderFixture::new();
        let own = fixture.own.clone();
        let web = fixture.web.clone();
        let docs = fixture.engines.session(1, "docs", json!({}));
        // The agent's own older request does not count as something that it is waiting for now.
        fixture.send(&web, "bob/docs", request.clone());
        fixture.send(&own, "bob/web", question(false));
        fixture.show();
        let sent = fixture.send(&web, "bob/docs", request);
        assert_eq!([fixture.stop("waiting"), fixture.stop("waiting")], [0, 0]);
        if sent["taskId"].is_null() {
            fixture.send(&docs, "bob/web", json!({"replyTo": sent["envelopeId"]}));
        } else {
            let done = json!({"taskId": sent["taskId"], "state": "TASK_STATE_COMPLETED"});
            fixture.engines.ask(&docs, "task.update", done).unwrap();
        }
        assert_eq!(fixture.stop("waiting"), 0, "it has not seen the answer");
        assert!(fixture.engines.texts(&own).is_empty());
        fixture.show();
        assert_eq!(fixture.stop("8080"), 1);
    }
}

#[test]
fn own_agent_is_told_once_and_without_a_wake_that_its_message_got_no_reply() {
    let mut fixture = ReminderFixture::new();
    let own = fixture.engines.session(1, "docs", json!({"hooks": true, "state": "idle"}));
    let waiting = fixture.engines.begin(1, CONN, "news.wait", json!({"key": own.key}));
    fixture.send(&own, "bob/web", json!({}));
    let sent = fixture.send(&own, "bob/web", json!({}));
    fixture.show();

    fixture.web("news.endTurn", json!({"error": "No credit."}));
    assert!(fixture.engines.texts(&own).is_empty());
    assert_eq!([fixture.stop("8080"), fixture.stop("later")], [0, 0]);
    let [notice] = &fixture.engines.texts(&own)[..] else { panic!("one notice") };
    assert!(notice.contains("without sending a reply") && notice.contains("8080"), "{notice}");
    fixture.engines.settle();
    assert_eq!(fixture.engines.answer(1, &waiting), None);

    let web = fixture.web.clone();
    fixture.send(&web, "bob/docs", json!({"replyTo": sent["envelopeId"]}));
    fixture.engines.settle();
    assert!(fixture.engines.answer(1, &waiting).is_some(), "the real reply wakes");
}

#[test]
fn replies_terminals_and_other_people_get_no_notice_of_a_missing_reply() {
    let mut fixture = ReminderFixture::new();
    let own = fixture.own.clone();
    let web = fixture.web.clone();
    let alice = fixture.alice.clone();
    let terminal = fixture.engines.session(1, "cli", json!({"agent": "cli"}));
    let grant = json!({"subject": {"person": "alice"}, "ask": "open", "trust": true});
    fixture.engines.call(1, CONN, "grant.set", grant).unwrap();

    let first = fixture.send(&web, "bob/api", json!({}));
    fixture.send(&own, "bob/web", json!({"replyTo": first["envelopeId"]}));
    fixture.send(&terminal, "bob/web", json!({}));
    fixture.send(&alice, "bob/web", json!({}));
    fixture.show();

    assert_eq!(fixture.stop("Thanks."), 0);
    assert_eq!(
        [own, terminal, alice].map(|sender| fixture.engines.texts(&sender).len()),
        [1, 0, 0]
    );
}
