//! Tests when chat messages are deleted, and what the person is told first.
//! Spec: §6.8 "Transcript"

use serde_json::json;

use super::{CONN, DaemonEngineFixture, say};
use crate::DaemonInput;
use crate::config::ChatRetention;

fn with_unread_message(retention: ChatRetention) -> DaemonEngineFixture {
    let mut engines = DaemonEngineFixture::two_with_admin_clients();
    engines.configure(0, |config| config.retention.chats = retention);
    engines.admin(0);
    say(&mut engines, 1, "dm:alice", "keep me").unwrap();
    engines.settle();
    engines
}

/// Returns the numbers of messages and of alerts about them.
fn after_days(engines: &mut DaemonEngineFixture, days: u64) -> (i64, i64) {
    engines.skip(days * 86_400_000);
    engines.advance(300_000);
    (
        engines.count(0, "SELECT count(*) FROM lines"),
        engines.count(0, "SELECT count(*) FROM notices WHERE id LIKE 'a_chat%'"),
    )
}

#[test]
fn nothing_is_deleted_by_age_until_the_person_sets_a_limit() {
    let mut engines = with_unread_message(crate::config::DaemonConfig::default().retention.chats);
    assert_eq!([31, 400].map(|days| after_days(&mut engines, days)), [(1, 0), (1, 0)]);

    engines.configure(0, |config| config.retention.chats = ChatRetention::Days(30));
    engines.admin(0);
    assert_eq!(after_days(&mut engines, 1), (0, 0));
    let page = engines
        .call(0, CONN, "conv.read", json!({"conversation": "dm:bob", "copies": true}))
        .unwrap();
    assert_eq!(page["deleted"], json!({"count": 1, "unread": 1}));
    let list = engines.call(0, CONN, "conv.list", json!({"copies": true})).unwrap();
    assert_eq!(list["conversations"][0]["conversation"], "dm:bob");
}

#[test]
fn longer_of_the_running_and_the_stored_limit_applies() {
    use ChatRetention::{Days, Unlimited};

    for (running, stored, kept) in [
        (Days(30), Unlimited, 1),
        (Days(3), Days(60), 1),
        (Days(60), Days(3), 1),
        (Unlimited, Days(3), 1),
        (Days(3), Days(3), 0),
    ] {
        let mut engines = with_unread_message(running);
        engines.daemons[0].config.retention.chats = stored;
        after_days(&mut engines, 31);
        engines.input(0, DaemonInput::ChatRetentionRead(stored));
        assert_eq!(after_days(&mut engines, 9), (kept, 0), "{running:?}, {stored:?}");
    }
}

#[test]
fn size_limit_alerts_and_then_refuses_until_there_is_room() {
    let mut engines = with_unread_message(ChatRetention::Unlimited);
    // The sender repeats the refused message once there is room.
    for (mebibytes, expected) in [(110, (2, 0)), (120, (3, 1)), (128, (3, 2)), (1, (5, 0))] {
        let store = engines.kill(0);
        store
            .write(|tx| tx.execute("UPDATE lines SET bytes = ?1 WHERE seq = 1", [mebibytes << 20]))
            .unwrap();
        store
            .write(|tx| {
                tx.execute(
                    "UPDATE kv SET value = (value / 61 + 2) * 61 - 1 WHERE key = 'chat.seq'",
                    (),
                )
            })
            .unwrap();
        engines.start(0, store);
        say(&mut engines, 1, "dm:alice", "one more").unwrap();
        assert_eq!(after_days(&mut engines, 0), expected);
    }
}

#[test]
fn backlog_of_old_messages_is_deleted_in_batches() {
    let mut engines = with_unread_message(ChatRetention::Days(1));
    let store = engines.kill(0);
    store.write(|tx| (0..1_100).try_for_each(|number| super::filed(tx, number, "x"))).unwrap();
    engines.start(0, store);
    assert_eq!(after_days(&mut engines, 2), (0, 0));
}

#[test]
fn expired_direct_messages_alert_their_sender_once() {
    let mut engines = DaemonEngineFixture::two_with_admin_clients();
    engines.kill(1);
    for text in ["one", "two"] {
        say(&mut engines, 0, "dm:bob", text).unwrap();
    }
    engines.settle();
    after_days(&mut engines, 8);
    assert_eq!(engines.count(0, "SELECT count(*) FROM notices WHERE id = 'a_unconfirmed_bob'"), 1);
    after_days(&mut engines, 83);
    assert_eq!(engines.count(0, "SELECT count(*) FROM notices WHERE id = 'a_expired_bob'"), 1);
}
