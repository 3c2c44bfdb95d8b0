//! Tests withdrawing and deleting: who may, what every device then shows, and that nothing returns.
//! Spec: §6.8 "Withdrawing and deleting"

use messaging_store::SqlStore;
use serde_json::{Value, json};

use super::{
    ALICE, ALICE_PAD, BOB, BOB_PHONE, CAROL, CONN, DaemonEngineFixture, arrives, found, id, line,
    say,
};
use crate::config::ChatRetention;
use crate::store::{LAYOUT, tombstones};
use crate::tests::approvals::PERSON;
use crate::tests::approvers::connect_person;
use crate::tests::fixture::{START, TWO};
use crate::tests::forge::{ForgedEnvelope, personal};
use crate::{ClientProcessAncestry, SocketTier};

const DAY: u64 = 86_400_000;
const OPS: &str = "channel:ops";
const NOTE: &str = "alice withdrew a message";

fn team() -> DaemonEngineFixture {
    let mut engines = super::engines();
    for at in 0..5 {
        connect_person(&mut engines, at);
    }
    engines
}

fn write(engines: &mut DaemonEngineFixture, at: usize, room: &str, text: &str) -> Value {
    let sent = say(engines, at, room, text).unwrap();
    engines.advance(1_000);
    sent["id"].clone()
}

/// Withdraws a message, and returns each device's state a moment later.
fn withdraw(engines: &mut DaemonEngineFixture, at: usize, id: &Value) -> Vec<Value> {
    engines.call(at, PERSON, "message.withdraw", json!({"id": id})).unwrap();
    engines.advance(1_000);
    let result = engines.call(at, PERSON, "message.withdraw", json!({"id": id})).unwrap();
    result["devices"].as_array().unwrap().iter().map(|device| device["state"].clone()).collect()
}

fn shown(engines: &mut DaemonEngineFixture, at: usize, room: &str) -> Vec<Value> {
    let params = json!({"conversation": room, "byTime": true, "copies": true});
    let page = engines.call(at, CONN, "conv.read", params).unwrap();
    page["lines"].as_array().unwrap().iter().map(|line| line["text"].clone()).collect()
}

fn pass_days(engines: &mut DaemonEngineFixture, days: u64) {
    engines.skip(days * DAY);
    engines.advance(300_000);
}

fn link(engines: &mut DaemonEngineFixture, first: usize, second: usize) {
    for (at, other) in [(first, second), (second, first)] {
        engines
            .call(
                at,
                PERSON,
                "history.set",
                json!({"device": engines.machine(other), "linked": true}),
            )
            .unwrap();
    }
    engines.advance(20_000);
}

/// Builds the withdrawal of `line(number)`, dated as early as the test's start.
fn signal(number: u64) -> Value {
    let mut payload = line(900, "withdraw");
    payload["at"] = json!(START.wall);
    payload["conv"] = json!({"kind": "withdraw", "message": id(number), "chat": {"room": "dm:bob", "at": START.wall}});
    payload
}

#[test]
fn every_device_shows_the_note_in_the_same_place_however_long_it_was_away() {
    for (days, leaves_after, by) in [
        (0, 0, ALICE),
        (3, 1, ALICE_PAD),
        (3, 2, ALICE),
        (21, 0, ALICE),
        (21, 1, ALICE_PAD),
        (21, 2, ALICE),
    ] {
        let mut engines = team();
        let mut store = (leaves_after == 0).then(|| engines.kill(BOB));
        found(&mut engines, ALICE, "ops", &["bob", "carol"]);
        store = store.or_else(|| (leaves_after == 1).then(|| engines.kill(BOB)));
        let [_, wrong, _] = [(CAROL, "before"), (ALICE, "wrong"), (CAROL, "after")]
            .map(|(at, text)| write(&mut engines, at, OPS, text));
        let store = store.unwrap_or_else(|| engines.kill(BOB));
        assert_eq!(withdraw(&mut engines, by, &wrong)[BOB], "waiting");

        pass_days(&mut engines, days);
        engines.start(BOB, store);
        engines.admin(BOB);
        engines.advance(600_000);
        for at in 0..5 {
            assert_eq!(
                shown(&mut engines, at, OPS)[1..],
                ["before", NOTE, "after"],
                "{days} days, {leaves_after}, device {at}"
            );
            assert_eq!(engines.count(at, "SELECT count(*) FROM unconfirmed"), 0);
        }
        assert_eq!(withdraw(&mut engines, by, &wrong), ["withdrawn"; 5]);
    }
}

#[test]
fn a_withdrawal_reaches_subscribers_and_copies_and_leaves_nothing_unread() {
    for is_linked_first in [true, false] {
        let mut engines = team();
        let wrong = write(&mut engines, ALICE, "dm:bob", "wrong");
        if is_linked_first {
            link(&mut engines, ALICE, ALICE_PAD);
        }
        engines.call(BOB, CONN, "conv.subscribe", json!({})).unwrap();
        assert_eq!(withdraw(&mut engines, ALICE, &wrong), ["withdrawn"; 4]);

        assert_eq!(engines.daemons[BOB].events_of("conv").last().unwrap()["id"], wrong);
        assert_eq!(super::room(&mut engines, BOB, "dm:alice")["unread"], 0);
        assert_eq!(engines.count(BOB, "SELECT count(*) FROM notices WHERE line_id IS NOT NULL"), 0);
        link(&mut engines, ALICE, ALICE_PAD);
        assert_eq!(shown(&mut engines, ALICE_PAD, "dm:bob"), [NOTE]);
    }
}

#[test]
fn a_withdrawn_message_never_leaves_the_outbox() {
    let mut engines = team();
    engines.take_offline(ALICE);
    let wrong = write(&mut engines, ALICE, "dm:bob", "wrong");
    withdraw(&mut engines, ALICE, &wrong);
    engines.relay.up = true;
    engines.advance(120_000);
    assert_eq!(shown(&mut engines, BOB, "dm:alice"), [NOTE]);
    assert!(
        super::said(&engines, ALICE)
            .iter()
            .all(|(.., payload)| !payload.to_string().contains("wrong"))
    );
}

#[test]
fn only_an_unblocked_author_withdraws_and_only_in_time() {
    let mut engines = team();
    arrives(&mut engines, ALICE, BOB, None, line(1, "one"));
    let two = write(&mut engines, ALICE, "dm:bob", "two");
    assert!(engines.call(BOB, PERSON, "message.withdraw", json!({"id": two})).is_err());
    arrives(&mut engines, CAROL, BOB, None, signal(1));

    arrives(&mut engines, CAROL, ALICE, None, line(2, "abuse"));
    engines
        .call(
            ALICE,
            PERSON,
            "grant.set",
            json!({"subject": {"person": "carol"}, "chat": "blocked"}),
        )
        .unwrap();
    arrives(&mut engines, CAROL, ALICE, None, signal(2));
    assert_eq!(shown(&mut engines, ALICE, "dm:carol"), ["abuse"]);

    pass_days(&mut engines, 5);
    assert_eq!(withdraw(&mut engines, ALICE, &two)[BOB], "too_late");
    pass_days(&mut engines, 4);
    arrives(&mut engines, ALICE, BOB, None, signal(1));
    assert_eq!(shown(&mut engines, BOB, "dm:alice"), ["one", "two"]);
}

#[test]
fn a_withdrawal_is_not_sent_again_to_somebody_removed_or_blocked() {
    for (room, method, params) in [
        (OPS, "channel.remove", json!({"name": "ops", "persons": ["bob"]})),
        ("dm:bob", "grant.set", json!({"subject": {"person": "bob"}, "chat": "blocked"})),
    ] {
        let mut engines = team();
        found(&mut engines, ALICE, "ops", &["bob"]);
        engines.kill(BOB);
        let wrong = write(&mut engines, ALICE, room, "wrong");
        withdraw(&mut engines, ALICE, &wrong);
        engines.call(ALICE, PERSON, method, params).unwrap();

        pass_days(&mut engines, 8);
        assert_eq!(withdraw(&mut engines, ALICE, &wrong)[BOB], "failed");
    }
}

#[test]
fn a_signal_from_an_agent_is_refused() {
    let mut engines = team();
    arrives(&mut engines, ALICE, BOB, None, line(1, "one"));
    for (agent, expected) in [(Some("api"), "one"), (None, NOTE)] {
        let forged = ForgedEnvelope {
            from_agent: agent,
            ..personal(super::SealedType::Message, line(2, "x"))
        };
        let envelope = engines.forge(ALICE, BOB, forged);
        engines.deliver(BOB, &engines.reseal(ALICE, BOB, envelope, &signal(1)));
        assert_eq!(shown(&mut engines, BOB, "dm:alice"), [expected]);
    }
}

#[test]
fn only_the_person_removes_messages() {
    let mut engines = team();
    let id = write(&mut engines, ALICE, "dm:bob", "stays");
    for (conn, tier) in [(700, SocketTier::Agent), (701, SocketTier::Admin)] {
        engines.open_client(ALICE, conn, tier, ClientProcessAncestry::default());
        for (method, params) in [
            ("message.withdraw", json!({"id": id})),
            ("message.delete", json!({"id": id})),
            ("conv.clear", json!({"conversation": "dm:bob"})),
        ] {
            assert_eq!(engines.call(ALICE, conn, method, params), Err("forbidden".into()));
        }
    }
}

#[test]
fn a_removed_message_is_confirmed_but_returns_neither_from_its_author_nor_as_a_copy() {
    for cause in ["delete", "clear", "withdraw", "age"] {
        let mut engines = team();
        for at in [BOB, BOB_PHONE] {
            arrives(&mut engines, ALICE, at, None, line(1, "gone"));
        }
        match cause {
            "delete" => {
                drop(engines.call(BOB, PERSON, "message.delete", json!({"id": id(1)})).unwrap())
            }
            "clear" => drop(
                engines
                    .call(BOB, PERSON, "conv.clear", json!({"conversation": "dm:alice"}))
                    .unwrap(),
            ),
            "withdraw" => drop(arrives(&mut engines, ALICE, BOB, None, signal(1))),
            _ => {
                engines.configure(BOB, |config| config.retention.chats = ChatRetention::Days(1));
                engines.admin(BOB);
                connect_person(&mut engines, BOB);
                pass_days(&mut engines, 2);
            }
        }

        arrives(&mut engines, CAROL, BOB, None, line(1, "same id"));
        assert_eq!(arrives(&mut engines, ALICE, BOB, None, line(1, "gone")), "delivered");
        link(&mut engines, BOB, BOB_PHONE);
        assert!(!shown(&mut engines, BOB, "dm:alice").contains(&json!("gone")), "{cause}");
        assert_eq!(shown(&mut engines, BOB, "dm:carol"), ["same id"]);
        assert_eq!(shown(&mut engines, BOB_PHONE, "dm:alice"), ["gone"]);

        pass_days(&mut engines, 101);
        assert_eq!(
            engines.count(BOB, "SELECT count(*) FROM tombstones WHERE person = 'alice'"),
            i64::from(cause != "age")
        );
    }
}

#[test]
fn only_a_persons_latest_thousand_unknown_ids_are_kept() {
    let store = SqlStore::open_in_memory(&LAYOUT, &[]).unwrap();
    let bob = "bob".parse().unwrap();
    store
        .write(|tx| {
            (0..=1_000)
                .try_for_each(|n| tombstones::put_unknown(tx, &id(n), &bob, START.wall.plus(n)))
        })
        .unwrap();
    assert_eq!(
        [0, 1].map(|n| tombstones::get(&store.view(), &id(n), &bob).unwrap().is_some()),
        [false, true]
    );
}

#[test]
fn mail_disappears_unless_an_agent_has_seen_it() {
    for (address, is_held) in [("bob/web", true), ("bob/web", false), ("alice/docs", false)] {
        let mut engines = if is_held {
            DaemonEngineFixture::reserved(&TWO)
        } else {
            DaemonEngineFixture::connected(&TWO)
        };
        let (api, _) = engines.api_and_web();
        engines.session(0, "docs", json!({}));
        connect_person(&mut engines, 0);
        let id = engines.send(&api, address, "deploy");
        assert_eq!(engines.stage(&api, &id), if is_held { "held" } else { "delivered" });

        assert_eq!(withdraw(&mut engines, 0, &json!(id)), ["withdrawn"]);
        assert_eq!(engines.stage(&api, &id), "rejected forbidden");
        let stored = "SELECT count(*) FROM (SELECT id FROM inbox UNION SELECT id FROM held UNION SELECT id FROM sent_text)";
        assert_eq!([0, 1].map(|at| engines.count(at, stored)), [0, 0]);
    }

    // The sender does not know yet that it was read.
    let (mut engines, api, web) = DaemonEngineFixture::alice_and_bob();
    connect_person(&mut engines, 0);
    let id = engines.send(&api, "bob/web", "deploy");
    engines.take_offline(0);
    engines.ask(&web, "item.read", json!({"id": id})).unwrap();
    assert_eq!(withdraw(&mut engines, 0, &json!(id)), ["waiting"]);
    engines.relay.up = true;
    engines.advance(120_000);
    assert_eq!(withdraw(&mut engines, 0, &json!(id)), ["too_late"]);
    assert_eq!(engines.count(1, "SELECT count(*) FROM inbox"), 1);
    assert_eq!(engines.count(0, "SELECT count(*) FROM sent_text"), 1, "the sender keeps it too");
}

#[test]
fn no_byte_of_a_removed_message_stays_in_the_database_or_its_log() {
    // An index stores a trigram without the start that it shares with the one before.
    const TRACE: &str = "ꙮ𐍈";
    for cause in ["message.withdraw", "message.delete", "age"] {
        let folder = tempfile::tempdir().unwrap();
        let mut engines = DaemonEngineFixture::connected(&TWO);
        for at in 0..2 {
            let path = folder.path().join(format!("{at}.db"));
            engines.kill(at).copy_to(&path).unwrap();
            engines.daemons[at].config.retention.chats = ChatRetention::Days(1);
            engines.start(at, SqlStore::open(&path, &LAYOUT, &[]).unwrap());
            engines.admin(at);
            connect_person(&mut engines, at);
        }
        let has_trace = || {
            std::fs::read_dir(folder.path()).unwrap().any(|file| {
                String::from_utf8_lossy(&std::fs::read(file.unwrap().path()).unwrap())
                    .contains(TRACE)
            })
        };

        // SQLite would by itself rewrite an index that loses a tenth of its rows.
        let (api, web) = engines.api_and_web();
        for _ in 0..12 {
            engines.send(&api, "bob/web", "stays");
        }
        let text = format!("a{TRACE}z");
        let ids =
            [json!(engines.send(&api, "bob/web", &text)), write(&mut engines, 0, "dm:bob", &text)];
        engines.advance(61_000);
        assert!(has_trace());

        if cause == "age" {
            engines.ask(&web, "item.read", json!({"id": ids[0]})).unwrap();
            pass_days(&mut engines, 31);
        } else {
            for at in 0..if cause == "message.delete" { 2 } else { 1 } {
                for id in &ids {
                    engines.call(at, PERSON, cause, json!({"id": id})).unwrap();
                }
            }
            engines.settle();
        }
        assert!(!has_trace(), "{cause}");
        assert_eq!(engines.count(1, "SELECT count(*) FROM inbox_found('sta')"), 12);
    }
}

#[test]
fn mail_that_an_agent_fetched_without_marking_it_is_not_withdrawn() {
    for method in ["inbox.get", "conv.read", "inbox.list"] {
        let (mut engines, api, mut web) = DaemonEngineFixture::alice_and_bob();
        connect_person(&mut engines, 0);
        if method == "inbox.list" {
            web.conn = 99;
            let shell = crate::ClientProcessAncestry { shows_agent: true, ..Default::default() };
            engines.open_client(1, web.conn, crate::SocketTier::Admin, shell);
            engines.ask(&web, "session.register", json!({"agent": "codex"})).unwrap();
        }
        let id = engines.send(&api, "bob/web", "deploy");
        let params = match method {
            "inbox.get" => json!({"id": id, "message": true}),
            "inbox.list" => json!({}),
            _ => json!({"conversation": "agent:alice/api"}),
        };
        assert!(engines.ask(&web, method, params).unwrap().to_string().contains("deploy"));
        assert_eq!(withdraw(&mut engines, 0, &json!(id)), ["too_late"], "{method}");
    }
}

#[test]
fn queued_mail_counts_as_undelivered_only_if_it_never_left() {
    for (has_left, state, stage) in
        [(false, "withdrawn", "rejected forbidden"), (true, "waiting", "accepted")]
    {
        let (mut engines, api, _) = DaemonEngineFixture::alice_and_bob();
        connect_person(&mut engines, 0);
        if has_left {
            engines.relay.silent = true;
        } else {
            engines.take_offline(0);
        }
        let id = engines.send(&api, "bob/web", "deploy");
        assert_eq!(withdraw(&mut engines, 0, &json!(id)), [state]);
        assert_eq!(engines.stage(&api, &id), stage);
    }
}

#[test]
fn a_name_that_could_mean_two_channels_clears_neither() {
    let mut engines = team();
    found(&mut engines, BOB, "ops", &["alice"]);
    found(&mut engines, CAROL, "ops", &["alice"]);
    assert_eq!(
        engines.call(ALICE, PERSON, "conv.clear", json!({"conversation": OPS})),
        Err("invalid_state".into())
    );
}

#[test]
fn a_withdrawal_names_each_removed_device_that_has_the_message() {
    for removed in [ALICE_PAD, BOB, BOB_PHONE] {
        let mut engines = team();
        let message = write(&mut engines, ALICE, "dm:bob", "The password.");
        crate::tests::consent::remove(&mut engines, removed);

        withdraw(&mut engines, ALICE, &message);
        let result =
            engines.call(ALICE, PERSON, "message.withdraw", json!({"id": message})).unwrap();
        let devices = result["devices"].as_array().unwrap().iter();
        let failed: Vec<_> = devices
            .filter(|device| device["state"] == "failed")
            .map(|device| &device["device"])
            .collect();
        assert_eq!(failed, [&json!(engines.machine(removed))]);
    }
}
