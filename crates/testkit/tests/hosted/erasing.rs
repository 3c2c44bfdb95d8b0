//! Tests erasing a person from the directory.
//! Spec: §8.2 `directory.erase`, §15.10 "Erasure", §15.9

use messaging_core::code::Code;
use serde_json::json;

use crate::fixture::HostedWorldFixture;
use crate::linking::linked;

#[test]
fn erase_previews_the_deletion_and_completes_with_a_sign_in() {
    let (mut fixture, home) = HostedWorldFixture::with_alice();
    let other = fixture.settled("alice");
    fixture.pass(10_000);

    let shown = fixture.ask(home, "directory.erase.preview", json!({"token": "is not read"}));
    assert_eq!(shown["devices"].as_array().unwrap().len(), 2);
    assert_eq!((&shown["signIns"], &shown["perDay"]), (&json!(1), &json!(10)));
    assert_eq!(
        (&shown["lost"], &shown["kept"]),
        (
            &json!(
                "Your devices will be removed. Your profile, device log, keys and queued mail will be deleted \
                 from the directory and relay. This account can never be bound again."
            ),
            &json!(
                "Data already on your devices and other people's devices is not erased; the directory keeps only hashes."
            )
        )
    );

    let start = fixture.ask(home, "directory.erase", json!({}));
    assert_eq!((&start["state"], &start["purpose"]), (&json!("sign-in"), &json!("erase")));
    fixture.decide(&start, Some("alice"));
    let done = fixture.ask(home, "device.login.status", json!({"waitMs": 60_000}));
    assert_eq!((&done["state"], &done["person"]), (&json!("done"), &shown["person"]));

    for home in [home, other] {
        fixture.look_until(home, "device.status", |status| status["binding"] == "removed");
    }

    // An erased account cannot be bound again.
    let new = fixture.home();
    let token = fixture.token("alice", new);
    assert_eq!(fixture.refused(new, "device.bind", json!({"token": token})), Code::BindingInvalid);
}

#[test]
fn erase_under_a_host_requires_a_token() {
    let (mut fixture, home) = HostedWorldFixture::with_supervised_alice();
    assert_eq!(fixture.ask(home, "directory.erase.preview", json!({}))["signIns"], 0);
    let refused = fixture.call(home, "directory.erase", json!({})).unwrap_err();
    assert_eq!(refused["data"], json!({"code": "invalid_request", "field": "token"}));
    let token = fixture.token("alice", home);
    let done = fixture.ask(home, "directory.erase", json!({"token": token}));
    assert_eq!((&done["state"], &done["devices"]), (&json!("done"), &json!(1)));
    fixture.look_until(home, "device.status", |status| status["binding"] == "removed");
}

#[test]
fn linked_or_unbound_device_cannot_erase_an_account() {
    let (mut fixture, home) = HostedWorldFixture::with_alice();
    let linked = linked(&mut fixture, home);
    let stranger = fixture.home();
    for (home, code) in [(linked, Code::Forbidden), (stranger, Code::NoIdentity)] {
        for method in ["directory.erase", "directory.erase.preview"] {
            assert_eq!(fixture.refused(home, method, json!({})), code, "{method}");
        }
    }
}
