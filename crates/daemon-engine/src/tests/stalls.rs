//! Tests that late answers, approvals, failed turns and last words reach the agent or person who waits.
//! Spec: §8.6, §11 "After-tool delivery"

use serde_json::{Value, json};

use super::fixture::{CONN, DaemonEngineFixture, TestSessionHandle};
use crate::{ClientProcessAncestry, SocketTier};

/// Bob's connection from a terminal.
const TYPED: u64 = 900;

/// Alice's `shop` and Bob's `billing`. Each person lets the other ask, without trust.
struct StalledWorkFixture {
    bench: DaemonEngineFixture,
    shop: TestSessionHandle,
    billing: TestSessionHandle,
}

impl StalledWorkFixture {
    fn new() -> Self {
        let mut bench = DaemonEngineFixture::two_with_admin_clients();
        let lineage = ClientProcessAncestry {
            is_typed: true,
            has_terminal: true,
            ..ClientProcessAncestry::default()
        };
        bench.open_client(1, TYPED, SocketTier::Admin, lineage);

        let shop = bench.session(0, "shop", json!({"hooks": true}));
        let billing = bench.session(1, "billing", json!({"hooks": true}));
        bench.advance(3_000);
        let mut scene = Self { bench, shop, billing };
        scene.grant(0, "bob", "open");
        scene.grant(1, "alice", "open");
        scene
    }

    fn grant(&mut self, at: usize, person: &str, ask: &str) {
        let grant = json!({"subject": {"person": person}, "ask": ask, "trust": false});
        self.bench.call(at, CONN, "grant.set", grant).unwrap();
    }

    /// Sends from one agent to the other.
    fn send(&mut self, from: &TestSessionHandle, mut params: Value) -> Value {
        params["to"] = json!(if from.daemon == 0 { "bob/billing" } else { "alice/shop" });
        params["parts"] = json!([{"text": "Which port?"}]);
        self.bench.advance(10);
        self.bench.ask(from, "msg.send", params).unwrap()["results"][0].take()
    }

    /// Returns whether an agent's news wakes it, and then shows it that news.
    fn wakes(&mut self, agent: &TestSessionHandle) -> bool {
        let key = json!({"key": agent.key});
        let call = self.bench.begin(agent.daemon, CONN, "news.wait", key.clone());
        self.bench.settle();
        let is_woken = self.bench.answer(agent.daemon, &call).is_some();
        self.bench.call(agent.daemon, CONN, "news.dismiss", key).unwrap();

        let page = self.bench.ask(agent, "news.list", json!({})).unwrap();
        let id = |entry: &Value| entry.get("item").unwrap_or(&entry["task"])["id"].clone();
        let ids: Vec<Value> = page["entries"].as_array().unwrap().iter().map(id).collect();
        if !ids.is_empty() {
            self.bench.ask(agent, "news.ack", json!({"ids": ids})).unwrap();
        }
        is_woken
    }

    fn billing(&mut self, method: &str, params: Value) -> Value {
        self.bench.advance(10);
        self.bench.ask(&self.billing, method, params).unwrap()
    }

    fn update(&mut self, task: &Value, state: &str) {
        let state = format!("TASK_STATE_{state}");
        self.billing("task.update", json!({"taskId": task["taskId"], "state": state}));
    }

    /// Returns a task's status as Alice's agent sees it.
    fn status(&mut self, task: &Value) -> Value {
        let get = json!({"taskId": task["taskId"]});
        self.bench.ask(&self.shop, "task.get", get).unwrap()["task"]["status"].take()
    }

    fn last_words(&mut self) -> Value {
        let listed = self.bench.call(1, CONN, "agents.list", json!({})).unwrap();
        let mut agents = listed["agents"].as_array().unwrap().iter();
        agents.find(|agent| agent["agent"] == "billing").unwrap()["lastWords"].clone()
    }

    fn attention(&mut self, at: usize, member: &str) -> usize {
        let found = self.bench.call(at, CONN, "agents.attention", json!({})).unwrap();
        found[member].as_array().unwrap().len()
    }

    /// Returns how many requests Bob has to answer, and how many notifications he has had.
    fn requests_and_notifications(&mut self) -> (usize, usize) {
        let list = self.bench.call(1, CONN, "request.list", json!({"stopped": true})).unwrap();
        (list["requests"].as_array().unwrap().len(), self.bench.daemons[1].notified.len())
    }

    fn answer(&mut self, sent: &Value, answer: &str) -> Result<Value, String> {
        let params = json!({"id": sent["envelopeId"], "answer": answer});
        self.bench.call(1, CONN, "request.answer", params)
    }

    fn agents(&self) -> (TestSessionHandle, TestSessionHandle) {
        (self.shop.clone(), self.billing.clone())
    }
}

#[test]
fn a_guarded_person_wakes_an_agent_only_with_the_answer_that_it_asked_for() {
    let mut scene = StalledWorkFixture::new();
    let (shop, billing) = scene.agents();
    scene.send(&billing, json!({}));
    scene.send(&billing, json!({"kind": "task"}));
    assert!(!scene.wakes(&shop), "nothing was asked");

    let asked = scene.send(&shop, json!({}));
    assert!(!scene.wakes(&billing));
    let reply = json!({"replyTo": asked["envelopeId"]});
    let answer = scene.send(&billing, reply.clone());
    assert!(scene.wakes(&shop));
    scene.send(&billing, reply);
    assert!(!scene.wakes(&shop), "a second reply");

    scene.send(&shop, json!({"replyTo": answer["envelopeId"]}));
    assert!(!scene.wakes(&billing), "a reply to a reply");
}

#[test]
fn an_automatic_notice_leaves_the_wake_for_the_real_answer() {
    let mut scene = StalledWorkFixture::new();
    let (shop, billing) = scene.agents();
    let question = json!({"metadata": {"urn:messaging:ext:reply:v1": {"required": false}}});
    let asked = scene.send(&shop, question);
    scene.wakes(&billing);

    scene.billing("news.endTurn", json!({"error": "No credit."}));
    assert!(scene.wakes(&shop));
    scene.send(&billing, json!({"replyTo": asked["envelopeId"]}));
    assert!(scene.wakes(&shop));
}

#[test]
fn a_tasks_questions_and_answers_wake_in_turn() {
    let mut scene = StalledWorkFixture::new();
    let (shop, billing) = scene.agents();
    let task = scene.send(&shop, json!({"kind": "task"}));
    let answer = json!({"taskId": task["taskId"]});
    scene.wakes(&billing);
    let ask = |scene: &mut StalledWorkFixture| {
        scene.update(&task, "WORKING");
        assert!(!scene.wakes(&shop), "progress");
        scene.update(&task, "INPUT_REQUIRED");
        scene.wakes(&shop)
    };

    assert_eq!([ask(&mut scene), ask(&mut scene)], [true, false]);
    for is_first in [true, false] {
        scene.send(&shop, answer.clone());
        assert_eq!(scene.wakes(&billing), is_first);
    }
    assert!(ask(&mut scene));
    scene.update(&task, "COMPLETED");
    assert!(scene.wakes(&shop));
}

#[test]
fn only_a_typed_approval_instructs_the_agent() {
    let mut scene = StalledWorkFixture::new();
    let (shop, billing) = scene.agents();
    scene.grant(1, "alice", "request");
    for (act, approved) in [(true, "act"), (false, "answer")] {
        let claim = json!({messaging_core::delegation::PROVENANCE: {"approved": "act"}});
        let id = scene.send(&shop, json!({"metadata": claim}))["envelopeId"].take();
        let mut answer = |conn, params| scene.bench.call(1, conn, "request.answer", params);
        for (conn, answer_word, all, code) in [
            (CONN, "once", false, "forbidden"),
            (TYPED, "once", true, "invalid_request"),
            (TYPED, "always", false, "invalid_request"),
        ] {
            let params = json!({"id": id, "answer": answer_word, "all": all, "act": true});
            assert_eq!(answer(conn, params).unwrap_err(), code);
        }
        answer(TYPED, json!({"id": id, "answer": "once", "act": act})).unwrap();

        assert!(scene.wakes(&billing));
        let got = scene.billing("inbox.get", json!({"id": id, "message": true}));
        let provenance = &got["message"]["metadata"][messaging_core::delegation::PROVENANCE];
        assert_eq!(provenance["approved"], approved);
        assert_eq!(got["item"]["consent"], "guarded");
    }
}

#[test]
fn failure_is_reported_once_and_its_cause_only_to_the_own_person() {
    let mut scene = StalledWorkFixture::new();
    let (shop, billing) = scene.agents();
    let task = scene.send(&shop, json!({"kind": "task"}));
    scene.wakes(&billing);

    let statuses = [(); 2].map(|()| {
        let ended = scene.billing("news.endTurn", json!({"error": "No credit."}));
        assert_eq!(ended["remind"], json!([]));
        scene.status(&task)
    });
    assert_eq!(statuses[0], statuses[1]);
    assert_eq!(statuses[0]["state"], "TASK_STATE_INPUT_REQUIRED");
    assert!(!statuses[0].to_string().contains("credit"));
    let words = scene.last_words();
    assert_eq!((&words["text"], &words["hasFailed"]), (&json!("No credit."), &json!(true)));
}

#[test]
fn after_a_failure_a_follow_up_wakes_only_for_an_approved_task() {
    for ask in ["request", "open"] {
        let mut scene = StalledWorkFixture::new();
        let (shop, billing) = scene.agents();
        scene.grant(1, "alice", ask);
        let task = scene.send(&shop, json!({"kind": "task"}));
        let answer = json!({"id": task["envelopeId"], "answer": "once"});
        let is_approved =
            ask == "request" && scene.bench.call(1, CONN, "request.answer", answer).is_ok();
        assert_eq!([is_approved, scene.wakes(&billing)], [ask == "request"; 2]);

        scene.billing("news.endTurn", json!({"error": "No credit."}));
        for expected in [is_approved, false] {
            scene.send(&shop, json!({"taskId": task["taskId"]}));
            assert_eq!(scene.wakes(&billing), expected, "{ask}");
        }
    }
}

#[test]
fn a_typed_message_gets_the_last_text_without_a_reminder() {
    let question = json!({"urn:messaging:ext:reply:v1": {"required": false}});
    for (metadata, parts) in [(json!({}), 1), (question, 2)] {
        let mut scene = StalledWorkFixture::new();
        let billing = scene.billing.clone();
        let cli = TestSessionHandle {
            daemon: 1,
            conn: TYPED,
            key: "the-key-of-the-persons-terminal".into(),
        };
        scene.bench.ask(&cli, "session.register", json!({"agent": "cli", "name": "cli"})).unwrap();
        let send = json!({"to": "bob/billing", "parts": [{"text": "Well?"}], "metadata": metadata});
        scene.bench.ask(&cli, "msg.send", send).unwrap();
        scene.wakes(&billing);

        assert_eq!(scene.billing("news.endTurn", json!({"text": "Fine."}))["remind"], json!([]));
        let id = scene.bench.ask(&cli, "inbox.list", json!({})).unwrap()["items"][0]["id"].take();
        let got = scene.bench.ask(&cli, "inbox.get", json!({"id": id, "message": true})).unwrap();
        let sent = got["message"]["parts"].as_array().unwrap();
        assert_eq!(sent.len(), parts);
        assert!(sent[parts - 1]["text"].as_str().unwrap().ends_with("Fine."));
    }
}

#[test]
fn agents_last_text_is_shown_to_its_own_person_until_the_next_turn() {
    let mut scene = StalledWorkFixture::new();
    let (shop, billing) = scene.agents();
    let stop = json!({"text": "May I rename it?"});
    scene.billing("news.endTurn", stop.clone());
    assert_eq!(scene.last_words(), Value::Null, "no task is open");

    let task = scene.send(&shop, json!({"kind": "task"}));
    scene.wakes(&billing);
    scene.billing("news.endTurn", stop);
    scene.billing("news.endTurn", json!({"text": "I am waiting."}));
    assert_eq!(scene.last_words()["text"], "May I rename it?\n\nI am waiting.");
    assert!(!scene.status(&task).to_string().contains("rename"));

    scene.billing("session.register", json!({"agent": "codex", "hooks": true, "state": "busy"}));
    assert_eq!(scene.last_words(), Value::Null);
}

#[test]
fn a_task_stays_working_while_its_background_command_runs() {
    let mut scene = StalledWorkFixture::new();
    let (shop, billing) = scene.agents();
    let task = scene.send(&shop, json!({"kind": "task"}));
    scene.wakes(&billing);

    let stop = json!({"text": "Running.", "backgroundSince": scene.bench.now.wall});
    for _ in 0..3 {
        assert_eq!(scene.billing("news.endTurn", stop.clone())["remind"], json!([]));
    }
    assert_eq!(scene.status(&task)["state"], "TASK_STATE_WORKING");
    let ended = scene.billing("news.endTurn", json!({"text": "All pass."}));
    assert_eq!(ended["remind"].as_array().unwrap().len(), 1);
}

#[test]
fn a_request_that_woke_nobody_and_stuck_mail_are_listed() {
    let mut scene = StalledWorkFixture::new();
    let (shop, billing) = scene.agents();
    scene.send(&shop, json!({"kind": "task"}));
    assert_eq!(scene.attention(1, "unseen"), 1);
    scene.wakes(&billing);
    assert_eq!(scene.attention(1, "unseen"), 0);

    scene.bench.take_offline(0);
    scene.send(&shop, json!({}));
    assert_eq!(scene.attention(0, "stuck"), 0);
    scene.bench.skip(61_000);
    assert_eq!(scene.attention(0, "stuck"), 1);
}

#[test]
fn unsent_messages_count_once_however_many_devices_get_them() {
    let mut bench = DaemonEngineFixture::connected(&[
        ("alice", "pc"),
        ("alice", "laptop"),
        ("bob", "pc"),
        ("bob", "laptop"),
    ]);
    bench.admin(0);
    let agent = bench.session(0, "shop", json!({}));
    bench.take_offline(0);
    for text in ["one", "two"] {
        bench.ask(&agent, "msg.send", json!({"to": "bob", "parts": [{"text": text}]})).unwrap();
    }

    bench.skip(61_000);
    let attention = bench.call(0, CONN, "agents.attention", json!({})).unwrap();
    let stuck = attention["stuck"].as_array().unwrap();
    assert_eq!(attention["unsent"], 2);
    assert_eq!(stuck.iter().map(|mail| &mail["count"]).collect::<Vec<_>>(), [2]);
}

#[test]
fn request_under_a_standing_permission_notifies_and_wakes_only_once_allowed() {
    for kind in ["message", "task"] {
        let mut scene = StalledWorkFixture::new();
        let (shop, billing) = scene.agents();
        let waiter = scene.bench.begin(1, CONN, "news.wait", json!({"key": billing.key}));

        let sent = scene.send(&shop, json!({"kind": kind}));
        assert_eq!(scene.requests_and_notifications(), (1, 1));
        assert!(scene.bench.answer(1, &waiter).is_none());

        scene.answer(&sent, "once").unwrap();
        assert!(scene.bench.answer(1, &waiter).is_some());
        assert_eq!(scene.requests_and_notifications(), (0, 1));
        assert!(scene.bench.texts(&shop).is_empty());

        let guarded = scene.billing("news.list", json!({}))["guarded"][0].take();
        assert_eq!((&guarded["mayWake"], guarded.get("exemption")), (&json!(true), None));
    }
}

#[test]
fn request_to_a_busy_agent_notifies_once_when_it_goes_idle_or_closes() {
    for closes in [false, true] {
        let mut scene = StalledWorkFixture::new();
        let (shop, billing) = scene.agents();
        scene.billing("session.update", json!({"state": "busy"}));
        scene.send(&shop, json!({}));
        assert_eq!(scene.requests_and_notifications(), (0, 0));

        if closes {
            scene.bench.leave(&billing);
        } else {
            for state in ["idle", "busy", "idle"] {
                scene.billing("session.update", json!({"state": state}));
            }
        }
        assert_eq!(scene.requests_and_notifications(), (1, 1));
    }
}

#[test]
fn denied_request_under_a_standing_permission_is_answered_and_never_shown() {
    let mut scene = StalledWorkFixture::new();
    let (shop, billing) = scene.agents();
    scene.bench.leave(&billing);
    let sent = scene.send(&shop, json!({}));

    scene.answer(&sent, "decline").unwrap();
    assert!(scene.bench.texts(&shop)[0].contains("declined"));
    assert_eq!(scene.answer(&sent, "once").unwrap_err(), "not_found");

    scene.billing = scene.bench.resume(&billing);
    assert_eq!(scene.billing("news.list", json!({}))["entries"], json!([]));
}

#[test]
fn request_of_a_muted_or_blocked_sender_needs_nobody() {
    let mut scene = StalledWorkFixture::new();
    let (shop, _) = scene.agents();
    let grant = |chat| json!({"subject": {"person": "alice"}, "ask": "open", "chat": chat});

    scene.bench.call(1, CONN, "grant.set", grant("muted")).unwrap();
    let sent = scene.send(&shop, json!({}));
    assert_eq!(scene.requests_and_notifications(), (0, 0));

    scene.bench.call(1, CONN, "grant.set", grant("blocked")).unwrap();
    assert_eq!(scene.requests_and_notifications(), (0, 0));
    assert_eq!(scene.answer(&sent, "once").unwrap_err(), "not_found");
}

#[test]
fn request_that_starts_a_peer_turn_needs_nobody() {
    let mut scene = StalledWorkFixture::new();
    let (shop, billing) = scene.agents();
    scene.bench.begin(1, CONN, "news.wait", json!({"key": billing.key, "peerTurns": true}));

    // The second arrives before the client waits again.
    scene.send(&shop, json!({}));
    scene.send(&shop, json!({}));
    assert_eq!(scene.requests_and_notifications(), (0, 0));
}

#[test]
fn sender_learns_of_an_approval_before_the_agent_sees_the_request() {
    let mut scene = StalledWorkFixture::new();
    let (shop, _) = scene.agents();
    scene.grant(1, "alice", "request");
    let sent = scene.send(&shop, json!({}));
    let id = sent["envelopeId"].as_str().unwrap();
    let is_approved = |scene: &mut StalledWorkFixture| {
        scene.bench.call(0, CONN, "outbox.status", json!({"id": id})).unwrap()["approved"] == true
    };
    assert!(!is_approved(&mut scene));

    scene.answer(&sent, "once").unwrap();
    assert!(is_approved(&mut scene));
    assert_eq!(scene.bench.stage(&shop, id), "held", "stages only move forward");
}
