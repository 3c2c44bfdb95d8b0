//! Sending, listing and reading through the terminal's mailbox.

use std::sync::atomic::{AtomicBool, Ordering};

use messaging_client::testing::{FakeDaemon, Step};
use messaging_core::b64;
use messaging_core::code::Code;
use messaging_ipc::error::Refusal;
use messaging_ipc::event::Event;
use serde_json::{Value, json};

use crate::asking::{MACHINE, ULID, status};
use crate::run::{OutputExt as _, fed, params, with};

fn sent(stage: &str) -> Value {
    json!({"results": [{"to": "bob/api@laptop", "envelopeId": ULID, "messageId": ULID, "contextId": ULID, "stage": stage,
        "expect": "next_turn"}]})
}

fn item() -> Value {
    json!({"id": ULID, "from": {"person": "bob", "device": MACHINE, "label": "laptop", "agent": "api",
        "address": "bob/api@laptop"}, "to": "cli", "kind": "message", "messageId": "m", "contextId": "c",
        "preview": "two\nlines\u{1b}]0;title\u{7}", "attachments": 1, "stage": "delivered", "wake": true,
        "sentAt": 1_767_225_600_000_u64, "at": 1_767_225_601_000_u64, "exp": 1_767_830_400_000_u64})
}

/// Bytes that shells, terminals and editors like to change.
const NASTY: &str = "`id` $HOME \"q\" 'a' \\n\r\nline\n\ttab \u{0}nul \u{1b}[31mred é世界\n\n";

fn message() -> Value {
    json!({"messageId": "m", "role": "ROLE_USER", "parts": [
        {"text": NASTY}, {"raw": b64::encode_standard(&[0, 1, 255]), "filename": "x.bin", "mediaType": "a/b"}
    ], "later": {"kept": true}})
}

/// The ID of a sent message that only the end of its ID finds.
const OLD: &str = "01ARZ3NDEKTSV4RRFFQ69G5FAW";

fn daemon() -> FakeDaemon {
    FakeDaemon::start(answer)
}

fn answer(method: &str, params: &Value) -> Step {
    match method {
        "daemon.status" => Step::Result(status(true)),
        "session.register" => Step::Result(
            json!({"key": params["key"], "name": "cli", "takenOver": false, "unread": 0}),
        ),
        "session.unregister" | "events.subscribe" => Step::Result(json!({"ok": true})),
        "msg.send" => Step::Result(sent("accepted")),
        "inbox.list" => Step::Result(json!({"items": [item()], "unread": 1, "more": true})),
        "sent.list" => {
            // Each page has one message, a millisecond older than the one before.
            let at = params["before"]["at"].as_u64().unwrap_or(120) - 1;
            let id = if params["idSuffix"] == "5FAW" { OLD } else { ULID };
            Step::Result(
                json!({"more": true, "items": [{"id": id, "to": "bob/api@laptop", "messageId": "m",
                "contextId": "c", "stage": "read", "stageAt": at, "at": at, "exp": at}]}),
            )
        }
        "inbox.get" => Step::Result(json!({"item": item(), "message": message()})),
        "item.read" => {
            Step::Result(json!({"kind": "received", "item": item(), "message": message()}))
        }
        _ => Step::Refuse(Refusal::code(Code::NotFound)),
    }
}

#[test]
fn a_send_goes_from_the_terminals_own_mailbox() {
    let daemon = daemon();
    let ran = with(
        &daemon,
        &[
            "send",
            "bob/api",
            "hello",
            "--reply",
            ULID,
            "--no-wake",
            "--key",
            "k1",
            "--context",
            "c1",
        ],
    );
    assert_eq!(
        (ran.status, ran.stdout.as_str(), ran.stderr.as_str()),
        (0, "accepted to bob/api@laptop (will see it at its next turn)\n", "")
    );

    let register = params(&daemon, "session.register");
    assert_eq!(
        (&register["agent"], &register["name"], &register["tier"]),
        (&json!("cli"), &json!("cli"), &json!("pull"))
    );

    let send = params(&daemon, "msg.send");
    assert_eq!(send["key"], register["key"]);
    assert_eq!(
        (
            &send["to"],
            &send["parts"],
            &send["replyTo"],
            &send["wake"],
            &send["idempotencyKey"],
            &send["contextId"]
        ),
        (
            &json!("bob/api"),
            &json!([{"text": "hello"}]),
            &json!(ULID),
            &json!(false),
            &json!("k1"),
            &json!("c1")
        )
    );

    // The next command uses the same key.
    with(&daemon, &["send", "bob/api", "again"]);
    assert_eq!(params(&daemon, "session.register")["key"], register["key"]);

    let ran = with(&daemon, &["send", "bob/api", "x", "--json"]);
    assert_eq!(ran.json()["envelopeId"], ULID);
}

/// A daemon without a connection to its relay, which knows Bob's agent and a channel `dev`.
fn newcomer() -> FakeDaemon {
    FakeDaemon::start(|method, params| match method {
        "daemon.status" => {
            let mut status = status(true);
            status["relay"]["state"] = json!("offline");
            Step::Result(status)
        }
        "session.register" => Step::Result(
            json!({"key": params["key"], "name": "cli", "takenOver": false, "unread": 0}),
        ),
        "events.subscribe" => Step::Result(json!({"ok": true})),
        "msg.send" if params["to"] == "bob/new" => {
            Step::Refuse(Refusal::code(Code::UnknownSession))
        }
        "msg.send" => Step::Result(sent("accepted")),
        "person.send"
            if !["dm:dev", "dm:eve", "dm:web"].iter().any(|dm| params["conversation"] == *dm) =>
        {
            Step::Result(
                json!({"id": ULID, "conversation": params["conversation"], "seq": 1, "at": 1}),
            )
        }
        "item.read" => Step::Result(
            json!({"kind": "sent", "envelopeId": ULID, "to": "bob/api@laptop", "stage": "accepted", "history": []}),
        ),
        "contacts.list" => Step::Result(json!({
            "entries": [{"address": "bob/api@laptop", "person": "bob", "device": MACHINE, "label": "laptop",
                "agent": "api", "client": "codex", "state": "idle", "tier": "pull", "since": 1, "online": true,
                "features": []},
                {"address": "alice/web@desk", "person": "alice", "device": MACHINE, "label": "desk", "agent": "web",
                "client": "mcp", "state": "idle", "tier": "pull", "since": 1, "online": true, "self": true,
                "features": []}],
            "conversations": [{"conversation": "channel:dev", "kind": "channel", "readUpTo": 0, "unread": 0}],
            "reach": [{"person": "bob", "can": {"chat": true, "agentMail": true, "ask": "request"}, "source": "default"}]
        })),
        "search" => Step::Result(json!({"hits": [], "more": false})),
        _ => Step::Refuse(Refusal::code(Code::NotFound)),
    })
}

#[test]
fn first_send_says_it_may_need_approval() {
    let daemon = newcomer();
    let first = with(&daemon, &["send", "bob/api", "hello"]).stdout;
    let seen = "accepted to bob/api@laptop (queued until the relay is reachable";
    assert_eq!(first, format!("{seen}; may need the recipient's approval)\n"));
    let answer = with(&daemon, &["send", "bob/api", "hello", "--reply", ULID]).stdout;
    assert_eq!(answer, format!("{seen})\n"));
    let ran = with(&daemon, &["ask", "bob/api", "Which port?", "--wait", "0s"]);
    assert_eq!(ran.status, 8, "{ran:?}");
    assert!(ran.stdout.contains("this device is offline"), "{ran:?}");
}

#[test]
fn a_line_that_waits_for_the_relay_says_so() {
    let daemon = newcomer();
    for (command, to) in [("send", "#dev"), ("send", "bob"), ("dm", "bob")] {
        let ran = with(&daemon, &[command, to, "hello"]);
        let told = format!("accepted to {to} (queued until the relay is reachable)\n");
        assert_eq!((ran.status, ran.stdout), (0, told));
    }
}

#[test]
fn send_to_an_unknown_agent_lists_the_running_agents() {
    let ran = with(&newcomer(), &["send", "bob/new", "hello"]);
    assert_eq!(ran.status, 6, "{ran:?}");
    let next = "cannot find the agent \"bob/new\"; known agents: bob/api@laptop\nNext: ask the person instead";
    assert!(ran.stderr.contains(next), "{ran:?}");
}

#[test]
fn unmatched_name_or_search_suggests_other_places_to_look() {
    let daemon = newcomer();
    let ran = with(&daemon, &["send", "dev", "hello"]);
    assert_eq!(ran.status, 6, "{ran:?}");
    assert!(ran.stderr.ends_with("Next: use '#dev', in quotes, for the channel.\n"), "{ran:?}");
    assert!(!with(&daemon, &["send", "eve", "hello"]).stderr.contains("'#eve'"));
    let ran = with(&daemon, &["send", "web", "hello"]);
    assert!(ran.status == 0 && ran.stdout.starts_with("accepted to "), "{ran:?}");
    let ran = with(&daemon, &["search", "port"]);
    assert!(ran.status == 0 && ran.stderr.contains("`messaging mail search`"), "{ran:?}");
}

#[test]
fn a_body_is_sent_byte_for_byte_from_every_source() {
    let daemon = daemon();
    let long: String = (0..200).map(|n| format!("{n} {NASTY}")).collect();
    for text in [NASTY, long.as_str(), "no line feed at the end"] {
        assert_eq!(fed(daemon.home(), text.as_bytes(), &["send", "bob/api", "-"]).status, 0);
        assert_eq!(params(&daemon, "msg.send")["parts"], json!([{"text": text}]));
        assert_eq!(fed(daemon.home(), text.as_bytes(), &["send", "bob/api"]).status, 0);
        assert_eq!(params(&daemon, "msg.send")["parts"], json!([{"text": text}]));
        let path = daemon.home().join("body.txt");
        std::fs::write(&path, text).unwrap();
        assert_eq!(with(&daemon, &["send", "bob/api", "-f", path.to_str().unwrap()]).status, 0);
        let raw = b64::encode_standard(text.as_bytes());
        assert_eq!(
            params(&daemon, "msg.send")["parts"],
            json!([{"raw": raw, "filename": "body.txt"}])
        );
    }
    let argument = NASTY.replace('\u{0}', "");
    assert_eq!(with(&daemon, &["send", "bob/api", &argument]).status, 0);
    assert_eq!(params(&daemon, "msg.send")["parts"], json!([{"text": argument}]));
    assert_eq!(with(&daemon, &["send", "bob/api", "--", "--not-an-option"]).status, 0);
    assert_eq!(params(&daemon, "msg.send")["parts"], json!([{"text": "--not-an-option"}]));
}

#[test]
fn send_refuses_binary_data_oversized_text_and_too_many_files() {
    let daemon = daemon();
    let ran = fed(daemon.home(), b"\xff\0\x01\0", &["send", "bob/api"]);
    assert_eq!(ran.status, 2);
    assert!(ran.stderr.contains("binary data"));
    let ran = fed(daemon.home(), &vec![b'x'; 524_289], &["send", "bob/api"]);
    assert_eq!((ran.status, ran.stderr.starts_with("too_large: ")), (1, true), "{}", ran.stderr);
    let nine: Vec<&str> = std::iter::repeat_n(["-f", "/dev/null"], 9).flatten().collect();
    let ran = with(&daemon, &[&["send", "bob/api", "x"][..], &nine].concat());
    assert_eq!(ran.status, 2);
    assert!(daemon.seen().iter().all(|(method, _)| method != "msg.send"));
}

#[test]
fn me_is_the_person_of_this_device() {
    let daemon = daemon();
    with(&daemon, &["send", "me/api", "x"]);
    assert_eq!(params(&daemon, "msg.send")["to"], "alice/api");
}

#[test]
fn chat_message_is_sent_as_the_person() {
    let daemon = FakeDaemon::start(|method, params| match method {
        "person.send" => Step::Result(
            json!({"id": ULID, "conversation": params["conversation"], "seq": 1, "at": 1}),
        ),
        _ => Step::Refuse(Refusal::code(Code::NotFound)),
    });
    for (to, room) in [("bob", "dm:bob"), ("#ops", "channel:ops"), ("channel:ops", "channel:ops")] {
        let ran = with(&daemon, &["send", to, "hello", "--reply", ULID]);
        assert_eq!((ran.status, ran.stdout), (0, format!("sent to {to}\n")));
        assert_eq!(
            params(&daemon, "person.send"),
            json!({"conversation": room, "text": "hello", "thread": ULID})
        );
    }
}

#[test]
fn a_refused_send_prints_its_result_and_ends_with_its_codes_status() {
    let daemon = FakeDaemon::start(|method, params| match method {
        "session.register" => Step::Result(
            json!({"key": params["key"], "name": "cli", "takenOver": false, "unread": 0}),
        ),
        _ => {
            let mut result = sent("rejected");
            result["results"][0]["code"] = json!("unknown_session");
            Step::Result(result)
        }
    });
    let ran = with(&daemon, &["send", "bob/api", "x"]);
    assert_eq!(
        (ran.status, ran.stdout.as_str()),
        (6, "rejected by bob/api@laptop: unknown_session\n")
    );
    assert_eq!(ran.stderr, "Next: check `messaging contact list`.\n");
    let ran = with(&daemon, &["send", "bob/api", "x", "--json"]);
    assert_eq!((ran.status, ran.json()["code"].as_str()), (6, Some("unknown_session")));
}

#[test]
fn a_wait_follows_the_message_and_ends_at_its_time() {
    let delivery = |key: &Value, id: &str, stage: &str| -> Event {
        serde_json::from_value(
            json!({"type": "delivery", "key": key, "envelopeId": id, "stage": stage, "at": 1}),
        )
        .unwrap()
    };

    let reads = AtomicBool::new(true);
    let daemon = FakeDaemon::start(move |method, params| match method {
        "session.register" => Step::Result(
            json!({"key": params["key"], "name": "cli", "takenOver": false, "unread": 0}),
        ),
        "events.subscribe" => Step::Result(json!({"ok": true})),
        "daemon.status" => Step::Result(status(true)),
        _ => {
            let key = &params["key"];
            let other = "01ARZ3NDEKTSV4RRFFQ69G5FAW";
            let mut events = vec![delivery(key, other, "read"), delivery(key, ULID, "delivered")];
            if reads.swap(false, Ordering::Relaxed) {
                events.push(delivery(key, ULID, "read"));
            }
            Step::Events(events, sent("accepted"))
        }
    });

    let ran = with(&daemon, &["send", "bob/api", "x", "--wait=read"]);
    assert_eq!((ran.status, ran.stdout.as_str()), (0, "read by bob/api@laptop\n"));
    let order: Vec<String> = daemon.seen().into_iter().map(|(method, _)| method).collect();
    assert_eq!(
        order,
        ["daemon.status", "session.register", "events.subscribe", "msg.send"],
        "nothing can be missed"
    );

    let ran = with(&daemon, &["send", "bob/api", "x", "--wait=read", "--timeout", "1"]);
    assert_eq!((ran.status, ran.stdout.as_str()), (8, "delivered to bob/api@laptop\n"));

    let ran = with(&daemon, &["send", "bob/api", "x", "--wait"]);
    assert_eq!(ran.status, 0);
}

#[test]
fn the_inbox_is_a_table_of_safe_text() {
    let daemon = daemon();
    let ran = with(&daemon, &["inbox", "--header"]);
    insta::assert_snapshot!("the_inbox_is_a_table_of_safe_text", ran.transcript(daemon.home()));
    assert_eq!(params(&daemon, "inbox.list")["unreadOnly"], true);
    with(&daemon, &["inbox", "--all", "-n", "7"]);
    let list = params(&daemon, "inbox.list");
    assert_eq!((&list["unreadOnly"], &list["limit"]), (&json!(false), &json!(7)));
    let ran = with(&daemon, &["inbox", "--json"]);
    assert!(!ran.stdout.contains('\u{1b}') && !ran.stdout.contains('\u{7}'));
    assert_eq!(ran.json()["items"][0]["preview"], item()["preview"]);
}

#[test]
fn reading_shows_safe_text_and_raw_gives_every_byte() {
    let daemon = daemon();
    let ran = with(&daemon, &["read", ULID]);
    insta::assert_snapshot!(
        "reading_shows_safe_text_and_raw_gives_every_byte",
        ran.transcript(daemon.home())
    );
    assert_eq!(params(&daemon, "item.read")["id"], ULID);
    let ran = with(&daemon, &["read", ULID, "--raw"]);
    assert!(!ran.stdout.contains('\u{1b}'));
    assert_eq!(ran.json(), message());
}

#[test]
fn the_daemon_looks_up_the_end_of_an_id_in_sent_and_inbox() {
    let daemon = daemon();
    let ran = with(&daemon, &["read", "5faw"]);
    assert_eq!(ran.status, 0, "{ran:?}");
    assert_eq!(params(&daemon, "item.read")["id"], OLD);
    for list in ["inbox.list", "sent.list"] {
        assert_eq!(params(&daemon, list)["idSuffix"], "5FAW");
    }
}

#[test]
fn peeking_marks_nothing_read() {
    let daemon = daemon();
    let ran = with(&daemon, &["read", ULID, "--peek"]);
    assert_eq!(ran.status, 0);
    assert!(daemon.seen().iter().all(|(method, _)| method != "item.read" && method != "inbox.ack"));
}

#[test]
fn save_writes_all_bytes_before_marking_read_and_never_overwrites() {
    let daemon = daemon();
    let into = daemon.home().join("saved");
    let ran = with(&daemon, &["read", ULID, "--save", into.to_str().unwrap()]);
    assert_eq!(ran.status, 0, "{ran:?}");
    assert_eq!(std::fs::read(into.join("part-1.txt")).unwrap(), NASTY.as_bytes());
    assert_eq!(std::fs::read(into.join("x.bin")).unwrap(), [0, 1, 255]);
    let reads = |daemon: &FakeDaemon| {
        daemon.seen().iter().filter(|(method, _)| method == "item.read").count()
    };
    assert_eq!(reads(&daemon), 1);
    let ran = with(&daemon, &["read", ULID, "--save", into.to_str().unwrap()]);
    assert_eq!((ran.status, reads(&daemon)), (2, 1), "a save that failed marks nothing read");
}

#[test]
fn sent_message_shows_its_delivery_stage() {
    let daemon = FakeDaemon::start(|method, params| match method {
        "session.register" => Step::Result(
            json!({"key": params["key"], "name": "cli", "takenOver": false, "unread": 0}),
        ),
        _ => Step::Result(
            json!({"kind": "sent", "envelopeId": ULID, "to": "bob/api@laptop", "stage": "rejected",
            "code": "refused", "history": [{"stage": "accepted", "at": 1_767_225_600_000_u64},
                {"stage": "rejected", "code": "refused", "at": 1_767_225_601_000_u64}]}),
        ),
    });
    let ran = with(&daemon, &["read", ULID]);
    insta::assert_snapshot!("sent_message_shows_its_delivery_stage", ran.transcript(daemon.home()));
}

#[test]
fn mailboxes_are_made_on_use_and_removed_with_their_session() {
    let daemon = daemon();
    assert_eq!(with(&daemon, &["mailbox", "list"]).stdout, "");
    with(&daemon, &["inbox", "--as", "work"]);
    with(&daemon, &["inbox"]);
    assert_eq!(with(&daemon, &["mailbox", "ls"]).stdout, "cli\nwork\n");
    let ran = with(&daemon, &["mailbox", "rm", "work", "--yes"]);
    assert_eq!((ran.status, ran.stdout.as_str()), (0, "removed work\n"));
    assert_eq!(
        params(&daemon, "session.unregister")["key"],
        params(&daemon, "session.register")["key"]
    );
    assert_eq!(with(&daemon, &["mailbox", "list", "--json"]).stdout, "{\"mailboxes\":[\"cli\"]}\n");
    assert_eq!(with(&daemon, &["mailbox", "remove", "work", "--yes"]).status, 6);
}

#[test]
fn a_send_that_may_have_gone_out_says_so_and_how_to_avoid_a_duplicate() {
    for (dies_in, args, said, step) in [
        ("msg.send", &["send", "bob/api", "x"][..], "outcome unknown", "`messaging sent`"),
        ("msg.send", &["send", "bob/api", "x", "--key", "k1"], "outcome unknown", "--key k1"),
        ("msg.send", &["task", "send", "bob/api", "x"], "outcome unknown", "`messaging sent`"),
        ("msg.send", &["ask", "bob/api", "x"], "outcome unknown", "--key ask-"),
        ("item.read", &["ask", "bob/api", "x"], "the question was sent", "--key ask-"),
        ("person.send", &["send", "bob", "x"], "outcome unknown", "`messaging chat`"),
    ] {
        let daemon = FakeDaemon::start(move |method, params| {
            if method == dies_in { Step::HangUp } else { answer(method, params) }
        });
        let ran = with(&daemon, args);
        assert!(ran.stderr.starts_with(&format!("daemon_unavailable: {said}")), "{ran:?}");
        assert!(ran.stderr.contains(step), "{ran:?}");
    }
}
