//! Tests that a colleague's message closes on the person's other devices once they have dealt with it, and who may close one.
//! Spec: §3 "Resolution"

use messaging_core::envelope::SealedType;
use messaging_ipc::shapes::REPLY_EXTENSION;
use serde_json::{Value, json};

use super::approvals::PERSON;
use super::approvers::connect_person;
use super::fixture::{DaemonEngineFixture, TestSessionHandle};
use super::forge::personal;

const ALICE: usize = 0;
const DESK: usize = 1;
const LAPTOP: usize = 2;
const CAROL: usize = 3;
const DEVICES: [(&str, &str); 4] =
    [("alice", "pc"), ("bob", "desk"), ("bob", "laptop"), ("carol", "pc")];

/// Opens each mailbox, and sends Bob notes that need his approval. Returns Alice's mailbox and his desk's.
fn send_notes(fixture: &mut DaemonEngineFixture, count: usize) -> [TestSessionHandle; 2] {
    let [alice, desk, _] = [ALICE, DESK, LAPTOP].map(|at| {
        connect_person(fixture, at);
        fixture.session(at, "cli", json!({"agent": "cli"}))
    });
    for at in [DESK, LAPTOP] {
        let grant = json!({"subject": {"person": "alice"}, "ask": "request", "trust": false});
        fixture.call(at, PERSON, "grant.set", grant).unwrap();
    }
    fixture.advance(3_000);
    for _ in 0..count {
        fixture.send(&alice, "bob/cli", "For your information.");
        fixture.advance(2_000);
    }
    [alice, desk]
}

fn exchanges(fixture: &mut DaemonEngineFixture, at: usize) -> Vec<Value> {
    let attention = fixture.call(at, PERSON, "agents.attention", json!({})).unwrap();
    attention["exchanges"].as_array().unwrap().clone()
}

fn read_all(fixture: &mut DaemonEngineFixture, desk: &TestSessionHandle) {
    for note in exchanges(fixture, DESK) {
        let allow = json!({"id": note["id"], "answer": "once"});
        fixture.call(DESK, PERSON, "request.answer", allow).unwrap();
        fixture.ask(desk, "item.read", json!({"id": note["id"]})).unwrap();
    }
    fixture.advance(5_000);
}

#[test]
fn notes_that_were_read_on_one_device_leave_room_for_a_question_on_another() {
    let mut fixture = DaemonEngineFixture::connected(&DEVICES);
    let [alice, desk] = send_notes(&mut fixture, 20);
    assert_eq!(exchanges(&mut fixture, LAPTOP).len(), 20);
    read_all(&mut fixture, &desk);

    let metadata = json!({REPLY_EXTENSION: {"required": false}});
    let question = json!({"to": "bob/cli", "parts": [{"text": "Why?"}], "metadata": metadata});
    fixture.ask(&alice, "msg.send", question).unwrap();
    fixture.advance(1_000);
    assert_eq!([ALICE, DESK, LAPTOP].map(|at| exchanges(&mut fixture, at).len()), [1, 1, 1]);
    assert_eq!(fixture.count(LAPTOP, "SELECT count(*) FROM inbox"), 20, "nothing is erased");
}

#[test]
fn note_closes_while_its_sender_is_away() {
    let mut fixture = DaemonEngineFixture::connected(&DEVICES);
    let [_, desk] = send_notes(&mut fixture, 1);
    fixture.kill(ALICE);
    read_all(&mut fixture, &desk);
    assert_eq!(exchanges(&mut fixture, LAPTOP).len(), 0);
}

#[test]
fn question_closes_while_its_asker_is_away_but_not_by_being_read() {
    for is_allowed in [false, true] {
        for (method, mut params, remaining) in [
            ("request.get", json!({}), 1),
            ("request.reply", json!({"text": "Speed."}), 0),
            ("request.answer", json!({"answer": "decline"}), 0),
        ] {
            let mut fixture = DaemonEngineFixture::connected(&DEVICES);
            let [alice, desk] = send_notes(&mut fixture, 0);
            let metadata = json!({REPLY_EXTENSION: {"required": false}});
            let question =
                json!({"to": "bob/cli", "parts": [{"text": "Why?"}], "metadata": metadata});
            fixture.ask(&alice, "msg.send", question).unwrap();
            fixture.advance(1_000);
            fixture.kill(ALICE);
            if is_allowed {
                read_all(&mut fixture, &desk);
            }

            params["id"] = exchanges(&mut fixture, DESK)[0]["id"].take();
            fixture.call(DESK, PERSON, method, params).unwrap();
            fixture.advance(1_000);
            assert_eq!(exchanges(&mut fixture, LAPTOP).len(), remaining, "{method}, {is_allowed}");
        }
    }
}

#[test]
fn only_a_confirmed_device_of_the_person_closes_a_colleagues_note() {
    for (sender, is_confirmed, remaining) in
        [(LAPTOP, true, 0), (LAPTOP, false, 1), (CAROL, true, 1)]
    {
        let mut fixture = if is_confirmed {
            DaemonEngineFixture::connected(&DEVICES)
        } else {
            DaemonEngineFixture::with_unconfirmed(&DEVICES, LAPTOP)
        };
        let [alice, _] = send_notes(&mut fixture, 0);
        let note = json!({"to": "bob/cli", "parts": [{"text": "For your information."}]});
        let id = fixture.ask(&alice, "msg.send", note).unwrap()["results"][0]["messageId"].take();
        fixture.advance(1_000);

        let mut signal = super::chats::line(1, "close");
        signal["conv"] = json!({"kind": "close", "message": id, "from": "alice"});
        fixture.deliver_forged(sender, DESK, personal(SealedType::Message, signal));
        assert_eq!(exchanges(&mut fixture, DESK).len(), remaining, "{sender}, {is_confirmed}");
    }
}
