//! Tests delegation chains: those that narrow what is allowed, and those that are refused before
//! they are sent.

use serde_json::{Value, json};

use super::{RequestedTestTask, THREE, asked, record, request, update};
use crate::tests::fixture::{DaemonEngineFixture, TestSessionHandle};
use crate::tests::merged;

const FIVE: [(&str, &str); 5] =
    [("alice", "a"), ("bob", "b"), ("carol", "c"), ("dave", "d"), ("erin", "e")];

fn team(names: &[(&str, &str)]) -> (DaemonEngineFixture, Vec<TestSessionHandle>) {
    let mut engines = DaemonEngineFixture::connected(names);
    let sessions = (0..names.len()).map(|at| engines.session(at, "api", json!({}))).collect();
    engines.advance(3_000);
    (engines, sessions)
}

/// Requests a task on behalf of another.
fn hand_on(
    engines: &mut DaemonEngineFixture,
    from: &TestSessionHandle,
    to: &str,
    of: &RequestedTestTask,
    more: Value,
) -> Value {
    let delegation = merged(json!({"taskId": of.task}), &more);
    let result = request(engines, from, to, "x", json!({"onBehalfOf": delegation}));
    engines.advance(1_000);
    result
}

fn code(result: &Value) -> &str {
    assert_eq!(result["stage"], "rejected", "{result}");
    assert!(result.get("expect").is_none());
    result["code"].as_str().unwrap()
}

#[test]
fn delegation_chain_lists_each_hop_and_only_narrows() {
    let (mut engines, s) = team(&THREE);
    let first = asked(&request(&mut engines, &s[0], "bob/api", "x", json!({})));
    engines.advance(1_000);
    let narrowed = json!({"scope": ["read", "repo:x"], "maxDepth": 3});
    let second = asked(&hand_on(&mut engines, &s[1], "carol/api", &first, narrowed));
    let chain = record(&mut engines, &s[2], &second)["chain"].clone();
    assert_eq!(chain["addresses"], json!(["alice/api@laptop", "bob/api@desk", "carol/api@pc"]));
    assert_eq!((&chain["depth"], &chain["maxDepth"]), (&json!(2), &json!(3)));
    assert_eq!(chain["scope"], json!(["read", "repo:x"]));
    // The requester's record has the chain that it sent, and the inbox item has the chain that it
    // arrived with.
    assert_eq!(record(&mut engines, &s[1], &second)["chain"], chain);
    let items = engines.ask(&s[2], "inbox.list", json!({})).unwrap();
    assert_eq!(items["items"][0]["chain"], chain);
    // A new request from the same session starts its own chain.
    let fresh = asked(&request(&mut engines, &s[1], "carol/api", "x", json!({})));
    engines.advance(1_000);
    assert_eq!(record(&mut engines, &s[2], &fresh)["chain"]["depth"], 1);
}

#[test]
fn delegation_that_the_recipient_would_refuse_is_not_sent() {
    let (mut engines, s) = team(&FIVE);
    let first = asked(&request(&mut engines, &s[0], "bob/api", "x", json!({})));
    engines.advance(1_000);
    let narrow = json!({"scope": ["read"], "maxDepth": 3});
    let second = asked(&hand_on(&mut engines, &s[1], "carol/api", &first, narrow));
    let sends = engines.relay.sent_by(2).len();

    let refused = [
        (json!({"scope": ["read", "write"]}), "dave/api"),
        (json!({"maxDepth": 4}), "dave/api"),
        // The chain would loop back to an earlier requester.
        (json!({}), "alice/api"),
        (json!({}), "bob/api"),
    ];
    for (delegation, to) in refused {
        let result = hand_on(&mut engines, &s[2], to, &second, delegation.clone());
        assert_eq!(code(&result), "forbidden", "{delegation} {to}");
        let record = record(&mut engines, &s[2], &asked(&result));
        assert_eq!(record["status"]["state"], "TASK_STATE_REJECTED");
        let text = "delivery rejected: forbidden";
        assert_eq!(record["status"]["message"]["parts"][0]["text"], text);
        assert!(record.get("chain").is_none());
        assert_eq!(record["delivery"]["code"], "forbidden");
        let item = engines.ask(&s[2], "item.read", json!({"id": result["envelopeId"]})).unwrap();
        assert_eq!((&item["stage"], &item["code"]), (&json!("rejected"), &json!("forbidden")));
        let event = engines.daemons[2].events_of("task").pop().unwrap().clone();
        assert_eq!(event["origin"], "local");
    }

    assert_eq!(engines.relay.sent_by(2).len(), sends);
    assert_eq!(
        engines
            .count(2, "SELECT count(*) FROM tasks WHERE role = 'requester' AND grants IS NOT NULL"),
        0
    );

    let third = hand_on(&mut engines, &s[2], "dave/api", &second, json!({}));
    // The strictest grant in the chain limits the chain to three grants.
    let fourth = hand_on(&mut engines, &s[3], "erin/api", &asked(&third), json!({}));
    assert_eq!(code(&fourth), "forbidden");
}

#[test]
fn four_grants_are_a_full_chain() {
    let names = [
        ("alice", "a"),
        ("bob", "b"),
        ("carol", "c"),
        ("dave", "d"),
        ("erin", "e"),
        ("frank", "f"),
    ];
    let (mut engines, s) = team(&names);
    let mut task = asked(&request(&mut engines, &s[0], "bob/api", "x", json!({})));
    engines.advance(1_000);
    for (at, to) in [(1, "carol/api"), (2, "dave/api"), (3, "erin/api")] {
        task = asked(&hand_on(&mut engines, &s[at], to, &task, json!({})));
        assert_eq!(record(&mut engines, &s[at + 1], &task)["chain"]["depth"], json!(at + 1));
    }
    let result = hand_on(&mut engines, &s[4], "frank/api", &task, json!({}));
    assert_eq!(code(&result), "forbidden");
}

#[test]
fn on_behalf_of_needs_a_live_task_that_the_caller_executes() {
    let (mut engines, s) = team(&THREE);
    let first = asked(&request(&mut engines, &s[0], "bob/api", "x", json!({})));
    engines.advance(1_000);
    let other = engines.session(1, "other", json!({}));
    let send = |task: &str, kind: &str| json!({"to": "carol/api", "kind": kind, "parts": [{"text": "x"}], "onBehalfOf": {"taskId": task}});
    let unknown = "01ARZ3NDEKTSV4RRFFQ69G5FAV";
    for (session, params, expected) in [
        (&s[1], send(&first.task, "message"), "invalid_request"),
        (&s[1], send(unknown, "task"), "not_found"),
        (&s[0], send(&first.task, "task"), "not_found"),
        (&other, send(&first.task, "task"), "not_found"),
    ] {
        assert_eq!(engines.ask(session, "msg.send", params), Err(expected.into()));
    }
    update(&mut engines, &s[1], &first, json!({"state": "TASK_STATE_COMPLETED"})).unwrap();
    let answer = engines.ask(&s[1], "msg.send", send(&first.task, "task"));
    assert_eq!(answer, Err("invalid_state".into()));
}

#[test]
fn a_chain_that_ended_or_lost_a_signer_goes_no_further() {
    let (mut engines, s) = team(&THREE);
    let first = asked(&request(&mut engines, &s[0], "bob/api", "x", json!({})));
    engines.advance(1_000);
    super::update(&mut engines, &s[1], &first, json!({"state": "TASK_STATE_WORKING"})).unwrap();
    engines.skip(7 * 86_400_000);
    engines.advance(5_000);
    let result = hand_on(&mut engines, &s[1], "carol/api", &first, json!({}));
    assert_eq!(code(&result), "expired");

    let (mut engines, s) = team(&THREE);
    let first = asked(&request(&mut engines, &s[1], "carol/api", "x", json!({})));
    engines.advance(1_000);
    super::update(&mut engines, &s[2], &first, json!({"state": "TASK_STATE_WORKING"})).unwrap();
    engines.admin(0);
    let machine = engines.machine(1);
    engines
        .call(0, crate::tests::fixture::CONN, "team.remove", json!({"machine": machine}))
        .unwrap();
    engines.advance(1_000);
    let result = hand_on(&mut engines, &s[2], "alice/api", &first, json!({}));
    assert_eq!(code(&result), "not_member");
    // The recorded chain stays as it was verified.
    assert_eq!(record(&mut engines, &s[2], &first)["chain"]["depth"], 1);
}
