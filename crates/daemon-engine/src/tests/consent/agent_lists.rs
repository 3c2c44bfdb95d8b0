//! The agents that a person is limited to.
//! Spec: §6.9 "Enforcement"

use serde_json::{Value, json};

use super::super::fixture::CONN;
use super::ConsentFixture;

impl ConsentFixture {
    fn limit_alice(&mut self, mut list: Value) {
        list["person"] = json!("alice");
        self.engines.call(1, CONN, "grant.agents.set", list).unwrap();
    }
}

#[test]
fn unlisted_agent_gets_nothing_through_trust_an_approval_a_reply_or_a_restart() {
    let mut fixture = ConsentFixture::new();
    let waiting = fixture.writes("before");
    let question = fixture.engines.send(&fixture.bob, "alice/api", "well?");
    fixture.engines.advance(1_000);
    fixture
        .engines
        .call(0, CONN, "request.answer", json!({"id": question, "answer": "once"}))
        .unwrap();
    fixture.limit_alice(json!({"agents": ["shop"]}));
    fixture.answer(&waiting, "once").unwrap();
    fixture.set_grant("alice", json!({"ask": "open", "trust": true}));
    fixture.restart(1);

    let reply = json!({"to": "bob/web", "replyTo": question, "parts": [{"text": "reply"}]});
    fixture.engines.ask(&fixture.alice, "msg.send", reply.clone()).unwrap();
    for id in [waiting, fixture.writes("mail"), fixture.asks("task").0] {
        assert_eq!(fixture.stage(&id), "rejected refused");
    }
    assert!(fixture.texts().is_empty());
    for to in ["alice/api", "alice"] {
        assert_eq!(
            fixture
                .engines
                .ask(&fixture.bob, "msg.send", json!({"to": to, "parts": [{"text": "x"}]}))
                .unwrap_err(),
            "forbidden"
        );
    }

    fixture.limit_alice(json!({"direction": "out"}));
    fixture.engines.ask(&fixture.alice, "msg.send", reply).unwrap();
    fixture.writes("mail");
    assert_eq!(fixture.texts(), ["reply"]);
}

#[test]
fn listed_agent_still_needs_consent() {
    let mut fixture = ConsentFixture::new();
    fixture.limit_alice(json!({"agents": ["web"]}));
    let id = fixture.writes("may I?");
    assert_eq!(fixture.stage(&id), "held");
}

#[test]
fn worker_cannot_pose_as_a_terminal_an_offer_or_a_share() {
    let mut fixture = ConsentFixture::new();
    for (harness, is_valid) in [("cli", false), ("offer", false), ("share", false), ("codex", true)]
    {
        let params = json!({"name": "w", "title": "t", "harness": harness, "workerKey": "w".repeat(43), "keeperKey": "k".repeat(43)});
        assert_eq!(
            fixture.engines.ask(&fixture.bob, "worker.spawn", params).is_ok(),
            is_valid,
            "{harness}"
        );
    }
}

#[test]
fn restore_warns_that_later_limits_are_missing() {
    let mut fixture = ConsentFixture::new();
    fixture.engines.restore(1);
    assert_eq!(
        fixture
            .engines
            .count(1, "SELECT count(*) FROM notices WHERE text LIKE '%lists of agents%'"),
        1
    );
}

#[test]
fn both_people_learn_that_a_list_has_refused_waiting_mail() {
    let mut fixture = ConsentFixture::new();
    fixture.set_grant("alice", json!({"ask": "open"}));
    let id = fixture.writes("waiting");
    fixture.limit_alice(json!({"agents": ["shop"]}));
    fixture.engines.advance(1_000);

    assert_eq!(fixture.stage(&id), "rejected refused");
    assert_eq!(
        fixture
            .engines
            .count(1, "SELECT count(*) FROM notices WHERE text LIKE '%has refused 1 of%'"),
        1
    );
    let log = fixture.engines.call(1, CONN, "mail.export", json!({})).unwrap();
    assert_eq!(log["entries"][0]["stage"], "rejected");
}
