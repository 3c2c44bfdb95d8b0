//! Tests that the person's reply to an agent's chat message reaches that agent, or that they are told.
//! Spec: §6.8, §11

use serde_json::{Value, json};

use super::approvals::PERSON;
use super::approvers::connect_person;
use super::fixture::{CONN, DaemonEngineFixture, TestSessionHandle};

const QUESTION: &str = "Shall I drop the table?";

/// Returns two devices of Alice and one of Bob, and her idle agent on the first, which has the channel `ops`.
fn team() -> (DaemonEngineFixture, TestSessionHandle) {
    let mut fixture =
        DaemonEngineFixture::connected(&[("alice", "pc"), ("alice", "mac"), ("bob", "pc")]);
    for at in 0..3 {
        fixture.admin(at);
        connect_person(&mut fixture, at);
    }
    fixture.call(0, PERSON, "channel.create", json!({"name": "ops", "persons": ["bob"]})).unwrap();
    let shop = fixture.session(0, "shop", json!({"state": "idle", "channels": ["ops"]}));
    fixture.advance(5_000);
    (fixture, shop)
}

fn write(fixture: &mut DaemonEngineFixture, agent: &TestSessionHandle, to: &str) -> Value {
    let sent = fixture.ask(agent, "msg.send", json!({"to": to, "parts": [{"text": QUESTION}]}));
    fixture.advance(1_000);
    sent.unwrap()["results"][0]["envelopeId"].take()
}

fn reply(fixture: &mut DaemonEngineFixture, at: usize, thread: &Value) -> Result<Value, String> {
    let params =
        json!({"conversation": "dm:alice", "text": "No.", "thread": thread, "clientId": thread});
    let sent = fixture.call(at, PERSON, "person.send", params);
    fixture.advance(1_000);
    sent
}

#[test]
fn reply_from_any_device_reaches_and_wakes_the_agent_once() {
    for at in [0, 1] {
        let (mut fixture, shop) = team();
        let question = write(&mut fixture, &shop, "alice");
        let waiter = fixture.begin(0, CONN, "news.wait", json!({"key": shop.key}));
        let note = json!({"conversation": "dm:alice", "text": "Buy milk."});
        let note = fixture.call(at, PERSON, "person.send", note).unwrap();
        assert_eq!((&note["notAnswered"], &note["passedTo"]), (&question, &Value::Null));
        reply(&mut fixture, at, &note["id"]).unwrap();
        assert!(fixture.answer(0, &waiter).is_none(), "a note to oneself is for no agent");

        let first = reply(&mut fixture, at, &question).unwrap();
        assert_eq!(reply(&mut fixture, at, &question), Ok(first.clone()), "a repeated call");
        assert_eq!(first["passedTo"], "shop");
        assert!(fixture.answer(0, &waiter).is_some_and(|woken| woken.is_ok()));
        let texts = fixture.texts(&shop);
        assert!(texts.len() == 1 && texts[0].contains(QUESTION) && texts[0].ends_with("No."));
        assert_eq!(fixture.count(0, "SELECT count(*) FROM inbox WHERE typed"), i64::from(at == 0));

        reply(&mut fixture, at, &first["id"]).unwrap();
        assert_eq!(fixture.texts(&shop).len(), 2, "the thread goes on");
    }
}

#[test]
fn reply_to_an_agent_that_has_ended_is_refused_although_another_has_its_name() {
    let (mut fixture, shop) = team();
    let question = write(&mut fixture, &shop, "alice");
    fixture.ask(&shop, "session.unregister", json!({})).unwrap();
    fixture.doze(31 * 86_400_000);
    connect_person(&mut fixture, 0);

    assert_eq!(reply(&mut fixture, 0, &question).unwrap_err(), "unknown_session");
    let namesake = fixture.session(0, "shop", json!({"folder": "/another/shop"}));
    assert_eq!(reply(&mut fixture, 0, &question).unwrap_err(), "unknown_session");
    assert!(fixture.texts(&namesake).is_empty());
    assert_eq!(fixture.count(0, "SELECT count(*) FROM lines WHERE text = 'No.'"), 0);
}

#[test]
fn channel_message_names_the_agents_that_it_does_not_wake() {
    let (mut fixture, _) = team();
    for (at, text, expected) in [
        (0, "@shop deploy it", json!(["me/shop"])),
        (0, "@alice/shop deploy it", json!(["me/shop"])),
        (2, "Ask @Shop.", json!(["alice/shop"])),
        (2, "@alice/shop deploy it", json!(["alice/shop"])),
        (2, "@alice look at the shop, and at `@shop`", Value::Null),
    ] {
        let params = json!({"conversation": "channel:ops", "text": text});
        let sent = fixture.call(at, PERSON, "person.send", params).unwrap();
        assert_eq!(sent["notWoken"], expected, "{text}");
    }
}
