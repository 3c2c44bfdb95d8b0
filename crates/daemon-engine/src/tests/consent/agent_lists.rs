//! The agents that a person is limited to.
//! Spec: §6.9 "Enforcement"

use serde_json::{Value, json};

use super::super::fixture::CONN;
use super::ConsentFixture;

impl ConsentFixture {
    fn limit_alice(&mut self, mut list: Value) {
        list["person"] = json!("alice");
        self.bench.call(1, CONN, "grant.agents.set", list).unwrap();
    }
}

#[test]
fn unlisted_agent_gets_nothing_through_trust_an_approval_a_reply_or_a_restart() {
    let mut town = ConsentFixture::new();
    let waiting = town.writes("before");
    let question = town.bench.send(&town.bob, "alice/api", "well?");
    town.bench.advance(1_000);
    town.bench.call(0, CONN, "request.answer", json!({"id": question, "answer": "once"})).unwrap();
    town.limit_alice(json!({"agents": ["shop"]}));
    town.answer(&waiting, "once").unwrap();
    town.says("alice", json!({"ask": "open", "trust": true}));
    town.restart(1);

    let reply = json!({"to": "bob/web", "replyTo": question, "parts": [{"text": "reply"}]});
    town.bench.ask(&town.alice, "msg.send", reply.clone()).unwrap();
    for id in [waiting, town.writes("mail"), town.asks("task").0] {
        assert_eq!(town.stage(&id), "rejected refused");
    }
    assert!(town.texts().is_empty());
    for to in ["alice/api", "alice"] {
        assert_eq!(
            town.bench
                .ask(&town.bob, "msg.send", json!({"to": to, "parts": [{"text": "x"}]}))
                .unwrap_err(),
            "forbidden"
        );
    }

    town.limit_alice(json!({"direction": "out"}));
    town.bench.ask(&town.alice, "msg.send", reply).unwrap();
    town.writes("mail");
    assert_eq!(town.texts(), ["reply"]);
}

#[test]
fn listed_agent_still_needs_consent() {
    let mut town = ConsentFixture::new();
    town.limit_alice(json!({"agents": ["web"]}));
    let id = town.writes("may I?");
    assert_eq!(town.stage(&id), "held");
}

#[test]
fn worker_cannot_pose_as_a_terminal_an_offer_or_a_share() {
    let mut town = ConsentFixture::new();
    for (harness, is_valid) in [("cli", false), ("offer", false), ("share", false), ("codex", true)]
    {
        let params = json!({"name": "w", "title": "t", "harness": harness, "workerKey": "w".repeat(43), "keeperKey": "k".repeat(43)});
        assert_eq!(
            town.bench.ask(&town.bob, "worker.spawn", params).is_ok(),
            is_valid,
            "{harness}"
        );
    }
}

#[test]
fn restore_warns_that_later_limits_are_missing() {
    let mut town = ConsentFixture::new();
    town.bench.restore(1);
    assert_eq!(
        town.bench.count(1, "SELECT count(*) FROM notices WHERE text LIKE '%lists of agents%'"),
        1
    );
}

#[test]
fn both_people_learn_that_a_list_has_refused_waiting_mail() {
    let mut town = ConsentFixture::new();
    town.says("alice", json!({"ask": "open"}));
    let id = town.writes("waiting");
    town.limit_alice(json!({"agents": ["shop"]}));
    town.bench.advance(1_000);

    assert_eq!(town.stage(&id), "rejected refused");
    assert_eq!(
        town.bench.count(1, "SELECT count(*) FROM notices WHERE text LIKE '%has refused 1 of%'"),
        1
    );
    let log = town.bench.call(1, CONN, "mail.export", json!({})).unwrap();
    assert_eq!(log["entries"][0]["stage"], "rejected");
}
