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
pub(crate) fn linked(bench: &mut HostedWorldFixture, old: usize) -> usize {
    let new = bench.home();
    let link = bench.ask(new, "device.link", json!({"label": "server", "kind": "server"}));
    approve(bench, old, &link).unwrap();
    bench.until_identity(new);
    new
}

/// Gives a home's person ten devices. The new ones are stopped, because running devices exchange
/// presence every minute.
pub(crate) fn fill(bench: &mut HostedWorldFixture, home: usize) {
    for _ in 1..10 {
        // A directory binds at most ten devices per person per day.
        bench.pass(8_640_000);
        let new = linked(bench, home);
        bench.kill(new);
    }
}

fn approve(bench: &mut HostedWorldFixture, old: usize, link: &Value) -> Result<Value, Value> {
    bench.call(old, "device.approve", json!({"link": link["link"], "sas": link["sas"]}))
}

/// Returns digits that do not match the link's.
fn other_digits(link: &Value) -> &'static str {
    if link["sas"] == "000000" { "000001" } else { "000000" }
}

#[test]
fn both_screens_show_digits_and_fingerprint_before_the_device_is_approved() {
    let (mut bench, old) = HostedWorldFixture::with_alice();
    let new = bench.home();
    let link = bench.ask(new, "device.link", json!({"label": "desk"}));
    let ends = bench.world.true_time().0 + 600_000;
    assert!(ends.abs_diff(link["expires"].as_u64().unwrap()) < 1_000, "ten minutes: {link}");
    let preview = json!({"link": link["link"], "sas": "is not read"});
    let asked = bench.ask(old, "device.approve.preview", preview);
    let status = bench.ask(new, "device.status", json!({}));
    assert_eq!(
        asked,
        json!({"device": status["device"], "label": "desk", "kind": "laptop", "sas": link["sas"],
            "fingerprint": link["fingerprint"]})
    );
    assert_eq!(status["fingerprint"], link["fingerprint"]);
    bench.pass(20_000);
    assert_eq!(bench.binding(new), "none", "a preview changes nothing");
    let approved = approve(&mut bench, old, &link).unwrap();
    assert_eq!((&approved["label"], &approved["device"]), (&json!("desk"), &status["device"]));
    bench.until_identity(new);
    let status = bench.ask(new, "device.status", json!({}));
    assert_eq!(
        (&status["binding"], &status["vouch"], &status["via"], &status["person"]),
        (&json!("bound"), &json!("device"), &json!("link"), &approved["person"])
    );
    assert_eq!(status.get("alarm"), None, "what another device signed is no older copy's");
}

#[test]
fn a_link_is_made_only_by_a_device_that_never_had_an_account() {
    let (mut bench, bound) = HostedWorldFixture::with_alice();
    let host = bench.host();
    let device = bench.device(bound);
    assert_eq!(bench.refused(bound, "device.link", json!({})), Code::InvalidState);
    assert_eq!(bench.refused(host, "device.link", json!({})), Code::InvalidState);
    bench.ask(bound, "device.remove", json!({"device": device}));
    bench.look_until(bound, "device.status", |status| status["binding"] == "removed");
    assert_eq!(bench.refused(bound, "device.link", json!({})), Code::InvalidState);
}

#[test]
fn malformed_foreign_or_expired_link_is_refused_by_preview_and_approval() {
    let (mut bench, old) = HostedWorldFixture::with_alice();
    let new = bench.home();
    let link = bench.ask(new, "device.link", json!({}));
    let elsewhere = LinkDraft {
        realm: Hash::from_bytes(&[9; 32]),
        enc: *Identity::generate(&mut SeededRandom::new(5)).enc.public(),
        label: &"desk".parse().unwrap(),
        kind: DeviceKind::Laptop,
        nonce: [1; 16],
        ts: bench.world.true_time(),
    };
    let keys = Identity::generate(&mut SeededRandom::new(5));
    let elsewhere = elsewhere.sign(&keys.signing).unwrap().encode().unwrap();
    let refuses = |bench: &mut HostedWorldFixture, link: &Value, expected| {
        for method in ["device.approve.preview", "device.approve"] {
            let params = json!({"link": link, "sas": "123456"});
            assert_eq!(bench.refused(old, method, params), expected, "{method}");
        }
    };
    refuses(&mut bench, &json!("messaging-link.e30"), Code::InvalidRequest);
    refuses(&mut bench, &json!(elsewhere), Code::BindingInvalid);
    bench.pass(600_001);
    refuses(&mut bench, &link["link"], Code::Expired);
}

#[test]
fn the_third_wrong_code_ends_a_link() {
    let (mut bench, old) = HostedWorldFixture::with_alice();
    let new = bench.home();
    let link = bench.ask(new, "device.link", json!({}));
    for _ in 0..3 {
        let params = json!({"link": link["link"], "sas": other_digits(&link)});
        let refused = bench.call(old, "device.approve", params).unwrap_err();
        assert_eq!(refused["data"], json!({"code": "invalid_request", "field": "sas"}));
    }
    let refused = approve(&mut bench, old, &link).unwrap_err();
    assert_eq!(refused["data"]["code"], "forbidden");
    // A new link is checked from scratch.
    let link = bench.ask(new, "device.link", json!({}));
    approve(&mut bench, old, &link).unwrap();
    bench.until_identity(new);
}

#[test]
fn linked_or_unbound_device_cannot_approve_another_device() {
    let (mut bench, old) = HostedWorldFixture::with_alice();
    let linked = linked(&mut bench, old);
    let new = bench.home();
    let link = bench.ask(new, "device.link", json!({}));
    let stranger = bench.home();
    for (home, expected) in [(linked, Code::Forbidden), (stranger, Code::NoIdentity)] {
        for method in ["device.approve.preview", "device.approve"] {
            let params = json!({"link": link["link"], "sas": link["sas"]});
            assert_eq!(bench.refused(home, method, params), expected, "{method}");
        }
    }
}

#[test]
fn a_person_has_ten_devices_at_most() {
    let (mut bench, old) = HostedWorldFixture::with_alice();
    fill(&mut bench, old);
    bench.pass(86_400_000);
    let new = bench.home();
    let link = bench.ask(new, "device.link", json!({}));
    let refused = approve(&mut bench, old, &link).unwrap_err();
    assert_eq!(refused["data"]["code"], "device_limit");
}
