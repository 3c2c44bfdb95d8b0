//! The persons of a key directory: how they are shown, and how they are typed.

use messaging_client::testing::{FakeDaemon, Step};
use messaging_core::code::Code;
use messaging_ipc::error::Refusal;
use serde_json::{Value, json};

use crate::accounts::in_directory;
use crate::asking::{MACHINE, ULID};
use crate::run::{OutputExt as _, clean, last, messaging, ran, with};

const BOB: &str = "p_bbbbbbbbbbbbbbbbbbbbbbbbbb";
const CAROL: &str = "p_cccccccccccccccccccccccccc";
const EVE: &str = "p_eeeeeeeeeeeeeeeeeeeeeeeeee";

fn persons() -> [Value; 3] {
    let person = |id: &str, name: &str, handle: &str, email: &str, relation: &str| json!({"person": id, "name": name, "handle": handle, "email": email, "relation": relation});
    [
        person(BOB, "Bob Builder", "bob", "bob@home.example", "org"),
        person(CAROL, "Carol", "carol", "carol@home.example", "org"),
        person(EVE, "Bob Builder", "bob", "bob@evil.example", "stranger"),
    ]
}

/// Starts a mock daemon that knows two colleagues, and a stranger who uses the name of one of them.
fn daemon() -> FakeDaemon {
    FakeDaemon::start(|method, params| match method {
        "daemon.status" => Step::Result(in_directory("bound").0),
        "people.search" => {
            let query = params["query"].as_str().unwrap();
            let fits = |one: &Value| {
                one["email"] == query
                    || one["handle"].as_str().is_some_and(|handle| handle.starts_with(query))
            };
            let found: Vec<Value> = persons().into_iter().filter(fits).collect();
            Step::Result(json!({"persons": found, "more": false}))
        }
        "people.get" => match persons().into_iter().find(|one| one["person"] == params["person"]) {
            Some(person) => Step::Result(json!({"person": person, "devices": []})),
            None => Step::Refuse(Refusal::code(Code::NotFound)),
        },
        "person.send" => Step::Result(
            json!({"id": ULID, "conversation": params["conversation"], "seq": 1, "at": 1}),
        ),
        "session.register" => Step::Result(
            json!({"key": params["key"], "name": "cli", "takenOver": false, "unread": 0}),
        ),
        "msg.send" => {
            Step::Result(json!({"results": [{"to": format!("{BOB}/api@laptop"), "envelopeId": ULID,
            "messageId": "m", "contextId": "c", "stage": "accepted"}]}))
        }
        "inbox.list" => {
            let item = |person: &str| {
                let address = format!("{person}/api@laptop");
                json!({"id": ULID, "to": "cli", "kind": "message", "from": {"person": person, "device": MACHINE,
                    "label": "laptop", "agent": "api", "address": address}, "messageId": "m", "contextId": "c",
                    "preview": format!("about {CAROL}"), "attachments": 0, "stage": "delivered", "wake": true,
                    "sentAt": 1, "at": 1, "exp": 2})
            };
            Step::Result(json!({"unread": 2, "more": false, "items": [item(BOB), item(EVE)]}))
        }
        "contacts.list" => Step::Result(json!({"entries": [], "conversations": [], "reach": [
            {"person": BOB, "can": {"chat": true, "agentMail": true, "ask": "request"}, "source": "default"}]})),
        "channel.create" => {
            Step::Result(json!({"channel": {"conversation": "channel:ops", "kind": "channel",
            "readUpTo": 0, "unread": 0}}))
        }
        _ => Step::Refuse(Refusal::code(Code::InvalidState)),
    })
}

#[test]
fn a_colleague_is_typed_by_handle_and_anybody_by_email_or_id() {
    for (typed, person) in
        [("bob", BOB), ("carol@home.example", CAROL), ("bob@evil.example", EVE), (EVE, EVE)]
    {
        let daemon = daemon();
        let ran = with(&daemon, &["dm", typed, "Lunch?"]);
        assert_eq!(ran.status, 0, "{typed}: {ran:?}");
        let conversation = format!("dm:{person}");
        assert_eq!(last(&daemon, "person.send").unwrap()["conversation"], json!(conversation));
    }
    let daemon = daemon();
    let ran = with(&daemon, &["send", "bob@home.example/api", "hi"]);
    assert_eq!(
        (ran.status, ran.stdout.as_str()),
        (0, "accepted to bob/api@laptop (may need the recipient's approval)\n"),
        "{ran:?}"
    );
    assert_eq!(last(&daemon, "msg.send").unwrap()["to"], json!(format!("{BOB}/api")));
    let ran = with(&daemon, &["channel", "create", "ops", "bob", "carol@home.example"]);
    assert_eq!(ran.status, 0, "{ran:?}");
    assert_eq!(last(&daemon, "channel.create").unwrap()["persons"], json!([BOB, CAROL]));
}

#[test]
fn a_name_that_nobody_has_is_not_sent_to() {
    let daemon = daemon();
    for name in ["bo", "dave", "dave@home.example"] {
        let ran = with(&daemon, &["dm", name, "hi"]);
        assert_eq!(ran.status, 6, "{ran:?}");
        assert!(ran.stderr.contains("`messaging people search`"), "{}", ran.stderr);
    }
    assert_eq!(last(&daemon, "person.send"), None);
}

#[test]
fn stranger_using_a_colleagues_name_is_shown_by_email() {
    let daemon = daemon();
    let ran = with(&daemon, &["inbox"]);
    let from: Vec<&str> = ran.stdout.lines().filter_map(|line| line.split('\t').nth(1)).collect();
    assert_eq!(from, ["bob/api@laptop", "bob@evil.example/api@laptop"]);
    // Text written by others is not changed.
    assert!(ran.stdout.contains(&format!("about {CAROL}")), "{}", ran.stdout);
    // JSON output has the IDs.
    assert_eq!(
        with(&daemon, &["inbox", "--json"]).json()["items"][0]["from"]["person"],
        json!(BOB)
    );
    let ran = with(&daemon, &["people", "search", "bob"]);
    assert!(ran.stdout.starts_with("bob\tBob Builder\t"), "{}", ran.stdout);
}

#[test]
fn persons_of_a_directory_are_completed_as_they_are_typed() {
    let daemon = daemon();
    let mut command = clean(&messaging());
    command.env("MESSAGING_COMPLETE", "fish").env("MESSAGING_HOME", daemon.home());
    let ran = ran(command.args(["--", "messaging", "people", "show", "b"]));
    assert_eq!(ran.stdout, "bob\n");
}
