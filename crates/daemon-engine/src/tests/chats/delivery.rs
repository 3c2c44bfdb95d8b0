//! Tests chat delivery: each copy settles once, and the message's state follows from its copies.
//! Spec: §6.8 "Delivery"

use messaging_core::code::Code;
use messaging_core::limits::{CLOCK_SKEW_MS, TTL_MS};
use messaging_core::roster::Op;
use serde_json::{Value, json};

use super::super::forge::receipt;
use super::super::roster::entry;
use super::{
    ALICE, ALICE_PAD, BOB, BOB_PHONE, CAROL, CONN, DaemonEngineFixture, engines, found, lines,
    said, say, texts,
};

fn state(engines: &mut DaemonEngineFixture, at: usize, room: &str) -> (Value, Value) {
    let line = lines(engines, at, room).pop().unwrap();
    (line["state"].clone(), line["refused"].clone())
}

/// Delivers a device's receipt for its newest copy, as that device would send it.
fn answers(engines: &mut DaemonEngineFixture, by: usize, stage: &str, code: Option<&str>) {
    // A refusal makes the sender ask for a card, which is no copy.
    let label = super::TEAM[by].1;
    let (_, env, _) = said(engines, ALICE)
        .into_iter()
        .rfind(|(to, _, payload)| to == label && payload["conv"]["kind"] != "card")
        .unwrap();
    let mut forged = receipt(env["id"].as_str().unwrap(), stage);
    if let Some(code) = code {
        forged.payload["code"] = json!(code);
    }
    engines.deliver_forged(by, ALICE, forged);
}

#[test]
fn answered_chat_envelope_does_not_wait_for_the_relays_ack() {
    let mut engines = engines();
    engines.relay.loses_ack = true;
    say(&mut engines, ALICE, "dm:bob", "hello").unwrap();
    assert_eq!(state(&mut engines, ALICE, "dm:bob").0, "delivered");
    assert_eq!(engines.count(ALICE, "SELECT count(*) FROM outbox"), 0);
}

#[test]
fn a_line_is_sent_until_every_other_person_has_it_on_one_machine() {
    let mut engines = engines();
    found(&mut engines, ALICE, "ops", &["bob", "carol"]);
    engines.relay.holds_back = true;
    say(&mut engines, ALICE, "channel:ops", "hello").unwrap();
    assert_eq!(state(&mut engines, ALICE, "channel:ops"), (json!("sent"), Value::Null));
    answers(&mut engines, BOB, "delivered", None);
    assert_eq!(state(&mut engines, ALICE, "channel:ops").0, "sent", "carol has it not");
    answers(&mut engines, CAROL, "delivered", None);
    assert_eq!(state(&mut engines, ALICE, "channel:ops").0, "delivered");
    answers(&mut engines, BOB_PHONE, "rejected", Some("internal"));
    assert_eq!(state(&mut engines, ALICE, "channel:ops").0, "delivered", "bob has it");
}

#[test]
fn a_line_is_refused_once_every_copy_to_some_person_failed_and_names_them() {
    let mut engines = engines();
    found(&mut engines, ALICE, "ops", &["bob", "carol"]);
    engines.relay.holds_back = true;
    say(&mut engines, ALICE, "channel:ops", "hello").unwrap();
    answers(&mut engines, BOB, "rejected", Some("refused"));
    assert_eq!(state(&mut engines, ALICE, "channel:ops"), (json!("sent"), Value::Null));
    answers(&mut engines, BOB_PHONE, "rejected", Some("refused"));
    assert_eq!(state(&mut engines, ALICE, "channel:ops"), (json!("refused"), json!(["bob"])));
    answers(&mut engines, CAROL, "rejected", Some("refused"));
    let refused = (json!("refused"), json!(["bob", "carol"]));
    assert_eq!(state(&mut engines, ALICE, "channel:ops"), refused);
    assert_eq!(texts(&mut engines, BOB, "channel:ops").len(), 1, "only the notice of the channel");
}

#[test]
fn channel_record_is_resent_once_per_post_and_only_after_a_delivery_receipt() {
    let mut engines = engines();
    found(&mut engines, ALICE, "ops", &["bob", "carol"]);
    engines.relay.holds_back = true;
    say(&mut engines, ALICE, "channel:ops", "hello").unwrap();
    let before = said(&engines, ALICE).len();
    let mut check = |by: usize, stage: &str, code: Option<&str>, told: &[&str]| {
        answers(&mut engines, by, stage, code);
        let since = said(&engines, ALICE).into_iter().skip(before);
        let creates = since.filter(|(_, _, payload)| payload["conv"]["op"] == "create");
        let labels: Vec<String> = creates.map(|(label, _, _)| label).collect();
        assert_eq!(labels, told, "{by} {stage}");
    };
    // Alice may have left the channel on that device without this one knowing yet.
    check(ALICE_PAD, "rejected", Some("not_found"), &[]);
    check(BOB, "held", None, &[]);
    check(CAROL, "delivered", None, &["pad"]);
    check(BOB, "held", None, &["pad"]);
    check(BOB_PHONE, "rejected", Some("not_found"), &["pad"]);
    check(BOB, "delivered", None, &["pad", "phone"]);
    check(BOB, "delivered", None, &["pad", "phone"]);
}

#[test]
fn chat_envelope_settles_once_and_only_by_its_recipients_receipt() {
    let mut engines = engines();
    engines.relay.holds_back = true;
    say(&mut engines, ALICE, "dm:bob", "hello").unwrap();
    let mut copies = said(&engines, ALICE).into_iter();
    let (_, env, _) = copies.rfind(|(label, _, _)| label == "desk").unwrap();
    for by in [BOB_PHONE, CAROL] {
        let forged = receipt(env["id"].as_str().unwrap(), "delivered");
        engines.deliver_forged(by, ALICE, forged);
        assert_eq!(state(&mut engines, ALICE, "dm:bob").0, "sent", "not the machine it went to");
    }
    answers(&mut engines, BOB, "rejected", Some("internal"));
    answers(&mut engines, BOB, "delivered", None);
    answers(&mut engines, BOB_PHONE, "rejected", Some("internal"));
    assert_eq!(state(&mut engines, ALICE, "dm:bob").0, "refused", "the first word counted");
}

#[test]
fn a_final_refusal_by_the_relay_settles_a_copy() {
    let mut engines = engines();
    for _ in 0..2 {
        engines.relay.nacks.push_back((Code::NotMember, None));
    }
    say(&mut engines, ALICE, "dm:bob", "hello").unwrap();
    assert_eq!(state(&mut engines, ALICE, "dm:bob"), (json!("refused"), json!(["bob"])));
}

#[test]
fn a_recipient_that_leaves_the_team_settles_its_copies() {
    let mut engines = engines();
    engines.relay.holds_back = true;
    say(&mut engines, ALICE, "dm:carol", "hello").unwrap();
    let machine = engines.machine(CAROL);
    let remove = entry(&engines, &Op::MemberRemove { machine }, engines.now.wall);
    engines.append_and_settle(&remove);
    let refused = (json!("refused"), json!(["carol"]));
    assert_eq!(state(&mut engines, ALICE, "dm:carol"), refused, "and the conversation can be read");
}

#[test]
fn a_line_that_nobody_took_in_time_expires_once() {
    let mut engines = engines();
    engines.relay.holds_back = true;
    say(&mut engines, ALICE, "dm:bob", "hello").unwrap();
    let envelope = said(&engines, ALICE).into_iter().find(|(to, _, _)| to == "desk").unwrap().1;
    engines.now.wall = engines.now.wall.plus(13 * TTL_MS + CLOCK_SKEW_MS + 1);
    engines.advance(180_000);
    assert_eq!(state(&mut engines, ALICE, "dm:bob"), (json!("refused"), json!(["bob"])));
    engines.deliver_forged(BOB, ALICE, receipt(envelope["id"].as_str().unwrap(), "delivered"));
    assert_eq!(state(&mut engines, ALICE, "dm:bob").0, "refused");
}

#[test]
fn state_change_event_gets_a_new_seq_and_the_message_keeps_its_own() {
    let mut engines = engines();
    engines.call(ALICE, CONN, "conv.subscribe", json!({})).unwrap();
    engines.relay.holds_back = true;
    let sent = say(&mut engines, ALICE, "dm:bob", "hello").unwrap();
    assert_eq!(sent["seq"], 1);
    answers(&mut engines, BOB, "delivered", None);
    let events: Vec<Value> =
        engines.daemons[ALICE].events_of("conv").into_iter().cloned().collect();
    let told = |seq: u64, change: &str| {
        json!({"type": "conv", "conversation": "dm:bob", "id": sent["id"], "person": "alice", "seq": seq,
            "change": change})
    };
    assert_eq!(events, [told(1, "line"), told(2, "state")]);
    assert_eq!(lines(&mut engines, ALICE, "dm:bob")[0]["seq"], 1);
    assert_eq!(say(&mut engines, ALICE, "dm:bob", "next").unwrap()["seq"], 3);
}

#[test]
fn undelivered_channel_change_adds_a_local_notice_that_is_never_sent() {
    let mut engines = engines();
    engines.relay.holds_back = true;
    found(&mut engines, ALICE, "ops", &["bob", "carol"]);
    let before = said(&engines, ALICE).len();
    answers(&mut engines, BOB, "rejected", Some("internal"));
    assert_eq!(texts(&mut engines, ALICE, "channel:ops"), ["alice created #ops"]);
    answers(&mut engines, BOB_PHONE, "rejected", Some("internal"));
    answers(&mut engines, CAROL, "delivered", None);
    let lines = lines(&mut engines, ALICE, "channel:ops");
    assert_eq!(lines[1]["text"], "#ops reached no device of bob: internal");
    assert_eq!((&lines[1]["notice"], lines.len()), (&json!(true), 2));
    assert!(lines[1].get("state").is_none());
    assert_eq!(said(&engines, ALICE).len(), before);
    assert_eq!(super::room(&mut engines, ALICE, "channel:ops")["unread"], 0);
}

#[test]
fn re_adding_a_former_member_too_soon_reports_the_waiting_period() {
    let mut engines = engines();
    engines.relay.holds_back = true;
    found(&mut engines, ALICE, "ops", &["bob", "carol"]);
    answers(&mut engines, BOB, "rejected", Some("forbidden"));
    answers(&mut engines, BOB_PHONE, "rejected", Some("forbidden"));
    assert_eq!(
        texts(&mut engines, ALICE, "channel:ops")[1],
        "#ops reached no device of bob: forbidden (some devices let a former member be added again only after eight days)"
    );
}

#[test]
fn failed_upload_marks_only_its_own_message() {
    let mut engines = super::DaemonEngineFixture::two_with_admin_clients();
    let ids = ["1", "2"].map(|digit| digit.repeat(32));
    for id in &ids {
        let file = json!({"id": id, "key": id.repeat(2), "sha256": id.repeat(2), "size": 1, "name": "a.txt"});
        engines
            .call(
                0,
                super::CONN,
                "person.send",
                json!({"conversation": "dm:bob", "text": "x", "files": [file]}),
            )
            .unwrap();
    }
    let id = messaging_core::file::FileId::parse(&ids[0]).unwrap();
    engines.input(0, crate::DaemonInput::UploadFailed { id, why: "the relay is full".to_owned() });

    let page = engines
        .call(0, super::CONN, "conv.read", json!({"conversation": "dm:bob", "copies": true}))
        .unwrap();
    assert_eq!([0, 1].map(|at| page["lines"][at]["uploadFailed"] == true), [true, false]);
}

#[test]
fn only_a_file_that_is_not_kept_expires() {
    let mut engines = DaemonEngineFixture::two_with_admin_clients();
    let files = ["1", "2"].map(|digit| {
        let key = digit.repeat(64);
        json!({"id": key[..32], "key": key, "sha256": key, "size": 1, "name": "a.txt"})
    });
    let message = json!({"conversation": "dm:bob", "text": "x", "files": files});
    engines.call(0, CONN, "person.send", message).unwrap();
    engines.input(1, crate::DaemonInput::FileKept(messaging_core::file::Hex([0x11; 16]), 1));

    for expired in [false, true] {
        let line = &lines(&mut engines, 1, "dm:alice")[0];
        let at = line["at"].as_u64().unwrap() + TTL_MS;
        assert_eq!(line["expiringFiles"], json!([{"index": 1, "at": at, "expired": expired}]));
        let found = engines.call(1, CONN, "search", json!({"query": "a.txt"})).unwrap();
        assert_eq!(found["hits"][0]["expiringFiles"], line["expiringFiles"]);
        engines.doze(TTL_MS + 1_000);
    }
}
