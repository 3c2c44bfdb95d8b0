//! Tests waking idle agents, through OpenCode's port and through a user-configured command.
//! Spec: §8.6

use std::fs;
use std::os::unix::fs::PermissionsExt as _;

use messaging_testkit::programs::{MockOpenCodeResponse, MockOpenCodeService};
use serde_json::{Value, json};

use super::harness::{E2eDevice, E2eFixture, wait};

/// Starts Bob's device in Alice's team, configured to find an OpenCode service under `state`.
fn bobs(fixture: &E2eFixture, alice: &E2eDevice, state: &std::path::Path) -> E2eDevice {
    let bob = E2eDevice::with(
        &fixture.path().join("bob-desk"),
        &[("XDG_STATE_HOME", state.to_str().unwrap().to_owned())],
    );
    let ticket = alice.ok(&["team", "invite", "bob"]);
    assert_eq!(bob.join(&ticket, "desk").status, 0);
    bob
}

#[test]
fn wake_service_is_called_only_for_approved_mail() {
    let fixture = E2eFixture::new();
    let state = fixture.path().join("state");
    let service = MockOpenCodeService::start(&state, Some("pa55")).unwrap();
    let elsewhere = MockOpenCodeService::start(&fixture.path().join("other"), None).unwrap();
    let alice = fixture.founder("alice", "laptop");
    let mut bob = bobs(&fixture, &alice, &state);
    let host = service.host("ses_1");
    let words = json!({"agent": "opencode", "name": "web", "tier": "push", "host": host});
    drop(bob.registered(words));
    let mut api = alice.agent("api");
    alice.knows("bob/web@desk");

    // A held message causes no wake call until the person approves it.
    let held = api.send_until("bob/web", "may I?", "held");
    assert!(service.calls().is_empty(), "{:?}", service.calls());
    bob.ok(&["request", "once", &held, "--yes"]);
    let ids = |service: &MockOpenCodeService| -> Vec<Value> {
        service.calls().iter().map(|call| call.body["input"]["envelopeIds"].clone()).collect()
    };
    wait("the first call", || (service.calls().len() == 1).then_some(()));
    let first = service.calls().remove(0);
    let line =
        "POST /api/rpc/messaging.opencode/wake?location[directory]=%2Fhome%2Fbob%2Fshop HTTP/1.1";
    assert_eq!(first.line, line);
    // base64("opencode:pa55")
    assert_eq!(first.authorization.as_deref(), Some("Basic b3BlbmNvZGU6cGE1NQ=="));
    assert_eq!(first.body, json!({"input": {"sessionID": "ses_1", "envelopeIds": [held]}}));

    // A muted message is delivered and a blocked one refused. Neither causes a wake call.
    bob.call("grant.set", json!({"subject": {"person": "alice"}, "ask": "open", "chat": "muted"}));
    api.send_until("bob/web", "psst", "delivered");
    bob.call(
        "grant.set",
        json!({"subject": {"person": "alice"}, "ask": "open", "chat": "blocked"}),
    );
    api.send_until("bob/web", "hey", "rejected");
    bob.call("grant.set", json!({"subject": {"person": "alice"}, "ask": "open", "chat": "open"}));
    let quiet = json!({"to": "bob/web", "parts": [{"text": "no hurry"}], "wake": false});
    let quiet =
        api.call("msg.send", quiet)["results"][0]["envelopeId"].as_str().unwrap().to_owned();
    api.reaches(&quiet, "delivered");

    // The service disconnects, then fails, then sends an endless response. The first two each cause
    // a retry.
    service.answer([
        MockOpenCodeResponse::HangsUp,
        MockOpenCodeResponse::Status(502),
        MockOpenCodeResponse::Status(200),
    ]);
    let second = api.send("bob/web", "again");
    wait("three tries", || (service.calls().len() == 4).then_some(()));
    // A redirect is neither retried nor followed.
    service.answer([MockOpenCodeResponse::Redirect(elsewhere.port())]);
    let third = api.send("bob/web", "once more");
    wait("the redirect", || (service.calls().len() == 5).then_some(()));
    wait("its end in the log", || {
        let log = fs::read_to_string(bob.home().join("logs/messagingd.log")).unwrap();
        log.contains("\"refused\"").then_some(())
    });
    assert_eq!(
        ids(&service),
        [json!([held]), json!([second]), json!([second]), json!([second]), json!([third])]
    );
    assert!(elsewhere.calls().is_empty());
    let log = fs::read_to_string(bob.home().join("logs/messagingd.log")).unwrap();
    for secret in ["pa55", "cGE1NQ", "ses_1", "shop", &service.port().to_string()] {
        assert!(!log.contains(secret), "{secret} is in the log");
    }

    // Another process now owns the registration, so the session's old OpenCode service is no longer
    // called.
    let url = format!("http://127.0.0.1:{}", service.port());
    service.register(&json!({"pid": 1, "url": url})).unwrap();
    api.send_until("bob/web", "anybody?", "delivered");
    wait("its end in the log", || {
        let log = fs::read_to_string(bob.home().join("logs/messagingd.log")).unwrap();
        log.contains("\"other_process\"").then_some(())
    });
    assert_eq!(service.calls().len(), 5);
    bob.stop();
}

#[test]
fn a_command_of_the_person_is_run_for_an_agent_that_went_away() {
    let (fixture, alice, mut bob) = E2eFixture::alice_and_bob();

    let script = fixture.path().join("wake");
    let told = fixture.path().join("told");
    let text = format!("#!/bin/sh\ncat >> '{}'\necho noise\nexit 3\n", told.display());
    fs::write(&script, text).unwrap();
    fs::set_permissions(&script, fs::Permissions::from_mode(0o700)).unwrap();

    let file = bob.home().join("config.json");
    let mut config: Value = serde_json::from_slice(&fs::read(&file).unwrap()).unwrap();
    config["wake"] = json!({"hosts": {"web": {"kind": "command", "argv": [script]}}});
    bob.stop();
    fs::write(&file, config.to_string()).unwrap();
    bob.start_connected();

    let mut api = alice.agent("api");
    let web = bob.registered(json!({"agent": "codex", "name": "web", "tier": "push"}));
    alice.knows("bob/web@desk");

    api.send_until("bob/web", "you are there", "delivered");

    drop(web);
    wait("the agent away", || {
        let list = alice.call("contacts.list", json!({}));
        let mut entries = list["entries"].as_array()?.iter();
        let web = entries.find(|entry| entry["address"] == "bob/web@desk")?;
        (web["kept"] == true).then_some(())
    });

    let id = api.send("bob/web", "wake up");
    let line = wait("the command", || {
        let text = fs::read_to_string(&told).ok()?;
        text.ends_with('\n').then_some(text)
    });
    let line: Value = serde_json::from_str(line.trim_end()).unwrap();
    assert_eq!(line, json!({"session": "web", "envelopeIds": [id]}));

    wait("its end in the log", || {
        let log = fs::read_to_string(bob.home().join("logs/messagingd.log")).unwrap();
        assert!(!log.contains("noise"));
        let mut lines = log.lines();
        lines.any(|line| line.contains("wake.call") && line.contains("\"failed\"")).then_some(())
    });

    bob.stop();
}
