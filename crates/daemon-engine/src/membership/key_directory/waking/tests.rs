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
    let mut bench = DaemonEngineFixture::of_directory(&[
        ("alice@example.org", "desk"),
        ("bob@example.org", "desk"),
    ]);
    bench.configure(0, |config| config.deployment = Some(Deployment::Jelly));
    bench.advance(10_000);
    bench.admin(0);
    heard(&mut bench);
    bench
}

/// Builds a ticket that the relay accepts. `name` distinguishes it from others.
fn ticket(bench: &DaemonEngineFixture, name: &str) -> String {
    let exp = bench.now.wall.0 / 1_000 + 86_400;
    let header = json!({"typ": "jelly-wake+jwt", "alg": "EdDSA"});
    Issuer::new([9; 32], "h").sign_with(&header, &json!({"exp": exp, "jti": name}))
}

fn arm_with(
    bench: &mut DaemonEngineFixture,
    ticket: &str,
    agents: &[&str],
) -> Result<Value, String> {
    let params = json!({"url": URL, "ticket": ticket, "agents": agents});
    bench.wait(0, CONN, "wake.arm", params)
}

fn arm(bench: &mut DaemonEngineFixture, name: &str) -> Result<Value, String> {
    let ticket = ticket(bench, name);
    arm_with(bench, &ticket, &["api"])
}

fn disarm(bench: &mut DaemonEngineFixture) {
    assert_eq!(bench.call(0, CONN, "wake.disarm", json!({})), Ok(json!({"ok": true})));
}

/// Returns the ticket requests that the relay received since the last call: each ticket's name, or
/// `-` for a revocation.
fn heard(bench: &mut DaemonEngineFixture) -> Vec<String> {
    let frames = std::mem::take(&mut bench.directory.as_mut().unwrap().heard);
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
fn rows(bench: &DaemonEngineFixture) -> i64 {
    bench.count(0, "SELECT count(*) FROM kv WHERE key LIKE 'wake.%'")
}

fn is_pending(bench: &DaemonEngineFixture) -> bool {
    bench.count(0, "SELECT count(*) FROM kv WHERE key = 'wake.pending'") == 1
}

fn up(bench: &mut DaemonEngineFixture, is_up: bool) {
    bench.relay.up = is_up;
    if !is_up {
        bench.cut(0);
    }
    bench.advance(70_000);
}

fn outcomes(bench: &DaemonEngineFixture) -> Vec<(&'static str, &'static str)> {
    let outcome = |event: &LogEvent| match event {
        LogEvent::WakeArmed { outcome } => Some(("armed", *outcome)),
        LogEvent::WakeDisarmed { outcome } => Some(("disarmed", *outcome)),
        _ => None,
    };
    bench.daemons[0].log.iter().filter_map(outcome).collect()
}

#[test]
fn a_ticket_goes_to_the_relay_at_once_and_is_not_kept_here() {
    let mut bench = rig();
    assert_eq!(arm(&mut bench, "one"), Ok(json!({"relay": "armed", "awaiting": 0})));
    assert!(!is_pending(&bench));
    disarm(&mut bench);
    assert_eq!(rows(&bench), 0);
    disarm(&mut bench);
    assert_eq!(heard(&mut bench), ["one", "-"], "the relay has none any more");
    assert_eq!(outcomes(&bench), [("armed", "done"), ("disarmed", "done")]);
}

#[test]
fn offline_wake_ticket_survives_a_restart_and_the_newest_is_sent_on_connect() {
    let mut bench = rig();
    up(&mut bench, false);
    for name in ["one", "two"] {
        assert_eq!(arm(&mut bench, name), Ok(json!({"relay": "pending", "awaiting": 0})));
    }
    bench.restart(0);
    up(&mut bench, true);
    assert_eq!((heard(&mut bench), is_pending(&bench)), (vec!["two".to_owned()], false));

    // Revoke while the relay is down. It later receives only the revocation, not the ticket armed
    // in between.
    up(&mut bench, false);
    bench.admin(0);
    arm(&mut bench, "three").unwrap();
    disarm(&mut bench);
    assert!(!is_pending(&bench));
    up(&mut bench, true);
    assert_eq!((heard(&mut bench), rows(&bench)), (vec!["-".to_owned()], 0));
}

#[test]
fn a_ticket_whose_answer_was_lost_is_given_again() {
    let mut bench = rig();
    let ticket = ticket(&bench, "one");
    let params = json!({"url": URL, "ticket": ticket, "agents": []});
    let id = bench.begin(0, CONN, "wake.arm", params);
    // The request is sent, and the connection drops before the answer.
    while heard(&mut bench).is_empty() {
        assert!(bench.step());
    }
    bench.cut(0);
    assert_eq!(bench.answer(0, &id), Some(Ok(json!({"relay": "pending", "awaiting": 0}))));
    up(&mut bench, true);
    assert_eq!((heard(&mut bench), is_pending(&bench)), (vec!["one".to_owned()], false));
}

#[test]
fn wake_ticket_refused_by_the_relay_is_reported_and_not_resent() {
    let mut bench = rig();
    let refuse = |bench: &mut DaemonEngineFixture, code| {
        bench.directory.as_mut().unwrap().refuses.push_back(("wake.arm", code));
    };
    for code in [messaging_core::code::Code::Forbidden, messaging_core::code::Code::InvalidRequest]
    {
        refuse(&mut bench, code);
        assert_eq!(arm(&mut bench, "live"), Err(code.as_str().to_owned()));
    }
    assert!(!is_pending(&bench));
    up(&mut bench, false);
    arm(&mut bench, "later").unwrap();
    heard(&mut bench);
    refuse(&mut bench, messaging_core::code::Code::Forbidden);
    up(&mut bench, true);
    assert_eq!((heard(&mut bench), is_pending(&bench)), (vec!["later".to_owned()], false));
    up(&mut bench, false);
    up(&mut bench, true);
    assert_eq!(heard(&mut bench), [""; 0]);
}

#[test]
fn revoked_wake_ticket_is_gone_even_if_the_next_one_is_refused() {
    let mut bench = rig();
    arm(&mut bench, "one").unwrap();
    up(&mut bench, false);
    disarm(&mut bench);
    arm(&mut bench, "two").unwrap();
    heard(&mut bench);
    let refusal = ("wake.arm", messaging_core::code::Code::Forbidden);
    bench.directory.as_mut().unwrap().refuses.push_back(refusal);
    up(&mut bench, true);
    assert_eq!((heard(&mut bench), rows(&bench)), (vec!["two".to_owned(), "-".to_owned()], 0));
}

#[test]
fn host_wake_disarms_the_ticket_but_a_detected_clock_pause_does_not() {
    let mut bench = rig();
    arm(&mut bench, "one").unwrap();
    // The daemon's own clock reports a wake-up, perhaps just before the host sleeps. That must not
    // disarm the ticket.
    bench.input(0, crate::turn::input::DaemonInput::Woke);
    bench.advance(10_000);
    assert_eq!(heard(&mut bench), ["one"]);
    assert_eq!(bench.call(0, CONN, "daemon.woke", json!({})), Ok(json!({"ok": true})));
    bench.advance(10_000);
    assert_eq!((heard(&mut bench), rows(&bench)), (vec!["-".to_owned()], 0));
    bench.call(0, CONN, "daemon.woke", json!({})).unwrap();
    bench.advance(10_000);
    assert_eq!(heard(&mut bench), [""; 0], "there was none");
}

#[test]
fn only_a_bound_device_of_a_host_leaves_tickets_and_only_for_its_issuers_route() {
    let mut bench = rig();
    for url in ["https://evil.example/hosts/hst_1/wake", "https://id.example/hosts/hst_1"] {
        let params = json!({"url": url, "ticket": "t", "agents": []});
        assert_eq!(bench.call(0, CONN, "wake.arm", params), Err("invalid_request".into()));
    }
    // Another person's host. The relay knows who owns this device.
    let params =
        json!({"url": URL.replace("hst_1", "hst_2"), "ticket": ticket(&bench, "x"), "agents": []});
    assert_eq!(bench.wait(0, CONN, "wake.arm", params.clone()), Err("forbidden".into()));
    bench.admin(1);
    for method in ["wake.arm", "wake.disarm"] {
        let params = if method == "wake.arm" { params.clone() } else { json!({}) };
        assert_eq!(bench.call(1, CONN, method, params), Err("invalid_state".into()), "no host");
    }

    let mut team = DaemonEngineFixture::connected(&[("alice", "laptop")]);
    team.admin(0);
    assert_eq!(team.call(0, CONN, "wake.arm", params), Err("invalid_state".into()), "a team");
}

#[test]
fn a_device_that_nobody_bound_leaves_no_ticket() {
    let mut bench = rig();
    let at = bench.newcomer();
    bench.configure(at, |config| {
        config.realm = Some(InMemoryDirectory::pins());
        config.deployment = Some(Deployment::Jelly);
    });
    bench.admin(at);
    let params = json!({"url": URL, "ticket": ticket(&bench, "x"), "agents": []});
    assert_eq!(bench.call(at, CONN, "wake.arm", params), Err("invalid_state".into()));
    assert_eq!(bench.call(at, CONN, "wake.disarm", json!({})), Ok(json!({"ok": true})));
}

#[test]
fn the_requests_of_the_named_agents_that_have_not_ended_may_wake_the_host() {
    let mut bench = rig();
    let bob = bench.session(1, "web", json!({}));
    let set = json!({"subject": {"person": bench.person(0)}, "ask": "open"});
    bench.admin(1);
    bench.wait(1, CONN, "grant.set", set).unwrap();
    let [api, other] = ["api", "other"].map(|name| bench.session(0, name, json!({})));
    bench.advance(5_000);

    let tasks: Vec<(String, String)> = (0..3).map(|_| request(&mut bench, &api)).collect();
    request(&mut bench, &other);
    // Plain mail is not awaited, even though it may get a reply.
    send(&mut bench, &api, "message");

    let update = |task: &str, state: &str| json!({"taskId": task, "state": state});
    bench.ask(&bob, "task.update", update(&tasks[0].1, "TASK_STATE_WORKING")).unwrap();
    bench.advance(1_000);
    bench.ask(&bob, "task.update", update(&tasks[1].1, "TASK_STATE_COMPLETED")).unwrap();
    bench.advance(1_000);

    let sealed = ticket(&bench, "one");
    assert_eq!(
        arm_with(&mut bench, &sealed, &["api", "nobody"]),
        Ok(json!({"relay": "armed", "awaiting": 2}))
    );

    let frames = &bench.directory.as_ref().unwrap().heard;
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
fn request(bench: &mut DaemonEngineFixture, from: &TestSessionHandle) -> (String, String) {
    let sent = send(bench, from, "task");
    let text = |value: &Value| value.as_str().unwrap().to_owned();
    (text(&sent["results"][0]["envelopeId"]), text(&sent["results"][0]["taskId"]))
}

fn send(bench: &mut DaemonEngineFixture, from: &TestSessionHandle, kind: &str) -> Value {
    let to = format!("{}/web", bench.person(1));
    let params = json!({"key": from.key, "to": to, "kind": kind, "parts": [{"text": "do this"}]});
    let sent = bench.wait(0, from.conn, "msg.send", params).unwrap();
    bench.advance(1_000);
    sent
}
