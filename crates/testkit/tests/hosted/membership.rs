//! Tests the status that a home reports in each state of its directory binding.
//! Spec: §8.2 `device.status`, `daemon.status`, `daemon.health`, §15.9

use messaging_core::code::Code;
use serde_json::{Value, json};

use crate::fixture::HostedWorldFixture;

#[test]
fn unbound_home_reports_its_state_and_the_first_step() {
    let (mut fixture, home) = HostedWorldFixture::with_home();

    let device = fixture.ask(home, "device.status", json!({}));
    assert_eq!((&device["kind"], &device["binding"]), (&json!("directory"), &json!("none")));
    assert!(device["device"].is_string() && device["fingerprint"].is_string());

    let status = fixture.ask(home, "daemon.status", json!({}));
    assert_eq!(status["realm"], json!({"kind": "directory", "id": device["realm"]}));
    assert_eq!(
        (status.get("identity"), status.get("team"), &status["directory"]),
        (None, None, &device)
    );
    assert!(status["relay"]["url"].is_string());
    assert_eq!(status["relay"]["state"], "offline", "there is nothing to say there");

    let health = fixture.ask(home, "daemon.health", json!({}));
    assert_eq!((&health["directory"], &health["alarm"]), (&json!("ok"), &Value::Null));

    // An agent may register, but gets no address yet.
    let key = "0123456789abcdef0123456789";
    let session = json!({"key": key, "agent": "opencode"});
    assert_eq!(fixture.ask(home, "session.register", session).get("address"), None);

    let person = format!("p_{}", "a".repeat(26));
    let room = format!("dm:{person}");
    for (method, params) in [
        ("contacts.list", json!({})),
        ("msg.send", json!({"key": key, "to": person, "parts": [{"text": "hello"}]})),
        ("person.send", json!({"conversation": room, "text": "hello"})),
        ("conv.list", json!({})),
        ("conv.read", json!({"conversation": room})),
        ("people.get", json!({"person": person})),
        ("people.search", json!({"query": "bob"})),
        ("grant.set", json!({"subject": {"person": person}, "ask": "open"})),
        ("request.list", json!({})),
        ("channel.create", json!({"name": "plan", "persons": []})),
        ("device.list", json!({})),
        ("device.remove", json!({"device": device["device"]})),
        ("identity.rotateEnc", json!({})),
        ("directory.erase", json!({})),
        ("directory.erase.preview", json!({})),
    ] {
        let refused = fixture.call(home, method, params).unwrap_err();
        assert_eq!(refused["data"]["code"], "no_identity", "{method}");
        let words = refused["message"].as_str().unwrap();
        assert!(words.contains("sign in, or approve it from another device"), "{method}: {words}");
    }

    for (method, params) in [("team.list", json!({})), ("team.prepare", json!({}))] {
        assert_eq!(fixture.refused(home, method, params), Code::InvalidState, "{method}");
    }
}

#[test]
fn a_home_has_an_identity_once_it_is_bound_and_its_key_is_in_the_directory() {
    let (mut fixture, home) = HostedWorldFixture::with_home();
    let token = fixture.token("alice", home);
    let bound = fixture.ask(home, "device.bind", json!({"token": token, "label": "desk"}));
    let status = fixture.ask(home, "daemon.status", json!({}));
    assert_eq!(status["directory"]["binding"], "bound");
    assert_eq!(status.get("identity"), None, "no epoch has its key yet");
    assert_eq!(fixture.refused(home, "contacts.list", json!({})), Code::NoIdentity);
    fixture.until_identity(home);
    let status = fixture.ask(home, "daemon.status", json!({}));
    let identity = &status["identity"];
    assert_eq!(
        (&identity["device"], &identity["person"], &identity["label"]),
        (&bound["device"], &bound["person"], &json!("desk"))
    );
    assert_eq!((status.get("team"), &status["relay"]["state"]), (None, &json!("connected")));
    let device = fixture.ask(home, "device.status", json!({}));
    assert_eq!((&device["vouch"], &device["via"]), (&json!("jelly"), &json!("host")));
    assert!(device["head"]["size"].as_u64().unwrap() > 0 && device["head"]["root"].is_string());
}

#[test]
fn a_home_that_is_to_be_vouched_for_again_says_so_and_works() {
    let (mut fixture, home) = HostedWorldFixture::with_alice();
    fixture.rest(home, 29 * 86_400_000);
    assert_eq!(fixture.binding(home), "bound");
    fixture.rest(home, 2 * 86_400_000);
    assert_eq!(fixture.binding(home), "attest-due");
    fixture.ask(home, "contacts.list", json!({}));
    fixture.bind(home, "alice");
    fixture.pass(10_000);
    assert_eq!(fixture.binding(home), "bound");
}

#[test]
fn health_says_when_the_directory_is_away() {
    let (mut fixture, home) = HostedWorldFixture::with_alice();
    let health = |fixture: &mut HostedWorldFixture| {
        let health = fixture.ask(home, "daemon.health", json!({}));
        (health["relay"].clone(), health["directory"].clone())
    };
    assert_eq!(health(&mut fixture), (json!("connected"), json!("ok")));
    fixture.world.set_cut_off(home, true);
    fixture.pass(200_000);
    assert_eq!(health(&mut fixture).1, "unavailable");
    let relay = fixture.ask(home, "daemon.status", json!({}))["relay"].clone();
    assert!(relay["lastError"].is_string() && relay["lastErrorAt"].is_u64(), "{relay}");
    fixture.world.set_cut_off(home, false);
    fixture.pass(600_000);
    assert_eq!(health(&mut fixture), (json!("connected"), json!("ok")));
}
