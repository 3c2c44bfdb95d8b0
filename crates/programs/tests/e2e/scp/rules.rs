//! SCP's rules and titles.

use serde_json::{Value, json};

use super::client::{ScpTestClient, column};
use super::selectors::child;
use super::{alone, spawn, with_lead};

fn refusal(from: &mut ScpTestClient, to: &str) -> Option<String> {
    from.try_call("send", json!({"to": to, "body": "x"})).err()
}

#[test]
fn a_spawner_introduces_its_workers_and_narrows_and_lifts_their_caps() {
    let (_fixture, alice, server, mut lead) = with_lead();
    let _other = server.claim("other");
    let [mut a, mut b] = ["a", "b"].map(|name| spawn(&server, &mut lead, name).1);
    assert!(column(&lead.hello["capabilities"], "").contains(&"scopes"));
    let rules = a.call("rules", json!({}));
    assert_eq!(
        [&rules["preset"], &rules["parent"], &rules["caps"][0]["by"]],
        ["parent", "me/lead", "me/lead"]
    );
    assert_eq!(refusal(&mut a, "b").unwrap(), "not_found");

    let widen = json!({"endpoint": "a", "in": ["ep:b", "ep:nobody"], "out": ["ep:b", "ep:nobody"]});
    assert_eq!(a.refusal("rules_widen", widen.clone()), "scope_refused");
    assert_eq!(b.refusal("rules_widen", widen.clone()), "not_found");
    let widened = lead.call("rules_widen", widen);
    assert_eq!((&widened["added"], &widened["clipped"]), (&json!(["ep:b"]), &json!(["ep:nobody"])));
    assert_eq!(column(&widened["mirrored"], "/endpoint"), ["me/b"]);
    assert_eq!([refusal(&mut a, "b"), refusal(&mut b, "a")], [None, None]);
    assert!(column(&a.call("peers", json!({}))["peers"], "/address").contains(&"me/b"));
    assert_eq!(
        lead.refusal("rules_widen", json!({"endpoint": "a", "out": ["parent"]})),
        "invalid_params"
    );

    let narrowed = lead.call("rules_set", json!({"endpoint": "a", "scope": "none"}));
    assert_eq!(narrowed["preset"], "none");
    assert_eq!([refusal(&mut a, "b").unwrap(), refusal(&mut a, "lead").unwrap()], ["not_found"; 2]);
    assert_eq!(a.call("rules_set", json!({"scope": "open"}))["preset"], "none");
    let lift = json!({"endpoint": "a", "cap": narrowed["caps"][0]["id"]});
    assert_eq!(a.refusal("rules_lift", lift.clone()), "scope_refused");
    assert_eq!(lead.call("rules_lift", lift)["preset"], "open");
    assert_eq!(refusal(&mut a, "other"), None);

    // An agent cannot undo a limit that the person has set.
    alice.ok(&["workers", "scope", "a", "none", "--yes"]);
    let cap = lead.call("rules", json!({"endpoint": "a"}))["caps"][0].take();
    assert_eq!(cap["by"], "human");
    assert_eq!(
        lead.refusal("rules_lift", json!({"endpoint": "a", "cap": cap["id"]})),
        "scope_refused"
    );
    assert_eq!(
        lead.refusal("rules_widen", json!({"endpoint": "a", "out": ["ep:b"]})),
        "scope_refused"
    );
    alice.ok(&["workers", "allow", "a", "b"]);
    assert_eq!(refusal(&mut a, "b"), None);
    assert!(alice.ok(&["workers", "show", "a"]).contains("it may exchange messages with: b"));
}

#[test]
fn an_endpoint_passes_on_no_more_than_it_has() {
    let (_fixture, _alice, server) = alone();
    let early = json!({"claim": {"handle": "lead", "allow": ["ep:web"]}});
    assert_eq!(server.try_hello(early).err().unwrap(), "not_found");
    let _others = ["web", "docs"].map(|name| server.claim(name));
    let mut lead =
        server.hello(json!({"claim": {"handle": "lead", "scope": "tree", "allow": ["ep:web"]}}));
    assert_eq!(
        lead.call("rules", json!({}))["rules"]["out"],
        json!(["tree:parent", "tree:descendants", "ep:web"])
    );
    assert_eq!(
        [refusal(&mut lead, "web"), refusal(&mut lead, "docs")],
        [None, Some("not_found".into())]
    );

    let grant = lead.call("grant", json!({"scope": "parent", "allow": ["ep:web", "ep:docs"]}));
    let mut child = server.hello(json!({"claim": {"handle": "child", "grant": grant["token"]}}));
    assert_eq!(
        [refusal(&mut child, "web"), refusal(&mut child, "docs")],
        [None, Some("not_found".into())]
    );
    lead.call("rules_set", json!({"scope": "tree"}));
    assert_eq!(
        [refusal(&mut lead, "web").unwrap(), refusal(&mut child, "web").unwrap()],
        ["not_found"; 2]
    );
}

#[test]
fn endpoint_replaces_its_own_rules_within_the_caps_of_others() {
    let (_fixture, _alice, server, mut lead) = with_lead();
    let _others = ["web", "docs"].map(|name| server.claim(name));
    for (grant, limit) in [
        (json!({"name": "free"}), "lead web docs"),
        (json!({"name": "preset", "scope": "parent"}), "lead"),
        (json!({"name": "lists", "out": ["web"]}), "web"),
    ] {
        let mut own = child(&server, &mut lead, grant);
        for (rules, wanted) in [
            (json!({"scope": "none"}), ""),
            (json!({"allow": ["web"]}), "web"),
            (json!({"scope": "parent", "allow": ["docs"]}), "lead docs"),
            (json!({"out": []}), ""),
            (json!({"out": ["*"]}), "lead web docs"),
            (json!({"scope": "none"}), ""),
            (json!({"scope": "open"}), "lead web docs"),
        ] {
            own.call("rules_set", rules.clone());
            let expected: Vec<_> = limit.split(' ').filter(|name| wanted.contains(name)).collect();
            assert_eq!(own.reached("lead web docs"), expected.join(" "), "{limit}: {rules}");
        }
    }

    let mut allowed = child(&server, &mut lead, json!({"scope": "parent", "allow": ["web"]}));
    allowed.call("rules_set", json!({"out": []}));
    assert_eq!(allowed.reached("lead web docs"), "");
    allowed.call("rules_set", json!({"scope": "open"}));
    assert_eq!(allowed.reached("lead web docs"), "lead web");

    let key = "pid:9000001:start";
    let _boxed = server.hello(json!({"claim": {"process": key, "scope": "none"}}));
    let mut below = server.hello(json!({"human": true, "lineage": [key]}));
    for rules in [json!({"scope": "open"}), json!({"out": ["*"]})] {
        assert_eq!(below.refusal("rules_set", rules), "scope_refused");
    }
}

#[test]
fn one_way_widening_opens_only_that_direction_of_any_cap() {
    let (_fixture, _alice, server, mut lead) = with_lead();
    let mut web = server.claim("web");
    let mut preset = child(&server, &mut lead, json!({"name": "preset", "scope": "parent"}));
    let mut lists =
        child(&server, &mut lead, json!({"name": "lists", "in": ["lead"], "out": ["lead"]}));

    for direction in ["in", "out"] {
        for mut own in [
            child(&server, &mut lead, json!({"scope": "none"})),
            child(&server, &mut lead, json!({"scope": "tree"})),
            child(&server, &mut preset, json!({})),
            child(&server, &mut lists, json!({})),
        ] {
            lead.call("rules_widen", json!({"endpoint": own.address(), direction: ["web"]}));
            let is_open =
                [web.reached(own.address()), own.reached("web")].map(|names| !names.is_empty());
            assert_eq!(is_open, [direction == "in", direction == "out"], "{}", own.address());
        }
    }
}

#[test]
fn a_title_is_inferred_only_while_none_was_given() {
    let (_fixture, _alice, server, mut lead) = with_lead();
    let mut hook = server.hook("lead");
    let mut infer = |from: &str, text: &str| -> Value {
        hook.call("title_infer", json!({"from": from, "text": text}));
        hook.call("whoami", json!({}))["title"].take()
    };
    assert_eq!(infer("prompt", "\nFix the parser\nIt fails."), "Fix the parser");
    assert_eq!(infer("prompt", "Go on"), "Fix the parser");
    assert_eq!(infer("summary", "Parser repair"), "Parser repair");
    lead.call("title", json!({"text": "Mine"}));
    assert_eq!(infer("summary", "Something else"), "Mine");

    let claim = json!({"harness": "codex", "session": "lead", "subagent": {"id": "a1"}});
    let mut subagent = server.hello(json!({"transient": true, "claim": claim}));
    assert_eq!(
        hook.call("subagent_title", json!({"id": "a1", "title": "Search"}))["changed"],
        true
    );
    assert_eq!(subagent.call("whoami", json!({}))["title"], "Search");
}
