//! Tests the relay connection and the sending of the outbox.
//! Spec: §7 "Connecting", "`send`"

use std::collections::BTreeSet;

use messaging_core::code::Code;
use messaging_core::limits::TTL_MS;
use messaging_core::roster::Op;
use messaging_wire::text;
use serde_json::json;

use super::fixture::{CONN, DaemonEngineFixture, THREE, TWO};
use crate::events::LogEvent;
use crate::turn::input::{DaemonInput, RelayLinkError};

fn dials(engines: &DaemonEngineFixture, at: usize) -> usize {
    let dial = |event: &&LogEvent| matches!(event, LogEvent::RelayConnecting { .. });
    engines.daemons[at].log.iter().filter(dial).count()
}

#[test]
fn a_relay_that_names_another_origin_gets_no_hello() {
    let mut engines = DaemonEngineFixture::offline(&TWO);
    engines.relay.up = true;
    engines.relay.origin = Some("ws://127.0.0.1:8081".to_owned());
    engines.advance(60_000);
    assert_eq!(engines.relay.heard_from(0, "hello"), 0);
    assert_eq!(
        engines.last_error(0),
        Some(
            "the relay calls itself by a different address (its --relay-id) than the one you \
             connected to"
        )
    );
    assert!(dials(&engines, 0) <= 5, "it waits at least 15 s before it asks again");
    engines.relay.origin = None;
    engines.advance(30_000);
    assert!(engines.engine(0).link.is_ready());
}

#[test]
fn backoff_doubles_to_its_bound_and_starts_again_after_a_welcome_that_lasted() {
    let mut engines = DaemonEngineFixture::offline(&TWO);
    engines.advance(10_000);
    let early = dials(&engines, 0);
    assert!((4..40).contains(&early), "{early}");
    engines.advance(3_600_000);
    let hour = dials(&engines, 0) - early;
    assert!((120..600).contains(&hour), "full jitter over at most 30 s: {hour}");
    engines.relay.up = true;
    engines.advance(31_000);
    assert!(engines.engine(0).link.is_ready());
    engines.advance(31_000);
    let before = dials(&engines, 0);
    engines.cut(0);
    engines.advance(501);
    assert_eq!(dials(&engines, 0), before + 1, "the first try comes within half a second");
}

#[test]
fn an_absence_of_the_relay_is_counted_from_its_beginning_over_all_tries() {
    let mut engines = DaemonEngineFixture::connected(&TWO);
    engines.admin(0);
    engines.take_offline(0);
    let left = engines.now.wall;
    engines.advance(600_000);
    let status = engines.call(0, CONN, "daemon.status", json!({})).unwrap();
    assert_eq!(status["relay"]["since"], json!(left));
    engines.relay.up = true;
    engines.advance(31_000);
    let status = engines.call(0, CONN, "daemon.status", json!({})).unwrap();
    assert_eq!(status["relay"]["state"], "connected");
    assert_ne!(status["relay"]["since"], json!(left));
}

#[test]
fn close_code_for_a_persistent_error_delays_the_reconnect() {
    for code in [4001, 4003, 4004] {
        let mut engines = DaemonEngineFixture::connected(&TWO);
        let before = dials(&engines, 0);
        engines.close(0, Some(code));
        engines.advance(14_999);
        assert_eq!(dials(&engines, 0), before, "{code}");
        engines.advance(20_000);
        assert_eq!(dials(&engines, 0), before + 1, "{code}");
        assert!(engines.engine(0).link.is_ready(), "{code} is a hint, and no more");
    }
    let mut engines = DaemonEngineFixture::connected(&TWO);
    let before = dials(&engines, 0);
    engines.close(0, Some(1013));
    engines.advance(2_000);
    assert_eq!(
        dials(&engines, 0),
        before + 1,
        "a full relay is tried again with the usual backoff"
    );
}

#[test]
fn refused_hello_is_reported_with_a_local_message() {
    let mut engines = DaemonEngineFixture::offline(&TWO);
    engines.relay.up = true;
    engines.relay.silent = true;
    engines.advance(2_000);
    engines.frame(0, &text::error(Code::NotMember, "SECRET WORDS OF THE RELAY", None));
    engines.close(0, Some(4001));
    assert_eq!(engines.last_error(0), Some("the relay does not recognize this device as a member"));
    assert!(
        engines.engine(0).active_member().is_ok(),
        "only the verified roster removes a machine"
    );
}

#[test]
fn late_event_from_an_old_connection_is_ignored() {
    let mut engines = DaemonEngineFixture::connected(&TWO);
    let old = engines.daemons[0].link.unwrap();
    engines.cut(0);
    engines.advance(2_000);
    assert!(engines.engine(0).link.is_ready());
    engines.input(
        0,
        DaemonInput::LinkDown { link: old, close: Some(4003), why: RelayLinkError::Closed },
    );
    engines.input(0, DaemonInput::LinkFrame { link: old, text: "{".to_owned() });
    assert!(engines.engine(0).link.is_ready());
}

#[test]
fn mail_waits_for_a_machine_that_is_away_and_arrives_in_order() {
    let (mut engines, alice, bob) = DaemonEngineFixture::alice_and_bob();
    engines.cut(1);
    engines.cut(0);
    engines.relay.up = false;
    let sent: Vec<String> =
        (0..30).map(|n| engines.send(&alice, "bob/web", &format!("m{n}"))).collect();
    assert_eq!(engines.stage(&alice, &sent[0]), "accepted");
    engines.relay.up = true;
    engines.advance(120_000);
    let expected: Vec<String> = (0..30).map(|n| format!("m{n}")).collect();
    assert_eq!(engines.texts(&bob), expected);
    for id in &sent {
        assert_eq!(engines.stage(&alice, id), "delivered");
    }
    assert_eq!(engines.count(0, "SELECT count(*) FROM outbox"), 0);
}

#[test]
fn in_flight_envelope_is_resent_byte_for_byte() {
    let (mut engines, alice, bob) = DaemonEngineFixture::alice_and_bob();
    engines.relay.silent = true;
    let id = engines.send(&alice, "bob/web", "once");
    engines.relay.silent = false;
    engines.cut(0);
    engines.advance(2_000);
    let sends = engines.relay.sent_by(0);
    assert_eq!(sends.len(), 2);
    assert_eq!(sends[0], sends[1]);
    assert_eq!(engines.texts(&bob), ["once"]);
    assert_eq!(engines.stage(&alice, &id), "delivered");
}

#[test]
fn a_relay_that_answers_nothing_is_given_up() {
    let (mut engines, alice, _) = DaemonEngineFixture::alice_and_bob();
    engines.relay.silent = true;
    engines.send(&alice, "bob/web", "x");
    engines.advance(59_000);
    assert!(engines.engine(0).link.is_ready());
    engines.advance(2_000);
    assert_eq!(engines.last_error(0), Some("the relay did not acknowledge the message"));
    engines.relay.silent = false;
    engines.advance(30_000);
    assert_eq!(engines.count(0, "SELECT count(*) FROM outbox"), 0);
}

#[test]
fn a_burst_leaves_at_once_and_the_relay_owes_at_most_64_answers() {
    let (mut engines, alice, _) = DaemonEngineFixture::alice_and_bob();
    engines.relay.silent = true;
    for n in 0..100 {
        engines.send(&alice, "bob/web", &format!("m{n}"));
    }
    assert_eq!(engines.relay.sent_by(0).len(), 64);
    engines.advance(50_000);
    assert_eq!(engines.relay.sent_by(0).len(), 64);
}

/// Sends one message whose first `nacks` attempts are rejected with `code`. Returns the bench, the
/// sender and the message id.
fn nacked(
    code: Code,
    after: Option<u64>,
    nacks: usize,
) -> (DaemonEngineFixture, super::fixture::TestSessionHandle, String) {
    let (mut engines, alice, _) = DaemonEngineFixture::alice_and_bob();
    engines.relay.nacks.extend(vec![(code, after); nacks]);
    let id = engines.send(&alice, "bob/web", "x");
    (engines, alice, id)
}

#[test]
fn temporary_refusal_is_retried_with_backoff() {
    let (mut engines, alice, id) = nacked(Code::Internal, None, 3);
    for (at, sends) in [(0, 1), (999, 1), (1, 2), (1_999, 2), (1, 3), (3_999, 3), (1, 4)] {
        engines.advance(at);
        assert_eq!(engines.relay.sent_by(0).len(), sends);
    }
    assert_eq!(engines.stage(&alice, &id), "delivered");

    let (mut engines, alice, id) = nacked(Code::RateLimited, None, 2);
    for (at, sends) in [(0, 1), (4_999, 1), (1, 2), (9_999, 2), (1, 3)] {
        engines.advance(at);
        assert_eq!(engines.relay.sent_by(0).len(), sends);
    }
    assert_eq!(engines.stage(&alice, &id), "delivered");

    let (mut engines, alice, id) = nacked(Code::RateLimited, Some(700), 1);
    engines.advance(699);
    assert_eq!(engines.relay.sent_by(0).len(), 1);
    engines.advance(1);
    assert_eq!(engines.stage(&alice, &id), "delivered");
}

#[test]
fn mail_refused_by_a_failing_relay_is_resent_once_it_recovers() {
    // The relay was full, and has since restarted.
    let (mut engines, alice, id) = nacked(Code::RateLimited, Some(300_000), 1);
    assert_eq!(engines.stage(&alice, &id), "accepted");
    engines.cut(0);
    engines.advance(2_000);
    assert_eq!(engines.stage(&alice, &id), "delivered");

    // The relay could not write, and has since recovered.
    let mut engines = DaemonEngineFixture::connected(&THREE);
    let [alice, bob, _] = engines.sessions([(0, "api"), (1, "web"), (2, "web")]);
    engines.advance(3_000);
    engines.relay.nacks.push_back((Code::Internal, None));
    engines.send(&alice, "bob/web", "first");
    assert!(engines.texts(&bob).is_empty());
    engines.send(&alice, "carol/web", "second");
    assert_eq!(engines.texts(&bob), ["first"]);
}

#[test]
fn envelope_the_relay_cannot_store_is_not_retried_with_every_other_send() {
    let mut engines = DaemonEngineFixture::connected(&THREE);
    let [alice, bob, _] = engines.sessions([(0, "api"), (1, "web"), (2, "web")]);
    engines.advance(3_000);
    // The relay already has each of the other envelopes.
    let fails = (Code::Internal, None);
    let has = (Code::Duplicate, None);
    engines.relay.nacks.extend([fails, has, fails, has, has]);
    engines.send(&alice, "bob/web", "first");
    for text in ["second", "third", "fourth"] {
        engines.send(&alice, "carol/web", text);
    }
    assert_eq!(engines.relay.sent_by(0).len(), 5, "the first one goes twice");
    engines.advance(2_000);
    assert_eq!(engines.texts(&bob), ["first"]);
}

#[test]
fn mail_behind_mail_that_waits_keeps_its_order_and_holds_up_nobody_else() {
    let mut engines = DaemonEngineFixture::connected(&THREE);
    let [alice, bob, carol] = engines.sessions([(0, "api"), (1, "web"), (2, "web")]);
    engines.advance(3_000);
    engines.relay.nacks.push_back((Code::RateLimited, Some(10_000)));
    engines.send(&alice, "bob/web", "first");
    engines.send(&alice, "bob/web", "second");
    engines.send(&alice, "carol/web", "other");
    engines.advance(5_000);
    assert_eq!(engines.texts(&carol), ["other"]);
    assert!(engines.texts(&bob).is_empty());
    engines.advance(10_000);
    assert_eq!(engines.texts(&bob), ["first", "second"]);
}

#[test]
fn a_final_refusal_ends_the_delivery_with_its_code() {
    for code in [Code::TooLarge, Code::NotMember, Code::InvalidRequest, Code::Forbidden] {
        let (mut engines, alice, id) = nacked(code, None, 1);
        assert_eq!(engines.stage(&alice, &id), format!("rejected {code}"));
        assert_eq!(engines.count(0, "SELECT count(*) FROM outbox"), 0);
        engines.advance(600_000);
        assert_eq!(engines.relay.sent_by(0).len(), 1);
    }
    let (mut engines, alice, id) = nacked(Code::Duplicate, None, 1);
    assert_eq!(engines.stage(&alice, &id), "relayed", "it has it already");
    assert_eq!(engines.count(0, "SELECT count(*) FROM outbox"), 0);
}

#[test]
fn a_refused_head_is_synced_and_tried_once_more() {
    let (mut engines, alice, id) = nacked(Code::RosterConflict, None, 1);
    assert_eq!(engines.relay.heard_from(0, "roster.sync"), 1);
    assert_eq!(engines.relay.sent_by(0).len(), 2);
    assert_eq!(engines.stage(&alice, &id), "delivered");
    let (mut engines, alice, id) = nacked(Code::RosterConflict, None, 2);
    assert_eq!(engines.relay.sent_by(0).len(), 2);
    assert_eq!(engines.stage(&alice, &id), "rejected roster_conflict");
}

#[test]
fn mail_that_nobody_took_in_time_expires() {
    let (mut engines, alice, _) = DaemonEngineFixture::alice_and_bob();
    engines.cut(0);
    engines.relay.up = false;
    let id = engines.send(&alice, "bob/web", "x");
    engines.skip(TTL_MS);
    engines.advance(61_000);
    assert_eq!(engines.stage(&alice, &id), "expired");
    assert_eq!(engines.count(0, "SELECT count(*) FROM outbox"), 0);
    engines.relay.up = true;
    engines.advance(60_000);
    assert!(engines.relay.sent_by(0).is_empty());
}

#[test]
fn the_outbox_survives_the_process_and_holds_no_plaintext() {
    let (mut engines, alice, bob) = DaemonEngineFixture::alice_and_bob();
    engines.cut(0);
    engines.relay.up = false;
    engines.send(&alice, "bob/web", "THE WORDS THEMSELVES");
    assert_eq!(engines.tables_with(0, "THE WORDS"), ["sent_text"]);

    let store = engines.kill(0);
    engines.start(0, store);
    engines.relay.up = true;
    engines.advance(60_000);
    assert_eq!(engines.texts(&bob), ["THE WORDS THEMSELVES"]);
}

#[test]
fn a_full_outbox_refuses_new_mail_and_keeps_the_old() {
    let (mut engines, alice, _) = DaemonEngineFixture::alice_and_bob();
    let store = engines.kill(0);
    let store = super::fixture::write(store, |tx| {
        tx.execute(
            "WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < 5000)
             INSERT INTO outbox (id, to_device, to_person, type, class, bytes, created_at, exp, envelope)
             SELECT printf('01HF7YAT00%016d', i), (SELECT device FROM presence), 'x', 'message', 'contact', 1, 0, 9000000000000, '{}' FROM n",
            (),
        )?;
        Ok(())
    });
    engines.relay.up = false;
    engines.start(0, store);
    let alice = engines.resume(&alice);
    let params = json!({"to": "bob/web", "parts": [{"text": "x"}]});
    assert_eq!(engines.ask(&alice, "msg.send", params).unwrap_err(), "rate_limited");
    assert_eq!(engines.count(0, "SELECT count(*) FROM outbox"), 5_000);
    assert_eq!(engines.count(0, "SELECT count(*) FROM sent"), 0);
}

#[test]
fn no_receipt_is_queued_for_a_removed_member() {
    let (mut engines, alice, bob) = DaemonEngineFixture::alice_and_bob();
    let id = engines.send(&alice, "bob/web", "x");
    // Only mail that the agent already has outlasts the removal.
    engines.ask(&bob, "inbox.get", json!({"id": id, "message": true})).unwrap();
    let op = Op::MemberRemove { machine: engines.machine(0) };
    let signing = engines.daemons[0].keys.identity.signing.clone();
    // Add a second admin, so that the first can be removed.
    let role =
        Op::MemberRole { machine: engines.machine(1), role: messaging_core::roster::Role::Admin };
    for op in [role, op] {
        let entry = engines.relay.roster.sign_next(&op, engines.now.wall, &signing).unwrap();
        engines.append_and_settle(&entry);
    }
    engines.ask(&bob, "item.read", json!({"id": id})).unwrap();
    assert_eq!(engines.count(1, "SELECT count(*) FROM outbox"), 0);
}

#[test]
fn relay_request_ids_are_unique() {
    let mut link = crate::transport::link::RelayLink::default();
    let names: BTreeSet<String> = (0..1_000).map(|_| link.next_request_id().to_string()).collect();
    assert_eq!(names.len(), 1_000);
}

#[test]
fn no_refusal_delays_mail_for_more_than_an_hour() {
    let (mut engines, alice, id) = nacked(Code::RateLimited, Some(u64::MAX >> 12), 1);
    engines.advance(3_599_000);
    assert_eq!(engines.stage(&alice, &id), "accepted");
    engines.advance(2_000);
    assert_eq!(engines.stage(&alice, &id), "delivered");
}

#[test]
fn mail_deferred_under_a_fast_clock_is_sent_after_the_clock_is_corrected() {
    let year = 365 * 86_400_000;
    let (mut engines, alice, bob) = DaemonEngineFixture::alice_and_bob();
    let right = engines.now.wall;
    // Only this device's clock is wrong. The envelope that it sealed before the clock jumps is
    // valid, but the relay's answer arrives after the jump.
    engines.relay.silent = true;
    engines.send(&alice, "bob/web", "patience");
    let env = engines.relay.sent_by(0).pop().unwrap();
    engines.relay.silent = false;
    engines.now.wall = right.plus(year);
    engines.frame(0, &text::nack(env["id"].as_str().unwrap(), Code::Internal, "later", None));
    engines.now.wall = right.plus(1_000);
    engines.advance(63_000);
    assert_eq!(engines.texts(&bob), ["patience"]);
}

#[test]
fn device_reconnects_at_once_after_sleep_and_resends_in_flight_mail() {
    let (mut engines, alice, bob) = DaemonEngineFixture::alice_and_bob();
    engines.admin(0);
    // The link died during sleep, and the daemon has not noticed.
    engines.relay.silent = true;
    engines.send(&alice, "bob/web", "x");
    engines.relay.silent = false;
    let before = dials(&engines, 0);
    engines.call(0, super::fixture::CONN, "daemon.woke", json!({})).unwrap();
    assert_eq!(dials(&engines, 0), before + 1);
    assert!(engines.engine(0).link.is_ready());
    assert_eq!(engines.texts(&bob), ["x"]);
    // During a backoff, the daemon reconnects without waiting for the next attempt.
    engines.take_offline(0);
    engines.advance(20_000);
    engines.relay.up = true;
    engines.call(0, super::fixture::CONN, "daemon.woke", json!({})).unwrap();
    assert!(engines.engine(0).link.is_ready());
}

#[test]
fn a_refusal_that_cannot_be_sent_does_not_fill_the_disk() {
    let mut engines = DaemonEngineFixture::connected(&TWO);
    engines.advance(3_000);
    let store = engines.kill(1);
    let device = engines.machine(0);
    let store = super::fixture::write(store, move |tx| {
        tx.execute(
            "WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < 5000)
             INSERT INTO outbox (id, to_device, to_person, type, class, bytes, created_at, exp, envelope, next_at)
             SELECT printf('01HF7YAT00%016d', i), ?2, 'alice', 'message', 'contact', 1, 0, 9000000000000, '{}', ?1 FROM n",
            (1_800_000_000_000_i64 + 600_000, device.as_str()),
        )?;
        Ok(())
    });
    engines.start(1, store);
    engines.advance(2_000);
    let env = engines.deliver_forged(0, 1, super::forge::mail("nobody", "x"));
    assert!(engines.acked(1, &env) && engines.is_seen(1, &env));
    assert_eq!(engines.count(1, "SELECT count(*) FROM outbox"), 5_000);
}

#[test]
fn duplicate_instance_stops_competing_for_the_connection_and_reports_it() {
    let mut engines = DaemonEngineFixture::connected(&TWO);
    engines.admin(1);
    for _ in 0..3 {
        assert!(engines.engine(1).link.is_ready());
        engines.close(1, Some(4004));
        engines.advance(45_000);
    }
    assert!(!engines.engine(1).link.is_ready(), "it gives way to the other copy");
    assert_eq!(engines.last_error(1), Some(crate::TWIN));
    let status = engines.call(1, CONN, "daemon.status", json!({})).unwrap();
    assert_eq!(status["relay"]["lastError"], crate::TWIN);
    assert!(status["twinSince"].is_u64());
    let dials = engines.relay.heard_from(1, "hello");
    engines.advance(19 * 60_000);
    assert_eq!(engines.relay.heard_from(1, "hello"), dials, "for twenty minutes");
    let told = super::notices::notices(&mut engines, 1);
    assert_eq!(told.len(), 1);
    assert!(told[0]["line"].as_str().unwrap().starts_with("Another copy of this device"));

    engines.advance(25 * 60_000);
    assert!(engines.engine(1).link.is_ready(), "then it looks again");
    engines.close(1, Some(4004));
    engines.advance(60_000);
    assert!(!engines.engine(1).link.is_ready(), "one replacement is enough now");
    engines.advance(3 * 3_600_000);
    assert!(
        engines.engine(1).link.is_ready()
            && !engines.engine(1).link.has_duplicate_instance(engines.now.mono)
    );
    assert_eq!(super::notices::notices(&mut engines, 1).len(), 1, "told once");
}

#[test]
fn own_presence_never_sent_by_this_home_reveals_a_duplicate_instance() {
    let mut engines = DaemonEngineFixture::connected(&TWO);
    engines.admin(1);
    engines.advance(3_000);
    let own = engines.relay.presence_by(1).pop().unwrap();
    let seq = own["body"]["seq"].as_u64().unwrap();
    engines.deliver(1, &own);
    assert!(!engines.engine(1).link.has_duplicate_instance(engines.now.mono), "its own comes back");
    let later = super::presence::payload(seq + 60_000, "desk");
    let other = engines.forge_presence(1, &later);
    engines.deliver(1, &other);
    assert!(engines.engine(1).link.has_duplicate_instance(engines.now.mono));
    assert!(engines.engine(1).link.is_ready(), "the link is kept");
    assert_eq!(engines.count(1, "SELECT count(*) FROM presence WHERE person = 'bob'"), 0);
    let since = engines.call(1, CONN, "daemon.status", json!({})).unwrap()["twinSince"].clone();
    assert_eq!(since, json!(engines.now.wall));
    engines.advance(61_000);
    let told = super::notices::notices(&mut engines, 1);
    assert!(told[0]["line"].as_str().unwrap().starts_with("Another copy of this device"));

    engines.close(1, Some(4004));
    engines.advance(15 * 60_000);
    assert!(!engines.engine(1).link.is_ready(), "one replacement is enough now");
}

#[test]
fn presence_from_before_a_restore_is_not_a_duplicate_instance() {
    let mut engines = DaemonEngineFixture::connected(&TWO);
    engines.advance(3_000);
    let seq = engines.relay.presence_by(1).pop().unwrap()["body"]["seq"].as_u64().unwrap();
    let earlier = engines.forge_presence(1, &super::presence::payload(seq + 60_000, "desk"));
    let store = engines.kill(1);
    engines.advance(60_000);
    engines.start(1, store);
    engines.advance(3_000);
    engines.deliver(1, &earlier);
    assert!(!engines.engine(1).link.has_duplicate_instance(engines.now.mono));
}

#[test]
fn unsent_own_envelope_reveals_a_duplicate_instance_and_is_accepted_once() {
    let mut engines = DaemonEngineFixture::connected(&TWO);
    engines.announced_session(1, "desk");
    let env = engines.deliver_forged(1, 1, super::forge::mail("desk", "from the other copy"));
    engines.deliver(1, &env);
    assert!(engines.engine(1).link.has_duplicate_instance(engines.now.mono));
    assert!(engines.acked(1, &env));
    assert_eq!(engines.count(1, "SELECT count(*) FROM inbox"), 1, "nothing is lost or taken twice");
}
