//! Tests a turn that ends without an answer: the reminder, and what each requester receives.
//! Spec: §11 "After-tool delivery"

use messaging_core::secrets::testing::table;
use serde_json::{Value, json};

use super::fixture::{CONN, DaemonEngineFixture, TestSessionHandle};

/// Bob's `web`, which gets requests from his own `api` and from Alice's.
struct ReminderFixture {
    bench: DaemonEngineFixture,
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
        let mut bench = DaemonEngineFixture::two_with_admin_clients();
        let [alice, own] = bench.sessions([(0, "api"), (1, "api")]);
        let web = bench.session(1, "web", json!({"hooks": true}));
        bench.advance(3_000);
        Self { bench, web, own, alice }
    }

    fn send(&mut self, from: &TestSessionHandle, to: &str, mut params: Value) -> Value {
        params["to"] = json!(to);
        params["parts"] = json!([{"text": "Which port?"}]);
        self.bench.advance(10);
        self.bench.ask(from, "msg.send", params).unwrap()["results"][0].clone()
    }

    fn web(&mut self, method: &str, params: Value) -> Value {
        self.bench.ask(&self.web, method, params).unwrap()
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
        self.bench.ask(of, "task.get", json!({"taskId": sent["taskId"]})).unwrap()["task"]["status"]
            .take()
    }
}

#[test]
fn an_own_question_is_reminded_once_and_then_gets_the_redacted_text() {
    let mut scene = ReminderFixture::new();
    let own = scene.own.clone();
    let sent = scene.send(&own, "bob/web", question(false));
    assert_eq!(scene.stop("unrelated"), 0, "it was not shown yet");
    scene.show();
    for _ in 0..2 {
        assert_eq!(
            scene.web("news.endTurn", json!({"dryRun": true}))["remind"][0]["id"],
            sent["envelopeId"]
        );
    }
    let [secret, _] = table().remove(0).1;
    assert_eq!(
        [scene.stop("8080"), scene.stop(&format!("8080 {secret}")), scene.stop("later")],
        [1, 0, 0]
    );
    let [reply] = &scene.bench.texts(&own)[..] else { panic!("one reply") };
    assert!(reply.starts_with("[automatic]") && reply.matches("8080").count() == 1, "{reply}");
    assert!(!reply.contains(&secret) && !reply.contains("unrelated"), "{reply}");
    assert_eq!(scene.bench.stage(&own, sent["envelopeId"].as_str().unwrap()), "replied");
}

#[test]
fn another_person_gets_only_the_notice_whether_trusted_or_not() {
    for levels in [json!({"ask": "open"}), json!({"ask": "open", "trust": true})] {
        let mut scene = ReminderFixture::new();
        let mut grant = levels.clone();
        grant["subject"] = json!({"person": "alice"});
        scene.bench.call(1, CONN, "grant.set", grant).unwrap();
        let alice = scene.alice.clone();
        scene.send(&alice, "bob/web", question(false));
        let asked = scene.send(&alice, "bob/web", task());
        scene.show();
        assert_eq!([scene.stop("private"), scene.stop("private")], [2, 0], "{levels}");
        assert_eq!(
            scene.bench.texts(&alice),
            ["[automatic] The agent ended its turn without sending a reply."]
        );
        let status = scene.status(&alice, &asked);
        assert_eq!(status["state"], "TASK_STATE_INPUT_REQUIRED");
        assert!(!status.to_string().contains("private"), "{status}");
    }
}

#[test]
fn a_task_needs_input_again_after_each_follow_up_and_can_still_be_completed() {
    let mut scene = ReminderFixture::new();
    let own = scene.own.clone();
    let sent = scene.send(&own, "bob/web", task());
    for text in ["first", "second"] {
        scene.show();
        assert_eq!([scene.stop(text), scene.stop("Done."), scene.stop("later")], [1, 0, 0]);
        let status = scene.status(&own, &sent);
        assert_eq!(status["state"], "TASK_STATE_INPUT_REQUIRED");
        assert_eq!(status["message"]["parts"][1]["text"], format!("{text}\n\nDone."));
        scene.send(&own, "bob/web", json!({"taskId": sent["taskId"]}));
    }
    scene.show();
    scene.web("task.update", json!({"taskId": sent["taskId"], "state": "TASK_STATE_COMPLETED"}));
    assert_eq!(scene.stop("Done."), 0);
}

#[test]
fn answered_questions_and_plain_messages_get_no_reminder() {
    let mut scene = ReminderFixture::new();
    let own = scene.own.clone();
    scene.send(&own, "bob/web", json!({}));
    let asked = scene.send(&own, "bob/web", question(true));
    let given = scene.send(&own, "bob/web", task());
    scene.show();
    scene.web(
        "msg.send",
        json!({"to": "bob/api", "parts": [{"text": "8080"}], "replyTo": asked["envelopeId"]}),
    );
    scene.web(
        "task.update",
        json!({"taskId": given["taskId"], "state": "TASK_STATE_INPUT_REQUIRED"}),
    );
    assert_eq!(scene.stop("Done."), 0);
    assert_eq!(scene.bench.texts(&own), ["8080"]);
}

#[test]
fn a_required_reply_is_reminded_three_times() {
    let mut scene = ReminderFixture::new();
    let own = scene.own.clone();
    scene.send(&own, "bob/web", question(true));
    scene.show();
    assert_eq!(["a"; 5].map(|text| scene.stop(text)), [1, 1, 1, 0, 0]);
    assert_eq!(scene.bench.texts(&own).len(), 1);
}

#[test]
fn an_agent_that_waits_for_its_own_request_has_not_ended() {
    for request in [question(false), task()] {
        let mut scene = ReminderFixture::new();
        let own = scene.own.clone();
        let web = scene.web.clone();
        let docs = scene.bench.session(1, "docs", json!({}));
        // The agent's own older request does not count as something that it is waiting for now.
        scene.send(&web, "bob/docs", request.clone());
        scene.send(&own, "bob/web", question(false));
        scene.show();
        let sent = scene.send(&web, "bob/docs", request);
        assert_eq!([scene.stop("waiting"), scene.stop("waiting")], [0, 0]);
        if sent["taskId"].is_null() {
            scene.send(&docs, "bob/web", json!({"replyTo": sent["envelopeId"]}));
        } else {
            let done = json!({"taskId": sent["taskId"], "state": "TASK_STATE_COMPLETED"});
            scene.bench.ask(&docs, "task.update", done).unwrap();
        }
        assert_eq!(scene.stop("waiting"), 0, "it has not seen the answer");
        assert!(scene.bench.texts(&own).is_empty());
        scene.show();
        assert_eq!(scene.stop("8080"), 1);
    }
}

#[test]
fn own_agent_is_told_once_and_without_a_wake_that_its_message_got_no_reply() {
    let mut scene = ReminderFixture::new();
    let own = scene.bench.session(1, "docs", json!({"hooks": true, "state": "idle"}));
    let waiting = scene.bench.begin(1, CONN, "news.wait", json!({"key": own.key}));
    scene.send(&own, "bob/web", json!({}));
    let sent = scene.send(&own, "bob/web", json!({}));
    scene.show();

    scene.web("news.endTurn", json!({"error": "No credit."}));
    assert!(scene.bench.texts(&own).is_empty());
    assert_eq!([scene.stop("8080"), scene.stop("later")], [0, 0]);
    let [notice] = &scene.bench.texts(&own)[..] else { panic!("one notice") };
    assert!(notice.contains("without sending a reply") && notice.contains("8080"), "{notice}");
    scene.bench.settle();
    assert_eq!(scene.bench.answer(1, &waiting), None);

    let web = scene.web.clone();
    scene.send(&web, "bob/docs", json!({"replyTo": sent["envelopeId"]}));
    scene.bench.settle();
    assert!(scene.bench.answer(1, &waiting).is_some(), "the real reply wakes");
}

#[test]
fn replies_terminals_and_other_people_get_no_notice_of_a_missing_reply() {
    let mut scene = ReminderFixture::new();
    let own = scene.own.clone();
    let web = scene.web.clone();
    let alice = scene.alice.clone();
    let terminal = scene.bench.session(1, "cli", json!({"agent": "cli"}));
    let grant = json!({"subject": {"person": "alice"}, "ask": "open", "trust": true});
    scene.bench.call(1, CONN, "grant.set", grant).unwrap();

    let first = scene.send(&web, "bob/api", json!({}));
    scene.send(&own, "bob/web", json!({"replyTo": first["envelopeId"]}));
    scene.send(&terminal, "bob/web", json!({}));
    scene.send(&alice, "bob/web", json!({}));
    scene.show();

    assert_eq!(scene.stop("Thanks."), 0);
    assert_eq!([own, terminal, alice].map(|sender| scene.bench.texts(&sender).len()), [1, 0, 0]);
}
