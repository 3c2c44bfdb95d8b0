//! Tests that a person's devices raise alerts about changes to the other devices.
//! Spec: §8.2 "Device alerts"

use serde_json::{Value, json};

use crate::fixture::HostedWorldFixture;
use crate::linking::linked;

/// Returns a home's alerts, oldest first.
fn alerts(fixture: &mut HostedWorldFixture, home: usize) -> Vec<Value> {
    let list = fixture.ask(home, "notice.list", json!({}));
    let mut notices = list["notices"].as_array().unwrap().clone();
    notices.retain(|notice| notice["category"] == "alert");
    notices.reverse();
    notices
}

fn texts(alerts: &[Value]) -> Vec<&str> {
    alerts.iter().map(|alert| alert["line"].as_str().unwrap()).collect()
}

#[test]
fn each_device_addition_or_removal_alerts_the_other_devices_once() {
    let (mut fixture, home) = HostedWorldFixture::with_alice();
    fixture.pass(10_000);

    let second = fixture.home();
    let start = fixture.ask(second, "device.login", json!({"label": "phone", "kind": "other"}));
    fixture.decide(&start, Some("alice"));
    fixture.until_identity(second);
    fixture.pass(10_000);

    // Link the third device from the second. A device raises no alert about its own action, so the
    // first must not be the approver.
    let third = linked(&mut fixture, second);
    fixture.pass(10_000);
    fixture.bind(third, "alice");
    fixture.pass(10_000);

    let device = fixture.device(second);
    fixture.ask(second, "device.remove", json!({"device": device}));
    fixture.pass(20_000);

    let told = alerts(&mut fixture, home);
    assert_eq!(
        texts(&told),
        [
            "New device on your account: 'phone' (other), signed in through the browser.",
            "New device on your account: 'server' (server), approved on 'phone'.",
            "'server' (server) on your account is now vouched by Jelly ID: on a Jelly host.",
            "'phone' (other) was removed from your account.",
        ]
    );
    let ids: Vec<&str> = told.iter().map(|alert| alert["id"].as_str().unwrap()).collect();
    assert_eq!(ids, ["a_dev1", "a_dev2", "a_dev3", "a_dev4"]);

    // A restart repeats no alert, and a new home gets no alerts about earlier events.
    fixture.restart(home);
    fixture.pass(10_000);
    assert_eq!(alerts(&mut fixture, home).len(), 4);

    let late = fixture.settled("alice");
    fixture.pass(10_000);
    assert_eq!(alerts(&mut fixture, late), [] as [Value; 0]);
    assert_eq!(alerts(&mut fixture, home).len(), 5);
}

#[test]
fn device_change_while_offline_raises_an_alert_after_restart() {
    let (mut fixture, home) = HostedWorldFixture::with_alice();
    fixture.pass(10_000);
    fixture.kill(home);
    fixture.settled("alice");
    fixture.pass(10_000);
    fixture.start(home);
    fixture.pass(20_000);
    assert_eq!(
        texts(&alerts(&mut fixture, home)),
        ["New device on your account: 'device' (laptop), vouched by Jelly ID on a Jelly host."]
    );
}

#[test]
fn an_alert_says_how_this_device_removes_the_other() {
    let (mut fixture, signs_in) = HostedWorldFixture::with_alice();
    let host = fixture.host();
    fixture.bind(host, "alice");
    let linked = linked(&mut fixture, signs_in);
    fixture.pass(10_000);
    let new = fixture.settled("alice");
    let device = fixture.device(new);
    fixture.pass(10_000);
    let way = |fixture: &mut HostedWorldFixture, home| {
        let told = alerts(fixture, home);
        let about = told.iter().find(|alert| alert["device"]["device"] == json!(device)).unwrap();
        (about["device"]["current"].clone(), about["device"]["remove"].clone())
    };
    let shown = |way: Value| (json!(true), way);
    assert_eq!(way(&mut fixture, signs_in), shown(json!("sign-in")));
    assert_eq!(way(&mut fixture, host), shown(json!("token")));
    assert_eq!(way(&mut fixture, linked), shown(Value::Null));
    fixture.ask(new, "device.remove", json!({"device": device}));
    fixture.pass(20_000);
    assert_eq!(way(&mut fixture, host), (json!(false), Value::Null));
}
