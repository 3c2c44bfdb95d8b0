//! A person removes devices.
//! Spec: §8.2 "Devices", §15.9

use messaging_core::code::Code;
use serde_json::{Value, json};

use crate::fixture::HostedWorldFixture;
use crate::linking::linked;

#[test]
fn another_device_is_removed_with_a_fresh_token_for_this_one() {
    let (mut fixture, home) = HostedWorldFixture::with_alice();
    let old = fixture.settled("alice");
    let device = fixture.device(old);
    let preview = json!({"device": device, "reason": "lost", "token": "is not read"});
    let shown = fixture.ask(home, "device.remove.preview", preview);
    assert_eq!(
        (&shown["label"], &shown["kind"], &shown["vouch"], &shown["current"], &shown["self"]),
        (&json!("device"), &json!("laptop"), &json!("jelly"), &json!(true), &json!(false))
    );
    assert!(shown["since"].is_u64());
    let refused = fixture.call(home, "device.remove", json!({"device": device})).unwrap_err();
    assert_eq!(refused["data"], json!({"code": "invalid_request", "field": "token"}));
    let others = fixture.token("alice", old);
    let params = |token: &str| json!({"device": device, "token": token});
    assert_eq!(fixture.refused(home, "device.remove", params(&others)), Code::BindingInvalid);
    let token = fixture.token("alice", home);
    let removed = fixture.ask(home, "device.remove", params(&token));
    assert_eq!(removed["device"], json!(device));
    fixture.look_until(old, "device.status", |status| status["binding"] == "removed");
    assert_eq!(fixture.refused(old, "contacts.list", json!({})), Code::UnknownDevice);
    fixture.look_until(home, "device.list", |list| list["devices"][1]["current"] == false);
    let shown = fixture.ask(home, "device.remove.preview", json!({"device": device}));
    assert_eq!(shown["current"], false);
    let token = fixture.token("alice", home);
    assert_eq!(fixture.refused(home, "device.remove", params(&token)), Code::NotFound);
}

#[test]
fn a_device_removes_itself_without_a_token_and_a_reason() {
    let (mut fixture, home) = HostedWorldFixture::with_alice();
    let device = fixture.device(home);
    assert_eq!(fixture.ask(home, "device.remove.preview", json!({"device": device}))["self"], true);
    for extra in [("reason", json!("lost")), ("token", json!(fixture.token("alice", home)))] {
        let mut params = json!({"device": device});
        params[extra.0] = extra.1;
        assert_eq!(fixture.refused(home, "device.remove", params), Code::InvalidRequest);
    }
    let removed = fixture.ask(home, "device.remove", json!({"device": device}));
    assert_eq!(removed["device"], json!(device));
    fixture.look_until(home, "device.status", |status| status["binding"] == "removed");
    assert_eq!(fixture.ask(home, "daemon.status", json!({}))["relay"]["state"], "offline");
    assert_eq!(
        fixture.refused(home, "device.remove", json!({"device": device})),
        Code::UnknownDevice
    );
    fixture.restart(home);
    assert_eq!(fixture.binding(home), "removed");
}

#[test]
fn linked_device_can_remove_only_itself() {
    let (mut fixture, home) = HostedWorldFixture::with_alice();
    let linked = linked(&mut fixture, home);
    let own = fixture.device(linked);
    let other = fixture.device(home);
    let token = fixture.token("alice", linked);
    let params = json!({"device": other, "token": token});
    assert_eq!(fixture.refused(linked, "device.remove", params), Code::Forbidden);
    fixture.ask(linked, "device.remove", json!({"device": own}));
}

#[test]
fn only_devices_of_the_person_are_shown_or_removed() {
    let (mut fixture, home) = HostedWorldFixture::with_alice();
    let other = fixture.settled("bob");
    let stranger = fixture.home();
    let device = fixture.device(other);
    let preview = |fixture: &mut HostedWorldFixture, at| {
        fixture.refused(at, "device.remove.preview", json!({"device": device}))
    };
    assert_eq!(preview(&mut fixture, home), Code::NotFound);
    assert_eq!(preview(&mut fixture, stranger), Code::NotFound);
    let token = fixture.token("alice", home);
    let params: Value = json!({"device": device, "token": token});
    assert_eq!(fixture.refused(home, "device.remove", params.clone()), Code::NotFound);
    assert_eq!(fixture.refused(stranger, "device.remove", params), Code::NoIdentity);
}
