//! Tests that late answers, approvals, failed turns and last words reach the agent or person who waits.
//! Spec: §8.6, §11 "After-tool delivery"

use serde_json::{Value, json};

use super::fixture::{CONN, DaemonEngineFixture, TestSessionHandle};
use crate::{ClientProcessAncestry, SocketTier};

/// Bob's connection from a terminal.
const TYPED: u64 = 900;

/// Alice's `shop` and Bob's `billing`. Each person lets the other ask, without trust.
struct StalledWorkFixture {
    engines: DaemonEngineFixture,
    shop: TestSessionHandle,
    billing: TestSessionHandle,
}

impl StalledWorkFixture {
    fn new() -> Self {
        let mut engines = DaemonEngineFixture::two_with_admin_clients();
        let lineage = ClientProcessAncestry {
            is_typed: true,
            has_terminal: true,
            ..ClientProcessAncestry::default()
        };
        engines.open_client(1, TYPED, SocketTier::Admin, lineage);

        let shop = engines.session(0, "shop", json!({"hooks": true}));
        let billing = engines.session(1, "billing", json!({"hooks": true}));
        engines.advance(3_000);
        let mut fixture = Self { engines, shop, billing };
        fixture.grant(0, "bob", "open");
        fixture.grant(1, "alice", "open");
        fixture
    }

    fn grant(&mut self, at: usize, person: &str, ask: &str) {
        let grant = json!({"subject": {"person": person}, "ask": ask, "trust": false});
        self.engines.call(at, CONN, "grant.set", grant).unwrap();
    }

    /// Sends from one agent to the other.
    fn send(&mut self, from: &TestSessionHandle, mut params: Value) -> Value {
        params["to"] = json!(if from.daemon == 0 { "bob/billing" } else { "alice/shop" });
        params["parts"] = json!([{"text": "Which port?"}]);
        self.engines.advance(10);
        self.engines.ask(from, "msg.send", params).unwrap()["results"][0].take()
    }

    /// Returns whether an agent's news wakes it, and then shows it that news.
    fn wakes(&mut self, agent: &TestSessionHandle) -> bool {
        let key = json!({"key": agent.key});
        let call = self.engines.begin(agent.daemon, CONN, "news.wait", key.clone());
        self.engines.settle();
        let is_woken = self.engines.answer(agent.daemon, &call).is_some();
        self.engines.call(agent.daemon, CONN, "news.dismiss", key).unwrap();

        let page = self.engines.ask(agent, "news.list", json!({})).unwrap();
        let id = |entry: &Value| entry.get("item").unwrap_or(&entry["task"])["id"].clone();
        let ids: Vec<Value> = page["entries"].as_array().unwrap().iter().map(id).collect();
        if !ids.is_empty() {
            self.engines.ask(agent, "news.ack", json!({"ids": ids})).unwrap();
        }
        is_woken
    }

    fn billing(&mut self, method: &str, params: Value) -> Value {
        self.engines.advance(10);
        self.engines.ask(&self.billing, method, params).unwrap()
    }

    fn update(&mut self, task: &Value, state: &str) {
        let state = format!("TASK_STATE_{state}");
        self.billing("task.update", json!({"taskId": task["taskId"], "state": state}));
    }

    /// Returns a task's status as Alice's agent sees it.
    fn status(&mut self, task: &Value) -> Value {
        let get = json!({"taskId": task["taskId"]});
        self.engines.ask(&self.shop, "task.get", get).unwrap()["task"]["status"].take()
    }

    fn last_words(&mut self) -> Value {
        let listed = self.engines.call(1, CONN, "agents.list", json!({})).unwrap();
        let mut agents = listed["agents"].as_array().unwrap().iter();
        agents.find(|agent| agent["agent"] == "billing").unwrap()["lastWords"].clone()
    }

    fn attention(&mut self, at: usize, member: &str) -> usize {
        let found = self.engines.call(at, CONN, "agents.attention", json!({})).unwrap();
        found[member].as_array().unwrap().len()
    }

    /// Returns how many requests Bob has to answer, and how many notifications he has had.
    fn requests_and_notifications(&mut self) -> (usize, usize) {
        let list = self.engines.call(1, CONN, "request.list", json!({"stopped": true})).unwrap();
        (list["requests"].as_array().unwrap().len(), self.engines.daemons[1].notified.len())
    }

    fn answer(&mut self, sent: &Value, answer: &str) -> Result<Value, String> {
        let params = json!({"id": sent["envelopeId"], "answer": answer});
        self.engines.call(1, CONN, "request.answer", params)
    }

    fn agents(&self) -> (TestSessionHandle, TestSessionHandle) {
        (self.shop.clone(), self.billing.clone())
    }
}

#[test]
fn a_guarded_person_wakes_an_agent_only_with_the_answer_that_it_asked_for() {
    let mut fixture = StalledWorkFixture::new();
    let (shop, billing) = fixture.agents();
    fixture.send(&billing, json!({}));
    fixture.send(&billing, json!({"kind": "task"}));
    assert!(!fixture.wakes(&shop), "nothing was asked");

    let asked = fixture.send(&shop, json!({}));
    assert!(!fixture.wakes(&billing));
    let reply = json!({"replyTo": asked["envelopeId"]});
    let answer = fixture.send(&billing, reply.clone());
    assert!(fixture.wakes(&shop));
    fixture.send(&billing, reply);
    assert!(!fixture.wakes(&shop), "a second reply");

    fixture.send(&shop, json!({"replyTo": answer["envelopeId"]}));
    assert!(!fixture.wakes(&billing), "a reply to a reply");
}

#[test]
fn an_automatic_notice_leaves_the_wake_for_the_real_answer() {
    let mut fixture = StalledWorkFixture::new();
    let (shop, billing) = fixture.agents();
    let question = json!({"metadata": {"urn:messaging:ext:reply:v1": {"required": false}}});
    let asked = fixture.send(&shop, question);
    fixture.wakes(&billing);

    fixture.billing("news.endTurn", json!({"error": "No credit."}));
    assert!(fixture.wakes(&shop));
    fixture.send(&billing, json!({"replyTo": asked["envelopeId"]}));
    assert!(fixture.wakes(&shop));
}

#[test]
fn a_tasks_questions_and_answers_wake_in_turn() {
    let mut fixture = StalledWorkFixture::new();
    let (shop, billing) = fixture.agents();
    let task = fixture.send(&shop, json!({"kind": "task"}));
    let answer = json!({"taskId": task["taskId"]});
    fixture.wakes(&billing);
    let ask = |fixture: &mut StalledWorkFixture| {
        fixture.update(&task, "WORKING");
        assert!(!fixture.wakes(&shop), "progress");
        fixture.update(&task, "INPUT_REQUIRED");
        fixture.wakes(&shop)
    };

    assert_eq!([ask(&mut fixture), ask(&mut fixture)], [true, false]);
    for is_first in [true, false] {
        fixture.send(&shop, answer.clone());
        assert_eq!(fixture.wakes(&billing), is_first);
    }
    assert!(ask(&mut fixture));
    fixture.update(&task, "COMPLETED");
    assert!(fixture.wakes(&shop));
}

#[test]
fn only_a_typed_approval_instructs_the_agent() {
    let mut fixture = StalledWorkFixture::new();
    let (shop, billing) = fixture.agents();
    fixture.grant(1, "alice", "request");
    for (act, approved) in [(true, "act"), (false, "answer")] {
        let claim = json!({messaging_core::delegation::PROVENANCE: {"approved": "act"}});
        let id = fixture.send(&shop, json!({"metadata": claim}))["envelopeId"].take();
        let mut answer = |conn, params| fixture.engines.call(1, conn, "request.answer", params);
        for (conn, answer_word, all, code) in [
            (CONN, "once", false, "forbidden"),
            (TYPED, "once", true, "invalid_request"),
            (TYPED, "always", false, "invalid_request"),
        ] {
            let params = json!({"id": id, "answer": answer_word, "all": all, "act": true});
            assert_eq!(answer(conn, params).unwrap_err(), code);
        }
        answer(TYPED, json!({"id": id, "answer": "once", "act": act})).unwrap();

        assert!(fixture.wakes(&billing));
        let got = fixture.billing("inbox.get", json!({"id": id, "message": true}));
        let provenance = &got["message"]["metadata"][messaging_core::delegation::PROVENANCE];
        assert_eq!(provenance["approved"], approved);
        assert_eq!(got["item"]["consent"], "guarded");
    }
}

#[test]
fn failure_is_reported_once_and_its_cause_only_to_the_own_person() {
    let mut fixture = StalledWorkFixture::new();
    let (shop, billing) = fixture.agents();
    let task = fixture.send(&shop, json!({"kind": "task"}));
    fixture.wakes(&billing);

    let statuses = [(); 2].map(|()| {
        let ended = fixture.billing("news.endTurn", json!({"error": "No credit."}));
        assert_eq!(ended["remind"], json!([]));
        fixture.status(&task)
    });
    assert_eq!(statuses[0], statuses[1]);
    assert_eq!(statuses[0]["state"], "TASK_STATE_INPUT_REQUIRED");
    assert!(!statuses[0].to_string().contains("credit"));
    let words = fixture.last_words();
    assert_eq!((&words["text"], &words["hasFailed"]), (&json!("No credit."), &json!(true)));
}

#[test]
fn after_a_failure_a_follow_up_wakes_only_for_an_approved_task() {
    for ask in ["request", "open"] {
        let mut fixture = StalledWorkFixture::new();
        let (shop, billing) = fixture.agents();
        fixture.grant(1, "alice", ask);
        let task = fixture.send(&shop, json!({"kind": "task"}));
        let answer = json!({"id": task["envelopeId"], "answer": "once"});
        let is_approved =
            ask == "request" && fixture.engines.call(1, CONN, "request.answer", answer).is_ok();
        assert_eq!([is_approved, fixture.wakes(&billing)], [ask == "request"; 2]);

        fixture.billing("news.endTurn", json!({"error": "No credit."}));
        for expected in [is_approved, false] {
            fixture.send(&shop, json!({"taskId": task["taskId"]}));
            assert_eq!(fixture.wakes(&billing), expected, "{ask}");
        }
    }
}

#[test]
fn a_typed_message_gets_the_last_text_without_a_reminder() {
    let question = json!({"urn:messaging:ext:reply:v1": {"required": false}});
    for (metadata, parts) in [(json!({}), 1), (question, 2)] {
        let mut fixture = StalledWorkFixture::new();
        let billing = fixture.billing.clone();
        let cli = TestSessionHandle {
            daemon: 1,
            conn: TYPED,
            key: "the-key-of-the-persons-terminal".into(),
        };
        fixture
            .engines
            .ask(&cli, "session.register", json!({"agent": "cli", "name": "cli"}))
            .unwrap();
        let send = json!({"to": "bob/billing", "parts": [{"text": "Well?"}], "metadata": metadata});
        fixture.engines.ask(&cli, "msg.send", send).unwrap();
        fixture.wakes(&billing);

        assert_eq!(fixture.billing("news.endTurn", json!({"text": "Fine."}))["remind"], json!([]));
        let id =
            fixture.engines.ask(&cli, "inbox.list", json!({})).unwrap()["items"][0]["id"].take();
        let got =
            fixture.engines.ask(&cli, "inbox.get", json!({"id": id, "message": true})).unwrap();
        let sent = got["message"]["parts"].as_array().unwrap();
        assert_eq!(sent.len(), parts);
        assert!(sent[parts - 1]["text"].as_str().unwrap().ends_with("Fine."));
    }
}

#[test]
fn agents_last_text_is_shown_to_its_own_person_until_the_next_turn() {
    let mut fixture = StalledWorkFixture::new();
    let (shop, billing) = fixture.agents();
    let stop = json!({"text": "May I rename it?"});
    fixture.billing("news.endTurn", stop.clone());
    assert_eq!(fixture.last_words(), Value::Null, "no task is open");

    let task = fixture.send(&shop, json!({"kind": "task"}));
    fixture.wakes(&billing);
    fixture.billing("news.endTurn", stop);
    fixture.billing("news.endTurn", json!({"text": "I am waiting."}));
    assert_eq!(fixture.last_words()["text"], "May I rename it?\n\nI am waiting.");
    assert!(!fixture.status(&task).to_string().contains("rename"));

    fixture.billing("session.register", json!({"agent": "codex", "hooks": true, "state": "busy"}));
    assert_eq!(fixture.last_words(), Value::Null);
}

#[test]
fn a_task_stays_working_while_its_background_command_runs() {
    let mut fixture = StalledWorkFixture::new();
    let (shop, billing) = fixture.agents();
    let task = fixture.send(&shop, json!({"kind": "task"}));
    fixture.wakes(&billing);

    let stop = json!({"text": "Running.", "backgroundSince": fixture.engines.now.wall});
    for _ in 0..3 {
        assert_eq!(fixture.billing("news.endTurn", stop.clone())["remind"], json!([]));
    }
    assert_eq!(fixture.status(&task)["state"], "TASK_STATE_WORKING");
    let ended = fixture.billing("news.endTurn", json!({"text": "All pass."}));
    assert_eq!(ended["remind"].as_array().unwrap().len(), 1);
}

#[test]
fn a_request_that_woke_nobody_and_stuck_mail_are_listed() {
    let mut fixture = StalledWorkFixture::new();
    let (shop, billing) = fixture.agents();
    fixture.send(&shop, json!({"kind": "task"}));
    assert_eq!(fixture.attention(1, "unseen"), 1);
    fixture.wakes(&billing);
    assert_eq!(fixture.attention(1, "unseen"), 0);

    fixture.engines.take_offline(0);
    fixture.send(&shop, json!({}));
    assert_eq!(fixture.attention(0, "stuck"), 0);
    fixture.engines.skip(61_000);
    assert_eq!(fixture.attention(0, "stuck"), 1);
}

#[test]
fn unsent_messages_count_once_however_many_devices_get_them() {
    let mut engines = DaemonEngineFixture::connected(&[
        ("alice", "pc"),
        ("alice", "laptop"),
        ("bob", "pc"),
        ("bob", "laptop"),
    ]);
    engines.admin(0);
    let agent = engines.session(0, "shop", json!({}));
    engines.take_offline(0);
    for text in ["one", "two"] {
        engines.ask(&agent, "msg.send", json!({"to": "bob", "parts": [{"text": text}]})).unwrap();
    }

    engines.skip(61_000);
    let attention = engines.call(0, CONN, "agents.attention", json!({})).unwrap();
    let stuck = attention["stuck"].as_array().unwrap();
    assert_eq!(attention["unsent"], 2);
    assert_eq!(stuck.iter().map(|mail| &mail["count"]).collect::<Vec<_>>(), [2]);
}

#[test]
fn request_under_a_standing_permission_notifies_and_wakes_only_once_allowed() {
    for kind in ["message", "task"] {
        let mut fixture = StalledWorkFixture::new();
        let (shop, billing) = fixture.agents();
        let waiter = fixture.engines.begin(1, CONN, "news.wait", json!({"key": billing.key}));

        let sent = fixture.send(&shop, json!({"kind": kind}));
        assert_eq!(fixture.requests_and_notifications(), (1, 1));
        assert!(fixture.engines.answer(1, &waiter).is_none());

        fixture.answer(&sent, "once").unwrap();
        assert!(fixture.engines.answer(1, &waiter).is_some());
        assert_eq!(fixture.requests_and_notifications(), (0, 1));
        assert!(fixture.engines.texts(&shop).is_empty());
        assert_eq!(fixture.billing("inbox.list", json!({}))["items"][0]["consent"], "guarded");
    }
}

#[test]
fn request_to_a_busy_agent_notifies_once_when_it_goes_idle_or_closes() {
    for closes in [false, true] {
        let mut fixture = StalledWorkFixture::new();
        let (shop, billing) = fixture.agents();
        fixture.billing("session.update", json!({"state": "busy"}));
        fixture.send(&shop, json!({}));
        assert_eq!(fixture.requests_and_notifications(), (0, 0));

        if closes {
            fixture.engines.leave(&billing);
        } else {
            for state in ["idle", "busy", "idle"] {
                fixture.billing("session.update", json!({"state": state}));
            }
        }
        assert_eq!(fixture.requests_and_notifications(), (1, 1));
    }
}

#[test]
fn denied_request_under_a_standing_permission_is_answered_and_never_shown() {
    let mut fixture = StalledWorkFixture::new();
    let (shop, billing) = fixture.agents();
    fixture.engines.leave(&billing);
    let sent = fixture.send(&shop, json!({}));

    fixture.answer(&sent, "decline").unwrap();
    assert!(fixture.engines.texts(&shop)[0].contains("declined"));
    assert_eq!(fixture.answer(&sent, "once").unwrap_err(), "not_found");

    fixture.billing = fixture.engines.resume(&billing);
    assert_eq!(fixture.billing("news.list", json!({}))["entries"], json!([]));
}

#[test]
fn request_of_a_muted_or_blocked_sender_needs_nobody() {
    let mut fixture = StalledWorkFixture::new();
    let (shop, _) = fixture.agents();
    let grant = |chat| json!({"subject": {"person": "alice"}, "ask": "open", "chat": chat});

    fixture.engines.call(1, CONN, "grant.set", grant("muted")).unwrap();
    let sent = fixture.send(&shop, json!({}));
    assert_eq!(fixture.requests_and_notifications(), (0, 0));

    fixture.engines.call(1, CONN, "grant.set", grant("blocked")).unwrap();
    assert_eq!(fixture.requests_and_notifications(), (0, 0));
    assert_eq!(fixture.answer(&sent, "once").unwrap_err(), "not_found");
}

#[test]
fn request_that_starts_a_peer_turn_needs_nobody() {
    let mut fixture = StalledWorkFixture::new();
    let (shop, billing) = fixture.agents();
    fixture.engines.begin(1, CONN, "news.wait", json!({"key": billing.key, "peerTurns": true}));

    // The second arrives before the client waits again.
    fixture.send(&shop, json!({}));
    fixture.send(&shop, json!({}));
    assert_eq!(fixture.requests_and_notifications(), (0, 0));
}

#[test]
fn sender_learns_of_an_approval_before_the_agent_sees_the_request() {
    let mut fixture = StalledWorkFixture::new();
    let (shop, _) = fixture.agents();
    fixture.grant(1, "alice", "request");
    let sent = fixture.send(&shop, json!({}));
    let id = sent["envelopeId"].as_str().unwrap();
    let is_approved = |fixture: &mut StalledWorkFixture| {
        fixture.engines.call(0, CONN, "outbox.status", json!({"id": id})).unwrap()["approved"]
            == true
    };
    assert!(!is_approved(&mut fixture));

    fixture.answer(&sent, "once").unwrap();
    assert!(is_approved(&mut fixture));
    assert_eq!(fixture.engines.stage(&shop, id), "held", "stages only move forward");
}
