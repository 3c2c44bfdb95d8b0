//! A person signs in through the browser.
//! Spec: §8.2 "Devices", §15.9 "Signing in through the browser"

use messaging_core::code::Code;
use serde_json::{Value, json};

use crate::fixture::HostedWorldFixture;
use crate::linking::linked;

/// Subscribes to a home's notices.
fn follow(bench: &mut HostedWorldFixture, home: usize) {
    bench.ask(home, "notice.subscribe", json!({}));
}

#[test]
fn the_page_the_code_and_the_fingerprint_are_shown_and_then_the_device_is_bound() {
    let (mut bench, home) = HostedWorldFixture::with_home();
    follow(&mut bench, home);

    for (purpose, kind) in [("bind", "server"), ("attest", "laptop")] {
        let start = bench.ask(home, "device.login", json!({"label": "desk", "kind": kind}));
        let mut members: Vec<&String> = start.as_object().unwrap().keys().collect();
        members.sort();
        let shown =
            ["expires", "fingerprint", "interval", "purpose", "userCode", "verificationUri"];
        assert_eq!(members, shown);
        assert_eq!(start["purpose"], purpose);
        let status = bench.ask(home, "device.status", json!({}));
        assert_eq!(start["fingerprint"], status["fingerprint"]);
        let code = start["userCode"].as_str().unwrap();
        assert!(!start["verificationUri"].as_str().unwrap().contains(code), "no link has the code");

        let mut pending = start.clone();
        pending["state"] = json!("pending");
        assert_eq!(bench.ask(home, "device.login.status", json!({})), pending);

        bench.decide(&start, Some("alice"));
        let done = bench.ask(home, "device.login.status", json!({"waitMs": 60_000}));
        assert_eq!((&done["state"], &done["purpose"]), (&json!("done"), &json!(purpose)));
        assert_eq!(done["device"], status["device"]);

        bench.until_identity(home);
        bench.pass(10_000);
        let status = bench.ask(home, "device.status", json!({}));
        let is = (&status["via"], &status["label"], &status["deviceKind"]);
        assert_eq!(is, (&json!("browser"), &json!("desk"), &json!(kind)));
    }

    let told = bench.events(home, "login");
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
    let (mut bench, home) = HostedWorldFixture::with_home();
    follow(&mut bench, home);
    let idle = json!({"state": "idle"});
    assert_eq!(bench.ask(home, "device.login.status", json!({"waitMs": 9_000})), idle);
    assert_eq!(bench.ask(home, "device.login.cancel", json!({})), json!({"ok": true}));
    let first = bench.ask(home, "device.login", json!({}));
    let waits = bench.begin(home, "device.login.status", json!({"waitMs": 120_000}));
    let second = bench.ask(home, "device.login", json!({}));
    let cancelled = json!({"state": "cancelled", "purpose": "bind"});
    assert_eq!(bench.end(waits), Ok(cancelled.clone()));
    assert_ne!(first["userCode"], second["userCode"]);
    bench.ask(home, "device.login.cancel", json!({}));
    assert_eq!(bench.ask(home, "device.login.status", json!({})), cancelled);
    bench.decide(&second, Some("alice"));
    bench.pass(60_000);
    assert_eq!(bench.binding(home), "none");
    let states: Vec<Value> =
        bench.events(home, "login").into_iter().map(|event| event["state"].clone()).collect();
    assert_eq!(states, ["pending", "cancelled", "pending", "cancelled"]);
}

#[test]
fn login_status_waits_for_a_change_only_until_its_timeout() {
    let (mut bench, home) = HostedWorldFixture::with_home();
    bench.ask(home, "device.login", json!({}));
    let began = bench.world.now();
    let waits = bench.begin(home, "device.login.status", json!({"waitMs": 50_000}));
    assert_eq!(bench.end(waits).unwrap()["state"], "pending");
    assert!((50_000..50_500).contains(&(bench.world.now() - began)));
}

#[test]
fn a_sign_in_that_fails_says_why() {
    for (account, code) in
        [(Some(None), "login_denied"), (None, "expired"), (Some(Some("bob")), "binding_invalid")]
    {
        let (mut bench, home) = HostedWorldFixture::with_alice();
        follow(&mut bench, home);
        let start = bench.ask(home, "device.login", json!({}));
        if let Some(account) = account {
            bench.decide(&start, account);
        }
        bench.until(|bench| bench.events(home, "login").len() == 2);
        let failed = json!({"type": "login", "state": "failed", "purpose": "attest", "code": code});
        assert_eq!(bench.events(home, "login")[1], failed);
        let state = bench.ask(home, "device.login.status", json!({"waitMs": 1_000}));
        assert_eq!((&state["state"], &state["code"]), (&json!("failed"), &json!(code)));
        assert!(state["message"].as_str().unwrap().contains(' '), "words for a person: {state}");
    }
}

#[test]
fn sign_in_failure_before_the_browser_step_is_returned_to_the_caller() {
    let (mut bench, home) = HostedWorldFixture::with_home();
    let host = bench.host();
    assert_eq!(bench.refused(host, "device.login", json!({})), Code::InvalidState);
    bench.world.outside_mut().unwrap().accounts.faults.down = true;
    assert_eq!(bench.refused(home, "device.login", json!({})), Code::JellyUnavailable);
    let state = bench.ask(home, "device.login.status", json!({"waitMs": 1_000}));
    assert_eq!((&state["state"], &state["code"]), (&json!("failed"), &json!("jelly_unavailable")));
}

#[test]
fn a_sign_in_removes_another_device_of_the_person() {
    let (mut bench, home) = HostedWorldFixture::with_alice();
    let lost = bench.settled("alice");
    let linked = linked(&mut bench, home);
    let stranger = bench.settled("bob");
    let device = bench.device(lost);
    let login = |device| json!({"remove": {"device": device, "reason": "lost"}});
    assert_eq!(bench.refused(linked, "device.login", login(device)), Code::Forbidden);
    let bobs = bench.device(stranger);
    assert_eq!(bench.refused(home, "device.login", login(bobs)), Code::NotFound);
    let start = bench.ask(home, "device.login", login(device));
    assert_eq!(start["purpose"], "remove");
    bench.decide(&start, Some("alice"));
    let done = bench.ask(home, "device.login.status", json!({"waitMs": 60_000}));
    assert_eq!((&done["state"], &done["device"]), (&json!("done"), &json!(device)));
    bench.look_until(lost, "device.status", |status| status["binding"] == "removed");
    assert_eq!(bench.refused(lost, "device.login", json!({})), Code::InvalidState);
    bench.look_until(home, "device.list", |list| {
        let devices = list["devices"].as_array().unwrap();
        devices.iter().any(|listed| {
            listed["device"] == json!(device) && listed["removed"]["reason"] == "lost"
        })
    });
}

#[test]
fn a_restart_forgets_a_sign_in() {
    let (mut bench, home) = HostedWorldFixture::with_home();
    let start = bench.ask(home, "device.login", json!({}));
    bench.restart(home);
    bench.decide(&start, Some("alice"));
    bench.pass(60_000);
    assert_eq!(bench.ask(home, "device.login.status", json!({})), json!({"state": "idle"}));
    assert_eq!(bench.binding(home), "none");
}
