//! Tests linking a device with approval from another device of the same person.
//! Spec: §15.3 "Approving a device by link", §8.2, §15.9, §8.9

use messaging_core::code::Code;
use messaging_core::directory::{DeviceKind, LinkDraft};
use messaging_core::ids::Hash;
use messaging_core::keys::Identity;
use messaging_core::testing::SeededRandom;
use messaging_core::ticket::TextForm as _;
use serde_json::{Value, json};

use crate::fixture::HostedWorldFixture;

/// Starts a new home and links it with approval from `old`.
pub(crate) fn linked(fixture: &mut HostedWorldFixture, old: usize) -> usize {
    let new = fixture.home();
    let link = fixture.ask(new, "device.link", json!({"label": "server", "kind": "server"}));
    approve(fixture, old, &link).unwrap();
    fixture.until_identity(new);
    new
}

/// Gives a home's person ten devices. The new ones are stopped, because running devices exchange
/// presence every minute.
pub(crate) fn fill(fixture: &mut HostedWorldFixture, home: usize) {
    for _ in 1..10 {
        // A directory binds at most ten devices per person per day.
        fixture.pass(8_640_000);
        let new = linked(fixture, home);
        fixture.kill(new);
    }
}

fn approve(fixture: &mut HostedWorldFixture, old: usize, link: &Value) -> Result<Value, Value> {
    fixture.call(old, "device.approve", json!({"link": link["link"], "sas": link["sas"]}))
}

/// Returns digits that do not match the link's.
fn other_digits(link: &Value) -> &'static str {
    if link["sas"] == "000000" { "000001" } else { "000000" }
}

#[test]
fn both_screens_show_digits_and_fingerprint_before_the_device_is_approved() {
    let (mut fixture, old) = HostedWorldFixture::with_alice();
    let new = fixture.home();
    let link = fixture.ask(new, "device.link", json!({"label": "desk"}));
    let ends = fixture.world.true_time().0 + 600_000;
    assert!(ends.abs_diff(link["expires"].as_u64().unwrap()) < 1_000, "ten minutes: {link}");
    let preview = json!({"link": link["link"], "sas": "is not read"});
    let asked = fixture.ask(old, "device.approve.preview", preview);
    let status = fixture.ask(new, "device.status", json!({}));
    assert_eq!(
        asked,
        json!({"device": status["device"], "label": "desk", "kind": "laptop", "sas": link["sas"],
            "fingerprint": link["fingerprint"]})
    );
    assert_eq!(status["fingerprint"], link["fingerprint"]);
    fixture.pass(20_000);
    assert_eq!(fixture.binding(new), "none", "a preview changes nothing");
    let approved = approve(&mut fixture, old, &link).unwrap();
    assert_eq!((&approved["label"], &approved["device"]), (&json!("desk"), &status["device"]));
    fixture.until_identity(new);
    let status = fixture.ask(new, "device.status", json!({}));
    assert_eq!(
        (&status["binding"], &status["vouch"], &status["via"], &status["person"]),
        (&json!("bound"), &json!("device"), &json!("link"), &approved["person"])
    );
    assert_eq!(status.get("alarm"), None, "what another device signed is no older copy's");
}

#[test]
fn a_link_is_made_only_by_a_device_that_never_had_an_account() {
    let (mut fixture, bound) = HostedWorldFixture::with_alice();
    let host = fixture.host();
    let device = fixture.device(bound);
    assert_eq!(fixture.refused(bound, "device.link", json!({})), Code::InvalidState);
    assert_eq!(fixture.refused(host, "device.link", json!({})), Code::InvalidState);
    fixture.ask(bound, "device.remove", json!({"device": device}));
    fixture.look_until(bound, "device.status", |status| status["binding"] == "removed");
    assert_eq!(fixture.refused(bound, "device.link", json!({})), Code::InvalidState);
}

#[test]
fn malformed_foreign_or_expired_link_is_refused_by_preview_and_approval() {
    let (mut fixture, old) = HostedWorldFixture::with_alice();
    let new = fixture.home();
    let link = fixture.ask(new, "device.link", json!({}));
    let elsewhere = LinkDraft {
        realm: Hash::from_bytes(&[9; 32]),
        enc: *Identity::generate(&mut SeededRandom::new(5)).enc.public(),
        label: &"desk".parse().unwrap(),
        kind: DeviceKind::Laptop,
        nonce: [1; 16],
        ts: fixture.world.true_time(),
    };
    let keys = Identity::generate(&mut SeededRandom::new(5));
    let elsewhere = elsewhere.sign(&keys.signing).unwrap().encode().unwrap();
    let refuses = |fixture: &mut HostedWorldFixture, link: &Value, expected| {
        for method in ["device.approve.preview", "device.approve"] {
            let params = json!({"link": link, "sas": "123456"});
            assert_eq!(fixture.refused(old, method, params), expected, "{method}");
        }
    };
    refuses(&mut fixture, &json!("messaging-link.e30"), Code::InvalidRequest);
    refuses(&mut fixture, &json!(elsewhere), Code::BindingInvalid);
    fixture.pass(600_001);
    refuses(&mut fixture, &link["link"], Code::Expired);
}

#[test]
fn the_third_wrong_code_ends_a_link() {
    let (mut fixture, old) = HostedWorldFixture::with_alice();
    let new = fixture.home();
    let link = fixture.ask(new, "device.link", json!({}));
    for _ in 0..3 {
        let params = json!({"link": link["link"], "sas": other_digits(&link)});
        let refused = fixture.call(old, "device.approve", params).unwrap_err();
        assert_eq!(refused["data"], json!({"code": "invalid_request", "field": "sas"}));
    }
    let refused = approve(&mut fixture, old, &link).unwrap_err();
    assert_eq!(refused["data"]["code"], "forbidden");
    // A new link is checked from scratch.
    let link = fixture.ask(new, "device.link", json!({}));
    approve(&mut fixture, old, &link).unwrap();
    fixture.until_identity(new);
}

#[test]
fn linked_or_unbound_device_cannot_approve_another_device() {
    let (mut fixture, old) = HostedWorldFixture::with_alice();
    let linked = linked(&mut fixture, old);
    let new = fixture.home();
    let link = fixture.ask(new, "device.link", json!({}));
    let stranger = fixture.home();
    for (home, expected) in [(linked, Code::Forbidden), (stranger, Code::NoIdentity)] {
        for method in ["device.approve.preview", "device.approve"] {
            let params = json!({"link": link["link"], "sas": link["sas"]});
            assert_eq!(fixture.refused(home, method, params), expected, "{method}");
        }
    }
}

#[test]
fn a_person_has_ten_devices_at_most() {
    let (mut fixture, old) = HostedWorldFixture::with_alice();
    fill(&mut fixture, old);
    fixture.pass(86_400_000);
    let new = fixture.home();
    let link = fixture.ask(new, "device.link", json!({}));
    let refused = approve(&mut fixture, old, &link).unwrap_err();
    assert_eq!(refused["data"]["code"], "device_limit");
}
