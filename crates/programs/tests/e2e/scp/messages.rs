//! Tests how messages are named, repeated and watched.

use serde_json::json;

use super::{alone, spawn};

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
    let (_house, _alice, server) = alone();
    let mut lead = server.claim("lead");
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
