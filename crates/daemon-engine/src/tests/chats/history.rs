//! Tests linked devices: what they exchange, through losses and absences, and who gets nothing.
//! Spec: §6.8 "Linked devices"

use messaging_core::history::{signal_data, signal_payload};
use messaging_core::roster::Op;
use serde_json::{Value, json};

use super::{CONN, DaemonEngineFixture, arrives, filed, found, id, line, room, texts};
use crate::config::ChatRetention;
use crate::tests::approvals::PERSON;
use crate::tests::approvers::connect_person;
use crate::tests::roster::entry;
use crate::{ClientProcessAncestry, SocketTier};

const DESK: usize = 0;
const LAPTOP: usize = 1;
const BOB: usize = 2;
const TABLET: usize = 3;
const DAY: u64 = 86_400_000;

fn team() -> DaemonEngineFixture {
    let mut engines = DaemonEngineFixture::connected(&[
        ("alice", "desk"),
        ("alice", "laptop"),
        ("bob", "pc"),
        ("alice", "tablet"),
    ]);
    for at in 0..4 {
        reconnect(&mut engines, at);
    }
    engines
}

fn linked_team() -> DaemonEngineFixture {
    let mut engines = team();
    link(&mut engines, DESK, LAPTOP);
    engines
}

fn reconnect(engines: &mut DaemonEngineFixture, at: usize) {
    engines.admin(at);
    connect_person(engines, at);
}

fn set(engines: &mut DaemonEngineFixture, at: usize, other: usize, linked: bool) {
    engines
        .call(
            at,
            PERSON,
            "history.set",
            json!({"device": engines.machine(other), "linked": linked}),
        )
        .unwrap();
    engines.advance(10_000);
}

fn link(engines: &mut DaemonEngineFixture, first: usize, second: usize) {
    set(engines, first, second, true);
    set(engines, second, first, true);
}

/// Sends a direct message between Alice and Bob, and lets it be copied.
fn say(engines: &mut DaemonEngineFixture, at: usize, text: &str) -> Value {
    let room = format!("dm:{}", engines.person(if at == BOB { DESK } else { BOB }));
    let sent =
        engines.wait(at, CONN, "person.send", json!({"conversation": room, "text": text})).unwrap();
    engines.advance(10_000);
    sent
}

fn page(engines: &mut DaemonEngineFixture, at: usize, mut params: Value) -> Value {
    params["copies"] = true.into();
    params
        .as_object_mut()
        .unwrap()
        .entry("conversation")
        .or_insert(format!("dm:{}", engines.person(BOB)).into());
    engines.call(at, CONN, "conv.read", params).unwrap()
}

/// Returns a page's texts, with `<label` after a copy and `!` after an unread message.
fn summary(page: &Value) -> Vec<String> {
    let describe = |line: &Value| {
        let source = line["copiedFrom"]["label"]
            .as_str()
            .map(|label| format!("<{label}"))
            .unwrap_or_default();
        format!(
            "{}{source}{}",
            line["text"].as_str().unwrap(),
            if line["unread"] == true { "!" } else { "" }
        )
    };
    page["lines"].as_array().unwrap().iter().map(describe).collect()
}

fn shown(engines: &mut DaemonEngineFixture, at: usize) -> Vec<String> {
    summary(&page(engines, at, json!({})))
}

fn mark_all_read(engines: &mut DaemonEngineFixture, at: usize) {
    let params = json!({"conversation": format!("dm:{}", engines.person(BOB)), "upTo": 1_000_000, "copies": true});
    assert_eq!(engines.call(at, CONN, "conv.markRead", params).unwrap()["unread"], 0);
    engines.advance(10_000);
}

/// Returns the data of the signals that a device has sent.
fn signals(engines: &DaemonEngineFixture, at: usize) -> Vec<Value> {
    let messages =
        engines.relay.sent_by(at).into_iter().filter(|envelope| envelope["type"] == "message");
    messages.filter_map(|envelope| signal_data(&engines.open(&envelope)).cloned()).collect()
}

/// Delivers a page to the laptop with one message of Bob's, after replacing some of that message's members.
fn forge_copy(engines: &mut DaemonEngineFixture, from: usize, number: u64, members: &Value) {
    let mut line = json!({"id": id(number), "conversation": "dm:bob", "seq": 1, "at": engines.now.wall, "person": "bob",
        "device": engines.machine(BOB), "direction": "in", "text": "forged"});
    line.as_object_mut().unwrap().extend(members.as_object().unwrap().clone());
    let data = json!({"after": 0, "upTo": 0, "lines": [{"from": "a later version"}, line]});
    arrives(engines, from, LAPTOP, None, signal_payload(&id(900), &data));
    engines.advance(10);
}

fn start(engines: &mut DaemonEngineFixture, at: usize, store: messaging_store::SqlStore) {
    engines.start(at, store);
    engines.advance(70_000);
    reconnect(engines, at);
}

#[test]
fn linked_devices_show_one_chat_in_teams_and_directories() {
    let directory = DaemonEngineFixture::of_directory(&[
        ("alice@example.org", "desk"),
        ("alice@example.org", "laptop"),
        ("bob@example.org", "pc"),
    ]);
    for mut engines in [team(), directory] {
        for at in 0..2 {
            connect_person(&mut engines, at);
        }
        say(&mut engines, BOB, "May I deploy?");
        let refusal = say(&mut engines, DESK, "No.");
        say(&mut engines, LAPTOP, "Later.");
        assert!(
            page(&mut engines, LAPTOP, json!({}))["unlinked"]
                .as_array()
                .unwrap()
                .contains(&json!("desk"))
        );

        link(&mut engines, DESK, LAPTOP);
        assert_eq!(shown(&mut engines, DESK), ["May I deploy?!", "No.", "Later.<laptop"]);
        mark_all_read(&mut engines, DESK);
        assert_eq!(shown(&mut engines, LAPTOP), ["May I deploy?", "No.<desk", "Later."]);

        let question = page(&mut engines, LAPTOP, json!({}))["lines"][0]["seq"].take();
        for (by_time, expected) in [(true, "No.<desk"), (false, "Later.")] {
            let params = json!({"after": question, "byTime": by_time, "limit": 1});
            assert_eq!(summary(&page(&mut engines, LAPTOP, params)), [expected]);
        }

        let reply = json!({"conversation": refusal["conversation"], "text": "Still no.", "thread": refusal["id"]});
        engines.wait(LAPTOP, CONN, "person.send", reply).unwrap();
        engines.advance(10_000);
        let last = page(&mut engines, DESK, json!({"limit": 1}))["lines"][0].take();
        assert_eq!((&last["quote"]["text"], &last["state"]), (&json!("No."), &json!("delivered")));
        assert_eq!(
            summary(&page(&mut engines, DESK, json!({"before": last["seq"], "limit": 2}))),
            ["No.", "Later.<laptop"]
        );
        assert_eq!(
            room(&mut engines, LAPTOP, refusal["conversation"].as_str().unwrap())["unread"],
            0
        );
    }
}

#[test]
fn one_sided_removed_and_revoked_links_exchange_nothing() {
    let mut engines = team();
    say(&mut engines, DESK, "secret");
    say(&mut engines, TABLET, "unwanted");
    set(&mut engines, TABLET, DESK, true);
    forge_copy(&mut engines, TABLET, 1, &json!({}));
    assert!(signals(&engines, DESK).is_empty());
    assert_eq!(signals(&engines, TABLET), [json!({"have": 0, "resend": true})]);
    assert!(shown(&mut engines, LAPTOP).is_empty());

    link(&mut engines, DESK, LAPTOP);
    link(&mut engines, DESK, TABLET);
    set(&mut engines, DESK, LAPTOP, false);
    let removal =
        entry(&engines, &Op::MemberRemove { machine: engines.machine(TABLET) }, engines.now.wall);
    engines.append_and_settle(&removal);
    let sent = signals(&engines, DESK).len();
    say(&mut engines, DESK, "later");
    say(&mut engines, LAPTOP, "dropped");
    assert_eq!(signals(&engines, DESK).len(), sent);
    assert_eq!(shown(&mut engines, DESK), ["secret", "unwanted<tablet", "later"]);
    assert_eq!(page(&mut engines, DESK, json!({}))["unlinked"], Value::Null);
}

#[test]
fn only_the_person_links_a_device_or_reads_copies() {
    let mut engines = linked_team();
    let sent = say(&mut engines, DESK, "copied");
    engines.open_client(LAPTOP, 501, SocketTier::Agent, ClientProcessAncestry::default());
    let shell =
        ClientProcessAncestry { shows_agent: true, has_terminal: true, ..Default::default() };
    engines.open_client(LAPTOP, 502, SocketTier::Admin, shell);

    for (conn, other, code) in [
        (engines.open_script(LAPTOP), TABLET, "forbidden"),
        (501, TABLET, "forbidden"),
        (502, TABLET, "forbidden"),
        (PERSON, BOB, "not_found"),
        (PERSON, LAPTOP, "not_found"),
    ] {
        let params = json!({"device": engines.machine(other), "linked": true});
        assert_eq!(engines.call(LAPTOP, conn, "history.set", params).unwrap_err(), code);
    }
    for (method, mut params) in [
        ("conv.read", json!({"conversation": "dm:bob"})),
        ("conv.line", json!({"id": sent["id"]})),
        ("conv.list", json!({})),
        ("search", json!({"query": "copied"})),
        ("search", json!({"query": "co"})),
        ("mail.export", json!({})),
    ] {
        let released = engines.call(LAPTOP, CONN, method, params.clone()).unwrap_or_default();
        assert!(!released.to_string().contains("copied"), "{method}");
        params["copies"] = true.into();
        assert!(
            engines
                .call(LAPTOP, CONN, method, params.clone())
                .unwrap()
                .to_string()
                .contains("copiedFrom"),
            "{method}"
        );
        for conn in [501, 502] {
            assert_eq!(
                engines.call(LAPTOP, conn, method, params.clone()).unwrap_err(),
                "forbidden"
            );
        }
    }
    let agents_page =
        engines.call(LAPTOP, 501, "conv.read", json!({"conversation": "dm:bob"})).unwrap();
    assert_eq!(agents_page["omittedCopies"], 1);
    assert_eq!(
        engines.call(LAPTOP, 501, "search", json!({"query": "other"})).unwrap()["omitsCopies"],
        true
    );
}

#[test]
fn forged_copies_are_marked_and_never_touch_an_original() {
    let mut engines = linked_team();
    arrives(&mut engines, BOB, LAPTOP, None, line(1, "real"));
    engines.advance(10);
    forge_copy(&mut engines, DESK, 1, &json!({"read": true}));
    let source = json!({"device": engines.machine(BOB), "label": "tablet"});
    forge_copy(&mut engines, DESK, 2, &json!({"copiedFrom": source, "direction": "out"}));
    forge_copy(&mut engines, DESK, 3, &json!({"person": "carol"}));
    forge_copy(&mut engines, DESK, 4, &json!({"conversation": "channel:ops", "channel": id(7)}));
    assert_eq!(shown(&mut engines, LAPTOP), ["real!", "forged<desk!"]);
    assert_eq!(engines.count(LAPTOP, "SELECT count(*) FROM notices WHERE category = 'message'"), 1);

    // Bob's message hides the copy that claimed it, but cannot hide Alice's by taking its id.
    forge_copy(
        &mut engines,
        DESK,
        5,
        &json!({"person": "alice", "direction": "out", "text": "No."}),
    );
    for (number, text) in [(2, "signed"), (5, "Agreed.")] {
        arrives(&mut engines, BOB, LAPTOP, None, line(number, text));
        engines.advance(10);
    }
    assert_eq!(shown(&mut engines, LAPTOP), ["real!", "No.<desk", "signed!", "Agreed.!"]);
}

#[test]
fn read_mark_that_overtakes_its_message_still_applies() {
    let mut engines = linked_team();
    arrives(&mut engines, BOB, DESK, None, line(1, "early"));
    mark_all_read(&mut engines, DESK);
    arrives(&mut engines, BOB, LAPTOP, None, line(1, "early"));
    assert_eq!(shown(&mut engines, LAPTOP), ["early"]);
}

#[test]
fn three_devices_converge_and_then_fall_silent() {
    for is_ring in [false, true] {
        let mut engines = linked_team();
        link(&mut engines, LAPTOP, TABLET);
        if is_ring {
            link(&mut engines, TABLET, DESK);
        }
        arrives(&mut engines, BOB, DESK, None, line(1, "one"));
        engines.advance(10_000);
        mark_all_read(&mut engines, TABLET);
        assert_eq!(shown(&mut engines, DESK), ["one"]);
        assert_eq!(shown(&mut engines, TABLET), [if is_ring { "one<desk" } else { "one<laptop" }]);

        let counts = |engines: &DaemonEngineFixture| {
            [DESK, LAPTOP, TABLET].map(|at| signals(engines, at).len())
        };
        engines.advance(10_000);
        let before = counts(&engines);
        engines.doze(DAY / 4);
        assert_eq!(counts(&engines), before);
    }
}

#[test]
fn devices_that_are_never_online_together_converge_after_nine_days() {
    let mut engines = linked_team();
    let laptop = engines.kill(LAPTOP);
    engines.advance(1_000);
    say(&mut engines, BOB, "one");
    say(&mut engines, DESK, "two");
    // Bob would send his message again.
    engines.settle();
    engines.kill(BOB);
    engines.skip(9 * DAY);
    engines.advance(300_000);

    let desk = engines.kill(DESK);
    start(&mut engines, LAPTOP, laptop);
    say(&mut engines, LAPTOP, "three");
    assert_eq!(shown(&mut engines, LAPTOP), ["one<desk!", "two<desk", "three"]);
    engines.kill(LAPTOP);
    start(&mut engines, DESK, desk);
    assert_eq!(shown(&mut engines, DESK), ["one!", "two", "three<laptop"]);
}

#[test]
fn lost_and_repeated_pages_lose_and_repeat_no_message() {
    let mut engines = linked_team();
    for (number, text) in [(1, "gap"), (2, "last")] {
        arrives(&mut engines, BOB, DESK, None, line(number, text));
        engines.relay.nacks.push_back((messaging_core::code::Code::InvalidRequest, None));
        engines.advance(10_000);
        assert!(!shown(&mut engines, LAPTOP).concat().contains(text));
        if number == 1 {
            say(&mut engines, DESK, "next");
            assert_eq!(shown(&mut engines, LAPTOP), ["gap<desk!", "next<desk"]);
        }
    }
    engines.doze(DAY / 4);
    assert_eq!(shown(&mut engines, LAPTOP).len(), 3);

    for data in signals(&engines, DESK).iter().rev() {
        arrives(&mut engines, DESK, LAPTOP, None, signal_payload(&id(900), data));
    }
    say(&mut engines, DESK, "end");
    assert_eq!(shown(&mut engines, LAPTOP), ["gap<desk!", "next<desk", "last<desk!", "end<desk"]);
}

#[test]
fn restore_unlinks_and_a_new_link_brings_the_lost_messages_back() {
    let mut engines = linked_team();
    say(&mut engines, DESK, "after the snapshot");
    let store = engines.kill(DESK);
    store.write(|tx| crate::store::lines::forget_room(tx, &"dm:bob".parse().unwrap(), 9)).unwrap();
    store.write(|tx| crate::store::kv::set(tx, crate::store::kv::CHAT_SEQ, "0")).unwrap();
    engines.start(DESK, store);
    engines.restore(DESK);
    engines.advance(10_000);
    reconnect(&mut engines, DESK);

    say(&mut engines, DESK, "after the restore");
    assert_eq!(shown(&mut engines, LAPTOP), ["after the snapshot<desk"]);
    assert!(engines.turned_off(DESK)[0].contains("device history add laptop"));
    set(&mut engines, DESK, LAPTOP, true);
    assert_eq!(shown(&mut engines, DESK), ["after the snapshot<laptop", "after the restore"]);
    assert_eq!(shown(&mut engines, LAPTOP), ["after the snapshot<desk", "after the restore<desk"]);
}

#[test]
fn long_history_crosses_in_paced_pages_and_does_not_come_back() {
    let mut engines = team();
    let store = engines.kill(DESK);
    store
        .write(|tx| (0..100).try_for_each(|number| filed(tx, number, &"x".repeat(8_000))))
        .unwrap();
    start(&mut engines, DESK, store);
    link(&mut engines, DESK, LAPTOP);
    engines.advance(10_000);

    assert_eq!(engines.count(LAPTOP, "SELECT count(*) FROM copied_lines"), 100);
    let sizes: Vec<_> = signals(&engines, DESK)
        .iter()
        .filter(|data| data["lines"].is_array())
        .map(|data| data.to_string().len())
        .collect();
    assert!(sizes.len() == 4 && sizes.iter().all(|size| *size <= 256 << 10), "{sizes:?}");
    assert!(signals(&engines, LAPTOP).iter().all(|data| data["lines"].is_null()));
    assert!(
        engines
            .call(DESK, CONN, "history.list", json!({}))
            .unwrap()
            .to_string()
            .contains("current")
    );
}

#[test]
fn offline_device_gets_no_page_for_incoming_messages_and_at_most_200() {
    let mut engines = linked_team();
    engines.kill(LAPTOP);
    engines.kill(TABLET);
    engines.advance(1_000);
    let before = signals(&engines, DESK).len();
    say(&mut engines, BOB, "waits at the relay");
    assert_eq!(signals(&engines, DESK).len(), before);

    engines.kill(BOB);
    for _ in 0..203 {
        super::say(&mut engines, DESK, "dm:bob", "x").unwrap();
        engines.advance(2_500);
    }
    assert_eq!(signals(&engines, DESK).len(), before + 200);
}

#[test]
fn copies_age_from_their_date_and_return_only_under_a_longer_limit() {
    let mut engines = team();
    engines.configure(LAPTOP, |config| config.retention.chats = ChatRetention::Days(3));
    reconnect(&mut engines, LAPTOP);
    say(&mut engines, DESK, "old");
    for expected in [&["old<desk"][..], &[]] {
        engines.skip(2 * DAY);
        engines.advance(300_000);
        link(&mut engines, DESK, LAPTOP);
        assert_eq!(shown(&mut engines, LAPTOP), expected);
    }
    assert_eq!(page(&mut engines, LAPTOP, json!({}))["deleted"], json!({"count": 1, "unread": 0}));
    assert_eq!(texts(&mut engines, DESK, "dm:bob"), ["old"]);

    // A longer limit fetches the message again.
    engines.configure(LAPTOP, |config| config.retention.chats = ChatRetention::Days(30));
    engines.advance(10_000);
    reconnect(&mut engines, LAPTOP);
    assert_eq!(shown(&mut engines, LAPTOP), ["old<desk"]);
}

#[test]
fn copied_channel_record_changes_no_known_channel_and_restores_no_left_one() {
    let mut engines = linked_team();
    let channel = found(&mut engines, BOB, "ops", &["alice"])["id"].take();
    let offer = |engines: &mut DaemonEngineFixture, id: &Value, name: &str| {
        let record = json!({"kind": "channel", "op": "create", "id": id, "name": name, "creator": "alice", "persons": ["alice"]});
        arrives(
            engines,
            DESK,
            LAPTOP,
            None,
            signal_payload(&super::id(900), &json!({"after": 0, "upTo": 0, "channels": [record]})),
        );
        forge_copy(engines, DESK, 1, &json!({"conversation": "channel:renamed", "channel": id}));
        room(engines, LAPTOP, &format!("channel:{name}"))["persons"].take()
    };
    assert_eq!(offer(&mut engines, &channel, "ops"), json!(["bob", "alice"]));
    assert_eq!(engines.count(LAPTOP, "SELECT count(*) FROM copied_lines"), 1);

    engines.call(LAPTOP, CONN, "channel.leave", json!({"name": "ops"})).unwrap();
    engines.settle();
    engines.skip(9 * DAY);
    engines.advance(300_000);
    assert_eq!(offer(&mut engines, &channel, "ops"), Value::Null);
    assert_eq!(engines.count(LAPTOP, "SELECT count(*) FROM copied_lines"), 0);
    assert_eq!(offer(&mut engines, &json!(id(8)), "new"), json!(["alice"]));
}

#[test]
fn pages_from_the_first_unread_message_show_each_once() {
    for source in [LAPTOP, DESK] {
        let mut engines = linked_team();
        for number in 1..=5 {
            arrives(&mut engines, BOB, source, None, line(number, &number.to_string()));
            engines.advance(3_000);
        }

        let mut seen = String::new();
        for left in [3, 1, 0] {
            let page = page(&mut engines, LAPTOP, json!({"fromUnread": true, "limit": 2}));
            let unread: Vec<_> = page["lines"]
                .as_array()
                .unwrap()
                .iter()
                .filter(|line| line["unread"] == true)
                .collect();
            seen.extend(unread.iter().map(|line| line["text"].as_str().unwrap()));
            let seqs: Vec<_> = unread.iter().map(|line| &line["seq"]).collect();
            let params = json!({"conversation": "dm:bob", "upTo": 0, "seqs": seqs, "copies": true});
            assert_eq!(
                engines.call(LAPTOP, CONN, "conv.markRead", params).unwrap()["unread"],
                left
            );
        }
        assert_eq!(seen, "12345");
    }
}

#[test]
fn copies_have_no_size_limit() {
    let mut engines = linked_team();
    link(&mut engines, LAPTOP, TABLET);
    for (at, text) in [(LAPTOP, "original"), (TABLET, "kept"), (DESK, "large")] {
        say(&mut engines, at, text);
    }
    let store = engines.kill(LAPTOP);
    store.write(|tx| tx.execute("UPDATE copied_lines SET bytes = 128 << 20", ())).unwrap();
    start(&mut engines, LAPTOP, store);

    say(&mut engines, DESK, "new");
    assert_eq!(shown(&mut engines, LAPTOP), ["original", "kept<tablet", "large<desk", "new<desk"]);
}

#[test]
fn new_link_that_first_hears_an_old_answer_asks_again_at_once() {
    let mut engines = team();
    set(&mut engines, LAPTOP, DESK, true);
    arrives(&mut engines, DESK, LAPTOP, None, signal_payload(&id(900), &json!({"have": 7})));
    engines.advance(10_000);
    assert_eq!(signals(&engines, LAPTOP).iter().filter(|data| data["resend"] == true).count(), 2);
}
