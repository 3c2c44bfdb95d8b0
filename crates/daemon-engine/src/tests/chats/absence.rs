//! Tests that a device which was away, or whose mail the relay lost, ends up with the same conversation.
//! Spec: §6.8 "Catching up", "Sending again"

use messaging_core::code::Code;
use serde_json::{Value, json};

use super::{found, lines, post_as_agent, say, texts};
use crate::tests::approvals::PERSON;
use crate::tests::approvers::connect_person;
use crate::tests::fixture::{CONN, DaemonEngineFixture};

const ALICE: usize = 0;
/// The device that is away.
const BOB: usize = 1;
const CAROL: usize = 2;
const DAY: u64 = 86_400_000;
const OPS: &str = "channel:ops";

fn team() -> DaemonEngineFixture {
    let mut engines =
        DaemonEngineFixture::connected(&[("alice", "pc"), ("bob", "pc"), ("carol", "pc")]);
    for at in 0..3 {
        engines.admin(at);
    }
    engines
}

fn without_bob(
    engines: &mut DaemonEngineFixture,
    meanwhile: impl FnOnce(&mut DaemonEngineFixture),
) {
    let store = engines.kill(BOB);
    meanwhile(engines);
    engines.start(BOB, store);
    engines.admin(BOB);
    engines.advance(1_000);
}

/// Lets the relay accept what is sent meanwhile, and then lose it.
fn lose(engines: &mut DaemonEngineFixture, meanwhile: impl FnOnce(&mut DaemonEngineFixture)) {
    engines.relay.holds_back = true;
    meanwhile(engines);
    engines.settle();
    engines.relay.lose_queue();
    engines.relay.holds_back = false;
}

fn write(engines: &mut DaemonEngineFixture, at: usize, room: &str, text: &str) {
    say(engines, at, room, text).unwrap();
    engines.advance(1_000);
}

fn change(engines: &mut DaemonEngineFixture, method: &str, person: &str) {
    engines.call(ALICE, CONN, method, json!({"name": "ops", "persons": [person]})).unwrap();
    engines.advance(1_000);
}

fn page(engines: &mut DaemonEngineFixture, at: usize, room: &str) -> Value {
    engines
        .call(
            at,
            CONN,
            "conv.read",
            json!({"conversation": room, "byTime": true, "copies": true, "limit": 100}),
        )
        .unwrap()
}

fn shown(engines: &mut DaemonEngineFixture, at: usize, room: &str) -> Vec<Value> {
    page(engines, at, room)["lines"]
        .as_array()
        .unwrap()
        .iter()
        .map(|line| line["text"].clone())
        .collect()
}

fn count_messages(engines: &DaemonEngineFixture) -> usize {
    engines.relay.sent_by(ALICE).iter().filter(|env| env["type"] == "message").count()
}

#[test]
fn a_backlog_reads_alike_whichever_sender_is_served_first() {
    for first in [ALICE, CAROL] {
        let mut engines = team();
        engines.daemons[CAROL].clock = -20_000;
        without_bob(&mut engines, |engines| {
            found(engines, ALICE, "ops", &["bob", "carol"]);
            for (at, text) in
                [(ALICE, "Staging?"), (CAROL, "Yes."), (ALICE, "Production?"), (CAROL, "No!")]
            {
                write(engines, at, OPS, text);
            }
            change(engines, "channel.remove", "carol");
            change(engines, "channel.invite", "carol");
            write(engines, CAROL, OPS, "Back.");
            change(engines, "channel.remove", "carol");
            engines.relay.serve_first(engines.machine(first));
        });

        assert_eq!(shown(&mut engines, BOB, OPS)[1..5], ["Staging?", "Yes.", "Production?", "No!"]);
        assert_eq!(shown(&mut engines, BOB, OPS), shown(&mut engines, ALICE, OPS));
    }
}

#[test]
fn a_holiday_loses_nothing_and_marks_late_messages() {
    let mut engines = team();
    without_bob(&mut engines, |engines| {
        for number in 0..30 {
            write(engines, ALICE, "dm:bob", &number.to_string());
        }
        engines.doze(10 * DAY);
        assert_eq!(count_messages(engines), 31, "a silent device is sent only the oldest again");
        assert_eq!(lines(engines, ALICE, "dm:bob")[1]["state"], "sent");
    });
    write(&mut engines, BOB, "dm:alice", "Yes.");
    engines.advance(120_000);

    assert_eq!(shown(&mut engines, BOB, "dm:alice"), shown(&mut engines, ALICE, "dm:bob"));
    let page = page(&mut engines, BOB, "dm:alice");
    assert!(page["offlineSince"].is_u64() && page["lines"][0]["late"].is_null());
    assert_eq!(page["lines"][29]["late"], true);
    assert_eq!(engines.count(ALICE, "SELECT count(*) FROM unconfirmed"), 0);
}

#[test]
fn an_agents_weekend_of_posts_arrives_whole() {
    let mut engines = team();
    let agent = engines.announced_session(ALICE, "api");
    without_bob(&mut engines, |engines| {
        for _ in 0..40 {
            post_as_agent(engines, &agent, "bob", "news").unwrap();
            engines.advance(150_000);
        }
    });
    assert_eq!(texts(&mut engines, BOB, "dm:alice").len(), 40);
}

#[test]
fn lost_mail_arrives_once_but_never_after_later_mail_or_a_cancel() {
    let mut engines = team();
    let (alice, bob) = engines.api_and_web();
    lose(&mut engines, |engines| drop(engines.send(&alice, "bob/web", "Build")));
    engines.advance(120_000);

    lose(&mut engines, |engines| drop(engines.send(&alice, "bob/web", "Deploy")));
    engines.send(&alice, "bob/web", "Stop");
    engines.advance(600_000);
    assert_eq!(
        engines.count(ALICE, "SELECT count(*) FROM notices WHERE text LIKE '%may be lost%'"),
        1
    );

    lose(&mut engines, |engines| {
        let sent = engines
            .ask(
                &alice,
                "msg.send",
                json!({"to": "bob/web", "kind": "task", "parts": [{"text": "Drop"}]}),
            )
            .unwrap();
        engines
            .ask(&alice, "task.cancel", json!({"taskId": sent["results"][0]["taskId"]}))
            .unwrap();
    });
    engines.advance(600_000);
    assert_eq!(engines.texts(&bob), ["Build", "Stop"]);
}

#[test]
fn resending_stops_for_an_excluded_recipient() {
    let rules = [
        (OPS, "channel.remove", json!({"name": "ops", "persons": ["bob"]})),
        ("dm:bob", "grant.set", json!({"subject": {"person": "bob"}, "chat": "blocked"})),
        ("bob/web", "grant.set", json!({"subject": {"person": "bob"}, "chat": "blocked"})),
        ("bob/web", "grant.agents.set", json!({"person": "bob", "agents": ["other"]})),
        ("bob", "grant.agents.set", json!({"person": "bob", "agents": ["other"]})),
    ];
    for (to, method, params) in rules {
        let mut engines = team();
        let (alice, _) = engines.api_and_web();
        found(&mut engines, ALICE, "ops", &["bob"]);
        lose(&mut engines, |engines| {
            if to.contains(':') {
                say(engines, ALICE, to, "secret")
            } else {
                post_as_agent(engines, &alice, to, "secret")
            }
            .unwrap();
        });
        engines.call(ALICE, CONN, method, params).unwrap();
        engines.advance(300_000);

        let mut sent = engines.relay.sent_by(ALICE);
        sent.retain(|env| engines.open(env).to_string().contains("secret"));
        assert_eq!(sent.len(), 1, "{to} {method}");
    }
}

#[test]
fn a_relay_that_delivers_nothing_gets_few_tries() {
    let mut engines = team();
    engines.relay.holds_back = true;
    for _ in 0..40 {
        write(&mut engines, ALICE, "dm:bob", "hello");
    }
    engines.advance(3_600_000);

    // Twenty messages, each with the eight waits that fit an hour.
    assert!((60..=40 + 20 * 8).contains(&count_messages(&engines)), "{}", count_messages(&engines));
}

#[test]
fn lost_mail_does_not_follow_later_mail_that_was_deleted() {
    let mut engines = team();
    let (alice, bob) = engines.api_and_web();
    connect_person(&mut engines, ALICE);
    lose(&mut engines, |engines| drop(engines.send(&alice, "bob/web", "Deploy")));
    let stop = engines.send(&alice, "bob/web", "Stop");
    engines.call(ALICE, PERSON, "message.delete", json!({"id": stop})).unwrap();
    engines.advance(600_000);

    assert_eq!(engines.texts(&bob), ["Stop"]);
    assert_eq!(
        engines.count(ALICE, "SELECT count(*) FROM notices WHERE text LIKE '%may be lost%'"),
        1
    );
}

#[test]
fn a_relay_that_calls_everything_expired_gets_few_tries() {
    let mut engines = team();
    engines.kill(BOB);
    engines.kill(CAROL);
    write(&mut engines, ALICE, "dm:bob", "hello");
    engines.relay.nacks.extend([(Code::Expired, None); 1_000]);
    engines.skip(8 * DAY);
    engines.advance(3_600_000);

    let tries = engines.count(ALICE, "SELECT max(tries) FROM unconfirmed");
    assert!((2..=9).contains(&tries), "{tries}");
}
