//! Tests replacing a device's keys.
//! Spec: §8.2 `identity.replace`, §15.9 "Replacing this device", §8.9

use messaging_core::code::Code;
use messaging_store::StoreReader;
use messaging_testkit::world::FileFault;
use serde_json::{Value, json};

use crate::fixture::HostedWorldFixture;
use crate::linking::fill;

/// Calls `identity.replace` and returns the replacement's state.
fn replace(bench: &mut HostedWorldFixture, home: usize) -> Value {
    bench.ask(home, "identity.replace", json!({}))
}

fn preview(bench: &mut HostedWorldFixture, home: usize) -> Value {
    bench.ask(home, "identity.replace.preview", json!({"token": "is not read"}))
}

/// Completes the sign-in that a key replacement requires.
fn sign_in(bench: &mut HostedWorldFixture, home: usize, start: &Value) {
    bench.decide(start, Some("alice"));
    let state = bench.ask(home, "device.login.status", json!({"waitMs": 120_000}));
    assert_eq!((&state["state"], &state["purpose"]), (&json!("done"), &json!("replace")));
}

/// Replaces a home's keys by two sign-ins, as a person does.
fn replaced(bench: &mut HostedWorldFixture, home: usize) -> Value {
    for _ in 0..2 {
        let start = replace(bench, home);
        assert_eq!(start["state"], "sign-in", "{start}");
        sign_in(bench, home, &start);
    }
    replace(bench, home)
}

fn count(rows: &StoreReader<'_>, sql: &str) -> i64 {
    rows.row(sql, (), |row| row.get(0)).unwrap().unwrap()
}

#[test]
fn a_person_replaces_a_devices_keys_by_two_sign_ins_and_others_are_told_once() {
    let (mut bench, home) = HostedWorldFixture::with_alice();
    let other = bench.settled("alice");
    bench.pass(10_000);
    let old = bench.device(home);

    let shown = preview(&mut bench, home);
    assert_eq!(
        (&shown["signIns"], &shown["alarm"], shown.get("device")),
        (&json!(2), &json!(null), None)
    );
    assert_eq!(shown["predecessor"]["device"], json!(old));
    assert_eq!(
        shown["sentence"],
        "Replace this device's keys with new ones: 'device' is removed as replaced, and mail still queued for it at the relay is lost."
    );
    assert_eq!(bench.device(home), old, "a preview changes nothing");

    let start = replace(&mut bench, home);
    let new = bench.device(home);
    assert_ne!(new, old);
    assert_eq!(
        (&start["state"], &start["purpose"], &start["device"]),
        (&json!("sign-in"), &json!("replace"), &json!(new))
    );
    let status = bench.ask(home, "device.status", json!({}));
    assert_eq!((&status["binding"], &status["predecessor"]), (&json!("replace"), &json!(old)));

    sign_in(&mut bench, home, &start);
    assert_eq!(preview(&mut bench, home)["signIns"], 1);

    let start = replace(&mut bench, home);
    sign_in(&mut bench, home, &start);
    let shown = preview(&mut bench, home);
    assert_eq!((&shown["signIns"], &shown["device"]), (&json!(0), &json!(new)));

    let done = replace(&mut bench, home);
    assert_eq!(
        (&done["state"], &done["device"], &done["predecessor"]),
        (&json!("done"), &json!(new), &json!(old))
    );

    bench.until_identity(home);
    bench.pass(20_000);
    let notices = bench.ask(other, "notice.list", json!({}));
    let lines: Vec<&Value> =
        notices["notices"].as_array().unwrap().iter().map(|notice| &notice["line"]).collect();
    assert_eq!(
        lines,
        ["'device' was replaced by 'device' (laptop), signed in through the browser."]
    );

    let own = bench.ask(home, "notice.list", json!({}))["notices"].clone();
    assert_eq!(
        (own[0]["id"].as_str(), own.get(1)),
        (Some("a_dev1"), None),
        "only the other one came"
    );

    // The next replacement starts from the beginning.
    assert_eq!(preview(&mut bench, home)["signIns"], 2);
}

#[test]
fn hosts_single_token_binds_the_new_keys_and_removes_the_old() {
    let (mut bench, home) = HostedWorldFixture::with_supervised_alice();
    let old = bench.device(home);
    assert_eq!(preview(&mut bench, home)["signIns"], 0);
    let token = bench.token("alice", home);
    let early = json!({"token": token});
    assert_eq!(bench.refused(home, "identity.replace", early), Code::BindingInvalid);
    assert_eq!(bench.device(home), old, "a refusal makes no keys");
    let wants = replace(&mut bench, home);
    let new = bench.device(home);
    assert_eq!(wants, json!({"state": "token", "device": new}));
    let token = bench.token("alice", home);
    let bound = bench.ask(home, "device.bind", json!({"token": token}));
    assert_eq!(bound["device"], json!(new));
    let done = replace(&mut bench, home);
    assert_eq!((&done["state"], &done["predecessor"]), (&json!("done"), &json!(old)));
    bench.until_identity(home);
}

#[test]
fn token_passed_to_identity_replace_completes_the_replacement() {
    let (mut bench, home) = HostedWorldFixture::with_supervised_alice();
    replace(&mut bench, home);
    let token = bench.token("alice", home);
    let done = bench.ask(home, "identity.replace", json!({"token": token, "label": "desk"}));
    assert_eq!(done["state"], "done");
    bench.until_identity(home);
    assert_eq!(bench.ask(home, "device.status", json!({}))["label"], "desk");
}

#[test]
fn grants_survive_key_replacement_and_mail_sealed_by_old_keys_is_refused() {
    let (mut bench, home) = HostedWorldFixture::with_alice();
    let other = bench.settled("alice");
    let bob = bench.settled("bob");
    bench.pass(10_000);
    let person = bench.ask(bob, "device.status", json!({}))["person"].clone();
    let line = json!({"conversation": format!("dm:{}", person.as_str().unwrap()), "text": "hello"});
    bench.ask(home, "person.send", line.clone());
    let grant = json!({"subject": {"person": person}, "ask": "open", "agentMail": "blocked"});
    bench.ask(home, "grant.set", grant);
    bench.pass(10_000);
    bench.world.set_cut_off(home, true);
    bench.pass(200_000);
    bench.ask(home, "person.send", line);
    replace(&mut bench, home);
    let rows = bench.world.daemons()[home].rows().unwrap();
    assert_eq!(count(&rows, "SELECT count(*) FROM outbox"), 0);
    bench.world.set_cut_off(home, false);
    assert_eq!(replaced(&mut bench, home)["state"], "done");
    bench.until_identity(home);
    bench.pass(30_000);
    for at in [home, other] {
        let grants = bench.ask(at, "grant.list", json!({}));
        assert_eq!(grants["review"], json!([]), "nothing lapsed at {at}");
        let grant = &grants["grants"][0];
        assert_eq!((&grant["ask"], &grant["agentMail"]), (&json!("open"), &json!("blocked")));
    }
}

#[test]
fn a_home_without_its_keys_is_bound_again_only_by_replacing_them() {
    let (mut bench, home) = HostedWorldFixture::with_alice();
    bench.pass(10_000);
    let old = bench.device(home);
    bench.kill(home);
    bench.world.put_keys(home, None);
    bench.start(home);
    assert_eq!(bench.ask(home, "daemon.status", json!({}))["alarm"], "keys_missing");
    for (method, params) in [
        ("device.bind", json!({"token": "t"})),
        ("device.link", json!({})),
        ("device.login", json!({})),
    ] {
        assert_eq!(bench.refused(home, method, params), Code::InvalidState, "{method}");
    }
    let shown = preview(&mut bench, home);
    assert_eq!((&shown["alarm"], &shown["signIns"]), (&json!("keys_missing"), &json!(2)));
    let done = replaced(&mut bench, home);
    assert_eq!((&done["state"], &done["predecessor"]), (&json!("done"), &json!(old)));
    bench.until_identity(home);
    assert_eq!(bench.ask(home, "daemon.status", json!({})).get("alarm"), None);
}

#[test]
fn a_home_from_an_older_copy_admits_nobody_until_its_keys_are_replaced() {
    let (mut bench, home) = HostedWorldFixture::with_alice();
    let copy = bench.world.copy_home(home).unwrap();
    bench.bind(home, "alice");
    bench.pass(10_000);
    bench.kill(home);
    assert!(bench.world.put_home(home, &copy));
    bench.start(home);
    bench.look_until(home, "daemon.status", |status| status["alarm"] == "restored");
    let new = bench.home();
    let link = bench.ask(new, "device.link", json!({}));
    let token = bench.token("alice", home);
    for (method, params) in [
        ("device.approve.preview", json!({"link": link["link"]})),
        ("device.approve", json!({"link": link["link"], "sas": link["sas"]})),
        ("device.bind", json!({"token": token})),
        ("device.login", json!({})),
    ] {
        assert_eq!(bench.refused(home, method, params), Code::InvalidState, "{method}");
    }
    assert_eq!(preview(&mut bench, home)["alarm"], "restored");
    assert_eq!(replaced(&mut bench, home)["state"], "done");
    bench.until_identity(home);
    assert_eq!(bench.ask(home, "daemon.status", json!({})).get("alarm"), None);
}

#[test]
fn key_replacement_resumes_after_a_crash_at_any_step() {
    // Crash this many ms into each step, both before and after the file is written.
    for dies_after in [0, 1, 2, 3, 5, 8, 20, 60, 150, 400, 2_000, 9_000] {
        let (mut bench, home) = HostedWorldFixture::with_supervised_alice();
        let old = bench.device(home);

        bench.begin(home, "identity.replace", json!({}));
        bench.pass(dies_after);
        bench.restart(home);
        let wants = replace(&mut bench, home);
        assert_eq!(wants["state"], "token", "{dies_after}");
        let new = bench.device(home);
        assert_ne!(new, old);

        let token = bench.token("alice", home);
        bench.begin(home, "device.bind", json!({"token": token}));
        bench.pass(dies_after);
        bench.restart(home);
        bench.pass(10_000);

        let mut said = replace(&mut bench, home);
        if said["state"] == "token" {
            let token = bench.token("alice", home);
            said = bench.ask(home, "identity.replace", json!({"token": token}));
        }
        let is = (&said["state"], &said["device"], &said["predecessor"]);
        assert_eq!(is, (&json!("done"), &json!(new), &json!(old)), "{dies_after}");

        bench.until_identity(home);
        bench.look_until(home, "device.list", |list| list.to_string().contains("replaced"));
        let devices = bench.ask(home, "device.list", json!({}));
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
        let (mut bench, home) = HostedWorldFixture::with_alice();
        bench.pass(10_000);
        bench.world.set_file_fault(home, Some(fault));
        let refused = bench.call(home, "identity.replace", json!({})).unwrap_err();
        assert_eq!(refused["data"]["code"], "internal");
        bench.restart(home);
        assert_eq!(replaced(&mut bench, home)["state"], "done");
        bench.until_identity(home);
    }
}

#[test]
fn a_person_with_ten_devices_removes_one_before_any_key_is_made() {
    let (mut bench, home) = HostedWorldFixture::with_alice();
    fill(&mut bench, home);
    let old = bench.device(home);
    assert_eq!(bench.refused(home, "identity.replace", json!({})), Code::DeviceLimit);
    assert_eq!(bench.device(home), old);
    assert_eq!(bench.binding(home), "bound");
}

#[test]
fn unbound_or_removed_device_cannot_replace_its_keys() {
    let (mut bench, home) = HostedWorldFixture::with_home();
    let removed = bench.settled("alice");
    let device = bench.device(removed);
    bench.ask(removed, "device.remove", json!({"device": device}));
    bench.look_until(removed, "device.status", |status| status["binding"] == "removed");
    for (home, code) in [(home, Code::NoIdentity), (removed, Code::InvalidState)] {
        for method in ["identity.replace", "identity.replace.preview"] {
            assert_eq!(bench.refused(home, method, json!({})), code, "{method}");
        }
    }
}
