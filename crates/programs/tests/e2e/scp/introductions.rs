//! Tests the selectors and groups through which two workers reach each other.

use serde_json::{Value, json};

use super::client::{ScpTestClient, ScpTestServer};
use super::{alone, with_lead};
use crate::harness::wait;

fn worker(
    server: &ScpTestServer,
    lead: &mut ScpTestClient,
    name: &str,
    mut grant: Value,
) -> ScpTestClient {
    grant["spawn"] = json!(true);
    grant["name"] = json!(name);
    server.hello(json!({"claim": {"grant": lead.call("grant", grant)["token"]}}))
}

/// Whether two endpoints can write to each other. Both directions must agree.
#[track_caller]
fn can_exchange_messages(a: &mut ScpTestClient, b: &mut ScpTestClient) -> bool {
    let there = a.try_call("send", json!({"to": b.address(), "body": "x"})).err();
    let back = b.try_call("send", json!({"to": a.address(), "body": "x"})).err();
    assert_eq!(there, back);
    assert!(matches!(there.as_deref(), None | Some("not_found")), "{there:?}");
    there.is_none()
}

#[test]
fn two_workers_talk_once_the_second_joins_if_both_grants_allow_it() {
    for grant in [
        json!({"groups": ["crew"]}),
        json!({"allow": ["tree:siblings"]}),
        json!({"allow": ["ep:a", "ep:b", "ep:plain"]}),
    ] {
        let (_fixture, _alice, mut server) = alone();
        let mut lead = server.claim("lead");
        let a = worker(&server, &mut lead, "a", grant.clone());
        server.kill_and_start();
        let [mut lead, mut a] = [lead, a].map(|old| {
            wait("a hello", || server.try_hello(json!({"resume": old.hello["token"]})).ok())
        });

        assert!(
            can_exchange_messages(&mut a, &mut worker(&server, &mut lead, "b", grant.clone())),
            "{grant}"
        );
        assert!(
            !can_exchange_messages(&mut a, &mut worker(&server, &mut lead, "plain", json!({}))),
            "{grant}"
        );
        assert!(!can_exchange_messages(&mut a, &mut server.claim("outsider")), "{grant}");
    }
}

#[test]
fn group_connects_only_current_members_added_by_an_ancestor() {
    let (_fixture, alice, server, mut lead) = with_lead();
    let mut a = worker(&server, &mut lead, "a", json!({"groups": ["crew"]}));
    let mut b = worker(&server, &mut lead, "b", json!({}));
    let change = |action| json!({"action": action, "name": "crew", "endpoint": "b"});
    for (action, is_allowed) in [("add", true), ("remove", false)] {
        lead.call("group", change(action));
        assert_eq!(can_exchange_messages(&mut a, &mut b), is_allowed, "{action}");
    }
    b.call("group", change("add"));
    assert!(!can_exchange_messages(&mut a, &mut b), "joining by itself widens nothing");

    lead.call("group", change("add"));
    assert_eq!(a.send("group:crew", "x")["deliveries"][0]["address"], "me/b");
    alice.ok(&["group", "remove", "crew", "b"]);
    wait("the removal", || {
        (lead.call("why", json!({"from": "a", "to": "b"}))["allowed"] == false).then_some(())
    });

    lead.call("group", change("add"));
    let mut named = worker(&server, &mut lead, "named", json!({"groups": ["crew"]}));
    lead.call("rules_widen", json!({"endpoint": "a", "in": ["ep:named"], "out": ["ep:named"]}));
    lead.call("group", change("drop"));
    assert_eq!(
        [can_exchange_messages(&mut a, &mut b), can_exchange_messages(&mut a, &mut named)],
        [false, true]
    );
}

#[test]
fn a_later_join_undoes_no_narrowing() {
    let (_fixture, alice, server, mut lead) = with_lead();
    let siblings = json!({"scope": "parent", "allow": ["tree:siblings"]});
    let mut early =
        ["a", "b", "c", "d"].map(|name| worker(&server, &mut lead, name, siblings.clone()));
    early[0].call("rules_set", json!({"scope": "parent"}));
    lead.call("rules_set", json!({"endpoint": "b", "scope": "parent"}));
    alice.ok(&["workers", "scope", "c", "none", "--yes"]);
    early[1].call("rules_set", siblings.clone());

    let mut late = worker(&server, &mut lead, "late", siblings);
    assert_eq!(
        early.each_mut().map(|one| can_exchange_messages(one, &mut late)),
        [false, false, false, true]
    );
    lead.call(
        "rules_widen",
        json!({"endpoint": "b", "in": ["tree:siblings"], "out": ["tree:siblings"]}),
    );
    assert!(can_exchange_messages(&mut early[1], &mut late));
}

#[test]
fn a_group_selector_admits_no_other_tree_and_no_later_group_of_its_name() {
    let (_fixture, _alice, server) = alone();
    let mut lead = server.hello(json!({"claim": {"handle": "lead", "groups": ["crew"]}}));
    let mut outsider = server.claim("outsider");
    let mut a = worker(&server, &mut lead, "a", json!({"allow": ["group:crew"]}));
    let add = json!({"action": "add", "name": "crew", "endpoint": "outsider"});
    server.hello(json!({"human": true})).call("group", add);
    assert!(!can_exchange_messages(&mut a, &mut outsider));

    let member = json!({"scope": "open", "groups": ["crew"]});
    assert!(can_exchange_messages(&mut a, &mut worker(&server, &mut lead, "b", member.clone())));
    lead.call("group", json!({"action": "drop", "name": "crew"}));
    assert!(!can_exchange_messages(&mut a, &mut worker(&server, &mut lead, "c", member)));
}
