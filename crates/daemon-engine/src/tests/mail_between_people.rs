//! Tests the limits of renewing mail and of closing copies. `simulate --exchanges` covers the ordinary course.
//! Spec: §3 "Resolution", §8.4 "Mail between people"

use messaging_core::envelope::SealedType;
use messaging_ipc::shapes::REPLY_EXTENSION;
use serde_json::{Value, json};

use super::approvals::PERSON;
use super::approvers::connect_person;
use super::fixture::{DaemonEngineFixture, TestSessionHandle};
use super::forge::personal;

const ALICE: usize = 0;
const BOB: usize = 1;
const DAY: u64 = 86_400_000;

/// Returns a team of three, and each person's mailbox.
fn team() -> (DaemonEngineFixture, [TestSessionHandle; 3]) {
    let mut fixture =
        DaemonEngineFixture::connected(&[("alice", "pc"), ("bob", "pc"), ("carol", "pc")]);
    let mailboxes = [0, 1, 2].map(|at| {
        connect_person(&mut fixture, at);
        fixture.session(at, "cli", json!({"agent": "cli"}))
    });
    fixture.advance(3_000);
    (fixture, mailboxes)
}

fn ask(fixture: &mut DaemonEngineFixture, from: &TestSessionHandle, to: &str) -> String {
    let metadata = json!({REPLY_EXTENSION: {"required": false}});
    let params = json!({"to": to, "parts": [{"text": "Why?"}], "metadata": metadata});
    let sent = fixture.ask(from, "msg.send", params).unwrap();
    fixture.advance(1_000);
    sent["results"][0]["envelopeId"].as_str().unwrap().to_owned()
}

/// Also expires the first week's envelopes, which the fixture's relay does not do by itself.
fn pass_ten_days(fixture: &mut DaemonEngineFixture) {
    fixture.doze(7 * DAY);
    fixture.relay.lose_queue();
    fixture.doze(3 * DAY);
}

fn exchanges(fixture: &mut DaemonEngineFixture, at: usize) -> Vec<Value> {
    let attention = fixture.call(at, PERSON, "agents.attention", json!({})).unwrap();
    attention["exchanges"].as_array().unwrap().clone()
}

/// Returns the recipients of the items in all of a device's inboxes that have this text.
fn holders(fixture: &DaemonEngineFixture, at: usize, text: &str) -> [i64; 2] {
    ["=", "<>"].map(|is| {
        let sql = format!(
            "SELECT count(*) FROM inbox WHERE preview = '{text}' AND session_name {is} 'cli'"
        );
        fixture.count(at, &sql)
    })
}

#[test]
fn every_open_question_is_listed_on_both_sides_and_can_be_answered() {
    let (mut fixture, [alice, _, carol]) = team();
    let ids: Vec<String> = (0..25).map(|_| ask(&mut fixture, &alice, "bob/cli")).collect();
    let carols = ask(&mut fixture, &carol, "bob/cli");

    assert_eq!(exchanges(&mut fixture, ALICE).len(), 25);
    let listed = exchanges(&mut fixture, BOB);
    assert_eq!((listed.len(), &listed[20]["id"]), (26, &json!(carols)));

    let answer = json!({"id": ids[24], "text": "Because."});
    fixture.call(BOB, PERSON, "request.reply", answer).unwrap();
    assert_eq!(exchanges(&mut fixture, BOB).len(), 25);
}

#[test]
fn an_answer_that_is_repeated_with_its_key_succeeds_and_arrives_once() {
    let (mut fixture, [alice, ..]) = team();
    let id = ask(&mut fixture, &alice, "bob/cli");
    let answer = |text, key| json!({"id": id, "text": text, "idempotencyKey": key});
    for _ in 0..2 {
        fixture.call(BOB, PERSON, "request.reply", answer("Speed.", "a")).unwrap();
        let store = fixture.kill(BOB);
        fixture.start(BOB, store);
        connect_person(&mut fixture, BOB);
    }
    for other in [answer("Speed.", "b"), answer("Size.", "a")] {
        assert!(fixture.call(BOB, PERSON, "request.reply", other).is_err());
    }

    fixture.advance(120_000);
    assert_eq!(holders(&fixture, ALICE, "Speed."), [1, 0]);
    assert_eq!(exchanges(&mut fixture, ALICE)[0]["answeredByPerson"], true);
}

#[test]
fn a_question_is_renewed_unless_its_asker_has_changed_something() {
    for (event, arrivals) in
        [("none", 1), ("block", 0), ("withdraw", 0), ("delete", 0), ("restore", 0)]
    {
        let (mut fixture, [alice, ..]) = team();
        let store = fixture.kill(BOB);
        let id = ask(&mut fixture, &alice, "bob/cli");
        match event {
            "block" => {
                let grant = json!({"subject": {"person": "bob"}, "chat": "blocked"});
                fixture.call(ALICE, PERSON, "grant.set", grant).unwrap();
            }
            "withdraw" | "delete" => {
                fixture
                    .call(ALICE, PERSON, &format!("message.{event}"), json!({"id": id}))
                    .unwrap();
            }
            "restore" => fixture.restore(ALICE),
            _ => {}
        }

        pass_ten_days(&mut fixture);
        fixture.start(BOB, store);
        fixture.advance(120_000);
        assert_eq!(holders(&fixture, BOB, "Why?"), [arrivals, 0], "{event}");
        assert_eq!(fixture.count(ALICE, "SELECT count(*) FROM renewals"), 0, "{event}");
    }
}

#[test]
fn mail_for_an_agent_and_mail_from_an_agent_are_never_renewed() {
    let (mut fixture, [alice, ..]) = team();
    let [api, _] = fixture.sessions([(ALICE, "api"), (BOB, "web")]);
    fixture.advance(3_000);
    let store = fixture.kill(BOB);
    ask(&mut fixture, &alice, "bob/web");
    ask(&mut fixture, &api, "bob/cli");

    pass_ten_days(&mut fixture);
    fixture.start(BOB, store);
    fixture.advance(120_000);
    assert_eq!(holders(&fixture, BOB, "Why?"), [0, 0]);
}

#[test]
fn a_persons_answer_goes_to_the_person_if_it_is_late_or_its_agent_is_gone() {
    for (is_late, is_gone, expected) in
        [(false, false, [0, 1]), (false, true, [1, 0]), (true, false, [1, 0])]
    {
        let (mut fixture, _) = team();
        let api = fixture.announced_session(ALICE, "api");
        let id = ask(&mut fixture, &api, "bob/cli");
        if is_gone {
            fixture.ask(&api, "session.unregister", json!({})).unwrap();
            fixture.doze(2 * DAY);
        }

        let store = fixture.kill(ALICE);
        fixture.call(BOB, PERSON, "request.reply", json!({"id": id, "text": "Speed."})).unwrap();
        if is_late {
            pass_ten_days(&mut fixture);
        }
        fixture.start(ALICE, store);
        connect_person(&mut fixture, ALICE);
        fixture.advance(120_000);

        assert_eq!(
            holders(&fixture, ALICE, "Speed."),
            expected,
            "late: {is_late}, gone: {is_gone}"
        );
        let is_listed =
            exchanges(&mut fixture, ALICE).iter().any(|open| open["state"] == "answered");
        assert!(is_listed || expected == [0, 1], "late: {is_late}, gone: {is_gone}");
    }
}

#[test]
fn an_outcome_for_a_closed_window_is_listed_until_the_person_dismisses_it() {
    for (method, mut params, state) in [
        ("request.reply", json!({"text": "Speed."}), "answered"),
        ("request.answer", json!({"answer": "decline"}), "undelivered"),
    ] {
        let (mut fixture, _) = team();
        let window = fixture.session(ALICE, "api", json!({"folder": "/api"}));
        let grant = json!({"subject": {"person": "alice"}, "ask": "request", "trust": false});
        fixture.call(BOB, PERSON, "grant.set", grant).unwrap();
        fixture.advance(3_000);
        params["id"] = ask(&mut fixture, &window, "bob/cli").into();
        fixture.leave(&window);
        fixture.advance(120_000);
        fixture.call(BOB, PERSON, method, params).unwrap();
        fixture.advance(1_000);

        // A view loads the conversation of any selected row.
        let conversation = json!({"agent": "api", "conversation": "agent:bob/cli"});
        fixture.call(ALICE, PERSON, "agents.read", conversation).unwrap();
        let listed = exchanges(&mut fixture, ALICE).remove(0);
        assert_eq!(listed["state"], state);

        let unread = "SELECT count(*) FROM inbox WHERE stage = 'delivered'";
        let for_agent = fixture.count(ALICE, unread);
        let id = listed.get("answer").unwrap_or(&listed["id"]);
        fixture.call(ALICE, PERSON, "exchange.dismiss", json!({"ids": [id]})).unwrap();
        assert!(exchanges(&mut fixture, ALICE).iter().all(|open| open["state"] == "with_asker"));
        assert_eq!(fixture.count(ALICE, unread), for_agent);
    }
}

#[test]
fn only_its_sender_closes_a_question_and_only_one_for_the_person() {
    for (sender, to, remaining) in [(ALICE, "bob/cli", 0), (2, "bob/cli", 1), (ALICE, "bob/web", 1)]
    {
        let (mut fixture, [alice, ..]) = team();
        fixture.announced_session(BOB, "web");
        let id = ask(&mut fixture, &alice, to);

        let mut signal = super::chats::line(1, "close");
        signal["conv"] = json!({"kind": "close", "message": id});
        fixture.deliver_forged(sender, BOB, personal(SealedType::Message, signal));
        assert_eq!(exchanges(&mut fixture, BOB).len(), remaining, "{sender} for {to}");
        assert_eq!(holders(&fixture, BOB, "Why?").iter().sum::<i64>(), 1, "nothing is erased");
    }
}

#[test]
fn no_session_can_mark_its_own_message_as_its_persons_answer() {
    let (mut fixture, [alice, ..]) = team();
    let api = fixture.announced_session(ALICE, "api");
    for session in [&alice, &api] {
        let metadata = json!({REPLY_EXTENSION: {"byPerson": true}});
        let params = json!({"to": "bob/cli", "parts": [{"text": "Yes."}], "metadata": metadata});
        assert_eq!(fixture.ask(session, "msg.send", params).unwrap_err(), "invalid_request");
    }
}

#[test]
fn a_handoff_is_renewed_for_any_mailbox_and_is_listed_once_until_a_reply_answers_it() {
    for (name, to) in
        [("cli", "bob/cli"), ("cli", "alice/cli@server"), ("shop", "alice/cli@server")]
    {
        let mut fixture =
            DaemonEngineFixture::connected(&[("alice", "pc"), ("bob", "pc"), ("alice", "server")]);
        let at = if to == "bob/cli" { 1 } else { 2 };
        fixture.session(at, "cli", json!({"agent": "cli"}));
        let sender = fixture.session(0, name, json!({"agent": name}));
        fixture.advance(3_000);
        let store = fixture.kill(at);

        let metadata = json!({REPLY_EXTENSION: {"required": false, "handoff": true}});
        let mut params = json!({"to": to, "parts": [{"text": "Go on."}], "metadata": metadata});
        fixture.ask(&sender, "msg.send", params.clone()).unwrap();
        params["to"] = json!("alice/shop");
        assert_eq!(fixture.ask(&sender, "msg.send", params).unwrap_err(), "invalid_request");
        fixture.advance(1_000);
        pass_ten_days(&mut fixture);
        fixture.start(at, store);
        fixture.advance(120_000);
        connect_person(&mut fixture, at);
        let mailbox = fixture.session(at, "cli", json!({"agent": "cli"}));

        let other = json!({"to": format!("alice/{name}@pc"), "parts": [{"text": "Lunch?"}]});
        fixture.ask(&mailbox, "msg.send", other).unwrap();
        pass_ten_days(&mut fixture);
        let listed = exchanges(&mut fixture, at);
        assert_eq!(listed.iter().filter(|open| open["handoff"] == true).count(), 1, "{name} {to}");
    }
}
