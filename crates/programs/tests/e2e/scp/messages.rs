//! Tests how messages are named, repeated and watched.

use serde_json::{Value, json};

use super::client::{ScpTestClient, ScpTestServer, column};
use super::{alone, spawn, with_lead};
use crate::harness::{E2eFixture, wait};

#[test]
fn every_member_of_a_thread_names_each_of_its_messages_by_id_or_short_id() {
    let (_fixture, alice, server) = alone();
    let _native = alice.agent("native");
    let [mut lead, mut api, mut web, mut outsider] =
        ["lead", "api", "web", "outsider"].map(|name| server.claim(name));
    let thread = lead.send("web", "welcome")["thread"].take();
    web.receive();

    for to in ["me/", "native"] {
        let sent = lead.call("send", json!({"to": to, "body": "x", "thread": thread}));
        let id = sent["id"].as_str().unwrap();
        for reference in [id, &id[id.len() - 6..]] {
            let reply = json!({"to": "api", "body": "x", "reply_to": reference});
            assert_eq!(outsider.refusal("send", reply.clone()), "not_found");
            for member in [&mut lead, &mut web] {
                assert_eq!(member.call("send", reply.clone())["thread"], thread);
                assert_eq!(api.receive()["reply_to"], id);
                member.call("send", json!({"to": "api", "body": "x", "thread": reference}));
                assert_eq!(api.receive()["thread"], thread);
            }
        }
    }
}

#[test]
fn a_reply_to_another_members_message_passes_no_scope() {
    let (_fixture, _alice, server, mut lead) = with_lead();
    let [mut a, mut b] = ["a", "b"].map(|name| spawn(&server, &mut lead, name).1);
    let question = lead.send("tree:children", "well?");
    let answer = a.call("send", json!({"to": "lead", "body": "x", "reply_to": question["id"]}));
    let short = &answer["id"].as_str().unwrap()[23..];
    assert_eq!(
        b.call("message", json!({"id": short, "member": true}))["message"]["id"],
        answer["id"]
    );

    let reply = |to| json!({"to": to, "body": "x", "kind": "reply", "reply_to": short});
    assert_eq!(b.refusal("send", reply("a")), "not_found");
    assert_eq!(b.call("send", reply("lead"))["thread"], question["thread"]);
}

#[test]
fn a_repeat_is_recognized_by_its_meaning_and_not_by_its_spelling() {
    let (fixture, alice, server) = alone();
    let mut person = server.hello(json!({"human": true}));
    let [mut api, _web] = ["api", "web"].map(|name| server.claim(name));
    let [one, two] = ["one", "two"].map(|body| {
        api.call("send", json!({"to": "me/", "body": body, "thread": "t"}))["id"].take()
    });
    let paths = [fixture.path(), alice.home()];

    for (member, first, same, other) in [
        ("kind", json!(null), json!("message"), json!("status")),
        ("mime", json!(null), json!("text/plain"), json!("text/html")),
        ("data_class", json!("public"), json!(null), json!("private")),
        ("ttl_s", json!(null), json!(604_800), json!(60)),
        ("attachments", json!(paths), json!([paths[1], paths[0]]), json!([])),
        ("reply_to", one.clone(), json!(one.as_str().unwrap()[23..]), two),
        ("to", json!("api"), json!(["me/api"]), json!("web")),
    ] {
        let with = |value| json!({"to": "api", "body": "x", "client_id": member, member: value});
        let sent = person.call("send", with(first));
        let again = person.call("send", with(same));
        assert_eq!((&again["id"], &again["duplicate"]), (&sent["id"], &json!(true)), "{member}");
        assert_eq!(person.refusal("send", with(other)), "invalid_params", "{member}");
    }
}

#[test]
fn a_watcher_hears_once_of_each_recipient_that_it_sees_native_or_not() {
    let (_fixture, alice, server) = alone();
    let _native = alice.agent("web");
    let [mut lead, _api] = ["lead", "api"].map(|name| server.claim(name));
    let (_, mut worker) = spawn(&server, &mut lead, "w");
    let mut observer = server.hello(json!({"observe": true}));
    observer.call("watch", json!({}));
    worker.call("watch", json!({}));
    for _ in 0..2 {
        lead.call("send", json!({"to": ["api", "w", "web"], "body": "x", "client_id": "c"}));
    }

    for (mut watcher, seen) in [(observer, &["me/api", "me/w", "me/web"][..]), (worker, &["me/w"])]
    {
        watcher.call("list", json!({}));
        watcher.events.retain(|event| event["type"] == "message");
        assert_eq!(column(&json!(watcher.events), "/to/0"), seen);
    }
}

/// Waits until a watcher has `count` events of a type, and returns one member of each.
fn watched(watcher: &mut ScpTestClient, kind: &str, count: usize, pointer: &str) -> Vec<String> {
    wait("the events", || {
        watcher.call("list", json!({}));
        let events: Value =
            watcher.events.iter().filter(|event| event["type"] == kind).cloned().collect();
        let values: Vec<_> = column(&events, pointer).into_iter().map(str::to_owned).collect();
        (values.len() >= count).then_some(values)
    })
}

#[test]
fn a_worker_watches_its_group_members_and_not_their_mail_with_outsiders() {
    let (_fixture, _alice, server) = alone();
    let [mut lead, mut outsider] = ["lead", "outsider"].map(|name| server.claim(name));
    let [mut worker, mut member] = [("w", "parent"), ("member", "open")].map(|(name, scope)| {
        let grant = json!({"spawn": true, "name": name, "scope": scope, "groups": ["crew"]});
        let grant = lead.call("grant", grant)["token"].take();
        server.hello(json!({"claim": {"harness": "codex", "session": name, "grant": grant}}))
    });
    worker.call("watch", json!({}));

    for client in [&mut outsider, &mut member] {
        client.call("status", json!({"state": "blocked"}));
    }
    outsider.send("member", "hidden");
    member.send("outsider", "hidden");
    lead.send("member", "seen");

    assert_eq!(watched(&mut worker, "status", 1, "/endpoint"), ["me/member"]);
    assert_eq!(watched(&mut worker, "message", 1, "/from"), ["me/lead"]);
}

#[test]
fn a_watcher_hears_of_native_agents_presence_and_mail_unless_its_scope_hides_them() {
    let (_fixture, alice, bob) = E2eFixture::alice_and_bob();
    let _remote = bob.agent_known_to(&alice, "bob/api@desk");
    let server = ScpTestServer::start(&alice, "scp/1");
    let mut early = alice.agent("early");
    early.send("alice/early", "before the watch");
    let mut observer = server.hello(json!({"observe": true}));
    let mut scoped = server.hello(json!({"claim": {"handle": "scoped", "scope": "none"}}));
    for watcher in [&mut observer, &mut scoped] {
        watcher.call("watch", json!({}));
    }

    let mut web = alice.agent("web");
    assert_eq!(watched(&mut observer, "presence", 1, "/endpoint"), ["me/web"]);
    web.send("alice/early", "a body");
    web.send("bob/api", "a body");
    drop(web);

    assert_eq!(watched(&mut observer, "presence", 2, "/presence"), ["online", "offline"]);
    assert_eq!(watched(&mut observer, "message", 2, "/to/0"), ["me/early", "bob/desk/api"]);
    assert!(!json!(observer.events).to_string().contains("a body"));
    scoped.call("list", json!({}));
    assert!(!json!(scoped.events).to_string().contains("me/web"));
}

#[test]
fn a_watcher_learns_nothing_of_a_hidden_worker_as_it_starts_and_ends() {
    let (_fixture, _alice, server, mut lead) = with_lead();
    let mut outsider = server.claim("outsider");
    outsider.call("watch", json!({}));

    let (grant, _worker) = spawn(&server, &mut lead, "hidden");
    lead.call("spawn_exit", json!({"grant": grant["token"], "code": 0}));
    let mut person = server.hello(json!({"human": true}));
    person.send("lead", "seen");

    assert_eq!(watched(&mut outsider, "message", 1, "/from"), ["me/"]);
    assert!(!json!(outsider.events).to_string().contains("hidden"));
}
