//! SCP's policy file.

use std::fs;
use std::path::PathBuf;

use serde_json::json;

use super::selectors::child;
use super::{spawn, with_lead};
use crate::harness::E2eDevice;

pub(super) fn write_policy(device: &E2eDevice, text: impl ToString) -> PathBuf {
    let file = device.home().join(".config/kyora/relay/policy.json");
    fs::create_dir_all(file.parent().unwrap()).unwrap();
    fs::write(&file, text.to_string()).unwrap();
    file
}

#[test]
fn policy_refuses_pairs_without_exemptions_and_why_names_the_rule() {
    let (_fixture, alice, server, mut lead) = with_lead();
    let [mut db, mut web] = ["db", "web"].map(|name| server.claim(name));
    let mut person = server.hello(json!({"human": true}));
    let policy = json!({"rules": [{"match": "db", "accept_from": ["lead"]}, {"match": "handle:w*", "send_to": []}]});
    write_policy(&alice, format!("\u{feff}{policy}\r\n"));

    assert_eq!(person.call("policy", json!({}))["policy"], policy);
    assert_eq!(
        [lead.reached("db web"), person.reached("db web"), web.reached("lead me/")],
        ["db web", "web", ""]
    );
    assert_eq!(child(&server, &mut web, json!({"name": "below"})).reached("lead"), "");
    let question = web.receive();
    assert_eq!(
        web.refusal("send", json!({"to": "lead", "body": "x", "reply_to": question["id"]})),
        "policy_refused"
    );
    let pair = json!({"from": "web", "to": "lead"});
    assert!(web.call("why", pair.clone())["reasons"].to_string().contains("send_to of rules[1]"));
    assert_eq!(web.call("policy_check", pair)["allowed"], false);

    let mut native = alice.agent("native");
    native.send("alice/db", "Drop it.");
    assert!(native.holds(1)[0].contains("did not get your message"));
    assert!(!db.call("inbox", json!({})).to_string().contains("Drop it."));
}

#[test]
fn policy_caps_are_inherited_widen_nothing_and_cannot_be_loosened() {
    let (_fixture, alice, server, mut lead) = with_lead();
    let _others = ["db", "web"].map(|name| server.claim(name));
    let mut person = server.hello(json!({"human": true}));
    let (_, mut worker) = spawn(&server, &mut lead, "w");
    let mut below = child(&server, &mut lead, json!({"name": "below"}));
    write_policy(
        &alice,
        json!({"rules": [{"match": "w", "scope": ["*"]}], "groups": [{"name": "core", "members": ["lead", "db"], "rules": ["group:self"]}]}),
    );

    assert_eq!(
        [lead.reached("db web me/"), below.reached("web"), worker.reached("db web")],
        ["db me/", "", ""]
    );
    assert!(
        person.call("why", json!({"from": "below", "to": "web"})).to_string().contains("groups[0]")
    );
    let cap = lead.call("rules", json!({}))["caps"][0].take();
    assert_eq!(cap["by"], "policy");
    assert_eq!(
        person.refusal("rules_lift", json!({"endpoint": "lead", "cap": cap["id"]})),
        "scope_refused"
    );
    assert_eq!(
        person.refusal("rules_widen", json!({"endpoint": "w", "out": ["web"]})),
        "scope_refused"
    );

    write_policy(&alice, json!({"defaults": {"child_default": "none", "human_always": false}}));
    assert_eq!(
        [below.reached("lead me/"), worker.reached("lead me/"), lead.reached("web me/")],
        ["", "lead", "web me/"]
    );
}

#[test]
fn invalid_policy_stops_every_send_and_loses_no_mail() {
    let (_fixture, alice, _server, mut lead) = with_lead();
    let file = write_policy(&alice, "{\n\"rule\": []\n}");
    assert!(lead.call("policy", json!({}))["error"].as_str().unwrap().contains("line 2"));
    assert!(alice.run(&["scp", "status"]).stdout.contains("Every send is refused"));
    for command in ["doctor", "status"] {
        assert!(alice.run(&[command]).stdout.contains("policy.json is invalid"));
    }
    let mut native = alice.agent("native");
    native.send("alice/lead", "Meanwhile.");
    assert_eq!(lead.call("inbox", json!({"wait_s": 0.3}))["messages"], json!([]));

    fs::remove_file(&file).unwrap();
    std::os::unix::fs::symlink("missing", &file).unwrap();
    for method in ["send", "ask"] {
        assert_eq!(lead.refusal(method, json!({"to": "me/", "body": "x"})), "policy_refused");
    }

    fs::remove_file(&file).unwrap();
    assert_eq!(lead.call("policy", json!({}))["state"], "open");
    native.send("alice/lead", "Afterwards.");
    let first = lead.call("inbox", json!({"wait_s": 30}))["messages"][0].take();
    assert_eq!(first["body"]["text"], "Meanwhile.");
    assert_eq!(lead.reached("me/"), "me/");
}
