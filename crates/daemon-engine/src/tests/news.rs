//! Tests an agent's news: what is listed, when receipts are sent, what wakes the agent, and which
//! session keeps the news.
//! Spec: §11 "After-tool delivery", §8.2 "Sessions"

use serde_json::{Value, json};

use super::fixture::{CONN, DaemonEngineFixture, TestSessionHandle};

/// Alice's `api` writes to Bob's `web`, which has hooks and works in `/shop`.
struct AgentNewsFixture {
    bench: DaemonEngineFixture,
    alice: TestSessionHandle,
    bob: TestSessionHandle,
}

fn hooked() -> Value {
    json!({"hooks": true, "folder": "/shop"})
}

impl AgentNewsFixture {
    fn new() -> Self {
        let mut bench = DaemonEngineFixture::two_with_admin_clients();
        let alice = bench.session(0, "api", json!({}));
        let bob = bench.session(1, "web", hooked());
        bench.advance(3_000);
        Self { bench, alice, bob }
    }

    fn grants(&mut self, mut levels: Value) {
        levels["subject"] = json!({"person": "alice"});
        self.bench.call(1, CONN, "grant.set", levels).unwrap();
    }

    fn writes(&mut self, text: &str) -> String {
        self.bench.send(&self.alice, "bob/web", text)
    }

    fn asks(&mut self) -> Value {
        let ask = json!({"to": "bob/web", "kind": "task", "parts": [{"text": "count"}]});
        self.bench.ask(&self.alice, "msg.send", ask).unwrap()["results"][0].clone()
    }

    fn bob(&mut self, method: &str, params: Value) -> Value {
        self.bench.ask(&self.bob, method, params).unwrap()
    }

    /// Returns each entry's preview, or else its type.
    fn news(&mut self, params: Value) -> Vec<String> {
        let page = self.bob("news.list", params);
        let word = |entry: &Value| {
            entry["item"]["preview"].as_str().or(entry["type"].as_str()).unwrap().to_owned()
        };
        page["entries"].as_array().unwrap().iter().map(word).collect()
    }

    fn stage(&mut self, id: &str) -> String {
        self.bench.stage(&self.alice, id)
    }

    /// Opens a waiter on a connection that holds no session.
    fn wait(&mut self, peer_turns: bool) -> String {
        let params = json!({"key": self.bob.key, "peerTurns": peer_turns});
        self.bench.begin(1, CONN, "news.wait", params)
    }

    fn woken(&mut self, call: &str) -> Option<Value> {
        self.bench.settle();
        self.bench.answer(1, call).map(Result::unwrap)
    }

    /// Returns the `expect` value that Alice sees for Bob's agent, once its presence has arrived.
    fn expect(&mut self) -> Value {
        self.bench.advance(3_000);
        let contacts = self.bench.call(0, CONN, "contacts.list", json!({})).unwrap();
        let mut entries = contacts["entries"].as_array().unwrap().iter();
        entries.find(|entry| entry["agent"] == "web").unwrap()["expect"].clone()
    }
}

const NOTHING: [&str; 0] = [];

#[test]
fn every_kind_of_acknowledgement_waits_for_its_confirmation_and_is_undone_without_one() {
    type Ack = fn(&str) -> (&'static str, Value);
    let acks: [(Ack, &str); 5] = [
        (|id| ("news.ack", json!({"ids": [id], "read": [id]})), "read"),
        (|id| ("news.ack", json!({"ids": [id]})), "handed_to_agent"),
        (|id| ("news.ack", json!({"ids": [id], "pointers": [id]})), "delivered"),
        (|id| ("inbox.ack", json!({"ids": [id], "stage": "handed_to_agent"})), "handed_to_agent"),
        (|id| ("item.read", json!({"id": id})), "read"),
    ];

    for (ack, stage) in acks {
        let mut scene = AgentNewsFixture::new();
        let id = scene.writes("x");
        let (method, params) = ack(&id);
        for loss in ["retracted", "harness killed", "daemon and harness killed", "none"] {
            assert_eq!(scene.news(json!({})), ["x"], "{method} before: {loss}");
            scene.bob(method, params.clone());
            assert_eq!(scene.news(json!({})), NOTHING);
            assert_eq!(scene.stage(&id), "delivered");
            match loss {
                "none" => break,
                "retracted" => {
                    scene.bob("news.settle", json!({"sent": false}));
                    continue;
                }
                "harness killed" => scene.bench.leave(&scene.bob),
                _ => {
                    scene.bench.restart(1);
                    scene.bench.advance(3_000);
                }
            }
            scene.bob = scene.bench.session(1, "web", hooked());
        }

        scene.bob("news.settle", json!({"sent": true}));
        assert_eq!(scene.stage(&id), stage, "{method}");
    }
}

#[test]
fn a_confirmation_covers_only_the_offers_up_to_its_mark() {
    let mut scene = AgentNewsFixture::new();
    let first = scene.writes("1");
    let second = scene.writes("2");
    let mark = scene.bob("news.ack", json!({"ids": [first], "read": [first]}))["mark"].clone();
    scene.bob("item.read", json!({"id": second}));
    scene.bob("news.settle", json!({"sent": true, "upTo": mark}));
    assert_eq!([scene.stage(&first), scene.stage(&second)], ["read", "delivered"]);
}

#[test]
fn mail_that_was_answered_is_not_shown_again() {
    let mut scene = AgentNewsFixture::new();
    let id = scene.writes("x");
    scene.bob("item.read", json!({"id": id}));
    scene.bob("msg.send", json!({"to": "alice/api", "replyTo": id, "parts": [{"text": "y"}]}));
    scene.bob("news.settle", json!({"sent": false}));
    assert_eq!(scene.news(json!({})), NOTHING);
}

#[test]
fn the_persons_terminal_comes_first_by_its_kind_and_not_by_its_name() {
    let mut scene = AgentNewsFixture::new();
    scene.writes("guarded");
    let namesake = scene.bench.session(1, "cli", json!({}));
    let terminal = scene.bench.session(1, "desk", json!({"agent": "cli"}));
    scene.bench.send(&namesake, "bob/web", "own agent");
    scene.bench.send(&terminal, "bob/web", "person");
    assert_eq!(scene.news(json!({})), ["person", "own agent", "guarded"]);
    assert_eq!(scene.news(json!({"limit": 1})), ["person"]);
}

#[test]
fn a_cancelled_task_is_news_once_seen_and_no_live_request_before() {
    let mut scene = AgentNewsFixture::new();
    let seen = scene.asks();
    let unseen = scene.asks();
    scene.bob("news.ack", json!({"ids": [seen["envelopeId"]]}));
    for task in [&seen, &unseen] {
        scene.bench.ask(&scene.alice, "task.cancel", json!({"taskId": task["taskId"]})).unwrap();
    }
    let entries = scene.bob("news.list", json!({}))["entries"].clone();
    assert_eq!(entries.as_array().unwrap().len(), 2);
    assert_eq!(entries[0]["task"]["id"], seen["taskId"]);
    assert_eq!(entries[1]["item"]["taskEnded"], "TASK_STATE_CANCELED");
}

#[test]
fn a_send_that_fails_later_is_news_also_for_the_sessions_successor() {
    let mut scene = AgentNewsFixture::new();
    let mail = json!({"to": "alice/nobody@laptop", "parts": [{"text": "x"}]});
    let id = scene.bob("msg.send", mail)["results"][0]["envelopeId"].clone();
    scene.bench.leave(&scene.bob);
    scene.bob = scene.bench.session(1, "web", hooked());
    assert_eq!(
        scene.bob("news.list", json!({}))["entries"],
        json!([{"type": "undelivered", "id": id, "to": "alice/nobody@laptop", "code": "unknown_session"}])
    );
}

#[test]
fn only_trusted_news_wakes_and_only_an_idle_session_and_the_sender_is_told_so() {
    let mut scene = AgentNewsFixture::new();
    assert_eq!(scene.expect(), "next_prompt");
    let call = scene.wait(false);
    assert_eq!(scene.expect(), "next_prompt", "a guarded sender");
    scene.writes("guarded");
    scene.grants(json!({"ask": "open", "trust": true}));
    assert_eq!(scene.expect(), "wake");
    let quiet = json!({"to": "bob/web", "wake": false, "parts": [{"text": "x"}]});
    scene.bench.ask(&scene.alice, "msg.send", quiet).unwrap();
    assert_eq!(scene.woken(&call), None);

    scene.bob("session.update", json!({"state": "busy"}));
    scene.writes("trusted");
    assert_eq!((scene.expect(), scene.woken(&call)), (json!("next_turn"), None));
    scene.bob("session.update", json!({"state": "idle"}));
    assert_eq!(scene.woken(&call), Some(json!({"outcome": "wake"})));
    assert_eq!(scene.expect(), "wake", "the turn that is starting shows all mail");
    scene.bench.advance(6_000);
    assert_eq!(scene.expect(), "next_prompt", "no turn began, and the waiter is gone");
}

#[test]
fn the_wake_budget_holds_the_eleventh_wake_back_and_the_sender_is_told_so() {
    let mut scene = AgentNewsFixture::new();
    scene.grants(json!({"ask": "open", "trust": true}));
    scene.writes("x");
    for _ in 0..10 {
        let call = scene.wait(false);
        assert!(scene.woken(&call).is_some());
    }
    let call = scene.wait(false);
    assert_eq!((scene.expect(), scene.woken(&call)), (json!("next_prompt"), None));
    scene.bench.advance(600_000);
    assert_eq!(scene.woken(&call), Some(json!({"outcome": "wake"})));
}

#[test]
fn a_guarded_request_is_for_a_peer_turn_unless_its_person_is_muted() {
    let mut scene = AgentNewsFixture::new();
    let call = scene.wait(true);
    assert_eq!(scene.expect(), "wake");
    scene.asks();
    assert_eq!(scene.woken(&call), Some(json!({"outcome": "wake", "peer": "alice"})));
    assert_eq!(scene.news(json!({"peerTurns": true})), NOTHING);
    assert_eq!(scene.news(json!({"peer": "alice"})), ["count"]);
    assert_eq!(scene.news(json!({"peer": "carol"})), NOTHING);
    scene.grants(json!({"chat": "muted"}));
    let call = scene.wait(true);
    assert_eq!(scene.woken(&call), None);
}

#[test]
fn a_waiter_ends_with_its_successor_and_with_its_session() {
    let mut scene = AgentNewsFixture::new();
    let first = scene.wait(false);
    let second = scene.wait(false);
    assert_eq!(scene.woken(&first), Some(json!({"outcome": "replaced"})));
    scene.bench.leave(&scene.bob);
    assert_eq!(scene.woken(&second), Some(json!({"outcome": "gone"})));
}

#[test]
fn a_kept_session_is_taken_over_only_from_its_folder_under_its_exact_name() {
    let mut scene = AgentNewsFixture::new();
    let fix = scene.bench.session(1, "web", json!({"folder": "/fix"}));
    scene.bench.send(&scene.bob, "bob/web-2", "for the fix");
    scene.writes("for the shop");
    scene.bench.leave(&fix);
    scene.bench.leave(&scene.bob);
    for (more, texts) in [
        (json!({"folder": "/bank"}), &[][..]),
        (json!({}), &[]),
        (json!({"folder": "/fix"}), &["for the fix"]),
        (json!({"folder": "/shop"}), &["for the shop"]),
    ] {
        let session = scene.bench.session(1, "web", more.clone());
        assert_eq!(scene.bench.texts(&session), texts, "{more}");
    }
    let named = "SELECT count(*) FROM sessions WHERE closed_at IS NULL AND name = 'web-2' AND folder = '/fix'";
    assert_eq!(scene.bench.count(1, named), 1);
}

#[test]
fn session_registered_beside_another_lasts_as_long_as_that_connection() {
    let mut scene = AgentNewsFixture::new();
    let hook = scene.bench.session(1, "web", json!({"beside": scene.bob.key}));
    let kept = "SELECT count(*) FROM sessions WHERE kept_at IS NOT NULL";
    scene.bench.leave(&hook);
    assert_eq!(scene.bench.count(1, kept), 0);
    scene.bench.leave(&scene.bob);
    assert_eq!(scene.bench.count(1, kept), 2);
}

#[test]
fn a_request_wakes_when_the_person_approves_it_and_stays_guarded() {
    for answer in ["once", "always"] {
        let mut scene = AgentNewsFixture::new();
        scene.grants(json!({"ask": "request"}));
        let call = scene.wait(false);
        let id = scene.writes("x");
        assert_eq!(scene.woken(&call), None);
        scene.bench.call(1, CONN, "request.answer", json!({"id": id, "answer": answer})).unwrap();
        assert_eq!(scene.woken(&call), Some(json!({"outcome": "wake"})), "{answer}");
        assert_eq!(scene.bob("news.list", json!({}))["entries"][0]["item"]["consent"], "guarded");
    }
}

#[test]
fn a_dismissed_waiter_promises_no_wake() {
    let mut scene = AgentNewsFixture::new();
    scene.grants(json!({"ask": "open", "trust": true}));
    let call = scene.wait(false);
    assert_eq!(scene.expect(), "wake");
    scene.bob("news.dismiss", json!({}));
    assert_eq!(
        (scene.expect(), scene.woken(&call)),
        (json!("next_prompt"), Some(json!({"outcome": "replaced"})))
    );
}
