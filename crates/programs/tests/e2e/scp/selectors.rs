//! Rules that the server enforces: selectors, directions, widening and admins.

use std::process::Command;

use serde_json::{Value, json};

use super::client::{ScpTestClient, ScpTestServer, column};
use super::{alone, spawn, with_lead};
use crate::harness::{E2eFixture, executable, wait};

/// Claims an endpoint below `parent`, with a grant that has these members.
pub(super) fn child(
    server: &ScpTestServer,
    parent: &mut ScpTestClient,
    grant: Value,
) -> ScpTestClient {
    let grant = parent.call("grant", grant);
    server.hello(json!({"claim": {"harness": "pi", "grant": grant["token"]}}))
}

#[test]
fn each_selector_admits_its_endpoints_and_no_other() {
    let (_fixture, alice, bob) = E2eFixture::alice_and_bob();
    let _api = bob.agent_known_to(&alice, "bob/api@desk");
    let server = ScpTestServer::start(&alice, "scp/1");
    let [mut lead, _other] = ["lead", "other"].map(|name| server.claim(name));
    let mut mid = child(&server, &mut lead, json!({"name": "mid"}));
    let mut own = child(&server, &mut mid, json!({"name": "own"}));
    let _tests = child(&server, &mut mid, json!({"name": "tests", "labels": {"role": "qa"}}));
    let _native = alice.agent("native");

    for (selector, expected) in [
        ("*", "lead mid tests other native"),
        ("machine:laptop", "lead mid tests other native"),
        ("machine:desk", ""),
        ("other", "other"),
        ("fleet:other", "other"),
        ("handle:*t*", "tests"),
        ("harness:codex", "lead"),
        ("label:role=qa", "tests"),
        ("kind:agent", "lead mid tests"),
        ("tree:self", "lead mid tests"),
        ("tree:root", "lead"),
        ("tree:ancestors:1", "mid"),
        ("tree:ancestors", "lead mid"),
        ("tree:siblings", "tests"),
        ("acct:bob", "bob/desk/api"),
        ("acct:carol", ""),
        ("org:*", ""),
    ] {
        lead.call("rules_set", json!({"endpoint": "own", "out": [selector]}));
        assert_eq!(own.reached("lead mid tests other native bob/desk/api"), expected, "{selector}");
    }
}

#[test]
fn one_way_rule_holds_for_native_senders_descendants_and_after_a_restart() {
    let (_fixture, alice, mut server, mut lead) = with_lead();
    let mut sink = server.hello(json!({"claim": {"handle": "sink", "in": ["ep:lead"], "out": []}}));
    let mut below = child(&server, &mut sink, json!({"name": "below", "out": ["*"]}));
    assert_eq!([sink.reached("lead below me/"), below.reached("lead")], ["below me/", ""]);

    let mut native = alice.agent("native");
    native.send("alice/sink", "Let me in.");
    assert!(native.holds(1)[0].contains("did not get your message"));
    let task = alice.json(&["task", "send", "me/sink", "From the person."]);
    assert_eq!(sink.receive()["body"]["text"], "From the person.", "{task}");

    let question = lead.send("sink", "A question.");
    sink.call("send", json!({"to": "lead", "body": "An answer.", "reply_to": question["id"]}));
    assert_eq!(sink.call("rules_set", json!({"in": []}))["rules"], json!({"in": [], "out": []}));

    server.kill_and_start();
    assert_eq!(server.claim("lead").reached("sink below"), "");
}

#[test]
fn widening_has_a_direction_and_lasts_only_while_the_widener_reaches() {
    let (_fixture, _alice, server) = alone();
    let [mut web, _docs] = ["web", "docs"].map(|name| server.claim(name));
    let mut lead = server.hello(json!({"claim": {"handle": "lead", "in": ["*"], "out": ["web"]}}));
    let [mut a, mut b] = ["a", "b"].map(|name| spawn(&server, &mut lead, name).1);

    let widened = lead
        .call("rules_widen", json!({"endpoint": "a", "out": ["fleet:*", "docs", "missing", "b"]}));
    assert_eq!(widened["clipped"], json!(["ep:docs", "ep:missing"]));
    assert_eq!(column(&widened["mirrored"], "/endpoint"), ["me/b"]);
    assert_eq!(
        [a.reached("lead web docs b"), b.reached("a web"), web.reached("a")],
        ["lead web b", "", ""]
    );

    lead.call("rules_set", json!({"out": []}));
    assert_eq!(a.reached("web b"), "b");
}

#[test]
fn admin_changes_rules_only_in_its_domain_and_never_the_persons_or_its_own() {
    let (_fixture, _alice, server, mut lead) = with_lead();
    let [mut ops, _web] = ["ops", "web"].map(|name| server.claim(name));
    let [mut a, mut b] = ["a", "b"].map(|name| spawn(&server, &mut lead, name).1);
    let mut person = server.hello(json!({"human": true}));
    let role = |action| json!({"action": action, "subject": "ops", "tree": "lead"});
    let widen = |endpoint| json!({"endpoint": endpoint, "out": ["web"]});
    for caller in [&mut ops, &mut lead, &mut server.hello(json!({"human": true, "tty": false}))] {
        assert_eq!(caller.refusal("admin", role("grant")), "scope_refused");
    }

    assert_eq!(person.call("admin", role("grant"))[0]["tree"], "me/lead");
    ops.call("rules_widen", widen("a"));
    assert_eq!([a.reached("web ops"), ops.reached("a b")], ["web", ""]);
    person.call("rules_set", json!({"endpoint": "b", "scope": "parent"}));
    for endpoint in ["b", "ops", "web"] {
        assert_eq!(ops.refusal("rules_widen", widen(endpoint)), "scope_refused");
    }
    assert_eq!(b.reached("web"), "");
    assert_eq!(ops.refusal("holds", json!({})), "unauthorized");
    assert_eq!(person.call("admin", role("revoke")), json!([]));
    assert_eq!(ops.refusal("rules_widen", widen("a")), "not_found");

    lead.call("group", json!({"action": "create", "name": "crew"}));
    lead.call("group", json!({"action": "add", "name": "crew", "endpoint": "a"}));
    person.call("admin", json!({"action": "grant", "subject": "ops", "group": "crew"}));
    let cap = ops.call("rules", json!({"endpoint": "a"}))["caps"][0]["id"].take();
    assert_eq!(ops.call("rules_lift", json!({"endpoint": "a", "cap": cap}))["preset"], "open");
    lead.call("group", json!({"action": "drop", "name": "crew"}));
    assert_eq!(person.call("admin", json!({"action": "ls"})), json!([]));

    person.call("admin", role("grant"));
    drop(ops);
    wait("its end", || {
        column(&person.call("list", json!({"presence": "offline"}))["endpoints"], "/address")
            .contains(&"me/ops")
            .then_some(())
    });
    let mut next = server.hello(json!({"claim": {"handle": "ops", "harness": "codex"}}));
    assert_eq!(next.address(), "me/ops");
    assert_eq!(next.call("admin", json!({"action": "ls"})), json!([]));
}

#[test]
fn shell_of_an_endpoint_with_lists_cannot_send_around_them() {
    let (_fixture, alice, server) = alone();
    let mut native = alice.agent("native");
    let claim = json!({"handle": "boxed", "process": "pid:SHELL:start", "in": ["*"], "out": []});
    let hello = json!({"id": 1, "method": "hello", "params": {"protocol": "kyora-relay/1", "transient": true, "claim": claim}});
    let script = format!(
        "({}); \"$0\" --home \"$1\" send me/native x 2>&1; true",
        server.probe(&json!([[hello]]))
    );

    let output = Command::new("sh")
        .args(["-c", &script])
        .arg(executable())
        .arg(alice.home())
        .env("HOME", alice.home())
        .output()
        .unwrap();
    let text = String::from_utf8_lossy(&output.stdout);
    assert!(text.contains("this agent has SCP rules"), "{text}");
    assert!(native.texts().is_empty());
}

#[test]
fn persons_cap_outlasts_its_endpoint_an_admin_a_new_group_and_an_equal_scope() {
    let (_fixture, alice, server, mut lead) = with_lead();
    let [mut ops, mut web] = ["ops", "web"].map(|name| server.claim(name));
    let mut person = server.hello(json!({"human": true}));
    let (grant, mut worker) = spawn(&server, &mut lead, "w");
    lead.call("rules_set", json!({"endpoint": "w", "scope": "open"}));
    person.call("rules_set", json!({"endpoint": "w", "in": ["group:later"], "out": ["ops"]}));
    let mut below = child(&server, &mut worker, json!({"name": "below"}));
    person.call("admin", json!({"action": "grant", "subject": "ops", "tree": "lead"}));

    assert_eq!(
        web.refusal("group", json!({"action": "create", "name": "later"})),
        "invalid_params"
    );
    for widener in [&mut lead, &mut ops] {
        assert_eq!(
            widener.refusal("rules_widen", json!({"endpoint": "below", "out": ["web"]})),
            "scope_refused"
        );
    }
    lead.call("spawn_exit", json!({"grant": grant["token"], "code": 0}));
    assert_eq!(below.reached("web"), "");

    person.call("rules_set", json!({"endpoint": "ops", "scope": "none"}));
    let mut helper = child(&server, &mut ops, json!({"name": "helper"}));
    ops.call("rules_set", json!({"endpoint": "helper", "allow": ["lead"]}));
    assert_eq!(helper.reached("lead"), "");

    let (_, mut second) = spawn(&server, &mut lead, "second");
    alice.ok(&["workers", "scope", "second", "parent", "--yes"]);
    lead.call("rules_set", json!({"endpoint": "second", "scope": "open"}));
    assert_eq!(second.reached("web lead"), "lead");

    person.call("admin", json!({"action": "grant", "subject": "second", "tree": "lead"}));
    assert_eq!(
        second.refusal("rules_set", json!({"endpoint": "lead", "scope": "open"})),
        "scope_refused"
    );
}
