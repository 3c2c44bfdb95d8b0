//! Tests that a device which was away, or whose mail the relay lost, ends up with the same conversation.
//! Spec: §6.8 "Catching up", "Sending again"

use messaging_core::code::Code;
use serde_json::{Value, json};

use super::{agent_says, found, lines, say, texts};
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
    let mut bench =
        DaemonEngineFixture::connected(&[("alice", "pc"), ("bob", "pc"), ("carol", "pc")]);
    (0..3).for_each(|at| bench.admin(at));
    bench
}

fn without_bob(bench: &mut DaemonEngineFixture, meanwhile: impl FnOnce(&mut DaemonEngineFixture)) {
    let store = bench.kill(BOB);
    meanwhile(bench);
    bench.start(BOB, store);
    bench.admin(BOB);
    bench.advance(1_000);
}

/// Lets the relay accept what is sent meanwhile, and then lose it.
fn lose(bench: &mut DaemonEngineFixture, meanwhile: impl FnOnce(&mut DaemonEngineFixture)) {
    bench.relay.holds_back = true;
    meanwhile(bench);
    bench.settle();
    bench.relay.lose_queue();
    bench.relay.holds_back = false;
}

fn write(bench: &mut DaemonEngineFixture, at: usize, room: &str, text: &str) {
    say(bench, at, room, text).unwrap();
    bench.advance(1_000);
}

fn change(bench: &mut DaemonEngineFixture, method: &str, person: &str) {
    bench.call(ALICE, CONN, method, json!({"name": "ops", "persons": [person]})).unwrap();
    bench.advance(1_000);
}

fn page(bench: &mut DaemonEngineFixture, at: usize, room: &str) -> Value {
    bench
        .call(
            at,
            CONN,
            "conv.read",
            json!({"conversation": room, "byTime": true, "copies": true, "limit": 100}),
        )
        .unwrap()
}

fn shown(bench: &mut DaemonEngineFixture, at: usize, room: &str) -> Vec<Value> {
    page(bench, at, room)["lines"]
        .as_array()
        .unwrap()
        .iter()
        .map(|line| line["text"].clone())
        .collect()
}

fn count_messages(bench: &DaemonEngineFixture) -> usize {
    bench.relay.sent_by(ALICE).iter().filter(|env| env["type"] == "message").count()
}

#[test]
fn a_backlog_reads_alike_whichever_sender_is_served_first() {
    for first in [ALICE, CAROL] {
        let mut bench = team();
        bench.daemons[CAROL].clock = -20_000;
        without_bob(&mut bench, |bench| {
            found(bench, ALICE, "ops", &["bob", "carol"]);
            for (at, text) in
                [(ALICE, "Staging?"), (CAROL, "Yes."), (ALICE, "Production?"), (CAROL, "No!")]
            {
                write(bench, at, OPS, text);
            }
            change(bench, "channel.remove", "carol");
            change(bench, "channel.invite", "carol");
            write(bench, CAROL, OPS, "Back.");
            change(bench, "channel.remove", "carol");
            bench.relay.serve_first(bench.machine(first));
        });

        assert_eq!(shown(&mut bench, BOB, OPS)[1..5], ["Staging?", "Yes.", "Production?", "No!"]);
        assert_eq!(shown(&mut bench, BOB, OPS), shown(&mut bench, ALICE, OPS));
    }
}

#[test]
fn a_holiday_loses_nothing_and_marks_late_messages() {
    let mut bench = team();
    without_bob(&mut bench, |bench| {
        (0..30).for_each(|number| write(bench, ALICE, "dm:bob", &number.to_string()));
        bench.doze(10 * DAY);
        assert_eq!(count_messages(bench), 31, "a silent device is sent only the oldest again");
        assert_eq!(lines(bench, ALICE, "dm:bob")[1]["state"], "sent");
    });
    write(&mut bench, BOB, "dm:alice", "Yes.");
    bench.advance(120_000);

    assert_eq!(shown(&mut bench, BOB, "dm:alice"), shown(&mut bench, ALICE, "dm:bob"));
    let page = page(&mut bench, BOB, "dm:alice");
    assert!(page["offlineSince"].is_u64() && page["lines"][0]["late"].is_null());
    assert_eq!(page["lines"][29]["late"], true);
    assert_eq!(bench.count(ALICE, "SELECT count(*) FROM unconfirmed"), 0);
}

#[test]
fn an_agents_weekend_of_posts_arrives_whole() {
    let mut bench = team();
    let agent = bench.announced_session(ALICE, "api");
    without_bob(&mut bench, |bench| {
        for _ in 0..40 {
            agent_says(bench, &agent, "bob", "news").unwrap();
            bench.advance(150_000);
        }
    });
    assert_eq!(texts(&mut bench, BOB, "dm:alice").len(), 40);
}

#[test]
fn lost_mail_arrives_once_but_never_after_later_mail_or_a_cancel() {
    let mut bench = team();
    let (alice, bob) = bench.api_and_web();
    lose(&mut bench, |bench| drop(bench.send(&alice, "bob/web", "Build")));
    bench.advance(120_000);

    lose(&mut bench, |bench| drop(bench.send(&alice, "bob/web", "Deploy")));
    bench.send(&alice, "bob/web", "Stop");
    bench.advance(600_000);
    assert_eq!(
        bench.count(ALICE, "SELECT count(*) FROM notices WHERE text LIKE '%may be lost%'"),
        1
    );

    lose(&mut bench, |bench| {
        let sent = bench
            .ask(
                &alice,
                "msg.send",
                json!({"to": "bob/web", "kind": "task", "parts": [{"text": "Drop"}]}),
            )
            .unwrap();
        bench.ask(&alice, "task.cancel", json!({"taskId": sent["results"][0]["taskId"]})).unwrap();
    });
    bench.advance(600_000);
    assert_eq!(bench.texts(&bob), ["Build", "Stop"]);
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
        let mut bench = team();
        let (alice, _) = bench.api_and_web();
        found(&mut bench, ALICE, "ops", &["bob"]);
        lose(&mut bench, |bench| {
            if to.contains(':') {
                say(bench, ALICE, to, "secret")
            } else {
                agent_says(bench, &alice, to, "secret")
            }
            .unwrap();
        });
        bench.call(ALICE, CONN, method, params).unwrap();
        bench.advance(300_000);

        let mut sent = bench.relay.sent_by(ALICE);
        sent.retain(|env| bench.open(env).to_string().contains("secret"));
        assert_eq!(sent.len(), 1, "{to} {method}");
    }
}

#[test]
fn a_relay_that_delivers_nothing_gets_few_tries() {
    let mut bench = team();
    bench.relay.holds_back = true;
    (0..40).for_each(|_| write(&mut bench, ALICE, "dm:bob", "hello"));
    bench.advance(3_600_000);

    // Twenty messages, each with the eight waits that fit an hour.
    assert!((60..=40 + 20 * 8).contains(&count_messages(&bench)), "{}", count_messages(&bench));
}

#[test]
fn lost_mail_does_not_follow_later_mail_that_was_deleted() {
    let mut bench = team();
    let (alice, bob) = bench.api_and_web();
    connect_person(&mut bench, ALICE);
    lose(&mut bench, |bench| drop(bench.send(&alice, "bob/web", "Deploy")));
    let stop = bench.send(&alice, "bob/web", "Stop");
    bench.call(ALICE, PERSON, "message.delete", json!({"id": stop})).unwrap();
    bench.advance(600_000);

    assert_eq!(bench.texts(&bob), ["Stop"]);
    assert_eq!(
        bench.count(ALICE, "SELECT count(*) FROM notices WHERE text LIKE '%may be lost%'"),
        1
    );
}

#[test]
fn a_relay_that_calls_everything_expired_gets_few_tries() {
    let mut bench = team();
    bench.kill(BOB);
    bench.kill(CAROL);
    write(&mut bench, ALICE, "dm:bob", "hello");
    bench.relay.nacks.extend([(Code::Expired, None); 1_000]);
    bench.skip(8 * DAY);
    bench.advance(3_600_000);

    let tries = bench.count(ALICE, "SELECT max(tries) FROM unconfirmed");
    assert!((2..=9).contains(&tries), "{tries}");
}
