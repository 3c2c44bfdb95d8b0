//! A withdrawal or a cancel wins behind any backlog, and a device that was off catches up at once.
//! Spec: §6.8 "Catching up"

use serde_json::json;

use super::{CONN, ConsentFixture};
use crate::tests::approvals::PERSON;
use crate::tests::approvers::connect_person;

const BOB: usize = 1;

#[test]
fn mail_that_is_withdrawn_behind_a_backlog_never_reaches_the_agent() {
    // The time offline decides whether the saved budget covers the chats.
    for (chats, has_saved_budget) in [(0, false), (70, false), (130, false), (130, true)] {
        let mut fixture = ConsentFixture::new();
        fixture.set_grant("alice", json!({"ask": "open"}));
        connect_person(&mut fixture.engines, 0);
        let store = fixture.engines.kill(BOB);

        let withdrawn = [fixture.writes("Deploy."), fixture.asks("Deploy.").0];
        fixture.writes("Wait.");
        for number in 0..chats {
            // A restart ends the sender's own pacing.
            if number % 40 == 39 {
                fixture.restart(0);
                connect_person(&mut fixture.engines, 0);
            }
            fixture
                .engines
                .call(0, CONN, "person.send", json!({"conversation": "dm:bob", "text": "Hello?"}))
                .unwrap();
        }
        for id in withdrawn {
            fixture.engines.call(0, PERSON, "message.withdraw", json!({"id": id})).unwrap();
        }
        fixture.engines.advance(if has_saved_budget { 600_000 } else { 1_000 });

        fixture.engines.start(BOB, store);
        fixture.bob = fixture.engines.resume(&fixture.bob);
        fixture.engines.admin(BOB);
        let mut seconds_with_notice = 0;
        for _ in 0..150 {
            fixture.engines.advance(1_000);
            let unread = fixture
                .engines
                .ask(&fixture.bob, "inbox.list", json!({"unreadOnly": true}))
                .unwrap();
            let mut items = unread["items"].as_array().unwrap().iter();
            assert!(
                items.all(|item| item["preview"] != "Deploy." || item["taskEnded"].is_string()),
                "{chats}: {unread}"
            );
            let attention = fixture.engines.call(BOB, CONN, "agents.attention", json!({})).unwrap();
            seconds_with_notice += u32::from(!attention["backlogs"][0].is_null());
        }

        assert!(fixture.texts().contains(&"Wait.".to_owned()));
        assert_eq!(
            fixture.engines.count(BOB, "SELECT count(*) FROM lines WHERE text = 'Hello?'"),
            chats
        );
        assert_eq!(seconds_with_notice > 3, chats > 0 && !has_saved_budget, "{chats}");
    }
}

#[test]
fn a_withdrawal_or_a_cancel_overtakes_the_mail_behind_a_full_queue() {
    for is_task in [false, true] {
        let mut fixture = ConsentFixture::new();
        fixture.set_grant("alice", json!({"ask": "open"}));
        let id = if is_task { fixture.asks("Deploy.").0 } else { fixture.writes("Deploy.") };
        fixture.engines.take_offline(0);
        fixture.writes("Later.");
        let store = fixture.engines.kill(0);
        store.write(|tx| tx.execute("UPDATE outbox SET code = 'rate_limited'", ())).unwrap();
        fixture.engines.start(0, store);
        connect_person(&mut fixture.engines, 0);

        fixture.engines.call(0, PERSON, "message.withdraw", json!({"id": id})).unwrap();
        assert_eq!(fixture.engines.count(0, "SELECT code IS NULL FROM outbox ORDER BY seq"), 1);

        fixture.engines.relay.up = true;
        fixture.engines.advance(60_000);
        assert!(fixture.texts().contains(&"Later.".to_owned()));
        assert_eq!(fixture.engines.count(0, "SELECT count(*) FROM outbox"), 0);
    }
}
