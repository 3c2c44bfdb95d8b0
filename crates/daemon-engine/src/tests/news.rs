//! Tests an agent's news: what is listed, when receipts are sent, what wakes the agent, and which
//! session keeps the news.
//! Spec: §11 "After-tool delivery", §8.2 "Sessions"

use serde_json::{Value, json};

use super::fixture::{CONN, DaemonEngineFixture, TestSessionHandle};
use super::merged;

/// Alice's `api` writes to Bob's `web`, which has hooks and works in `/shop`.
struct AgentNewsFixture {
    engines: DaemonEngineFixture,
    alice: TestSessionHandle,
    bob: TestSessionHandle,
}

fn hooked() -> Value {
    json!({"hooks": true, "folder": "/shop"})
}

impl AgentNewsFixture {
    fn new() -> Self {
        let mut engines = DaemonEngineFixture::two_with_admin_clients();
        let alice = engines.session(0, "api", json!({}));
        let bob = engines.session(1, "web", hooked());
        engines.advance(3_000);
        Self { engines, alice, bob }
    }

    fn grants(&mut self, mut levels: Value) {
        levels["subject"] = json!({"person": "alice"});
        self.engines.call(1, CONN, "grant.set", levels).unwrap();
    }

    fn writes(&mut self, text: &str) -> String {
        self.engines.send(&self.alice, "bob/web", text)
    }

    fn asks(&mut self) -> Value {
        let ask = json!({"to": "bob/web", "kind": "task", "parts": [{"text": "count"}]});
        self.engines.ask(&self.alice, "msg.send", ask).unwrap()["results"][0].clone()
    }

    fn bob(&mut self, method: &str, params: Value) -> Value {
        self.engines.ask(&self.bob, method, params).unwrap()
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
        self.engines.stage(&self.alice, id)
    }

    /// Opens a waiter on a connection that holds no session.
    fn wait(&mut self, peer_turns: bool) -> String {
        let params = json!({"key": self.bob.key, "peerTurns": peer_turns});
        self.engines.begin(1, CONN, "news.wait", params)
    }

    fn woken(&mut self, call: &str) -> Option<Value> {
        self.engines.settle();
        self.engines.answer(1, call).map(Result::unwrap)
    }

    /// Returns the `expect` value that Alice sees for Bob's agent, once its presence has arrived.
    fn expect(&mut self) -> Value {
        self.engines.advance(3_000);
        let contacts = self.engines.call(0, CONN, "contacts.list", json!({})).unwrap();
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
        let mut fixture = AgentNewsFixture::new();
        let id = fixture.writes("x");
        let (method, params) = ack(&id);
        for loss in ["retracted", "harness killed", "daemon and harness killed", "none"] {
            assert_eq!(fixture.news(json!({})), ["x"], "{method} before: {loss}");
            fixture.bob(method, params.clone());
            assert_eq!(fixture.news(json!({})), NOTHING);
            assert_eq!(fixture.stage(&id), "delivered");
            match loss {
                "none" => break,
                "retracted" => {
                    fixture.bob("news.settle", json!({"sent": false}));
                    continue;
                }
                "harness killed" => fixture.engines.leave(&fixture.bob),
                _ => {
                    fixture.engines.restart(1);
                    fixture.engines.advance(3_000);
                }
            }
            fixture.bob = fixture.engines.session(1, "web", hooked());
        }

        fixture.bob("news.settle", json!({"sent": true}));
        assert_eq!(fixture.stage(&id), stage, "{method}");
    }
}

#[test]
fn hook_that_ends_before_its_server_is_back_from_a_restart_repeats_nothing() {
    for (pause_ms, is_same_conversation, expected) in
        [(500, true, &NOTHING[..]), (500, false, &["x"]), (11_000, true, &["x"])]
    {
        let mut fixture = AgentNewsFixture::new();
        let id = fixture.writes("x");
        fixture.bob("news.ack", json!({"ids": [id], "read": [id]}));
        fixture.engines.restart(1);
        fixture.engines.advance(pause_ms);
        let hook = fixture.engines.resume(&fixture.bob);
        fixture
            .engines
            .ask(&hook, "session.register", merged(json!({"agent": "codex"}), &hooked()))
            .unwrap();
        fixture.engines.leave(&hook);

        fixture.bob = if is_same_conversation {
            fixture.engines.resume(&hook)
        } else {
            fixture.engines.session(1, "web", hooked())
        };
        assert_eq!(fixture.news(json!({})), expected, "{pause_ms} {is_same_conversation}");
    }
}

#[test]
fn a_confirmation_covers_only_the_offers_up_to_its_mark() {
    let mut fixture = AgentNewsFixture::new();
    let first = fixture.writes("1");
    let second = fixture.writes("2");
    let mark = fixture.bob("news.ack", json!({"ids": [first], "read": [first]}))["mark"].clone();
    fixture.bob("item.read", json!({"id": second}));
    fixture.bob("news.settle", json!({"sent": true, "upTo": mark}));
    assert_eq!([fixture.stage(&first), fixture.stage(&second)], ["read", "delivered"]);
}

#[test]
fn mail_that_was_answered_is_not_shown_again() {
    let mut fixture = AgentNewsFixture::new();
    let id = fixture.writes("x");
    fixture.bob("item.read", json!({"id": id}));
    fixture.bob("msg.send", json!({"to": "alice/api", "replyTo": id, "parts": [{"text": "y"}]}));
    fixture.bob("news.settle", json!({"sent": false}));
    assert_eq!(fixture.news(json!({})), NOTHING);
}

#[test]
fn the_persons_terminal_comes_first_by_its_kind_and_not_by_its_name() {
    let mut fixture = AgentNewsFixture::new();
    fixture.writes("guarded");
    let namesake = fixture.engines.session(1, "cli", json!({}));
    let terminal = fixture.engines.session(1, "desk", json!({"agent": "cli"}));
    fixture.engines.send(&namesake, "bob/web", "own agent");
    fixture.engines.send(&terminal, "bob/web", "person");
    assert_eq!(fixture.news(json!({})), ["person", "own agent", "guarded"]);
    assert_eq!(fixture.news(json!({"limit": 1})), ["person"]);
}

#[test]
fn a_cancelled_task_is_news_once_seen_and_no_live_request_before() {
    let mut fixture = AgentNewsFixture::new();
    let seen = fixture.asks();
    let unseen = fixture.asks();
    fixture.bob("news.ack", json!({"ids": [seen["envelopeId"]]}));
    for task in [&seen, &unseen] {
        fixture
            .engines
            .ask(&fixture.alice, "task.cancel", json!({"taskId": task["taskId"]}))
            .unwrap();
    }
    let entries = fixture.bob("news.list", json!({}))["entries"].clone();
    assert_eq!(entries.as_array().unwrap().len(), 2);
    assert_eq!(entries[0]["task"]["id"], seen["taskId"]);
    assert_eq!(entries[1]["item"]["taskEnded"], "TASK_STATE_CANCELED");
}

#[test]
fn a_send_that_fails_later_is_news_also_for_the_sessions_successor() {
    let mut fixture = AgentNewsFixture::new();
    let mail = json!({"to": "alice/nobody@laptop", "parts": [{"text": "x"}]});
    let id = fixture.bob("msg.send", mail)["results"][0]["envelopeId"].clone();
    fixture.engines.leave(&fixture.bob);
    fixture.bob = fixture.engines.session(1, "web", hooked());
    assert_eq!(
        fixture.bob("news.list", json!({}))["entries"],
        json!([{"type": "undelivered", "id": id, "to": "alice/nobody@laptop", "code": "unknown_session"}])
    );
}

#[test]
fn only_trusted_news_wakes_and_only_an_idle_session_and_the_sender_is_told_so() {
    let mut fixture = AgentNewsFixture::new();
    assert_eq!(fixture.expect(), "next_prompt");
    let call = fixture.wait(false);
    assert_eq!(fixture.expect(), "next_prompt", "a guarded sender");
    fixture.writes("guarded");
    fixture.grants(json!({"ask": "open", "trust": true}));
    assert_eq!(fixture.expect(), "wake");
    let quiet = json!({"to": "bob/web", "wake": false, "parts": [{"text": "x"}]});
    fixture.engines.ask(&fixture.alice, "msg.send", quiet).unwrap();
    assert_eq!(fixture.woken(&call), None);

    fixture.bob("session.update", json!({"state": "busy"}));
    fixture.writes("trusted");
    assert_eq!((fixture.expect(), fixture.woken(&call)), (json!("next_turn"), None));
    fixture.bob("session.update", json!({"state": "idle"}));
    assert_eq!(fixture.woken(&call), Some(json!({"outcome": "wake"})));
    assert_eq!(fixture.expect(), "wake", "the turn that is starting shows all mail");
    fixture.engines.advance(6_000);
    assert_eq!(fixture.expect(), "next_prompt", "no turn began, and the waiter is gone");
}

#[test]
fn the_wake_budget_holds_the_eleventh_wake_back_and_the_sender_is_told_so() {
    let mut fixture = AgentNewsFixture::new();
    fixture.grants(json!({"ask": "open", "trust": true}));
    fixture.writes("x");
    for _ in 0..10 {
        let call = fixture.wait(false);
        assert!(fixture.woken(&call).is_some());
    }
    let call = fixture.wait(false);
    assert_eq!((fixture.expect(), fixture.woken(&call)), (json!("next_prompt"), None));
    fixture.engines.advance(600_000);
    assert_eq!(fixture.woken(&call), Some(json!({"outcome": "wake"})));
}

#[test]
fn a_guarded_request_is_for_a_peer_turn_unless_its_person_is_muted() {
    let mut fixture = AgentNewsFixture::new();
    let call = fixture.wait(true);
    assert_eq!(fixture.expect(), "wake");
    fixture.asks();
    assert_eq!(fixture.woken(&call), Some(json!({"outcome": "wake", "peer": "alice"})));
    assert_eq!(fixture.news(json!({"peerTurns": true})), NOTHING);
    assert_eq!(fixture.news(json!({"peer": "alice"})), ["count"]);
    assert_eq!(fixture.news(json!({"peer": "carol"})), NOTHING);
    fixture.grants(json!({"chat": "muted"}));
    let call = fixture.wait(true);
    assert_eq!(fixture.woken(&call), None);
}

#[test]
fn a_waiter_ends_with_its_successor_and_with_its_session() {
    let mut fixture = AgentNewsFixture::new();
    let first = fixture.wait(false);
    let second = fixture.wait(false);
    assert_eq!(fixture.woken(&first), Some(json!({"outcome": "replaced"})));
    fixture.engines.leave(&fixture.bob);
    assert_eq!(fixture.woken(&second), Some(json!({"outcome": "gone"})));
}

#[test]
fn a_kept_session_is_taken_over_only_from_its_folder_under_its_exact_name() {
    let mut fixture = AgentNewsFixture::new();
    let fix = fixture.engines.session(1, "web", json!({"folder": "/fix"}));
    fixture.engines.send(&fixture.bob, "bob/web-2", "for the fix");
    fixture.writes("for the shop");
    fixture.engines.leave(&fix);
    fixture.engines.leave(&fixture.bob);
    for (more, texts) in [
        (json!({"folder": "/bank"}), &[][..]),
        (json!({}), &[]),
        (json!({"folder": "/fix"}), &["for the fix"]),
        (json!({"folder": "/shop"}), &["for the shop"]),
    ] {
        let session = fixture.engines.session(1, "web", more.clone());
        assert_eq!(fixture.engines.texts(&session), texts, "{more}");
    }
    let named = "SELECT count(*) FROM sessions WHERE closed_at IS NULL AND name = 'web-2' AND folder = '/fix'";
    assert_eq!(fixture.engines.count(1, named), 1);
}

#[test]
fn session_registered_beside_another_lasts_as_long_as_that_connection() {
    let mut fixture = AgentNewsFixture::new();
    let hook = fixture.engines.session(1, "web", json!({"beside": fixture.bob.key}));
    let kept = "SELECT count(*) FROM sessions WHERE kept_at IS NOT NULL";
    fixture.engines.leave(&hook);
    assert_eq!(fixture.engines.count(1, kept), 0);
    fixture.engines.leave(&fixture.bob);
    assert_eq!(fixture.engines.count(1, kept), 2);
}

#[test]
fn a_request_wakes_when_the_person_approves_it_and_stays_guarded() {
    for answer in ["once", "always"] {
        let mut fixture = AgentNewsFixture::new();
        fixture.grants(json!({"ask": "request"}));
        let call = fixture.wait(false);
        let id = fixture.writes("x");
        assert_eq!(fixture.woken(&call), None);
        fixture
            .engines
            .call(1, CONN, "request.answer", json!({"id": id, "answer": answer}))
            .unwrap();
        assert_eq!(fixture.woken(&call), Some(json!({"outcome": "wake"})), "{answer}");
        assert_eq!(fixture.bob("news.list", json!({}))["entries"][0]["item"]["consent"], "guarded");
    }
}

#[test]
fn a_dismissed_waiter_promises_no_wake() {
    let mut fixture = AgentNewsFixture::new();
    fixture.grants(json!({"ask": "open", "trust": true}));
    let call = fixture.wait(false);
    assert_eq!(fixture.expect(), "wake");
    fixture.bob("news.dismiss", json!({}));
    assert_eq!(
        (fixture.expect(), fixture.woken(&call)),
        (json!("next_prompt"), Some(json!({"outcome": "replaced"})))
    );
}
