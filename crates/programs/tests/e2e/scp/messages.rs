//! Tests how messages are named, repeated and watched.

use serde_json::json;

use super::client::column;
use super::{alone, spawn, with_lead};

#[test]
fn every_member_of_a_thread_names_each_of_its_messages_by_id_or_short_id() {
    let (_house, alice, server) = alone();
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
    let (_house, _alice, server, mut lead) = with_lead();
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
    let (house, alice, server) = alone();
    let mut person = server.hello(json!({"human": true}));
    let [mut api, _web] = ["api", "web"].map(|name| server.claim(name));
    let [one, two] = ["one", "two"].map(|body| {
        api.call("send", json!({"to": "me/", "body": body, "thread": "t"}))["id"].take()
    });
    let paths = [house.path(), alice.home()];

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
    let (_house, alice, server) = alone();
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
