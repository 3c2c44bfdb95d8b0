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
    let mut bench = DaemonEngineFixture::connected(&[
        ("alice", "desk"),
        ("alice", "laptop"),
        ("bob", "pc"),
        ("alice", "tablet"),
    ]);
    (0..4).for_each(|at| reconnect(&mut bench, at));
    bench
}

fn linked_team() -> DaemonEngineFixture {
    let mut bench = team();
    link(&mut bench, DESK, LAPTOP);
    bench
}

fn reconnect(bench: &mut DaemonEngineFixture, at: usize) {
    bench.admin(at);
    connect_person(bench, at);
}

fn set(bench: &mut DaemonEngineFixture, at: usize, other: usize, linked: bool) {
    bench
        .call(at, PERSON, "history.set", json!({"device": bench.machine(other), "linked": linked}))
        .unwrap();
    bench.advance(10_000);
}

fn link(bench: &mut DaemonEngineFixture, first: usize, second: usize) {
    set(bench, first, second, true);
    set(bench, second, first, true);
}

/// Sends a direct message between Alice and Bob, and lets it be copied.
fn say(bench: &mut DaemonEngineFixture, at: usize, text: &str) -> Value {
    let room = format!("dm:{}", bench.person(if at == BOB { DESK } else { BOB }));
    let sent =
        bench.wait(at, CONN, "person.send", json!({"conversation": room, "text": text})).unwrap();
    bench.advance(10_000);
    sent
}

fn page(bench: &mut DaemonEngineFixture, at: usize, mut params: Value) -> Value {
    params["copies"] = true.into();
    params
        .as_object_mut()
        .unwrap()
        .entry("conversation")
        .or_insert(format!("dm:{}", bench.person(BOB)).into());
    bench.call(at, CONN, "conv.read", params).unwrap()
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

fn shown(bench: &mut DaemonEngineFixture, at: usize) -> Vec<String> {
    summary(&page(bench, at, json!({})))
}

fn mark_all_read(bench: &mut DaemonEngineFixture, at: usize) {
    let params = json!({"conversation": format!("dm:{}", bench.person(BOB)), "upTo": 1_000_000, "copies": true});
    assert_eq!(bench.call(at, CONN, "conv.markRead", params).unwrap()["unread"], 0);
    bench.advance(10_000);
}

/// Returns the data of the signals that a device has sent.
fn signals(bench: &DaemonEngineFixture, at: usize) -> Vec<Value> {
    let messages =
        bench.relay.sent_by(at).into_iter().filter(|envelope| envelope["type"] == "message");
    messages.filter_map(|envelope| signal_data(&bench.open(&envelope)).cloned()).collect()
}

/// Delivers a page to the laptop with one message of Bob's, after replacing some of that message's members.
fn forge_copy(bench: &mut DaemonEngineFixture, from: usize, number: u64, members: &Value) {
    let mut line = json!({"id": id(number), "conversation": "dm:bob", "seq": 1, "at": bench.now.wall, "person": "bob",
        "device": bench.machine(BOB), "direction": "in", "text": "forged"});
    line.as_object_mut().unwrap().extend(members.as_object().unwrap().clone());
    let data = json!({"after": 0, "upTo": 0, "lines": [{"from": "a later version"}, line]});
    arrives(bench, from, LAPTOP, None, signal_payload(&id(900), &data));
    bench.advance(10);
}

fn start(bench: &mut DaemonEngineFixture, at: usize, store: messaging_store::SqlStore) {
    bench.start(at, store);
    bench.advance(70_000);
    reconnect(bench, at);
}

#[test]
fn linked_devices_show_one_chat_in_teams_and_directories() {
    let directory = DaemonEngineFixture::of_directory(&[
        ("alice@example.org", "desk"),
        ("alice@example.org", "laptop"),
        ("bob@example.org", "pc"),
    ]);
    for mut bench in [team(), directory] {
        (0..2).for_each(|at| connect_person(&mut bench, at));
        say(&mut bench, BOB, "May I deploy?");
        let refusal = say(&mut bench, DESK, "No.");
        say(&mut bench, LAPTOP, "Later.");
        assert!(
            page(&mut bench, LAPTOP, json!({}))["unlinked"]
                .as_array()
                .unwrap()
                .contains(&json!("desk"))
        );

        link(&mut bench, DESK, LAPTOP);
        assert_eq!(shown(&mut bench, DESK), ["May I deploy?!", "No.", "Later.<laptop"]);
        mark_all_read(&mut bench, DESK);
        assert_eq!(shown(&mut bench, LAPTOP), ["May I deploy?", "No.<desk", "Later."]);

        let question = page(&mut bench, LAPTOP, json!({}))["lines"][0]["seq"].take();
        for (by_time, expected) in [(true, "No.<desk"), (false, "Later.")] {
            let params = json!({"after": question, "byTime": by_time, "limit": 1});
            assert_eq!(summary(&page(&mut bench, LAPTOP, params)), [expected]);
        }

        let reply = json!({"conversation": refusal["conversation"], "text": "Still no.", "thread": refusal["id"]});
        bench.wait(LAPTOP, CONN, "person.send", reply).unwrap();
        bench.advance(10_000);
        let last = page(&mut bench, DESK, json!({"limit": 1}))["lines"][0].take();
        assert_eq!((&last["quote"]["text"], &last["state"]), (&json!("No."), &json!("delivered")));
        assert_eq!(
            summary(&page(&mut bench, DESK, json!({"before": last["seq"], "limit": 2}))),
            ["No.", "Later.<laptop"]
        );
        assert_eq!(
            room(&mut bench, LAPTOP, refusal["conversation"].as_str().unwrap())["unread"],
            0
        );
    }
}

#[test]
fn one_sided_removed_and_revoked_links_exchange_nothing() {
    let mut bench = team();
    say(&mut bench, DESK, "secret");
    say(&mut bench, TABLET, "unwanted");
    set(&mut bench, TABLET, DESK, true);
    forge_copy(&mut bench, TABLET, 1, &json!({}));
    assert!(signals(&bench, DESK).is_empty());
    assert_eq!(signals(&bench, TABLET), [json!({"have": 0, "resend": true})]);
    assert!(shown(&mut bench, LAPTOP).is_empty());

    link(&mut bench, DESK, LAPTOP);
    link(&mut bench, DESK, TABLET);
    set(&mut bench, DESK, LAPTOP, false);
    let removal =
        entry(&bench, &Op::MemberRemove { machine: bench.machine(TABLET) }, bench.now.wall);
    bench.append_and_settle(&removal);
    let sent = signals(&bench, DESK).len();
    say(&mut bench, DESK, "later");
    say(&mut bench, LAPTOP, "dropped");
    assert_eq!(signals(&bench, DESK).len(), sent);
    assert_eq!(shown(&mut bench, DESK), ["secret", "unwanted<tablet", "later"]);
    assert_eq!(page(&mut bench, DESK, json!({}))["unlinked"], Value::Null);
}

#[test]
fn only_the_person_links_a_device_or_reads_copies() {
    let mut bench = linked_team();
    let sent = say(&mut bench, DESK, "copied");
    bench.open_client(LAPTOP, 501, SocketTier::Agent, ClientProcessAncestry::default());
    let shell =
        ClientProcessAncestry { shows_agent: true, has_terminal: true, ..Default::default() };
    bench.open_client(LAPTOP, 502, SocketTier::Admin, shell);

    for (conn, other, code) in [
        (CONN, TABLET, "forbidden"),
        (501, TABLET, "forbidden"),
        (502, TABLET, "forbidden"),
        (PERSON, BOB, "not_found"),
        (PERSON, LAPTOP, "not_found"),
    ] {
        let params = json!({"device": bench.machine(other), "linked": true});
        assert_eq!(bench.call(LAPTOP, conn, "history.set", params).unwrap_err(), code);
    }
    for (method, mut params) in [
        ("conv.read", json!({"conversation": "dm:bob"})),
        ("conv.line", json!({"id": sent["id"]})),
        ("conv.list", json!({})),
        ("search", json!({"query": "copied"})),
        ("search", json!({"query": "co"})),
        ("mail.export", json!({})),
    ] {
        let released = bench.call(LAPTOP, CONN, method, params.clone()).unwrap_or_default();
        assert!(!released.to_string().contains("copied"), "{method}");
        params["copies"] = true.into();
        assert!(
            bench
                .call(LAPTOP, CONN, method, params.clone())
                .unwrap()
                .to_string()
                .contains("copiedFrom"),
            "{method}"
        );
        for conn in [501, 502] {
            assert_eq!(bench.call(LAPTOP, conn, method, params.clone()).unwrap_err(), "forbidden");
        }
    }
    let agents_page =
        bench.call(LAPTOP, 501, "conv.read", json!({"conversation": "dm:bob"})).unwrap();
    assert_eq!(agents_page["omittedCopies"], 1);
    assert_eq!(
        bench.call(LAPTOP, 501, "search", json!({"query": "other"})).unwrap()["omitsCopies"],
        true
    );
}

#[test]
fn forged_copies_are_marked_and_never_touch_an_original() {
    let mut bench = linked_team();
    arrives(&mut bench, BOB, LAPTOP, None, line(1, "real"));
    bench.advance(10);
    forge_copy(&mut bench, DESK, 1, &json!({"read": true}));
    forge_copy(
        &mut bench,
        DESK,
        2,
        &json!({"copiedFrom": {"label": "tablet"}, "direction": "out"}),
    );
    forge_copy(&mut bench, DESK, 3, &json!({"person": "carol"}));
    forge_copy(&mut bench, DESK, 4, &json!({"conversation": "channel:ops", "channel": id(7)}));
    assert_eq!(shown(&mut bench, LAPTOP), ["real!", "forged<desk!"]);
    assert_eq!(bench.count(LAPTOP, "SELECT count(*) FROM notices WHERE category = 'message'"), 1);

    // Bob's message hides the copy that claimed it, but cannot hide Alice's by taking its id.
    forge_copy(&mut bench, DESK, 5, &json!({"person": "alice", "direction": "out", "text": "No."}));
    for (number, text) in [(2, "signed"), (5, "Agreed.")] {
        arrives(&mut bench, BOB, LAPTOP, None, line(number, text));
        bench.advance(10);
    }
    assert_eq!(shown(&mut bench, LAPTOP), ["real!", "No.<desk", "signed!", "Agreed.!"]);
}

#[test]
fn read_mark_that_overtakes_its_message_still_applies() {
    let mut bench = linked_team();
    arrives(&mut bench, BOB, DESK, None, line(1, "early"));
    mark_all_read(&mut bench, DESK);
    arrives(&mut bench, BOB, LAPTOP, None, line(1, "early"));
    assert_eq!(shown(&mut bench, LAPTOP), ["early"]);
}

#[test]
fn three_devices_converge_and_then_fall_silent() {
    for is_ring in [false, true] {
        let mut bench = linked_team();
        link(&mut bench, LAPTOP, TABLET);
        if is_ring {
            link(&mut bench, TABLET, DESK);
        }
        arrives(&mut bench, BOB, DESK, None, line(1, "one"));
        bench.advance(10_000);
        mark_all_read(&mut bench, TABLET);
        assert_eq!(shown(&mut bench, DESK), ["one"]);
        assert_eq!(shown(&mut bench, TABLET), [if is_ring { "one<desk" } else { "one<laptop" }]);

        let counts =
            |bench: &DaemonEngineFixture| [DESK, LAPTOP, TABLET].map(|at| signals(bench, at).len());
        bench.advance(10_000);
        let before = counts(&bench);
        bench.doze(DAY / 4);
        assert_eq!(counts(&bench), before);
    }
}

#[test]
fn devices_that_are_never_online_together_converge_after_nine_days() {
    let mut bench = linked_team();
    let laptop = bench.kill(LAPTOP);
    bench.advance(1_000);
    say(&mut bench, BOB, "one");
    say(&mut bench, DESK, "two");
    // Bob would send his message again.
    bench.settle();
    bench.kill(BOB);
    bench.skip(9 * DAY);
    bench.advance(300_000);

    let desk = bench.kill(DESK);
    start(&mut bench, LAPTOP, laptop);
    say(&mut bench, LAPTOP, "three");
    assert_eq!(shown(&mut bench, LAPTOP), ["one<desk!", "two<desk", "three"]);
    bench.kill(LAPTOP);
    start(&mut bench, DESK, desk);
    assert_eq!(shown(&mut bench, DESK), ["one!", "two", "three<laptop"]);
}

#[test]
fn lost_and_repeated_pages_lose_and_repeat_no_message() {
    let mut bench = linked_team();
    for (number, text) in [(1, "gap"), (2, "last")] {
        arrives(&mut bench, BOB, DESK, None, line(number, text));
        bench.relay.nacks.push_back((messaging_core::code::Code::InvalidRequest, None));
        bench.advance(10_000);
        assert!(!shown(&mut bench, LAPTOP).concat().contains(text));
        if number == 1 {
            say(&mut bench, DESK, "next");
            assert_eq!(shown(&mut bench, LAPTOP), ["gap<desk!", "next<desk"]);
        }
    }
    bench.doze(DAY / 4);
    assert_eq!(shown(&mut bench, LAPTOP).len(), 3);

    for data in signals(&bench, DESK).iter().rev() {
        arrives(&mut bench, DESK, LAPTOP, None, signal_payload(&id(900), data));
    }
    say(&mut bench, DESK, "end");
    assert_eq!(shown(&mut bench, LAPTOP), ["gap<desk!", "next<desk", "last<desk!", "end<desk"]);
}

#[test]
fn restore_unlinks_and_a_new_link_brings_the_lost_messages_back() {
    let mut bench = linked_team();
    say(&mut bench, DESK, "after the snapshot");
    let store = bench.kill(DESK);
    store.write(|tx| crate::store::lines::forget_room(tx, &"dm:bob".parse().unwrap(), 9)).unwrap();
    store.write(|tx| crate::store::kv::set(tx, crate::store::kv::CHAT_SEQ, "0")).unwrap();
    bench.start(DESK, store);
    bench.restore(DESK);
    bench.advance(10_000);
    reconnect(&mut bench, DESK);

    say(&mut bench, DESK, "after the restore");
    assert_eq!(shown(&mut bench, LAPTOP), ["after the snapshot<desk"]);
    assert!(bench.turned_off(DESK)[0].contains("device history add laptop"));
    set(&mut bench, DESK, LAPTOP, true);
    assert_eq!(shown(&mut bench, DESK), ["after the snapshot<laptop", "after the restore"]);
    assert_eq!(shown(&mut bench, LAPTOP), ["after the snapshot<desk", "after the restore<desk"]);
}

#[test]
fn long_history_crosses_in_paced_pages_and_does_not_come_back() {
    let mut bench = team();
    let store = bench.kill(DESK);
    store
        .write(|tx| (0..100).try_for_each(|number| filed(tx, number, &"x".repeat(8_000))))
        .unwrap();
    start(&mut bench, DESK, store);
    link(&mut bench, DESK, LAPTOP);
    bench.advance(10_000);

    assert_eq!(bench.count(LAPTOP, "SELECT count(*) FROM copied_lines"), 100);
    let sizes: Vec<_> = signals(&bench, DESK)
        .iter()
        .filter(|data| data["lines"].is_array())
        .map(|data| data.to_string().len())
        .collect();
    assert!(sizes.len() == 4 && sizes.iter().all(|size| *size <= 256 << 10), "{sizes:?}");
    assert!(signals(&bench, LAPTOP).iter().all(|data| data["lines"].is_null()));
    assert!(
        bench.call(DESK, CONN, "history.list", json!({})).unwrap().to_string().contains("current")
    );
}

#[test]
fn offline_device_gets_no_page_for_incoming_messages_and_at_most_200() {
    let mut bench = linked_team();
    bench.kill(LAPTOP);
    bench.kill(TABLET);
    bench.advance(1_000);
    let before = signals(&bench, DESK).len();
    say(&mut bench, BOB, "waits at the relay");
    assert_eq!(signals(&bench, DESK).len(), before);

    bench.kill(BOB);
    for _ in 0..203 {
        super::say(&mut bench, DESK, "dm:bob", "x").unwrap();
        bench.advance(2_500);
    }
    assert_eq!(signals(&bench, DESK).len(), before + 200);
}

#[test]
fn copies_age_from_their_date_and_return_only_under_a_longer_limit() {
    let mut bench = team();
    bench.configure(LAPTOP, |config| config.retention.chats = ChatRetention::Days(3));
    reconnect(&mut bench, LAPTOP);
    say(&mut bench, DESK, "old");
    for expected in [&["old<desk"][..], &[]] {
        bench.skip(2 * DAY);
        bench.advance(300_000);
        link(&mut bench, DESK, LAPTOP);
        assert_eq!(shown(&mut bench, LAPTOP), expected);
    }
    assert_eq!(page(&mut bench, LAPTOP, json!({}))["deleted"], json!({"count": 1, "unread": 0}));
    assert_eq!(texts(&mut bench, DESK, "dm:bob"), ["old"]);

    // A longer limit fetches the message again, and so does a default limit that has not warned yet.
    bench.configure(LAPTOP, |config| config.retention.chats = ChatRetention::Unset(3));
    bench.advance(10_000);
    reconnect(&mut bench, LAPTOP);
    assert_eq!(shown(&mut bench, LAPTOP), ["old<desk"]);
}

#[test]
fn copied_channel_record_changes_no_known_channel_and_restores_no_left_one() {
    let mut bench = linked_team();
    let channel = found(&mut bench, BOB, "ops", &["alice"])["id"].take();
    let offer = |bench: &mut DaemonEngineFixture, id: &Value, name: &str| {
        let record = json!({"kind": "channel", "op": "create", "id": id, "name": name, "creator": "alice", "persons": ["alice"]});
        arrives(
            bench,
            DESK,
            LAPTOP,
            None,
            signal_payload(&super::id(900), &json!({"after": 0, "upTo": 0, "channels": [record]})),
        );
        forge_copy(bench, DESK, 1, &json!({"conversation": "channel:renamed", "channel": id}));
        room(bench, LAPTOP, &format!("channel:{name}"))["persons"].take()
    };
    assert_eq!(offer(&mut bench, &channel, "ops"), json!(["bob", "alice"]));
    assert_eq!(bench.count(LAPTOP, "SELECT count(*) FROM copied_lines"), 1);

    bench.call(LAPTOP, CONN, "channel.leave", json!({"name": "ops"})).unwrap();
    bench.settle();
    bench.skip(9 * DAY);
    bench.advance(300_000);
    assert_eq!(offer(&mut bench, &channel, "ops"), Value::Null);
    assert_eq!(bench.count(LAPTOP, "SELECT count(*) FROM copied_lines"), 0);
    assert_eq!(offer(&mut bench, &json!(id(8)), "new"), json!(["alice"]));
}

#[test]
fn pages_from_the_first_unread_message_show_each_once() {
    for source in [LAPTOP, DESK] {
        let mut bench = linked_team();
        for number in 1..=5 {
            arrives(&mut bench, BOB, source, None, line(number, &number.to_string()));
            bench.advance(3_000);
        }

        let mut seen = String::new();
        for left in [3, 1, 0] {
            let page = page(&mut bench, LAPTOP, json!({"fromUnread": true, "limit": 2}));
            let unread: Vec<_> = page["lines"]
                .as_array()
                .unwrap()
                .iter()
                .filter(|line| line["unread"] == true)
                .collect();
            seen.extend(unread.iter().map(|line| line["text"].as_str().unwrap()));
            let seqs: Vec<_> = unread.iter().map(|line| &line["seq"]).collect();
            let params = json!({"conversation": "dm:bob", "upTo": 0, "seqs": seqs, "copies": true});
            assert_eq!(bench.call(LAPTOP, CONN, "conv.markRead", params).unwrap()["unread"], left);
        }
        assert_eq!(seen, "12345");
    }
}

#[test]
fn copies_past_the_size_limit_evict_only_their_sources_copies() {
    let mut bench = linked_team();
    link(&mut bench, LAPTOP, TABLET);
    for (at, text) in [(LAPTOP, "original"), (TABLET, "kept"), (DESK, "large")] {
        say(&mut bench, at, text);
    }
    let store = bench.kill(LAPTOP);
    store.write(|tx| tx.execute("UPDATE copied_lines SET bytes = 128 << 20", ())).unwrap();
    start(&mut bench, LAPTOP, store);

    say(&mut bench, DESK, "new");
    assert_eq!(shown(&mut bench, LAPTOP), ["original", "kept<tablet", "new<desk"]);
}

#[test]
fn new_link_that_first_hears_an_old_answer_asks_again_at_once() {
    let mut bench = team();
    set(&mut bench, LAPTOP, DESK, true);
    arrives(&mut bench, DESK, LAPTOP, None, signal_payload(&id(900), &json!({"have": 7})));
    bench.advance(10_000);
    assert_eq!(signals(&bench, LAPTOP).iter().filter(|data| data["resend"] == true).count(), 2);
}
