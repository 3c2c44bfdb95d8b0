//! Tests how long a closed window's address lasts, and what a sender and its owner see of it.
//! Spec: §8.2 "Sessions", §8.3

use serde_json::{Value, json};

use super::fixture::{CONN, DaemonEngineFixture, TestSessionHandle};
use crate::DaemonInput;

fn own_devices() -> DaemonEngineFixture {
    let mut engines = DaemonEngineFixture::connected(&[
        ("alice", "desk"),
        ("alice", "laptop"),
        ("alice", "server"),
    ]);
    engines.admin(0);
    engines
}

fn open(
    engines: &mut DaemonEngineFixture,
    at: usize,
    name: &str,
    folder: &str,
) -> TestSessionHandle {
    let session = engines.session(at, name, json!({"folder": folder, "features": ["tasks"]}));
    engines.advance(3_000);
    session
}

fn open_and_close(engines: &mut DaemonEngineFixture, name: &str, folder: &str) {
    let session = open(engines, 0, name, folder);
    engines.leave(&session);
    engines.advance(3_000);
}

fn names_after_days(engines: &mut DaemonEngineFixture, days: u64) -> Vec<String> {
    engines.skip(days * 86_400_000);
    engines.advance(300_000);
    let agents = engines.call(0, CONN, "agents.list", json!({})).unwrap();
    let mut names: Vec<_> = agents["agents"]
        .as_array()
        .unwrap()
        .iter()
        .map(|agent| agent["agent"].as_str().unwrap().to_owned())
        .collect();
    names.sort();
    names
}

fn send(
    engines: &mut DaemonEngineFixture,
    from: &TestSessionHandle,
    kind: &str,
) -> Result<Value, String> {
    let sent = engines.ask(
        from,
        "msg.send",
        json!({"to": "alice/shop", "kind": kind, "parts": [{"text": "hi"}]}),
    );
    engines.advance(1_000);
    sent.map(|sent| sent["results"][0].clone())
}

#[test]
fn one_window_for_each_existing_folder_lasts_thirty_days() {
    let mut engines = own_devices();
    let first = open(&mut engines, 0, "shop", "/shop");
    open_and_close(&mut engines, "shop", "/shop");
    open_and_close(&mut engines, "gone", "/gone");
    let without_folder = engines.session(0, "script", json!({}));
    for session in &[first, without_folder] {
        engines.leave(session);
    }

    assert_eq!(names_after_days(&mut engines, 2), ["gone", "shop"]);
    engines.input(0, DaemonInput::FolderMissing("/gone".to_owned()));
    assert_eq!(names_after_days(&mut engines, 27), ["shop"]);
    assert!(names_after_days(&mut engines, 1).is_empty());
}

#[test]
fn only_the_fifty_most_recent_addresses_last() {
    let mut engines = DaemonEngineFixture::connected(&[("alice", "desk")]);
    engines.admin(0);
    for number in 10..61 {
        open_and_close(&mut engines, &format!("w{number}"), "/src");
    }
    let names = names_after_days(&mut engines, 2);
    assert_eq!((names.len(), names[0].as_str()), (50, "w11"));
}

#[test]
fn dormant_address_yields_its_name_only_without_mail() {
    for has_mail in [false, true] {
        let mut engines = own_devices();
        let sender = open(&mut engines, 1, "web", "/web");
        open_and_close(&mut engines, "shop", "/shop");
        names_after_days(&mut engines, 3);
        if has_mail {
            assert_eq!(send(&mut engines, &sender, "message").unwrap()["expect"], "kept");
        }

        let other = open(&mut engines, 0, "shop", "/other");
        assert!(engines.texts(&other).is_empty());
        assert_eq!(names_after_days(&mut engines, 0).len(), 1 + usize::from(has_mail));
        let reopened = open(&mut engines, 0, "shop", "/shop");
        assert_eq!(engines.texts(&reopened).len(), usize::from(has_mail));
    }
}

#[test]
fn dormant_address_yields_to_a_later_window_on_another_device() {
    for is_desk_off in [false, true] {
        let mut engines = own_devices();
        engines.admin(1);
        for at in [0, 1] {
            engines.call(at, CONN, "folders.add", json!({"path": "/shop"})).unwrap();
        }
        let sender = open(&mut engines, 2, "web", "/web");
        open_and_close(&mut engines, "shop", "/shop");
        names_after_days(&mut engines, 2);
        if is_desk_off {
            engines.kill(0);
        }

        open(&mut engines, 1, "shop", "/shop");
        engines.advance(5_000);
        assert_eq!(send(&mut engines, &sender, "message").unwrap()["to"], "alice/shop@laptop");
        assert_eq!(
            engines.count(2, "SELECT count(*) FROM presence WHERE body LIKE '%shop%'"),
            1 + i64::from(is_desk_off)
        );
    }
}

#[test]
fn open_task_fails_after_seven_days_without_a_window() {
    let mut engines = own_devices();
    let sender = open(&mut engines, 1, "web", "/web");
    let shop = open(&mut engines, 0, "shop", "/shop");
    let sent = send(&mut engines, &sender, "task").unwrap();
    engines.ask(&shop, "item.read", json!({"id": sent["envelopeId"]})).unwrap();
    engines.leave(&shop);

    for (days, failed) in [(6, 0), (1, 1)] {
        assert_eq!(names_after_days(&mut engines, days), ["shop"]);
        assert_eq!(
            engines.count(1, "SELECT count(*) FROM tasks WHERE state = 'TASK_STATE_FAILED'"),
            failed
        );
    }
}

#[test]
fn log_covers_earlier_windows_of_the_same_folder_and_the_agent_does_not() {
    let mut engines = own_devices();
    let sender = open(&mut engines, 1, "web", "/web");
    let first = open(&mut engines, 0, "shop", "/shop");
    let sent = send(&mut engines, &sender, "message").unwrap();
    engines.ask(&first, "item.read", json!({"id": sent["envelopeId"]})).unwrap();
    engines.ask(&first, "msg.send", json!({"to": "alice", "parts": [{"text": "Done."}]})).unwrap();
    engines.leave(&first);

    for (folder, expected) in [("/shop", 1), ("/other", 0)] {
        names_after_days(&mut engines, 2);
        let window = open(&mut engines, 0, "shop", folder);
        let log = engines
            .call(
                0,
                CONN,
                "agents.read",
                json!({"agent": "shop", "conversation": "agent:alice/web"}),
            )
            .unwrap();
        let posts = engines.call(0, CONN, "conv.find", json!({"agent": "shop"})).unwrap();
        assert_eq!(
            [&log["entries"], &posts["hits"]].map(|list| list.as_array().unwrap().len()),
            [expected; 2]
        );
        assert_eq!(
            engines.ask(&window, "conv.read", json!({"conversation": "agent:alice/web"})).unwrap()
                ["entries"],
            json!([])
        );
        engines.leave(&window);
    }
}

#[test]
fn send_names_a_lost_connection_and_reconnects_at_once() {
    let mut engines = own_devices();
    let sender = open(&mut engines, 1, "web", "/web");
    engines.take_offline(1);
    open(&mut engines, 0, "shop", "/shop");
    engines.advance(200_000);
    engines.relay.up = true;

    let call = engines.begin(
        1,
        sender.conn,
        "msg.send",
        json!({"key": sender.key, "to": "alice/shop", "parts": [{"text": "hi"}]}),
    );
    engines.settle();
    assert_eq!(engines.error(1, &call)["data"]["kind"], "agents_unknown");
    assert_eq!(send(&mut engines, &sender, "message").unwrap()["to"], "alice/shop@desk");
}

#[test]
fn only_unread_mail_fills_the_item_quota_and_a_refusal_alerts_once() {
    let mut engines = own_devices();
    engines.configure(0, |config| config.quota.items = Some(1));
    let sender = open(&mut engines, 1, "web", "/web");
    let shop = open(&mut engines, 0, "shop", "/shop");

    for (reads, items, alerts) in
        [(true, 1, 0), (true, 2, 0), (false, 3, 0), (false, 3, 1), (false, 3, 1)]
    {
        let sent = send(&mut engines, &sender, "message").unwrap();
        if reads {
            engines.ask(&shop, "item.read", json!({"id": sent["envelopeId"]})).unwrap();
        }
        assert_eq!(engines.count(0, "SELECT count(*) FROM inbox"), items);
        assert_eq!(
            engines.count(0, "SELECT count(*) FROM notices WHERE text LIKE '%quota.items%'"),
            alerts
        );
    }
}

fn describe(engines: &mut DaemonEngineFixture, agent: &str, about: &str) -> Result<Value, String> {
    engines.call(0, CONN, "agents.describe", json!({"agent": agent, "about": about}))
}

/// Returns the description of `shop` as another device sees it.
fn published_description(engines: &mut DaemonEngineFixture) -> Value {
    engines.advance(3_000);
    let contacts = engines.call(1, CONN, "contacts.list", json!({})).unwrap();
    let mut entries = contacts["entries"].as_array().unwrap().iter();
    entries.find(|entry| entry["agent"] == "shop").unwrap()["doing"].clone()
}

#[test]
fn description_is_published_and_lasts_with_the_address() {
    let mut engines = own_devices();
    engines.admin(1);
    let first = open(&mut engines, 0, "shop", "/shop");
    describe(&mut engines, "shop", "The API").unwrap();
    assert_eq!(published_description(&mut engines), "The API");

    engines.ask(&first, "session.register", json!({"agent": "codex", "doing": "private"})).unwrap();
    assert_eq!(published_description(&mut engines), "The API");

    engines.leave(&first);
    open(&mut engines, 0, "shop", "/shop");
    assert_eq!(published_description(&mut engines), "The API");

    describe(&mut engines, "shop", " ").unwrap();
    assert_eq!(published_description(&mut engines), Value::Null);
}

#[test]
fn description_is_one_short_line_without_credentials() {
    let mut engines = own_devices();
    open(&mut engines, 0, "shop", "/shop");

    for (agent, about, code) in [
        ("nobody", "The API", "not_found"),
        ("shop", "a\nb", "invalid_request"),
        ("shop", "a\u{2028}b", "invalid_request"),
        ("shop", &"a".repeat(201), "invalid_request"),
        ("shop", &format!("ghp_{}", "a1B2".repeat(9)), "secret_refused"),
    ] {
        assert_eq!(describe(&mut engines, agent, about).unwrap_err(), code);
    }
}
