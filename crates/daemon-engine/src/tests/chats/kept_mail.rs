//! Tests that mail lasts as long as chats.
//! Spec: §8.5

use serde_json::{Value, json};

use crate::config::DaemonConfig;
use crate::tests::fixture::{DaemonEngineFixture, TestSessionHandle};
use crate::tests::forge::{ForgedEnvelope, mail};

/// Lets Alice's agent exchange a message each way with Bob's, and get one from another of her own.
fn with_read_mail(config: Value) -> (DaemonEngineFixture, TestSessionHandle, String) {
    let mut engines = DaemonEngineFixture::two_with_admin_clients();
    let config = DaemonConfig::read(&config).unwrap().0;
    engines.configure(0, |running| {
        running.retention = config.retention;
        running.quota = config.quota;
    });
    let (api, web) = engines.api_and_web();
    let docs = engines.session(0, "docs", json!({}));

    let [.., asked] =
        [(&docs, &api, "alice/api"), (&web, &api, "alice/api"), (&api, &web, "bob/web")].map(
            |(from, to, address)| {
                let id = engines.send(from, address, &"x ".repeat(1_000));
                engines.ask(to, "item.read", json!({"id": id})).unwrap();
                id
            },
        );
    (engines, web, asked)
}

/// Returns how many received and sent messages Alice has.
fn after_days(engines: &mut DaemonEngineFixture, days: u64) -> [i64; 2] {
    engines.skip(days * 86_400_000);
    engines.advance(300_000);
    ["inbox", "sent_text"].map(|table| engines.count(0, &format!("SELECT count(*) FROM {table}")))
}

#[test]
fn all_mail_follows_the_chats_unless_the_owner_set_a_limit() {
    for (retention, expected) in [
        (json!({}), [[2, 2], [2, 2], [2, 2], [2, 2]]),
        (json!({"transcriptDays": 60}), [[2, 2], [2, 2], [2, 2], [0, 0]]),
        (json!({"transcriptDays": 1}), [[2, 2], [0, 2], [0, 0], [0, 0]]),
        (json!({"readDays": 14}), [[2, 2], [0, 2], [0, 2], [0, 2]]),
        (json!({"sentDays": 30}), [[2, 2], [2, 2], [2, 0], [2, 0]]),
        (json!({"taskDays": 365}), [[2, 2], [2, 2], [2, 2], [2, 2]]),
    ] {
        let (mut engines, ..) = with_read_mail(json!({"retention": retention}));
        assert_eq!(
            [10, 6, 20, 30].map(|days| after_days(&mut engines, days)),
            expected,
            "{retention}"
        );
    }
}

#[test]
fn kept_mail_leaves_the_quota() {
    let (mut engines, web, _) = with_read_mail(
        json!({"retention": {"transcriptDays": 0}, "inbound": {"quota": {"bytes": 4_000}}}),
    );
    for (days, stage) in [(0, "rejected rate_limited"), (16, "delivered")] {
        after_days(&mut engines, days);
        let id = engines.send(&web, "alice/api", &"x ".repeat(1_000));
        assert_eq!(engines.stage(&web, &id), stage);
    }
}

#[test]
fn a_reply_to_kept_mail_no_longer_skips_approval() {
    let (mut engines, _, asked) = with_read_mail(json!({"retention": {"transcriptDays": 0}}));
    for days in [0, 31] {
        after_days(&mut engines, days);
        engines.deliver_forged(
            1,
            0,
            ForgedEnvelope { reply_to: asked.parse().ok(), ..mail("api", "answer") },
        );
        assert_eq!(engines.count(0, "SELECT sum(replies) FROM sent"), 1);
    }
}

#[test]
fn a_colleague_whose_kept_mail_fills_their_limit_is_refused_and_nothing_is_deleted() {
    for (mebibytes, alerts, stage) in
        [(110, 0, "delivered"), (120, 1, "delivered"), (129, 1, "rejected rate_limited")]
    {
        let (mut engines, web, _) = with_read_mail(json!({}));
        after_days(&mut engines, 16);
        let store = engines.kill(0);
        store.write(|tx| tx.execute("UPDATE kept_mail SET bytes = ?1", [mebibytes << 20])).unwrap();
        engines.start(0, store);

        assert_eq!(after_days(&mut engines, 16), [2, 2]);
        assert_eq!(
            engines.count(0, "SELECT count(*) FROM notices WHERE id GLOB 'a_chat_*'"),
            alerts
        );
        engines.session(0, "new", json!({}));
        engines.advance(5_000);
        let id = engines.send(&web, "alice/new", "one more");
        assert_eq!(engines.stage(&web, &id), stage);
    }
}

#[test]
fn an_ended_agents_unread_mail_is_kept_but_never_handed_over_late() {
    let (mut engines, api, web) = DaemonEngineFixture::alice_and_bob();
    engines.send(&web, "alice/api", "deploy");
    engines.ask(&api, "session.unregister", json!({})).unwrap();
    after_days(&mut engines, 8);
    assert_eq!(after_days(&mut engines, 15), [1, 0]);

    let api = engines.resume(&api);
    assert_eq!(engines.ask(&api, "inbox.list", json!({})).unwrap()["unread"], 0);
}
