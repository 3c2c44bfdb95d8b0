//! Tests mail between agents of one team, from the call to the read receipt.
//! Spec: §6.1, §6.4, §8.4

use messaging_core::code::Code;
use messaging_core::ids::Ulid;
use serde_json::json;

use super::fixture::{DaemonEngineFixture, THREE, TWO};
use super::forge::{ForgedEnvelope, mail};

#[test]
fn mail_goes_from_one_agent_to_another_and_is_read() {
    let mut engines = DaemonEngineFixture::connected(&TWO);
    let alice = engines.session(0, "api", json!({}));
    let bob = engines.session(1, "web", json!({"tier": "push"}));
    engines.advance(3_000);
    let id = engines.send(&alice, "bob/web", "hello");
    assert_eq!(engines.stage(&alice, &id), "delivered");
    assert_eq!(engines.texts(&bob), ["hello"]);

    let events = engines.daemons[1].events_of("inbox");
    assert_eq!(events.len(), 1);
    assert_eq!(events[0]["item"]["from"]["address"], "alice/api@laptop");
    assert_eq!(events[0]["item"]["consent"], "guarded");
    assert_eq!(events[0]["item"]["wake"], true);

    engines.ask(&bob, "inbox.ack", json!({"ids": [id], "stage": "handed_to_agent"})).unwrap();
    assert_eq!(engines.stage(&alice, &id), "handed_to_agent");
    let read = engines.ask(&bob, "item.read", json!({"id": id})).unwrap();
    assert_eq!(read["message"]["parts"][0]["text"], "hello");
    assert_eq!(engines.stage(&alice, &id), "read");
    let stages: Vec<&str> = engines.daemons[0]
        .events_of("delivery")
        .iter()
        .map(|e| e["stage"].as_str().unwrap())
        .collect();
    assert_eq!(stages, ["relayed", "delivered", "handed_to_agent", "read"]);
    assert!(engines.relay.all_acked());
}

#[test]
fn reply_marks_a_message_replied_only_if_from_the_recipient_device() {
    let mut engines = DaemonEngineFixture::connected(&THREE);
    let (alice, bob) = engines.api_and_web();
    let id = engines.send(&alice, "bob/web", "question");
    let of = Ulid::parse(&id).unwrap();
    let stranger = ForgedEnvelope { reply_to: Some(of), ..mail("api", "not yours") };
    engines.deliver_forged(2, 0, stranger);
    assert_eq!(engines.stage(&alice, &id), "delivered", "only the stage is left alone");
    assert_eq!(engines.texts(&alice), ["not yours"]);

    let params = json!({"to": "alice/api", "parts": [{"text": "answer"}], "replyTo": id});
    let sent = engines.ask(&bob, "msg.send", params).unwrap();
    assert_eq!(engines.stage(&alice, &id), "replied");
    // The reply joins the conversation.
    let items = engines.ask(&alice, "inbox.list", json!({})).unwrap();
    assert_eq!(items["items"][0]["replyTo"], json!(id));
    assert_eq!(items["items"][0]["contextId"], sent["results"][0]["contextId"]);
    // Nothing moves the stage back.
    engines.ask(&bob, "item.read", json!({"id": id})).unwrap();
    assert_eq!(engines.stage(&alice, &id), "replied");
}

#[test]
fn answered_mail_is_not_resent_when_the_relays_ack_was_lost() {
    for (word, stage) in [("receipt", "delivered"), ("reply", "replied")] {
        let (mut engines, alice, _) = DaemonEngineFixture::alice_and_bob();
        engines.relay.loses_ack = true;
        engines.relay.holds_back = word == "reply";
        let id = engines.send(&alice, "bob/web", "hello");
        if word == "reply" {
            assert_eq!(engines.stage(&alice, &id), "accepted");
            let reply =
                ForgedEnvelope { reply_to: Some(Ulid::parse(&id).unwrap()), ..mail("api", "yes") };
            engines.deliver_forged(1, 0, reply);
        }
        // Anything sent on the next link would be rejected permanently.
        let sent = engines.relay.sent_by(0).len();
        engines.relay.nacks.push_back((Code::Expired, None));
        engines.cut(0);
        engines.advance(10_000);
        assert_eq!(engines.relay.sent_by(0).len(), sent, "{word}");
        assert_eq!(engines.stage(&alice, &id), stage);
    }
}

#[test]
fn answer_from_a_third_party_removes_nothing_from_the_outbox() {
    let mut engines = DaemonEngineFixture::connected(&THREE);
    let (alice, bob) = engines.api_and_web();
    engines.relay.nacks.push_back((Code::Internal, None));
    let id = engines.send(&alice, "bob/web", "hello");
    let reply =
        ForgedEnvelope { reply_to: Some(Ulid::parse(&id).unwrap()), ..mail("api", "not yours") };
    engines.deliver_forged(2, 0, reply);
    engines.advance(3_000);
    assert_eq!(engines.texts(&bob), ["hello"]);
}

#[test]
fn verified_provenance_overwrites_the_peers_claim() {
    let mut engines = DaemonEngineFixture::connected(&TWO);
    let bob = engines.announced_session(1, "web");
    let mut forged = mail("web", "hi");
    forged.payload["message"]["metadata"] = json!({
        "kept": 1,
        "urn:messaging:ext:provenance:v1": {"person": "carol", "from": "carol/boss@pc"},
    });
    let env = engines.deliver_forged(0, 1, forged);
    let read = engines.ask(&bob, "item.read", json!({"id": env["id"]})).unwrap();
    let metadata = &read["message"]["metadata"];
    assert_eq!(metadata["kept"], 1);
    let machine = engines.machine(0);
    assert_eq!(
        metadata["urn:messaging:ext:provenance:v1"],
        json!({"person": "alice", "device": machine, "label": "laptop", "agent": "api",
            "from": "alice/api@laptop"})
    );
}

#[test]
fn receipts_go_out_in_the_order_of_their_stages() {
    let (mut engines, alice, bob) = DaemonEngineFixture::alice_and_bob();
    let id = engines.send(&alice, "bob/web", "x");
    for stage in ["handed_to_agent", "handed_to_agent", "read", "handed_to_agent"] {
        engines.ask(&bob, "inbox.ack", json!({"ids": [id], "stage": stage})).unwrap();
    }
    let stages: Vec<String> = engines.receipts(1, 0).into_iter().map(|(_, stage)| stage).collect();
    assert_eq!(stages, ["delivered", "handed_to_agent", "read"]);
}

#[test]
fn preview_is_truncated_and_non_text_parts_count_as_attachments() {
    let (mut engines, alice, bob) = DaemonEngineFixture::alice_and_bob();
    let parts = json!([
        {"text": "😀".repeat(139)}, {"data": {"k": 1}}, {"text": "tail"}, {"url": "https://a.example/"},
    ]);
    engines.ask(&alice, "msg.send", json!({"to": "bob/web", "parts": parts})).unwrap();
    let items = engines.ask(&bob, "inbox.list", json!({})).unwrap();
    assert_eq!(items["items"][0]["attachments"], 2);
    assert_eq!(items["items"][0]["preview"], format!("{}\nt", "😀".repeat(139)));
}

#[test]
fn a_wake_needs_the_senders_hint_and_a_push_session() {
    let mut engines = DaemonEngineFixture::connected(&TWO);
    let alice = engines.session(0, "api", json!({}));
    engines.session(1, "pushed", json!({"tier": "push"}));
    engines.session(1, "pulled", json!({"tier": "pull"}));
    engines.advance(3_000);
    for (to, hint, wake) in
        [("pushed", true, true), ("pushed", false, false), ("pulled", true, false)]
    {
        let params = json!({"to": format!("bob/{to}"), "parts": [{"text": "x"}], "wake": hint});
        engines.ask(&alice, "msg.send", params).unwrap();
        let last = engines.daemons[1].events_of("inbox").pop().unwrap().clone();
        assert_eq!(last["item"]["wake"], wake, "{to} {hint}");
    }
}

#[test]
fn mail_between_machines_of_one_person_is_of_class_self() {
    let mut engines = DaemonEngineFixture::connected(&[("alice", "laptop"), ("alice", "desk")]);
    let (first, second) = engines.api_and_web();
    engines.send(&first, "alice/web@desk", "mine");
    let items = engines.ask(&second, "inbox.list", json!({})).unwrap();
    assert_eq!(items["items"][0]["consent"], "self");
    let own = engines.session(0, "other", json!({}));
    engines.send(&first, "alice/other@laptop", "same machine");
    let items = engines.ask(&own, "inbox.list", json!({})).unwrap();
    assert_eq!(items["items"][0]["consent"], "self");
}
