//! Tests chat delivery: each copy settles once, and the message's state follows from its copies.
//! Spec: §6.8 "Delivery"

use messaging_core::code::Code;
use messaging_core::limits::{CLOCK_SKEW_MS, TTL_MS};
use messaging_core::roster::Op;
use serde_json::{Value, json};

use super::super::forge::receipt;
use super::super::roster::entry;
use super::{
    ALICE, ALICE_PAD, BOB, BOB_PHONE, CAROL, CONN, DaemonEngineFixture, bench, found, lines, said,
    say, texts,
};

fn state(bench: &mut DaemonEngineFixture, at: usize, room: &str) -> (Value, Value) {
    let line = lines(bench, at, room).pop().unwrap();
    (line["state"].clone(), line["refused"].clone())
}

/// Delivers a device's receipt for its newest copy, as that device would send it.
fn answers(bench: &mut DaemonEngineFixture, by: usize, stage: &str, code: Option<&str>) {
    // A refusal makes the sender ask for a card, which is no copy.
    let label = super::TEAM[by].1;
    let (_, env, _) = said(bench, ALICE)
        .into_iter()
        .rfind(|(to, _, payload)| to == label && payload["conv"]["kind"] != "card")
        .unwrap();
    let mut forged = receipt(env["id"].as_str().unwrap(), stage);
    if let Some(code) = code {
        forged.payload["code"] = json!(code);
    }
    bench.deliver_forged(by, ALICE, forged);
}

#[test]
fn answered_chat_envelope_does_not_wait_for_the_relays_ack() {
    let mut bench = bench();
    bench.relay.loses_ack = true;
    say(&mut bench, ALICE, "dm:bob", "hello").unwrap();
    assert_eq!(state(&mut bench, ALICE, "dm:bob").0, "delivered");
    assert_eq!(bench.count(ALICE, "SELECT count(*) FROM outbox"), 0);
}

#[test]
fn a_line_is_sent_until_every_other_person_has_it_on_one_machine() {
    let mut bench = bench();
    found(&mut bench, ALICE, "ops", &["bob", "carol"]);
    bench.relay.holds_back = true;
    say(&mut bench, ALICE, "channel:ops", "hello").unwrap();
    assert_eq!(state(&mut bench, ALICE, "channel:ops"), (json!("sent"), Value::Null));
    answers(&mut bench, BOB, "delivered", None);
    assert_eq!(state(&mut bench, ALICE, "channel:ops").0, "sent", "carol has it not");
    answers(&mut bench, CAROL, "delivered", None);
    assert_eq!(state(&mut bench, ALICE, "channel:ops").0, "delivered");
    answers(&mut bench, BOB_PHONE, "rejected", Some("internal"));
    assert_eq!(state(&mut bench, ALICE, "channel:ops").0, "delivered", "bob has it");
}

#[test]
fn a_line_is_refused_once_every_copy_to_some_person_failed_and_names_them() {
    let mut bench = bench();
    found(&mut bench, ALICE, "ops", &["bob", "carol"]);
    bench.relay.holds_back = true;
    say(&mut bench, ALICE, "channel:ops", "hello").unwrap();
    answers(&mut bench, BOB, "rejected", Some("refused"));
    assert_eq!(state(&mut bench, ALICE, "channel:ops"), (json!("sent"), Value::Null));
    answers(&mut bench, BOB_PHONE, "rejected", Some("refused"));
    assert_eq!(state(&mut bench, ALICE, "channel:ops"), (json!("refused"), json!(["bob"])));
    answers(&mut bench, CAROL, "rejected", Some("refused"));
    let refused = (json!("refused"), json!(["bob", "carol"]));
    assert_eq!(state(&mut bench, ALICE, "channel:ops"), refused);
    assert_eq!(texts(&mut bench, BOB, "channel:ops").len(), 1, "only the notice of the channel");
}

#[test]
fn channel_record_is_resent_once_per_post_and_only_after_a_delivery_receipt() {
    let mut bench = bench();
    found(&mut bench, ALICE, "ops", &["bob", "carol"]);
    bench.relay.holds_back = true;
    say(&mut bench, ALICE, "channel:ops", "hello").unwrap();
    let before = said(&bench, ALICE).len();
    let mut check = |by: usize, stage: &str, code: Option<&str>, told: &[&str]| {
        answers(&mut bench, by, stage, code);
        let since = said(&bench, ALICE).into_iter().skip(before);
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
    let mut bench = bench();
    bench.relay.holds_back = true;
    say(&mut bench, ALICE, "dm:bob", "hello").unwrap();
    let mut copies = said(&bench, ALICE).into_iter();
    let (_, env, _) = copies.rfind(|(label, _, _)| label == "desk").unwrap();
    for by in [BOB_PHONE, CAROL] {
        let forged = receipt(env["id"].as_str().unwrap(), "delivered");
        bench.deliver_forged(by, ALICE, forged);
        assert_eq!(state(&mut bench, ALICE, "dm:bob").0, "sent", "not the machine it went to");
    }
    answers(&mut bench, BOB, "rejected", Some("internal"));
    answers(&mut bench, BOB, "delivered", None);
    answers(&mut bench, BOB_PHONE, "rejected", Some("internal"));
    assert_eq!(state(&mut bench, ALICE, "dm:bob").0, "refused", "the first word counted");
}

#[test]
fn a_final_refusal_by_the_relay_settles_a_copy() {
    let mut bench = bench();
    for _ in 0..2 {
        bench.relay.nacks.push_back((Code::NotMember, None));
    }
    say(&mut bench, ALICE, "dm:bob", "hello").unwrap();
    assert_eq!(state(&mut bench, ALICE, "dm:bob"), (json!("refused"), json!(["bob"])));
}

#[test]
fn a_recipient_that_leaves_the_team_settles_its_copies() {
    let mut bench = bench();
    bench.relay.holds_back = true;
    say(&mut bench, ALICE, "dm:carol", "hello").unwrap();
    let machine = bench.machine(CAROL);
    let remove = entry(&bench, &Op::MemberRemove { machine }, bench.now.wall);
    bench.append_and_settle(&remove);
    let refused = (json!("refused"), json!(["carol"]));
    assert_eq!(state(&mut bench, ALICE, "dm:carol"), refused, "and the conversation can be read");
}

#[test]
fn a_line_that_nobody_took_in_time_expires_once() {
    let mut bench = bench();
    bench.relay.holds_back = true;
    say(&mut bench, ALICE, "dm:bob", "hello").unwrap();
    let envelope = said(&bench, ALICE).into_iter().find(|(to, _, _)| to == "desk").unwrap().1;
    bench.now.wall = bench.now.wall.plus(13 * TTL_MS + CLOCK_SKEW_MS + 1);
    bench.advance(180_000);
    assert_eq!(state(&mut bench, ALICE, "dm:bob"), (json!("refused"), json!(["bob"])));
    bench.deliver_forged(BOB, ALICE, receipt(envelope["id"].as_str().unwrap(), "delivered"));
    assert_eq!(state(&mut bench, ALICE, "dm:bob").0, "refused");
}

#[test]
fn state_change_event_gets_a_new_seq_and_the_message_keeps_its_own() {
    let mut bench = bench();
    bench.call(ALICE, CONN, "conv.subscribe", json!({})).unwrap();
    bench.relay.holds_back = true;
    let sent = say(&mut bench, ALICE, "dm:bob", "hello").unwrap();
    assert_eq!(sent["seq"], 1);
    answers(&mut bench, BOB, "delivered", None);
    let events: Vec<Value> = bench.daemons[ALICE].events_of("conv").into_iter().cloned().collect();
    let told = |seq: u64, change: &str| {
        json!({"type": "conv", "conversation": "dm:bob", "id": sent["id"], "person": "alice", "seq": seq,
            "change": change})
    };
    assert_eq!(events, [told(1, "line"), told(2, "state")]);
    assert_eq!(lines(&mut bench, ALICE, "dm:bob")[0]["seq"], 1);
    assert_eq!(say(&mut bench, ALICE, "dm:bob", "next").unwrap()["seq"], 3);
}

#[test]
fn undelivered_channel_change_adds_a_local_notice_that_is_never_sent() {
    let mut bench = bench();
    bench.relay.holds_back = true;
    found(&mut bench, ALICE, "ops", &["bob", "carol"]);
    let before = said(&bench, ALICE).len();
    answers(&mut bench, BOB, "rejected", Some("internal"));
    assert_eq!(texts(&mut bench, ALICE, "channel:ops"), ["alice created #ops"]);
    answers(&mut bench, BOB_PHONE, "rejected", Some("internal"));
    answers(&mut bench, CAROL, "delivered", None);
    let lines = lines(&mut bench, ALICE, "channel:ops");
    assert_eq!(lines[1]["text"], "#ops reached no device of bob: internal");
    assert_eq!((&lines[1]["notice"], lines.len()), (&json!(true), 2));
    assert!(lines[1].get("state").is_none());
    assert_eq!(said(&bench, ALICE).len(), before);
    assert_eq!(super::room(&mut bench, ALICE, "channel:ops")["unread"], 0);
}

#[test]
fn re_adding_a_former_member_too_soon_reports_the_waiting_period() {
    let mut bench = bench();
    bench.relay.holds_back = true;
    found(&mut bench, ALICE, "ops", &["bob", "carol"]);
    answers(&mut bench, BOB, "rejected", Some("forbidden"));
    answers(&mut bench, BOB_PHONE, "rejected", Some("forbidden"));
    assert_eq!(
        texts(&mut bench, ALICE, "channel:ops")[1],
        "#ops reached no device of bob: forbidden (before version 0.5.0, a former member can be added again only after eight days)"
    );
}

#[test]
fn failed_upload_marks_only_its_own_message() {
    let mut bench = super::DaemonEngineFixture::two_with_admin_clients();
    let ids = ["1", "2"].map(|digit| digit.repeat(32));
    for id in &ids {
        let file = json!({"id": id, "key": id.repeat(2), "sha256": id.repeat(2), "size": 1, "name": "a.txt"});
        bench
            .call(
                0,
                super::CONN,
                "person.send",
                json!({"conversation": "dm:bob", "text": "x", "files": [file]}),
            )
            .unwrap();
    }
    let id = messaging_core::file::FileId::parse(&ids[0]).unwrap();
    bench.input(0, crate::DaemonInput::UploadFailed { id, why: "the relay is full".to_owned() });

    let page = bench
        .call(0, super::CONN, "conv.read", json!({"conversation": "dm:bob", "copies": true}))
        .unwrap();
    assert_eq!([0, 1].map(|at| page["lines"][at]["uploadFailed"] == true), [true, false]);
}

#[test]
fn only_a_file_that_is_not_kept_expires() {
    let mut bench = DaemonEngineFixture::two_with_admin_clients();
    let files = ["1", "2"].map(|digit| {
        let key = digit.repeat(64);
        json!({"id": key[..32], "key": key, "sha256": key, "size": 1, "name": "a.txt"})
    });
    let message = json!({"conversation": "dm:bob", "text": "x", "files": files});
    bench.call(0, CONN, "person.send", message).unwrap();
    bench.input(1, crate::DaemonInput::FileKept(messaging_core::file::Hex([0x11; 16]), 1));

    for expired in [false, true] {
        let line = &lines(&mut bench, 1, "dm:alice")[0];
        let at = line["at"].as_u64().unwrap() + TTL_MS;
        assert_eq!(line["expiringFiles"], json!([{"index": 1, "at": at, "expired": expired}]));
        let found = bench.call(1, CONN, "search", json!({"query": "a.txt"})).unwrap();
        assert_eq!(found["hits"][0]["expiringFiles"], line["expiringFiles"]);
        bench.doze(TTL_MS + 1_000);
    }
}
