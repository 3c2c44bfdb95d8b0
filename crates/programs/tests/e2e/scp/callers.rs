//! Tests that one caller of an endpoint is not taken for another.

use serde_json::json;

use super::client::column;
use super::{alone, spawn, with_lead};
use crate::harness::wait;

#[test]
fn hook_confirms_only_messages_reserved_by_its_own_hold() {
    let (_fixture, _alice, server) = alone();
    let [mut lead, mut api] = ["lead", "api"].map(|name| server.claim(name));
    let mut other = server.hook("api");
    lead.send("api", "one");
    let offer = server.hook("api").call("inject", json!({}));
    lead.send("api", "two");
    let others = other.call("inject", json!({}))["hold"].take();

    let seqs = &offer["offered"];
    let confirm = |hold| json!({"hold": hold, "seqs": seqs, "read": seqs, "restated": seqs});
    for hold in [others, json!("hld_unknown"), json!(null)] {
        assert_eq!(other.call("injected", confirm(hold))["injected"], 0);
        let after = other.call("inject", json!({}));
        assert_eq!((&after["unread"], &after["offered"]), (&json!(2), &json!([])));
    }
    assert_eq!(other.call("injected", confirm(offer["hold"].clone()))["injected"], 1);
    assert_eq!(column(&api.call("inbox", json!({}))["messages"], "/body/text"), ["two"]);
}

#[test]
fn a_hook_of_another_process_learns_nothing_of_workers_or_mail() {
    let (_fixture, _alice, server) = alone();
    let claim =
        |pid: u32| json!({"handle": "lead", "session": "s", "process": format!("pid:{pid}:start")});
    let mut lead = server.hello(json!({"claim": claim(std::process::id())}));
    let mut foreign = server.hello(json!({"transient": true, "claim": claim(9_000_001)}));
    let mut look =
        || ["stop_wait", "inject"].map(|method| foreign.call(method, json!({"stop": true})));
    let before = look();

    spawn(&server, &mut lead, "w").1.send("lead", "x");
    lead.call("grant", json!({"spawn": true}));
    assert_eq!(look(), before);
    assert_eq!(lead.call("stop_wait", json!({}))["workers"], json!(["me/w"]));
}

#[test]
fn a_human_without_a_terminal_is_labelled_and_has_none_of_the_persons_powers() {
    let (_fixture, _alice, server, mut lead) = with_lead();
    let (grant, mut worker) = spawn(&server, &mut lead, "scoped");
    let [mut person, mut script] =
        [true, false].map(|tty| server.hello(json!({"human": true, "tty": tty})));
    script.call("watch", json!({}));
    script.send("lead", "x");
    assert_eq!(lead.receive()["from"]["claims"]["tty"], false);
    person.send("scoped", "x");
    assert_eq!(worker.receive()["from"]["claims"]["tty"], json!(null));

    for to in [json!("scoped"), json!(["lead", "scoped"])] {
        assert_eq!(script.refusal("send", json!({"to": to, "body": "x"})), "not_found");
    }
    for method in ["list", "peers", "snapshot", "log"] {
        assert!(person.call(method, json!({})).to_string().contains("me/scoped"), "{method}");
        assert!(!script.call(method, json!({})).to_string().contains("me/scoped"), "{method}");
    }
    assert!(!json!(script.events).to_string().contains("me/scoped"));

    let params =
        json!({"endpoint": "lead", "action": "create", "name": "n", "grant": grant["token"]});
    let powers = "grant group rules_set rules_widen rules_lift spawn_exit spawn_steers peek peek_set \
                  peek_who holds hold_show hold_release hold_refuse";
    for method in powers.split(' ') {
        assert_eq!(script.refusal(method, params.clone()), "scope_refused", "{method}");
    }

    let question = worker.send("me/", "well?");
    let reply =
        script.call("send", json!({"to": "scoped", "body": "x", "reply_to": question["id"]}));
    assert_eq!(reply["hop"], question["hop"].as_u64().unwrap() + 1);
}

#[test]
fn a_new_holder_of_a_name_has_no_reply_grants_and_through_a_grant_no_mail() {
    let (_fixture, _alice, server) = alone();
    let mut person = server.hello(json!({"human": true}));
    let [mut lead, mut outsider] = ["lead", "outsider"].map(|name| server.claim(name));
    for (name, pid, is_granted) in [
        ("same", 9_000_001, false),
        ("other", 9_000_002, false),
        ("anonymous", 9_000_001, false),
        ("granted", 9_000_002, true),
    ] {
        let mut claim = |pid: u32| {
            let grant = is_granted.then(|| lead.call("grant", json!({}))["token"].take());
            let process = (name != "anonymous").then(|| format!("pid:{pid}:{name}"));
            server.hello(json!({"claim": {"handle": name, "process": process, "grant": grant}}))
        };
        let mut old = claim(9_000_001);
        let address = old.address().to_owned();
        let received = outsider.send(name, "for the old holder")["id"].take();
        let sent = old.send("outsider", "from the old holder")["id"].take();
        person.call("rules_set", json!({"endpoint": name, "scope": "none"}));
        drop(old);
        wait("its leaving", || {
            let offline = person.call("list", json!({"presence": "offline"}));
            column(&offline["endpoints"], "/address").contains(&address.as_str()).then_some(())
        });

        let mut new = claim(pid);

        assert_eq!(
            [new.address(), new.hello["endpoint"]["scope"].as_str().unwrap()],
            [&address, "none"]
        );
        let mail = new.call("inbox", json!({}))["messages"].take();
        assert_eq!(mail == json!([]), is_granted, "{name}");
        let reply = |to, id| json!({"to": to, "reply_to": id, "body": "x"});
        assert_eq!(new.try_call("send", reply("outsider", received)).is_ok(), name == "same");
        assert_eq!(outsider.try_call("send", reply(name, sent)).is_ok(), name == "same");
    }
}

#[test]
fn a_grant_does_not_replace_an_endpoint_that_has_yet_to_reconnect() {
    let (_fixture, _alice, mut server) = alone();
    let mut lead = server.claim("lead");
    let [first, second] = [(); 2].map(|()| {
        json!({"claim": {"harness": "codex", "grant": lead.call("grant", json!({}))["token"]}})
    });
    let child = server.hello(first);
    lead.send("codex", "unread");

    server.kill_and_start();

    assert_eq!(server.hello(second).address(), "me/codex-2");
    let mut child = server.hello(json!({"resume": child.hello["token"]}));
    assert_eq!(child.receive()["body"]["text"], "unread");
}

#[test]
fn a_new_holder_of_a_name_does_not_own_the_old_ones_groups() {
    let (_fixture, _alice, server) = alone();
    let mut person = server.hello(json!({"human": true}));
    let mut lead = server.claim("lead");
    for (name, pid, is_granted, owner) in [
        ("same", 9_000_001, false, "me/same"),
        ("other", 9_000_002, false, "me/"),
        ("granted", 9_000_002, true, "me/lead"),
    ] {
        let mut claim = |pid: u32| {
            let grant = is_granted.then(|| lead.call("grant", json!({}))["token"].take());
            let process = format!("pid:{pid}:{name}");
            server.hello(json!({"claim": {"handle": name, "process": process, "grant": grant}}))
        };
        let group = |action| json!({"action": action, "name": name});
        let address = claim(9_000_001).call("group", group("create"))["owner"].take();
        wait("its leaving", || {
            let offline = person.call("list", json!({"presence": "offline"}));
            column(&offline["endpoints"], "/address").contains(&address.as_str()?).then_some(())
        });

        let mut holder = claim(pid);
        assert_eq!(holder.address(), address);
        assert_eq!(person.call("group", group("show"))["owner"], owner);
        assert_eq!(holder.try_call("group", group("drop")).is_ok(), owner == address);
    }

    let (grant, mut worker) = spawn(&server, &mut lead, "w");
    worker.call("group", json!({"action": "create", "name": "crew"}));
    lead.call("spawn_exit", json!({"grant": grant["token"], "code": 0}));
    assert_eq!(person.call("group", json!({"action": "show", "name": "crew"}))["owner"], "me/lead");
}
