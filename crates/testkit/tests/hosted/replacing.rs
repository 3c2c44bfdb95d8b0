//! Tests replacing a device's keys.
//! Spec: §8.2 `identity.replace`, §15.9 "Replacing this device", §8.9

use messaging_core::code::Code;
use messaging_store::StoreReader;
use messaging_testkit::world::FileFault;
use serde_json::{Value, json};

use crate::fixture::HostedWorldFixture;
use crate::linking::fill;

/// Calls `identity.replace` and returns the replacement's state.
fn replace(fixture: &mut HostedWorldFixture, home: usize) -> Value {
    fixture.ask(home, "identity.replace", json!({}))
}

fn preview(fixture: &mut HostedWorldFixture, home: usize) -> Value {
    fixture.ask(home, "identity.replace.preview", json!({"token": "is not read"}))
}

/// Completes the sign-in that a key replacement requires.
fn sign_in(fixture: &mut HostedWorldFixture, home: usize, start: &Value) {
    fixture.decide(start, Some("alice"));
    let state = fixture.ask(home, "device.login.status", json!({"waitMs": 120_000}));
    assert_eq!((&state["state"], &state["purpose"]), (&json!("done"), &json!("replace")));
}

/// Replaces a home's keys by two sign-ins, as a person does.
fn replaced(fixture: &mut HostedWorldFixture, home: usize) -> Value {
    for _ in 0..2 {
        let start = replace(fixture, home);
        assert_eq!(start["state"], "sign-in", "{start}");
        sign_in(fixture, home, &start);
    }
    replace(fixture, home)
}

fn count(rows: &StoreReader<'_>, sql: &str) -> i64 {
    rows.row(sql, (), |row| row.get(0)).unwrap().unwrap()
}

#[test]
fn a_person_replaces_a_devices_keys_by_two_sign_ins_and_others_are_told_once() {
    let (mut fixture, home) = HostedWorldFixture::with_alice();
    let other = fixture.settled("alice");
    fixture.pass(10_000);
    let old = fixture.device(home);

    let shown = preview(&mut fixture, home);
    assert_eq!(
        (&shown["signIns"], &shown["alarm"], shown.get("device")),
        (&json!(2), &json!(null), None)
    );
    assert_eq!(shown["predecessor"]["device"], json!(old));
    assert_eq!(
        shown["sentence"],
        "Replace this device's keys with new ones: 'device' is removed as replaced, and mail still queued for it at the relay is lost."
    );
    assert_eq!(fixture.device(home), old, "a preview changes nothing");

    let start = replace(&mut fixture, home);
    let new = fixture.device(home);
    assert_ne!(new, old);
    assert_eq!(
        (&start["state"], &start["purpose"], &start["device"]),
        (&json!("sign-in"), &json!("replace"), &json!(new))
    );
    let status = fixture.ask(home, "device.status", json!({}));
    assert_eq!((&status["binding"], &status["predecessor"]), (&json!("replace"), &json!(old)));

    sign_in(&mut fixture, home, &start);
    assert_eq!(preview(&mut fixture, home)["signIns"], 1);

    let start = replace(&mut fixture, home);
    sign_in(&mut fixture, home, &start);
    let shown = preview(&mut fixture, home);
    assert_eq!((&shown["signIns"], &shown["device"]), (&json!(0), &json!(new)));

    let done = replace(&mut fixture, home);
    assert_eq!(
        (&done["state"], &done["device"], &done["predecessor"]),
        (&json!("done"), &json!(new), &json!(old))
    );

    fixture.until_identity(home);
    fixture.pass(20_000);
    let notices = fixture.ask(other, "notice.list", json!({}));
    let lines: Vec<&Value> =
        notices["notices"].as_array().unwrap().iter().map(|notice| &notice["line"]).collect();
    assert_eq!(
        lines,
        ["'device' was replaced by 'device' (laptop), signed in through the browser."]
    );

    let own = fixture.ask(home, "notice.list", json!({}))["notices"].clone();
    assert_eq!(
        (own[0]["id"].as_str(), own.get(1)),
        (Some("a_dev1"), None),
        "only the other one came"
    );

    // The next replacement starts from the beginning.
    assert_eq!(preview(&mut fixture, home)["signIns"], 2);
}

#[test]
fn hosts_single_token_binds_the_new_keys_and_removes_the_old() {
    let (mut fixture, home) = HostedWorldFixture::with_supervised_alice();
    let old = fixture.device(home);
    assert_eq!(preview(&mut fixture, home)["signIns"], 0);
    let token = fixture.token("alice", home);
    let early = json!({"token": token});
    assert_eq!(fixture.refused(home, "identity.replace", early), Code::BindingInvalid);
    assert_eq!(fixture.device(home), old, "a refusal makes no keys");
    let wants = replace(&mut fixture, home);
    let new = fixture.device(home);
    assert_eq!(wants, json!({"state": "token", "device": new}));
    let token = fixture.token("alice", home);
    let bound = fixture.ask(home, "device.bind", json!({"token": token}));
    assert_eq!(bound["device"], json!(new));
    let done = replace(&mut fixture, home);
    assert_eq!((&done["state"], &done["predecessor"]), (&json!("done"), &json!(old)));
    fixture.until_identity(home);
}

#[test]
fn token_passed_to_identity_replace_completes_the_replacement() {
    let (mut fixture, home) = HostedWorldFixture::with_supervised_alice();
    replace(&mut fixture, home);
    let token = fixture.token("alice", home);
    let done = fixture.ask(home, "identity.replace", json!({"token": token, "label": "desk"}));
    assert_eq!(done["state"], "done");
    fixture.until_identity(home);
    assert_eq!(fixture.ask(home, "device.status", json!({}))["label"], "desk");
}

#[test]
fn grants_survive_key_replacement_and_mail_sealed_by_old_keys_is_refused() {
    let (mut fixture, home) = HostedWorldFixture::with_alice();
    let other = fixture.settled("alice");
    let bob = fixture.settled("bob");
    fixture.pass(10_000);
    let person = fixture.ask(bob, "device.status", json!({}))["person"].clone();
    let line = json!({"conversation": format!("dm:{}", person.as_str().unwrap()), "text": "hello"});
    fixture.ask(home, "person.send", line.clone());
    let grant = json!({"subject": {"person": person}, "ask": "open", "agentMail": "blocked"});
    fixture.ask(home, "grant.set", grant);
    fixture.pass(10_000);
    fixture.world.set_cut_off(home, true);
    fixture.pass(200_000);
    fixture.ask(home, "person.send", line);
    replace(&mut fixture, home);
    let rows = fixture.world.daemons()[home].rows().unwrap();
    assert_eq!(count(&rows, "SELECT count(*) FROM outbox"), 0);
    fixture.world.set_cut_off(home, false);
    assert_eq!(replaced(&mut fixture, home)["state"], "done");
    fixture.until_identity(home);
    fixture.pass(30_000);
    for at in [home, other] {
        let grants = fixture.ask(at, "grant.list", json!({}));
        assert_eq!(grants["review"], json!([]), "nothing lapsed at {at}");
        let grant = &grants["grants"][0];
        assert_eq!((&grant["ask"], &grant["agentMail"]), (&json!("open"), &json!("blocked")));
    }
}

#[test]
fn a_home_without_its_keys_is_bound_again_only_by_replacing_them() {
    let (mut fixture, home) = HostedWorldFixture::with_alice();
    fixture.pass(10_000);
    let old = fixture.device(home);
    fixture.kill(home);
    fixture.world.put_keys(home, None);
    fixture.start(home);
    assert_eq!(fixture.ask(home, "daemon.status", json!({}))["alarm"], "keys_missing");
    for (method, params) in [
        ("device.bind", json!({"token": "t"})),
        ("device.link", json!({})),
        ("device.login", json!({})),
    ] {
        assert_eq!(fixture.refused(home, method, params), Code::InvalidState, "{method}");
    }
    let shown = preview(&mut fixture, home);
    assert_eq!((&shown["alarm"], &shown["signIns"]), (&json!("keys_missing"), &json!(2)));
    let done = replaced(&mut fixture, home);
    assert_eq!((&done["state"], &done["predecessor"]), (&json!("done"), &json!(old)));
    fixture.until_identity(home);
    assert_eq!(fixture.ask(home, "daemon.status", json!({})).get("alarm"), None);
}

#[test]
fn a_home_from_an_older_copy_admits_nobody_until_its_keys_are_replaced() {
    let (mut fixture, home) = HostedWorldFixture::with_alice();
    let copy = fixture.world.copy_home(home).unwrap();
    fixture.bind(home, "alice");
    fixture.pass(10_000);
    fixture.kill(home);
    assert!(fixture.world.put_home(home, &copy));
    fixture.start(home);
    fixture.look_until(home, "daemon.status", |status| status["alarm"] == "restored");
    let new = fixture.home();
    let link = fixture.ask(new, "device.link", json!({}));
    let token = fixture.token("alice", home);
    for (method, params) in [
        ("device.approve.preview", json!({"link": link["link"]})),
        ("device.approve", json!({"link": link["link"], "sas": link["sas"]})),
        ("device.bind", json!({"token": token})),
        ("device.login", json!({})),
    ] {
        assert_eq!(fixture.refused(home, method, params), Code::InvalidState, "{method}");
    }
    assert_eq!(preview(&mut fixture, home)["alarm"], "restored");
    assert_eq!(replaced(&mut fixture, home)["state"], "done");
    fixture.until_identity(home);
    assert_eq!(fixture.ask(home, "daemon.status", json!({})).get("alarm"), None);
}

#[test]
fn key_replacement_resumes_after_a_crash_at_any_step() {
    // Crash this many ms into each step, both before and after the file is written.
    for dies_after in [0, 1, 2, 3, 5, 8, 20, 60, 150, 400, 2_000, 9_000] {
        let (mut fixture, home) = HostedWorldFixture::with_supervised_alice();
        let old = fixture.device(home);

        fixture.begin(home, "identity.replace", json!({}));
        fixture.pass(dies_after);
        fixture.restart(home);
        let wants = replace(&mut fixture, home);
        assert_eq!(wants["state"], "token", "{dies_after}");
        let new = fixture.device(home);
        assert_ne!(new, old);

        let token = fixture.token("alice", home);
        fixture.begin(home, "device.bind", json!({"token": token}));
        fixture.pass(dies_after);
        fixture.restart(home);
        fixture.pass(10_000);

        let mut said = replace(&mut fixture, home);
        if said["state"] == "token" {
            let token = fixture.token("alice", home);
            said = fixture.ask(home, "identity.replace", json!({"token": token}));
        }
        let is = (&said["state"], &said["device"], &said["predecessor"]);
        assert_eq!(is, (&json!("done"), &json!(new), &json!(old)), "{dies_after}");

        fixture.until_identity(home);
        fixture.look_until(home, "device.list", |list| list.to_string().contains("replaced"));
        let devices = fixture.ask(home, "device.list", json!({}));
        let reasons: Vec<&Value> = devices["devices"]
            .as_array()
            .unwrap()
            .iter()
            .map(|device| &device["removed"]["reason"])
            .collect();
        assert_eq!(reasons, [&json!(null), &json!("replaced")], "{dies_after}");
    }
}

#[test]
fn keys_that_cannot_be_written_replace_none() {
    for fault in [FileFault::Lost, FileFault::AppliedButReportedLost] {
        let (mut fixture, home) = HostedWorldFixture::with_alice();
        fixture.pass(10_000);
        fixture.world.set_file_fault(home, Some(fault));
        let refused = fixture.call(home, "identity.replace", json!({})).unwrap_err();
        assert_eq!(refused["data"]["code"], "internal");
        fixture.restart(home);
        assert_eq!(replaced(&mut fixture, home)["state"], "done");
        fixture.until_identity(home);
    }
}

#[test]
fn a_person_with_ten_devices_removes_one_before_any_key_is_made() {
    let (mut fixture, home) = HostedWorldFixture::with_alice();
    fill(&mut fixture, home);
    let old = fixture.device(home);
    assert_eq!(fixture.refused(home, "identity.replace", json!({})), Code::DeviceLimit);
    assert_eq!(fixture.device(home), old);
    assert_eq!(fixture.binding(home), "bound");
}

#[test]
fn unbound_or_removed_device_cannot_replace_its_keys() {
    let (mut fixture, home) = HostedWorldFixture::with_home();
    let removed = fixture.settled("alice");
    let device = fixture.device(removed);
    fixture.ask(removed, "device.remove", json!({"device": device}));
    fixture.look_until(removed, "device.status", |status| status["binding"] == "removed");
    for (home, code) in [(home, Code::NoIdentity), (removed, Code::InvalidState)] {
        for method in ["identity.replace", "identity.replace.preview"] {
            assert_eq!(fixture.refused(home, method, json!({})), code, "{method}");
        }
    }
}
