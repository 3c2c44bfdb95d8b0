//! Tests channels: who is sent what, and what a receiver accepts.
//! Spec: §6.8 "Receiver rules"

use messaging_core::limits::{CLOCK_SKEW_MS, TTL_MS};
use messaging_core::roster::{Op, Role};
use messaging_store::SqlStore;
use serde_json::{Value, json};

use super::super::roster::entry;
use super::{
    ALICE, ALICE_PAD, BOB, BOB_PHONE, CAROL, CONN, DaemonEngineFixture, arrives, engines, found,
    id, labels, lines, op, room, said, say, texts,
};
use crate::tests::merged;

const OPS: &str = "channel:ops";

/// Builds a channel operation, with a channel id derived from `n`.
fn conv(op: &str, n: u64, more: Value) -> Value {
    merged(json!({"op": op, "id": id(n), "name": "ops"}), &more)
}

fn create(n: u64, persons: &[&str], creator: &str) -> Value {
    conv("create", n, json!({"persons": persons, "creator": creator}))
}

fn change(
    engines: &mut DaemonEngineFixture,
    at: usize,
    method: &str,
    name: &str,
    persons: &[&str],
) -> Result<Value, String> {
    let changed = engines.call(at, CONN, method, json!({"name": name, "persons": persons}));
    engines.advance(1_000);
    changed
}

fn persons(engines: &mut DaemonEngineFixture, at: usize, name: &str) -> Value {
    room(engines, at, &format!("channel:{name}"))["persons"].clone()
}

#[test]
fn a_new_channel_goes_whole_to_every_machine_of_its_members() {
    let mut engines = engines();
    let channel = found(&mut engines, ALICE, "ops", &["bob"]);
    assert_eq!(channel["persons"], json!(["alice", "bob"]));
    assert_eq!(channel["creator"], "alice");
    assert!(channel.get("name").is_none(), "it is held under its own name");
    let said = said(&engines, ALICE);
    assert_eq!(labels(&said), ["desk", "pad", "phone"]);
    for (_, _, payload) in &said {
        let conv = json!({"kind": "channel", "op": "create", "id": channel["id"], "name": "ops",
            "persons": ["alice", "bob"], "creator": "alice"});
        assert_eq!(payload["conv"], conv);
        assert_eq!(payload["message"]["parts"], json!([{"text": "create"}]));
    }
    for at in [ALICE, ALICE_PAD, BOB, BOB_PHONE] {
        let lines = lines(&mut engines, at, OPS);
        assert_eq!(lines.len(), 1, "{at}");
        assert_eq!(
            (&lines[0]["text"], &lines[0]["notice"]),
            (&json!("alice created #ops"), &json!(true))
        );
        assert_eq!(lines[0]["id"], said[0].2["message"]["messageId"], "the operation's own id");
        assert_eq!(persons(&mut engines, at, "ops"), json!(["alice", "bob"]));
        let unread = if at == BOB || at == BOB_PHONE { 1 } else { 0 };
        assert_eq!(room(&mut engines, at, OPS)["unread"], unread, "{at}");
        assert_eq!(engines.count(at, "SELECT count(*) FROM notices"), 0, "a change is no message");
    }
    assert_eq!(room(&mut engines, CAROL, OPS), Value::Null);
}

#[test]
fn an_invite_goes_to_the_members_and_the_whole_record_to_the_invited() {
    let mut engines = engines();
    let channel = found(&mut engines, ALICE, "ops", &["bob"]);
    say(&mut engines, ALICE, OPS, "before carol").unwrap();
    change(&mut engines, BOB, "channel.invite", "ops", &["carol"]).unwrap();
    let said = said(&engines, BOB);
    assert_eq!(labels(&said), ["laptop", "pad", "pc", "phone"]);
    let invite = json!({"kind": "channel", "op": "invite", "id": channel["id"], "name": "ops", "persons": ["carol"],
        "members": ["alice", "bob", "carol"]});
    assert!(said[..3].iter().all(|(_, _, payload)| payload["conv"] == invite));
    assert_eq!(said[3].2["conv"]["op"], "create");
    assert_eq!(said[3].2["conv"]["persons"], json!(["alice", "bob", "carol"]));
    assert_eq!(said[3].2["conv"]["creator"], "alice");
    for at in [ALICE, ALICE_PAD, BOB, BOB_PHONE, CAROL] {
        assert_eq!(persons(&mut engines, at, "ops"), json!(["alice", "bob", "carol"]), "{at}");
        assert_eq!(texts(&mut engines, at, OPS).last().unwrap(), "bob added carol");
    }
    assert_eq!(texts(&mut engines, CAROL, OPS).len(), 1, "earlier lines stay where they are");
    say(&mut engines, CAROL, OPS, "hello").unwrap();
    assert_eq!(texts(&mut engines, ALICE_PAD, OPS).last().unwrap(), "hello");
}

#[test]
fn leaving_goes_to_everybody_and_deletes_the_channel_on_every_own_machine() {
    let mut engines = engines();
    let channel = found(&mut engines, ALICE, "ops", &["bob", "carol"]);
    say(&mut engines, ALICE, OPS, "hello").unwrap();
    engines.call(BOB_PHONE, CONN, "conv.subscribe", json!({})).unwrap();
    engines
        .call(BOB_PHONE, CONN, "conv.markRead", json!({"conversation": OPS, "upTo": 2}))
        .unwrap();
    assert_eq!(engines.count(BOB_PHONE, "SELECT count(*) FROM read_cursors"), 1);

    engines.call(BOB, CONN, "channel.leave", json!({"name": "ops"})).unwrap();
    let said = said(&engines, BOB);
    assert_eq!(labels(&said), ["laptop", "pad", "pc", "phone"]);
    let leave = json!({"kind": "channel", "op": "leave", "id": channel["id"], "name": "ops"});
    assert_eq!(said[0].2["conv"], leave);

    for at in [BOB, BOB_PHONE] {
        assert_eq!(room(&mut engines, at, OPS), Value::Null, "{at}");
        for table in ["lines", "read_cursors", "channels", "line_copies", "notices"] {
            assert_eq!(
                engines.count(at, &format!("SELECT count(*) FROM {table}")),
                0,
                "{at} {table}"
            );
        }
    }

    let gone = engines.daemons[BOB_PHONE].events_of("conv").pop().unwrap().clone();
    assert_eq!(
        gone,
        json!({"type": "conv", "conversation": OPS, "person": "bob", "seq": 3, "change": "channel", "deleted": true})
    );

    for at in [ALICE, ALICE_PAD, CAROL] {
        assert_eq!(persons(&mut engines, at, "ops"), json!(["alice", "carol"]));
        assert_eq!(texts(&mut engines, at, OPS).last().unwrap(), "bob left");
    }
    assert_eq!(say(&mut engines, BOB, OPS, "x"), Err("not_found".into()));
}

#[test]
fn removing_goes_to_everybody_and_leaves_the_removed_their_messages() {
    let mut engines = engines();
    found(&mut engines, BOB, "ops", &["alice", "carol"]);
    say(&mut engines, CAROL, OPS, "hello").unwrap();
    change(&mut engines, BOB, "channel.remove", "ops", &["carol"]).unwrap();
    let said = said(&engines, BOB);
    assert_eq!(labels(&said[said.len() - 4..]), ["laptop", "pad", "pc", "phone"]);
    for at in [ALICE, ALICE_PAD, BOB, BOB_PHONE] {
        assert_eq!(persons(&mut engines, at, "ops"), json!(["bob", "alice"]));
        assert_eq!(texts(&mut engines, at, OPS).last().unwrap(), "bob removed carol");
    }

    say(&mut engines, BOB, OPS, "later").unwrap();
    assert_eq!(say(&mut engines, CAROL, OPS, "again").unwrap_err(), "forbidden");
    engines.advance(120_000);
    assert_eq!(texts(&mut engines, CAROL, OPS)[1..], ["hello", "bob removed carol"]);

    change(&mut engines, BOB, "channel.invite", "ops", &["carol"]).unwrap();
    say(&mut engines, CAROL, OPS, "back").unwrap();
    assert_eq!(
        texts(&mut engines, CAROL, OPS)[1..],
        ["hello", "bob removed carol", "bob added carol", "back"]
    );

    change(&mut engines, BOB, "channel.remove", "ops", &["carol"]).unwrap();
    engines.call(CAROL, CONN, "channel.leave", json!({"name": "ops"})).unwrap();
    assert_eq!(engines.count(CAROL, "SELECT count(*) FROM lines"), 0);
}

#[test]
fn a_channel_that_was_left_does_not_come_back_by_a_create_that_was_under_way() {
    let mut engines = engines();
    let again = |engines: &mut DaemonEngineFixture, n: u64| {
        let conv = create(1, &["bob", "alice"], "bob");
        arrives(engines, BOB, ALICE, None, op(n, conv))
    };
    assert_eq!(again(&mut engines, 10), "delivered");
    assert_eq!(again(&mut engines, 11), "rejected forbidden", "an id that is held");
    engines.call(ALICE, CONN, "channel.leave", json!({"name": "ops"})).unwrap();
    assert_eq!(again(&mut engines, 12), "rejected forbidden");
    engines.now.wall = engines.now.wall.plus(TTL_MS + CLOCK_SKEW_MS - 70_000);
    engines.advance(60_000);
    assert_eq!(again(&mut engines, 13), "rejected forbidden");
    engines.now.wall = engines.now.wall.plus(10_000);
    assert_eq!(again(&mut engines, 14), "delivered");
}

#[test]
fn a_create_holds_sender_and_receiver_and_only_persons_with_a_machine() {
    let mut engines = engines();
    for (n, persons, code) in [
        (1, vec!["alice", "carol"], "forbidden"),
        (2, vec!["bob", "carol"], "forbidden"),
        (3, vec!["bob", "alice", "nobody"], "not_found"),
        (4, vec!["bob", "nobody"], "not_found"),
    ] {
        let conv = create(n, &persons, "bob");
        let answer = arrives(&mut engines, BOB, ALICE, None, op(n + 10, conv));
        assert_eq!(answer, format!("rejected {code}"), "{persons:?}");
    }
    assert_eq!(engines.count(ALICE, "SELECT count(*) FROM channels"), 0);
    assert_eq!(engines.count(ALICE, "SELECT count(*) FROM lines"), 0);
    let conv = create(5, &["bob", "alice"], "dave");
    assert_eq!(
        arrives(&mut engines, BOB, ALICE, None, op(20, conv)),
        "delivered",
        "the creator may be gone"
    );
    assert_eq!(texts(&mut engines, ALICE, OPS), ["bob added alice"]);
}

#[test]
fn operations_are_looked_up_by_id_and_name_the_channel_as_it_is() {
    let mut engines = engines();
    let conv = create(1, &["bob", "alice"], "bob");
    arrives(&mut engines, BOB, ALICE, None, op(10, conv));
    for (n, word, more) in [
        (11, "post", json!({})),
        (12, "invite", json!({"persons": ["carol"]})),
        (13, "leave", json!({})),
    ] {
        let mut other_name = conv_of(word, &more, 1);
        other_name["name"] = json!("else");
        assert_eq!(
            arrives(&mut engines, BOB, ALICE, None, op(n, other_name)),
            "rejected not_found",
            "{word}"
        );
        let other_id = conv_of(word, &more, 2);
        assert_eq!(
            arrives(&mut engines, BOB, ALICE, None, op(n + 10, other_id)),
            "rejected not_found",
            "{word}"
        );
    }
    assert_eq!(texts(&mut engines, ALICE, OPS), ["bob created #ops"]);
}

fn conv_of(word: &str, more: &Value, n: u64) -> Value {
    conv(word, n, more.clone())
}

#[test]
fn only_members_invite_and_post_and_only_creators_and_admins_remove() {
    let mut engines = engines();
    let made = create(1, &["carol", "alice"], "carol");
    arrives(&mut engines, CAROL, ALICE, None, op(10, made));
    let by =
        |engines: &mut DaemonEngineFixture, from: usize, n: u64, word: &str, persons: &[&str]| {
            let more = if persons.is_empty() { json!({}) } else { json!({"persons": persons}) };
            arrives(engines, from, ALICE, None, op(n, conv(word, 1, more)))
        };

    assert_eq!(by(&mut engines, BOB, 11, "post", &[]), "rejected forbidden");
    assert_eq!(by(&mut engines, BOB, 12, "invite", &["bob"]), "rejected forbidden");
    assert_eq!(by(&mut engines, BOB, 13, "leave", &[]), "rejected forbidden");
    assert_eq!(by(&mut engines, BOB, 14, "remove", &["carol"]), "rejected forbidden");
    assert_eq!(by(&mut engines, CAROL, 15, "invite", &["nobody"]), "rejected not_found");
    assert_eq!(by(&mut engines, CAROL, 16, "invite", &["bob"]), "delivered");
    assert_eq!(
        by(&mut engines, BOB, 17, "remove", &["carol"]),
        "rejected forbidden",
        "no creator, no admin"
    );
    assert_eq!(by(&mut engines, CAROL, 18, "remove", &["carol"]), "rejected invalid_request");
    assert_eq!(by(&mut engines, BOB, 19, "post", &[]), "delivered");

    let machine = engines.machine(BOB);
    let admin = entry(&engines, &Op::MemberRole { machine, role: Role::Admin }, engines.now.wall);
    engines.append_and_settle(&admin);
    assert_eq!(by(&mut engines, BOB, 20, "remove", &["carol"]), "delivered", "an admin may");
    assert_eq!(
        by(&mut engines, BOB, 21, "remove", &["carol"]),
        "rejected not_found",
        "no member any more"
    );
    assert_eq!(by(&mut engines, BOB, 22, "leave", &[]), "delivered");
    assert_eq!(persons(&mut engines, ALICE, "ops"), json!(["alice"]), "the sender alone left");
}

#[test]
fn channel_change_is_not_blocked_by_a_chat_message_with_the_same_id() {
    let mut engines = engines();
    let made = create(1, &["bob", "alice", "carol"], "bob");
    arrives(&mut engines, BOB, ALICE, None, op(10, made));
    assert_eq!(arrives(&mut engines, CAROL, ALICE, None, super::line(11, "first")), "delivered");
    let remove = || op(11, conv("remove", 1, json!({"persons": ["carol"]})));
    assert_eq!(arrives(&mut engines, BOB, ALICE, None, remove()), "delivered");
    assert_eq!(persons(&mut engines, ALICE, "ops"), json!(["bob", "alice"]));
    assert_eq!(texts(&mut engines, ALICE, OPS), ["bob created #ops", "bob removed carol"]);
    assert_eq!(texts(&mut engines, ALICE, "dm:carol"), ["first"]);
    // A channel change is not blocked by a message with the same id that its author sent in another
    // room. Nor is the change applied twice.
    arrives(&mut engines, BOB, ALICE, None, super::line(12, "of another room"));
    let invite = |n| op(n, conv("invite", 1, json!({"persons": ["carol"]})));
    for id in [12, 13, 13] {
        assert_eq!(arrives(&mut engines, BOB, ALICE, None, invite(id)), "delivered", "{id}");
    }
    let told = texts(&mut engines, ALICE, OPS);
    assert_eq!(told[2..], ["bob added carol", "bob added carol"], "12, and 13 once");
}

#[test]
fn channel_with_a_taken_name_gets_a_local_name_but_sends_the_original() {
    let mut engines = engines();
    found(&mut engines, ALICE, "ops", &["carol"]);
    let theirs = found(&mut engines, BOB, "ops", &["alice"]);
    let list = room(&mut engines, ALICE, "channel:ops-2");
    assert_eq!((&list["name"], &list["id"]), (&json!("ops"), &theirs["id"]));
    assert_eq!(texts(&mut engines, ALICE, "channel:ops-2"), ["bob created #ops-2"]);
    engines.call(ALICE, CONN, "channel.rename", json!({"name": "ops-2", "to": "ops-2"})).unwrap();
    say(&mut engines, ALICE, "channel:ops-2", "to bob").unwrap();
    assert_eq!(texts(&mut engines, BOB, OPS).last().unwrap(), "to bob");
    let (_, _, payload) = said(&engines, ALICE).pop().unwrap();
    assert_eq!(payload["conv"]["name"], "ops");
    let hits = engines.call(
        ALICE,
        CONN,
        "search",
        json!({"query": "bob", "conversation": "channel:ops-2"}),
    );
    assert_eq!(hits.unwrap()["hits"][0]["conversation"], "channel:ops-2");
    change(&mut engines, ALICE, "channel.invite", "ops-2", &["carol"]).unwrap();
    assert_eq!(persons(&mut engines, BOB, "ops"), json!(["bob", "alice", "carol"]));
    engines.call(ALICE, CONN, "channel.leave", json!({"name": "ops-2"})).unwrap();
    engines.advance(1_000);
    assert_eq!(persons(&mut engines, BOB, "ops"), json!(["bob", "carol"]));
    assert_ne!(room(&mut engines, ALICE, OPS), Value::Null, "the other one stays");
}

#[test]
fn large_channel_is_deleted_at_once_and_its_messages_in_batches() {
    let mut engines = engines();
    let made = create(1, &["bob", "alice"], "bob");
    arrives(&mut engines, BOB, ALICE, None, op(10, made));
    let store = engines.kill(ALICE);
    let store = super::super::fixture::write(store, |tx| {
        let room = format!("channel:{}", id(1));
        (0..2_500)
            .try_for_each(|n| super::filed_in(tx, &room, 9_000 + n, "said there", "said there"))
    });
    engines.start(ALICE, store);
    engines.advance(30_500);
    engines.admin(ALICE);

    let lines = |engines: &DaemonEngineFixture| engines.count(ALICE, "SELECT count(*) FROM lines");
    let found = |engines: &mut DaemonEngineFixture, query: &str| {
        let hits =
            engines.call(ALICE, CONN, "search", json!({"query": query, "limit": 1})).unwrap();
        hits["hits"].as_array().unwrap().len()
    };
    assert_eq!((lines(&engines), found(&mut engines, "said")), (2_501, 1));

    engines.call(ALICE, CONN, "channel.leave", json!({"name": "ops"})).unwrap();
    assert_eq!(lines(&engines), 1_501, "a turn takes a thousand");
    assert_eq!(room(&mut engines, ALICE, OPS), Value::Null);
    assert_eq!((found(&mut engines, "said"), found(&mut engines, "sa")), (0, 0));
    assert_eq!(
        engines.call(ALICE, CONN, "conv.read", json!({"conversation": OPS})),
        Err("not_found".into())
    );

    engines.restart(ALICE);
    engines.settle();
    assert!(lines(&engines) <= 501, "a start goes on with it");

    engines.advance(1_000);
    assert_eq!(lines(&engines), 0);
    assert_eq!(engines.count(ALICE, "SELECT count(*) FROM channels_left"), 1);
}

#[test]
fn a_machine_holds_two_hundred_channels() {
    let mut engines = engines();
    let store = engines.kill(ALICE);
    let store = super::super::fixture::write(store, |tx| {
        for n in 0..199 {
            let row = crate::store::channels::ChannelRow {
                record: messaging_core::channel::ChannelRecord {
                    id: id(1_000 + n),
                    name: format!("c{n}").parse().unwrap(),
                    creator: "bob".parse().unwrap(),
                    persons: vec!["bob".parse().unwrap(), "alice".parse().unwrap()],
                },
                local: format!("c{n}").parse().unwrap(),
                created_at: super::super::fixture::START.wall,
            };
            crate::store::channels::insert(tx, &row)?;
        }
        Ok(())
    });
    engines.start(ALICE, store);
    engines.advance(30_000);
    engines.admin(ALICE);

    let made = |engines: &mut DaemonEngineFixture, n: u64| {
        let conv = create(n, &["bob", "alice"], "bob");
        arrives(engines, BOB, ALICE, None, op(n + 100, conv))
    };
    assert_eq!(made(&mut engines, 1), "delivered");
    assert_eq!(made(&mut engines, 2), "rejected rate_limited");
    assert_eq!(
        change(&mut engines, ALICE, "channel.create", "more", &[]),
        Err("invalid_request".into())
    );
}

#[test]
fn a_call_about_a_channel_is_checked_before_anything_is_stored() {
    let mut engines = engines();
    found(&mut engines, ALICE, "ops", &["bob"]);
    let thirty_two: Vec<String> = (0..31).map(|n| format!("n{n}")).collect();
    let many: Vec<&str> = thirty_two.iter().map(String::as_str).collect();

    for (method, name, persons, code) in [
        ("channel.create", "ops", vec!["bob"], "invalid_request"),
        ("channel.create", "new", vec!["nobody"], "not_found"),
        ("channel.create", "new", vec!["bob", "bob"], "invalid_request"),
        ("channel.create", "new", vec!["alice"], "invalid_request"),
        ("channel.create", "new", many, "not_found"),
        ("channel.invite", "none", vec!["carol"], "not_found"),
        ("channel.invite", "ops", vec!["nobody"], "not_found"),
        ("channel.invite", "ops", vec!["bob"], "invalid_request"),
        ("channel.invite", "ops", vec!["carol", "bob"], "invalid_request"),
        ("channel.remove", "none", vec!["bob"], "not_found"),
        ("channel.remove", "ops", vec!["alice"], "invalid_request"),
        ("channel.remove", "ops", vec!["carol"], "not_found"),
    ] {
        assert_eq!(
            change(&mut engines, ALICE, method, name, &persons),
            Err(code.into()),
            "{method} {persons:?}"
        );
    }

    assert_eq!(
        change(&mut engines, BOB, "channel.remove", "ops", &["alice"]),
        Err("forbidden".into())
    );

    let leave = engines.call(ALICE, CONN, "channel.leave", json!({"name": "none"}));
    assert_eq!(leave, Err("not_found".into()));
    assert_eq!(engines.count(ALICE, "SELECT count(*) FROM lines"), 1);
    assert_eq!(engines.count(ALICE, "SELECT count(*) FROM channels"), 1);
}

#[test]
fn a_person_with_no_machine_left_is_in_no_channel() {
    let mut engines = engines();
    found(&mut engines, ALICE, "ops", &["bob", "carol"]);
    for (at, left) in [(BOB, json!(["alice", "bob", "carol"])), (CAROL, json!(["alice", "bob"]))] {
        let machine = engines.machine(at);
        let remove = entry(&engines, &Op::MemberRemove { machine }, engines.now.wall);
        engines.append_and_settle(&remove);
        for at in [ALICE, ALICE_PAD, BOB_PHONE] {
            assert_eq!(persons(&mut engines, at, "ops"), left, "{at}: bob has another machine");
        }
    }
    let before = said(&engines, ALICE).len();
    change(&mut engines, ALICE, "channel.remove", "ops", &["bob"]).unwrap();
    assert_eq!(said(&engines, ALICE).len(), before + 2);
}

#[test]
fn device_that_joins_later_receives_its_persons_channels() {
    // The new device is sent its channels by its person's other device, or by another member if
    // there is none.
    for gone in [&[ALICE, ALICE_PAD][..], &[BOB], &[]] {
        let mut engines = engines();
        let machine = engines.machine(BOB_PHONE);
        let remove = entry(&engines, &Op::MemberRemove { machine }, engines.now.wall);
        engines.append_and_settle(&remove);
        found(&mut engines, ALICE, "ops", &["bob"]);
        found(&mut engines, ALICE, "board", &["carol"]);
        say(&mut engines, ALICE, OPS, "earlier").unwrap();

        let invited = engines.call(ALICE, CONN, "team.invite", json!({"person": "bob"})).unwrap();
        let away: Vec<SqlStore> = gone.iter().map(|at| engines.kill(*at)).collect();

        let tablet = engines.newcomer();
        engines.admin(tablet);
        let join = json!({"ticket": invited["ticket"], "label": "tablet"});
        engines.begin(tablet, CONN, "team.join", join);
        engines.advance(5_000);
        assert_eq!(texts(&mut engines, tablet, OPS), ["bob is in #ops"], "no earlier lines");
        assert_eq!(persons(&mut engines, tablet, "ops"), json!(["alice", "bob"]));
        assert_eq!(room(&mut engines, tablet, "channel:board"), Value::Null);

        say(&mut engines, tablet, OPS, "from the new one").unwrap();

        // The offline devices come back and send the channel's record again, which is refused
        // silently.
        for (at, store) in gone.iter().zip(away) {
            engines.start(*at, store);
        }
        engines.advance(60_000);
        for at in [ALICE, ALICE_PAD, BOB] {
            engines.admin(at);
            assert_eq!(texts(&mut engines, at, OPS).last().unwrap(), "from the new one");
        }
        let told = texts(&mut engines, tablet, OPS);
        assert_eq!(told, ["bob is in #ops", "from the new one"]);
    }
}

#[test]
fn device_missing_a_channel_receives_it_after_refusing_a_post() {
    let mut engines = engines();
    found(&mut engines, ALICE, "ops", &["bob"]);
    // Simulates joining while every other device ran a version that does not send channels to new
    // devices.
    let store = engines.kill(BOB_PHONE);
    let store = super::super::fixture::write(store, |tx| {
        tx.execute("DELETE FROM channels", ())?;
        Ok(())
    });
    engines.start(BOB_PHONE, store);
    engines.admin(BOB_PHONE);
    engines.advance(5_000);
    assert_eq!(room(&mut engines, BOB_PHONE, OPS), Value::Null);
    say(&mut engines, ALICE, OPS, "refused there").unwrap();
    engines.advance(5_000);
    assert_eq!(persons(&mut engines, BOB_PHONE, "ops"), json!(["alice", "bob"]));
    say(&mut engines, ALICE, OPS, "taken").unwrap();
    engines.advance(5_000);
    let texts = texts(&mut engines, BOB_PHONE, OPS);
    assert_eq!(texts.last().unwrap(), "taken");
    assert!(!texts.iter().any(|text| text == "refused there"), "earlier lines stay where they are");
}
