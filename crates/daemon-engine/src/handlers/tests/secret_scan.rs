//! Tests that content with a credential is not sent, stored or echoed back.

use messaging_core::secrets::testing::table;
use messaging_core::{b64, secrets};
use serde_json::{Value, json};

use crate::events::LogEvent;
use crate::tests::fixture::{DaemonEngineFixture, TestSessionHandle};

/// Returns a token in GitHub's format. It is assembled here so that no source file contains one.
fn token() -> String {
    format!("{}{}", "gh", "p_") + &"aB3dE5gH7jK9mN2pQ4sT6vW8xY0z".repeat(2)[..36]
}

fn pair() -> (DaemonEngineFixture, TestSessionHandle, TestSessionHandle) {
    let mut engines = DaemonEngineFixture::connected(&[("alice", "laptop"), ("bob", "desk")]);
    let (alice, bob) = engines.api_and_web();
    (engines, alice, bob)
}

fn refusal(
    engines: &mut DaemonEngineFixture,
    session: &TestSessionHandle,
    method: &str,
    mut params: Value,
) -> Value {
    params["key"] = json!(session.key);
    let id = engines.begin(session.daemon, session.conn, method, params);
    engines.settle();
    engines.error(session.daemon, &id)
}

#[test]
fn every_call_that_sends_is_screened_and_nothing_is_kept() {
    let (mut engines, alice, bob) = pair();
    let asked = json!({"to": "bob/web", "kind": "task", "parts": [{"text": "do"}]});
    let task = engines.ask(&alice, "msg.send", asked).unwrap()["results"][0]["taskId"].clone();
    engines.advance(1_000);

    let rows = |engines: &DaemonEngineFixture| {
        ["sent", "outbox", "tasks", "idempotency"].map(|table| {
            [0, 1].map(|at| engines.count(at, &format!("SELECT count(*) FROM {table}")))
        })
    };
    let before = rows(&engines);

    let text = format!("the token is {}.", token());
    let cases = [
        (
            &alice,
            "msg.send",
            json!({"to": "bob/web", "parts": [{"text": "a"}, {"text": text}],
            "idempotencyKey": "k"}),
            "parts[1]",
        ),
        (
            &alice,
            "msg.send",
            json!({"to": "bob/web", "parts": [{"text": "a"}], "metadata": {"k": [{"x": text}]}}),
            "metadata",
        ),
        (
            &alice,
            "msg.send",
            json!({"to": "bob/web", "kind": "task", "parts": [{"text": text}]}),
            "parts[0]",
        ),
        (
            &alice,
            "msg.send",
            json!({"to": "bob/web", "taskId": task, "parts": [{"data": {token(): 1}}]}),
            "parts[0]",
        ),
        (&alice, "task.cancel", json!({"taskId": task, "reason": text}), "reason"),
        (
            &bob,
            "task.update",
            json!({"taskId": task, "state": "TASK_STATE_WORKING", "message": [{"text": text}]}),
            "message",
        ),
        (
            &bob,
            "task.update",
            json!({"taskId": task, "artifact": {"parts": [{"text": text}]}}),
            "artifact",
        ),
    ];

    for (session, method, params, field) in cases {
        let error = refusal(&mut engines, session, method, params);
        assert_eq!(error["data"]["code"], "secret_refused", "{method}: {error}");
        assert_eq!(error["data"]["field"], field);
        assert_eq!(error["data"]["kind"], "github_token");
        assert_eq!(error["message"], format!("{field} contains a GitHub token; nothing was sent"));
        assert!(!error.to_string().contains(&token()[4..]));
        let kind = "github_token";
        assert!(
            engines.daemons[session.daemon].log.contains(&LogEvent::SecretRefused { method, kind })
        );
    }

    assert_eq!(rows(&engines), before);
    for daemon in &engines.daemons {
        assert!(!format!("{:?}", daemon.log).contains(&token()[4..]));
    }
}

#[test]
fn secret_scan_runs_after_authorization_and_before_idempotency() {
    let (mut engines, alice, bob) = pair();
    let text = token();
    let unknown = json!({"taskId": "01ARZ3NDEKTSV4RRFFQ69G5FAV", "state": "TASK_STATE_WORKING",
        "message": [{"text": text}]});
    assert_eq!(engines.ask(&bob, "task.update", unknown), Err("not_found".into()));
    let send = json!({"to": "bob/web", "parts": [{"text": text}], "replyTo": "01ARZ3NDEKTSV4RRFFQ69G5FAV"});
    assert_eq!(engines.ask(&alice, "msg.send", send), Err("not_found".into()));
    let send =
        |text: &str| json!({"to": "bob/web", "parts": [{"text": text}], "idempotencyKey": "k"});
    engines.ask(&alice, "msg.send", send("plain")).unwrap();
    assert_eq!(engines.ask(&alice, "msg.send", send(&text)), Err("secret_refused".into()));
}

#[test]
fn secret_scan_can_be_disabled_in_the_config() {
    let (mut engines, alice, _) = pair();
    engines.configure(0, |config| config.refuse_secrets = false);
    let alice = engines.resume(&alice);
    let send = json!({"to": "bob/web", "parts": [{"text": token()}]});
    assert!(engines.ask(&alice, "msg.send", send).is_ok());
}

/// Returns calls that carry `text` in each possible position, at several depths.
fn places(text: &str) -> Vec<(&'static str, Value)> {
    let parts = |part: Value| json!([{"text": "a"}, part]);
    let send = |more: Value| {
        let mut params = json!({"to": "bob/web", "parts": [{"text": "a"}]});
        params.as_object_mut().unwrap().extend(more.as_object().unwrap().clone());
        params
    };
    vec![
        ("parts[1]", send(json!({"parts": parts(json!({"text": format!("see {text} there")}))}))),
        ("parts[1]", send(json!({"parts": parts(json!({"data": {"a": [{"b": text}]}}))}))),
        ("parts[1]", send(json!({"parts": parts(json!({"data": {text: 1}}))}))),
        (
            "parts[1]",
            send(json!({"parts": parts(json!({"raw": b64::encode_standard(text.as_bytes())}))})),
        ),
        ("parts[1]", send(json!({"parts": parts(json!({"text": "x", "metadata": {"k": text}}))}))),
        ("metadata", send(json!({"metadata": {"deep": [[{"er": text}]]}}))),
        ("parts[1]", send(json!({"kind": "task", "parts": parts(json!({"text": text}))}))),
    ]
}

#[test]
fn credential_never_appears_in_an_error_log_line_or_database_row() {
    let (mut engines, alice, bob) = pair();

    let mut tails = Vec::new();
    let mut refused = 0;
    for (kind, positives, _) in table() {
        for secret in positives {
            assert_eq!(secrets::find(&secret), Some(kind));
            for (field, params) in places(&secret) {
                let error = refusal(&mut engines, &alice, "msg.send", params);
                assert_eq!(error["data"]["code"], "secret_refused", "{field}: {}", kind.as_str());
                assert_eq!(
                    (&error["data"]["field"], &error["data"]["kind"]),
                    (&json!(field), &json!(kind.as_str()))
                );
                assert!(!error.to_string().contains(&secret));
                refused += 1;
            }
            // Use the middle of the secret, which appears in none of the product's own names or
            // messages.
            let characters: Vec<char> = secret.chars().collect();
            let middle = characters.len() / 2;
            tails.push(characters[middle - 5..middle + 5].iter().collect::<String>());
        }
    }
    assert_eq!(refused, 14 * 2 * 7);

    // Malformed parameters are refused earlier, and the error does not echo their content.
    let (_, [secret, _], _) = table().swap_remove(3);
    for params in [
        json!({"to": secret, "parts": [{"text": "a"}]}),
        json!({"to": "bob/web", "parts": secret}),
        json!({secret.clone(): 1}),
    ] {
        let error = refusal(&mut engines, &alice, "msg.send", params);
        assert!(!error.to_string().contains(&secret[8..20]), "{error}");
    }

    engines.send(&alice, "bob/web", "no credential");
    engines.advance(5_000);
    assert_eq!(engines.texts(&bob), ["no credential"]);
    for at in [0, 1] {
        let log = format!("{:?}", engines.daemons[at].log);
        let events = format!("{:?}", engines.daemons[at].events);
        assert!(!engines.tables_with(at, "no credential").is_empty());
        for tail in &tails {
            assert!(engines.tables_with(at, tail).is_empty());
            assert!(!log.contains(tail) && !events.contains(tail));
        }
    }
    assert_eq!(
        engines.daemons[0].log.iter().filter(|event| event.name() == "secret.refused").count(),
        refused
    );
}
