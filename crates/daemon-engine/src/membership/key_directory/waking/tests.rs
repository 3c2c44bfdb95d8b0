//! Tests sending a host's wake ticket to the real relay implementation.

use messaging_core::directory::testing::Issuer;
use messaging_ipc::hello::Deployment;
use messaging_wire::ClientFrame;
use messaging_wire::directory::DirAsk;
use serde_json::{Value, json};

use crate::events::LogEvent;
use crate::tests::fixture::{CONN, DaemonEngineFixture, TestSessionHandle};
use crate::tests::key_directory::InMemoryDirectory;

const URL: &str = "https://id.example/hosts/hst_1/wake";

/// A device of Alice's under a host, and one of Bob's.
fn rig() -> DaemonEngineFixture {
    let mut engines = DaemonEngineFixture::of_directory(&[
        ("alice@example.org", "desk"),
        ("bob@example.org", "desk"),
    ]);
    engines.configure(0, |config| config.deployment = Some(Deployment::Jelly));
    engines.advance(10_000);
    engines.admin(0);
    heard(&mut engines);
    engines
}

/// Builds a ticket that the relay accepts. `name` distinguishes it from others.
fn ticket(engines: &DaemonEngineFixture, name: &str) -> String {
    let exp = engines.now.wall.0 / 1_000 + 86_400;
    let header = json!({"typ": "jelly-wake+jwt", "alg": "EdDSA"});
    Issuer::new([9; 32], "h").sign_with(&header, &json!({"exp": exp, "jti": name}))
}

fn arm_with(
    engines: &mut DaemonEngineFixture,
    ticket: &str,
    agents: &[&str],
) -> Result<Value, String> {
    let params = json!({"url": URL, "ticket": ticket, "agents": agents});
    engines.wait(0, CONN, "wake.arm", params)
}

fn arm(engines: &mut DaemonEngineFixture, name: &str) -> Result<Value, String> {
    let ticket = ticket(engines, name);
    arm_with(engines, &ticket, &["api"])
}

fn disarm(engines: &mut DaemonEngineFixture) {
    assert_eq!(engines.call(0, CONN, "wake.disarm", json!({})), Ok(json!({"ok": true})));
}

/// Returns the ticket requests that the relay received since the last call: each ticket's name, or
/// `-` for a revocation.
fn heard(engines: &mut DaemonEngineFixture) -> Vec<String> {
    let frames = std::mem::take(&mut engines.directory.as_mut().unwrap().heard);
    let word = |frame| match frame {
        (0, ClientFrame::Directory(request)) => match request.ask {
            DirAsk::Arm(arm) => Some(name(&arm.ticket)),
            DirAsk::Disarm => Some("-".to_owned()),
            _ => None,
        },
        _ => None,
    };
    frames.into_iter().filter_map(word).collect()
}

fn name(ticket: &str) -> String {
    let claims = ticket.split('.').nth(1).unwrap();
    let claims = messaging_core::b64::decode(claims).unwrap();
    let claims: Value = serde_json::from_slice(&claims).unwrap();
    claims["jti"].as_str().unwrap().to_owned()
}

/// Counts the database rows that record tickets.
fn rows(engines: &DaemonEngineFixture) -> i64 {
    engines.count(0, "SELECT count(*) FROM kv WHERE key LIKE 'wake.%'")
}

fn is_pending(engines: &DaemonEngineFixture) -> bool {
    engines.count(0, "SELECT count(*) FROM kv WHERE key = 'wake.pending'") == 1
}

fn up(engines: &mut DaemonEngineFixture, is_up: bool) {
    engines.relay.up = is_up;
    if !is_up {
        engines.cut(0);
    }
    engines.advance(70_000);
}

fn outcomes(engines: &DaemonEngineFixture) -> Vec<(&'static str, &'static str)> {
    let outcome = |event: &LogEvent| match event {
        LogEvent::WakeArmed { outcome } => Some(("armed", *outcome)),
        LogEvent::WakeDisarmed { outcome } => Some(("disarmed", *outcome)),
        _ => None,
    };
    engines.daemons[0].log.iter().filter_map(outcome).collect()
}

#[test]
fn a_ticket_goes_to_the_relay_at_once_and_is_not_kept_here() {
    let mut engines = rig();
    assert_eq!(arm(&mut engines, "one"), Ok(json!({"relay": "armed", "awaiting": 0})));
    assert!(!is_pending(&engines));
    disarm(&mut engines);
    assert_eq!(rows(&engines), 0);
    disarm(&mut engines);
    assert_eq!(heard(&mut engines), ["one", "-"], "the relay has none any more");
    assert_eq!(outcomes(&engines), [("armed", "done"), ("disarmed", "done")]);
}

#[test]
fn offline_wake_ticket_survives_a_restart_and_the_newest_is_sent_on_connect() {
    let mut engines = rig();
    up(&mut engines, false);
    for name in ["one", "two"] {
        assert_eq!(arm(&mut engines, name), Ok(json!({"relay": "pending", "awaiting": 0})));
    }
    engines.restart(0);
    up(&mut engines, true);
    assert_eq!((heard(&mut engines), is_pending(&engines)), (vec!["two".to_owned()], false));

    // Revoke while the relay is down. It later receives only the revocation, not the ticket armed
    // in between.
    up(&mut engines, false);
    engines.admin(0);
    arm(&mut engines, "three").unwrap();
    disarm(&mut engines);
    assert!(!is_pending(&engines));
    up(&mut engines, true);
    assert_eq!((heard(&mut engines), rows(&engines)), (vec!["-".to_owned()], 0));
}

#[test]
fn a_ticket_whose_answer_was_lost_is_given_again() {
    let mut engines = rig();
    let ticket = ticket(&engines, "one");
    let params = json!({"url": URL, "ticket": ticket, "agents": []});
    let id = engines.begin(0, CONN, "wake.arm", params);
    // The request is sent, and the connection drops before the answer.
    while heard(&mut engines).is_empty() {
        assert!(engines.step());
    }
    engines.cut(0);
    assert_eq!(engines.answer(0, &id), Some(Ok(json!({"relay": "pending", "awaiting": 0}))));
    up(&mut engines, true);
    assert_eq!((heard(&mut engines), is_pending(&engines)), (vec!["one".to_owned()], false));
}

#[test]
fn wake_ticket_refused_by_the_relay_is_reported_and_not_resent() {
    let mut engines = rig();
    let refuse = |engines: &mut DaemonEngineFixture, code| {
        engines.directory.as_mut().unwrap().refuses.push_back(("wake.arm", code));
    };
    for code in [messaging_core::code::Code::Forbidden, messaging_core::code::Code::InvalidRequest]
    {
        refuse(&mut engines, code);
        assert_eq!(arm(&mut engines, "live"), Err(code.as_str().to_owned()));
    }
    assert!(!is_pending(&engines));
    up(&mut engines, false);
    arm(&mut engines, "later").unwrap();
    heard(&mut engines);
    refuse(&mut engines, messaging_core::code::Code::Forbidden);
    up(&mut engines, true);
    assert_eq!((heard(&mut engines), is_pending(&engines)), (vec!["later".to_owned()], false));
    up(&mut engines, false);
    up(&mut engines, true);
    assert_eq!(heard(&mut engines), [""; 0]);
}

#[test]
fn revoked_wake_ticket_is_gone_even_if_the_next_one_is_refused() {
    let mut engines = rig();
    arm(&mut engines, "one").unwrap();
    up(&mut engines, false);
    disarm(&mut engines);
    arm(&mut engines, "two").unwrap();
    heard(&mut engines);
    let refusal = ("wake.arm", messaging_core::code::Code::Forbidden);
    engines.directory.as_mut().unwrap().refuses.push_back(refusal);
    up(&mut engines, true);
    assert_eq!((heard(&mut engines), rows(&engines)), (vec!["two".to_owned(), "-".to_owned()], 0));
}

#[test]
fn host_wake_disarms_the_ticket_but_a_detected_clock_pause_does_not() {
    let mut engines = rig();
    arm(&mut engines, "one").unwrap();
    // The daemon's own clock reports a wake-up, perhaps just before the host sleeps. That must not
    // disarm the ticket.
    engines.input(0, crate::turn::input::DaemonInput::Woke);
    engines.advance(10_000);
    assert_eq!(heard(&mut engines), ["one"]);
    assert_eq!(engines.call(0, CONN, "daemon.woke", json!({})), Ok(json!({"ok": true})));
    engines.advance(10_000);
    assert_eq!((heard(&mut engines), rows(&engines)), (vec!["-".to_owned()], 0));
    engines.call(0, CONN, "daemon.woke", json!({})).unwrap();
    engines.advance(10_000);
    assert_eq!(heard(&mut engines), [""; 0], "there was none");
}

#[test]
fn only_a_bound_device_of_a_host_leaves_tickets_and_only_for_its_issuers_route() {
    let mut engines = rig();
    for url in ["https://evil.example/hosts/hst_1/wake", "https://id.example/hosts/hst_1"] {
        let params = json!({"url": url, "ticket": "t", "agents": []});
        assert_eq!(engines.call(0, CONN, "wake.arm", params), Err("invalid_request".into()));
    }
    // Another person's host. The relay knows who owns this device.
    let params = json!({"url": URL.replace("hst_1", "hst_2"), "ticket": ticket(&engines, "x"), "agents": []});
    assert_eq!(engines.wait(0, CONN, "wake.arm", params.clone()), Err("forbidden".into()));
    engines.admin(1);
    for method in ["wake.arm", "wake.disarm"] {
        let params = if method == "wake.arm" { params.clone() } else { json!({}) };
        assert_eq!(engines.call(1, CONN, method, params), Err("invalid_state".into()), "no host");
    }

    let mut team = DaemonEngineFixture::connected(&[("alice", "laptop")]);
    team.admin(0);
    assert_eq!(team.call(0, CONN, "wake.arm", params), Err("invalid_state".into()), "a team");
}

#[test]
fn a_device_that_nobody_bound_leaves_no_ticket() {
    let mut engines = rig();
    let at = engines.newcomer();
    engines.configure(at, |config| {
        config.realm = Some(InMemoryDirectory::pins());
        config.deployment = Some(Deployment::Jelly);
    });
    engines.admin(at);
    let params = json!({"url": URL, "ticket": ticket(&engines, "x"), "agents": []});
    assert_eq!(engines.call(at, CONN, "wake.arm", params), Err("invalid_state".into()));
    assert_eq!(engines.call(at, CONN, "wake.disarm", json!({})), Ok(json!({"ok": true})));
}

#[test]
fn the_requests_of_the_named_agents_that_have_not_ended_may_wake_the_host() {
    let mut engines = rig();
    let bob = engines.session(1, "web", json!({}));
    let set = json!({"subject": {"person": engines.person(0)}, "ask": "open"});
    engines.admin(1);
    engines.wait(1, CONN, "grant.set", set).unwrap();
    let [api, other] = ["api", "other"].map(|name| engines.session(0, name, json!({})));
    engines.advance(5_000);

    let tasks: Vec<(String, String)> = (0..3).map(|_| request(&mut engines, &api)).collect();
    request(&mut engines, &other);
    // Plain mail is not awaited, even though it may get a reply.
    send(&mut engines, &api, "message");

    let update = |task: &str, state: &str| json!({"taskId": task, "state": state});
    engines.ask(&bob, "task.update", update(&tasks[0].1, "TASK_STATE_WORKING")).unwrap();
    engines.advance(1_000);
    engines.ask(&bob, "task.update", update(&tasks[1].1, "TASK_STATE_COMPLETED")).unwrap();
    engines.advance(1_000);

    let sealed = ticket(&engines, "one");
    assert_eq!(
        arm_with(&mut engines, &sealed, &["api", "nobody"]),
        Ok(json!({"relay": "armed", "awaiting": 2}))
    );

    let frames = &engines.directory.as_ref().unwrap().heard;
    let awaited = frames.iter().rev().find_map(|(_, frame)| match frame {
        ClientFrame::Directory(request) => match &request.ask {
            DirAsk::Arm(arm) => Some(arm.awaiting.to_vec()),
            _ => None,
        },
        _ => None,
    });
    let awaited: Vec<String> = awaited.unwrap().iter().map(ToString::to_string).collect();
    assert_eq!(awaited, [tasks[0].0.clone(), tasks[2].0.clone()], "the latest news first");
}

/// Requests a task from Bob's agent. Returns the ids of the request's envelope and of the task.
fn request(engines: &mut DaemonEngineFixture, from: &TestSessionHandle) -> (String, String) {
    let sent = send(engines, from, "task");
    let text = |value: &Value| value.as_str().unwrap().to_owned();
    (text(&sent["results"][0]["envelopeId"]), text(&sent["results"][0]["taskId"]))
}

fn send(engines: &mut DaemonEngineFixture, from: &TestSessionHandle, kind: &str) -> Value {
    let to = format!("{}/web", engines.person(1));
    let params = json!({"key": from.key, "to": to, "kind": kind, "parts": [{"text": "do this"}]});
    let sent = engines.wait(0, from.conn, "msg.send", params).unwrap();
    engines.advance(1_000);
    sent
}
