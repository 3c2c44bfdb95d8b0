//! A person signs in through the browser.
//! Spec: §8.2 "Devices", §15.9 "Signing in through the browser"

use messaging_core::code::Code;
use serde_json::{Value, json};

use crate::fixture::HostedWorldFixture;
use crate::linking::linked;

/// Subscribes to a home's notices.
fn follow(fixture: &mut HostedWorldFixture, home: usize) {
    fixture.ask(home, "notice.subscribe", json!({}));
}

#[test]
fn the_page_the_code_and_the_fingerprint_are_shown_and_then_the_device_is_bound() {
    let (mut fixture, home) = HostedWorldFixture::with_home();
    follow(&mut fixture, home);

    for (purpose, kind) in [("bind", "server"), ("attest", "laptop")] {
        let start = fixture.ask(home, "device.login", json!({"label": "desk", "kind": kind}));
        let mut members: Vec<&String> = start.as_object().unwrap().keys().collect();
        members.sort();
        let shown =
            ["expires", "fingerprint", "interval", "purpose", "userCode", "verificationUri"];
        assert_eq!(members, shown);
        assert_eq!(start["purpose"], purpose);
        let status = fixture.ask(home, "device.status", json!({}));
        assert_eq!(start["fingerprint"], status["fingerprint"]);
        let code = start["userCode"].as_str().unwrap();
        assert!(!start["verificationUri"].as_str().unwrap().contains(code), "no link has the code");

        let mut pending = start.clone();
        pending["state"] = json!("pending");
        assert_eq!(fixture.ask(home, "device.login.status", json!({})), pending);

        fixture.decide(&start, Some("alice"));
        let done = fixture.ask(home, "device.login.status", json!({"waitMs": 60_000}));
        assert_eq!((&done["state"], &done["purpose"]), (&json!("done"), &json!(purpose)));
        assert_eq!(done["device"], status["device"]);

        fixture.until_identity(home);
        fixture.pass(10_000);
        let status = fixture.ask(home, "device.status", json!({}));
        let is = (&status["via"], &status["label"], &status["deviceKind"]);
        assert_eq!(is, (&json!("browser"), &json!("desk"), &json!(kind)));
    }

    let told = fixture.events(home, "login");
    let event = |state, purpose| json!({"type": "login", "state": state, "purpose": purpose});
    assert_eq!(
        told,
        [
            event("pending", "bind"),
            event("done", "bind"),
            event("pending", "attest"),
            event("done", "attest"),
        ],
        "no event has a code"
    );
}

#[test]
fn a_newer_sign_in_takes_the_place_of_the_one_before_and_a_cancel_needs_none() {
    let (mut fixture, home) = HostedWorldFixture::with_home();
    follow(&mut fixture, home);
    let idle = json!({"state": "idle"});
    assert_eq!(fixture.ask(home, "device.login.status", json!({"waitMs": 9_000})), idle);
    assert_eq!(fixture.ask(home, "device.login.cancel", json!({})), json!({"ok": true}));
    let first = fixture.ask(home, "device.login", json!({}));
    let waits = fixture.begin(home, "device.login.status", json!({"waitMs": 120_000}));
    let second = fixture.ask(home, "device.login", json!({}));
    let cancelled = json!({"state": "cancelled", "purpose": "bind"});
    assert_eq!(fixture.end(waits), Ok(cancelled.clone()));
    assert_ne!(first["userCode"], second["userCode"]);
    fixture.ask(home, "device.login.cancel", json!({}));
    assert_eq!(fixture.ask(home, "device.login.status", json!({})), cancelled);
    fixture.decide(&second, Some("alice"));
    fixture.pass(60_000);
    assert_eq!(fixture.binding(home), "none");
    let states: Vec<Value> =
        fixture.events(home, "login").into_iter().map(|event| event["state"].clone()).collect();
    assert_eq!(states, ["pending", "cancelled", "pending", "cancelled"]);
}

#[test]
fn login_status_waits_for_a_change_only_until_its_timeout() {
    let (mut fixture, home) = HostedWorldFixture::with_home();
    fixture.ask(home, "device.login", json!({}));
    let began = fixture.world.now();
    let waits = fixture.begin(home, "device.login.status", json!({"waitMs": 50_000}));
    assert_eq!(fixture.end(waits).unwrap()["state"], "pending");
    assert!((50_000..50_500).contains(&(fixture.world.now() - began)));
}

#[test]
fn a_sign_in_that_fails_says_why() {
    for (account, code) in
        [(Some(None), "login_denied"), (None, "expired"), (Some(Some("bob")), "binding_invalid")]
    {
        let (mut fixture, home) = HostedWorldFixture::with_alice();
        follow(&mut fixture, home);
        let start = fixture.ask(home, "device.login", json!({}));
        if let Some(account) = account {
            fixture.decide(&start, account);
        }
        fixture.until(|fixture| fixture.events(home, "login").len() == 2);
        let failed = json!({"type": "login", "state": "failed", "purpose": "attest", "code": code});
        assert_eq!(fixture.events(home, "login")[1], failed);
        let state = fixture.ask(home, "device.login.status", json!({"waitMs": 1_000}));
        assert_eq!((&state["state"], &state["code"]), (&json!("failed"), &json!(code)));
        assert!(state["message"].as_str().unwrap().contains(' '), "words for a person: {state}");
    }
}

#[test]
fn sign_in_failure_before_the_browser_step_is_returned_to_the_caller() {
    let (mut fixture, home) = HostedWorldFixture::with_home();
    let host = fixture.host();
    assert_eq!(fixture.refused(host, "device.login", json!({})), Code::InvalidState);
    fixture.world.outside_mut().unwrap().accounts.faults.down = true;
    assert_eq!(fixture.refused(home, "device.login", json!({})), Code::JellyUnavailable);
    let state = fixture.ask(home, "device.login.status", json!({"waitMs": 1_000}));
    assert_eq!((&state["state"], &state["code"]), (&json!("failed"), &json!("jelly_unavailable")));
}

#[test]
fn a_sign_in_removes_another_device_of_the_person() {
    let (mut fixture, home) = HostedWorldFixture::with_alice();
    let lost = fixture.settled("alice");
    let linked = linked(&mut fixture, home);
    let stranger = fixture.settled("bob");
    let device = fixture.device(lost);
    let login = |device| json!({"remove": {"device": device, "reason": "lost"}});
    assert_eq!(fixture.refused(linked, "device.login", login(device)), Code::Forbidden);
    let bobs = fixture.device(stranger);
    assert_eq!(fixture.refused(home, "device.login", login(bobs)), Code::NotFound);
    let start = fixture.ask(home, "device.login", login(device));
    assert_eq!(start["purpose"], "remove");
    fixture.decide(&start, Some("alice"));
    let done = fixture.ask(home, "device.login.status", json!({"waitMs": 60_000}));
    assert_eq!((&done["state"], &done["device"]), (&json!("done"), &json!(device)));
    fixture.look_until(lost, "device.status", |status| status["binding"] == "removed");
    assert_eq!(fixture.refused(lost, "device.login", json!({})), Code::InvalidState);
    fixture.look_until(home, "device.list", |list| {
        let devices = list["devices"].as_array().unwrap();
        devices.iter().any(|listed| {
            listed["device"] == json!(device) && listed["removed"]["reason"] == "lost"
        })
    });
}

#[test]
fn a_restart_forgets_a_sign_in() {
    let (mut fixture, home) = HostedWorldFixture::with_home();
    let start = fixture.ask(home, "device.login", json!({}));
    fixture.restart(home);
    fixture.decide(&start, Some("alice"));
    fixture.pass(60_000);
    assert_eq!(fixture.ask(home, "device.login.status", json!({})), json!({"state": "idle"}));
    assert_eq!(fixture.binding(home), "none");
}
