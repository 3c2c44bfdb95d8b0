//! Tests the receiver's verification order: the answer to each invalid envelope, and whether it is
//! marked as seen.
//! Spec: §5 "Receiver verification order"

use messaging_core::envelope::SealedType;
use messaging_core::ids::Ulid;
use messaging_core::keys::Identity;
use messaging_core::limits::{CLOCK_SKEW_MS, TTL_MS};
use messaging_core::roster::Op;
use messaging_core::testing::SeededRandom;
use messaging_core::time::Ms;
use serde_json::{Value, json};

use super::fixture::{DaemonEngineFixture, THREE};
use super::forge::{ForgedEnvelope, mail, message, personal, receipt};
use crate::identity::RetainedKey;

fn engines() -> DaemonEngineFixture {
    let mut engines = DaemonEngineFixture::connected(&THREE);
    engines.announced_session(1, "web");
    engines
}

/// Delivers to Bob an envelope that claims to be from Alice, and checks the outcome.
#[track_caller]
fn check(engines: &mut DaemonEngineFixture, env: &Value, answer: Option<&str>, seen: bool) {
    engines.deliver(1, env);
    assert!(engines.acked(1, env), "not acknowledged");
    assert_eq!(engines.answer_to(1, 0, env).as_deref(), answer);
    assert_eq!(engines.is_seen(1, env), seen, "seen");
    // A redelivery is acknowledged, and has no other effect.
    engines.deliver(1, env);
    assert_eq!(engines.answer_to(1, 0, env).as_deref(), answer);
}

#[test]
fn good_mail_is_filed_answered_and_remembered() {
    let mut engines = engines();
    let env = engines.forge(0, 1, mail("web", "hi"));
    check(&mut engines, &env, Some("delivered"), true);
    assert_eq!(engines.count(1, "SELECT count(*) FROM inbox"), 1);
}

#[test]
fn envelope_without_a_verified_signature_is_not_answered_or_recorded() {
    type Change = fn(&mut Value, Ms);
    let changes: [(&str, Change); 8] = [
        ("a member missing", |env, _| drop(env.as_object_mut().unwrap().remove("class"))),
        ("a class its ends contradict", |env, _| env["class"] = json!("self")),
        ("another realm", |env, _| env["realm"] = env["anchor"]["hash"].clone()),
        ("another kind of anchor", |env, _| {
            env["anchor"] = json!({"kind": "epoch", "size": 1, "root": env["realm"]});
        }),
        ("from the future", |env, now| {
            env["ts"] = json!(now.plus(3 * CLOCK_SKEW_MS + 1));
            env["exp"] = json!(now.plus(3 * CLOCK_SKEW_MS + 2));
        }),
        ("expired", |env, now| {
            env["ts"] = json!(now.minus(10));
            env["exp"] = json!(now);
        }),
        ("too long a life", |env, now| env["exp"] = json!(now.plus(TTL_MS + 1))),
        ("another person than the device's", |env, _| env["from"]["person"] = json!("carol")),
    ];
    for (name, change) in changes {
        let mut engines = engines();
        let mut env = engines.forge(0, 1, mail("web", "hi"));
        change(&mut env, engines.now.wall);
        let env = engines.sign(0, env);
        check(&mut engines, &env, None, false);
        assert_eq!(engines.count(1, "SELECT count(*) FROM inbox"), 0, "{name}");
    }
}

#[test]
fn mail_that_three_skewed_clocks_date_ahead_waits_for_its_time() {
    for ahead in [CLOCK_SKEW_MS + 1_000, 2 * CLOCK_SKEW_MS + 1_000, 3 * CLOCK_SKEW_MS] {
        let mut engines = engines();
        let now = engines.now.wall;
        engines.now.wall = now.plus(ahead);
        let env = engines.forge(0, 1, mail("web", "hi"));
        engines.now.wall = now;

        engines.deliver(1, &env);
        assert!(!engines.acked(1, &env), "{ahead}");
        engines.advance(ahead);
        assert_eq!(engines.count(1, "SELECT count(*) FROM inbox"), 1, "{ahead}");
    }
}

#[test]
fn badly_signed_copy_does_not_block_the_genuine_envelope() {
    let mut engines = engines();
    let env = engines.forge(0, 1, mail("web", "hi"));
    let mut bad = env.clone();
    bad["unknown"] = json!(1);
    check(&mut engines, &bad, None, false);
    check(&mut engines, &env, Some("delivered"), true);
}

#[test]
fn a_stranger_is_dropped_in_silence() {
    let mut engines = engines();
    let mut env = engines.forge(0, 1, mail("web", "hi"));
    let stranger = Identity::generate(&mut SeededRandom::new(77));
    env["from"]["device"] = json!(stranger.machine());
    env.as_object_mut().unwrap().remove("sig");
    env["sig"] =
        json!(stranger.signing.sign_value(messaging_core::domain::Domain::Envelope, &env).unwrap());
    check(&mut engines, &env, None, false);
}

#[test]
fn an_envelope_for_another_device_is_answered_once() {
    let mut engines = engines();
    let mut env = engines.forge(0, 2, mail("web", "hi"));
    let env_for_carol = env.clone();
    check(&mut engines, &env_for_carol, Some("rejected invalid_request"), true);
    env["to"]["device"] = json!(engines.machine(1));
    env["to"]["person"] = json!("carol");
    env["id"] = json!(Ulid::from_parts(engines.now.wall, [9; 10]));
    let env = engines.sign(0, env);
    check(&mut engines, &env, Some("rejected invalid_request"), true);
}

#[test]
fn an_unknown_type_or_version_is_answered_only_under_a_members_signature() {
    for (name, value) in [("type", "hologram"), ("v", "messaging/2")] {
        let mut engines = engines();
        let mut env = engines.forge(0, 1, mail("web", "hi"));
        env[name] = json!(value);
        let signed = engines.sign(0, env.clone());
        check(&mut engines, &signed, Some("rejected invalid_request"), true);

        env["id"] = json!(Ulid::from_parts(engines.now.wall, [8; 10]));
        let unsigned = env.clone();
        check(&mut engines, &unsigned, None, false);
        let by_another = engines.sign(2, env.clone());
        check(&mut engines, &by_another, None, false);
        env["to"]["device"] = json!(engines.machine(2));
        let for_another = engines.sign(0, env.clone());
        check(&mut engines, &for_another, None, false);
        env["to"]["device"] = json!(engines.machine(1));
        env["realm"] = env["anchor"]["hash"].clone();
        let of_another_realm = engines.sign(0, env);
        check(&mut engines, &of_another_realm, None, false);
    }
}

#[test]
fn a_refused_envelope_does_not_come_back_when_it_would_be_taken() {
    let mut engines = engines();
    let env = engines.forge(0, 1, mail("later", "hi"));
    check(&mut engines, &env, Some("rejected unknown_session"), true);
    engines.session(1, "later", json!({}));
    check(&mut engines, &env, Some("rejected unknown_session"), true);
    assert_eq!(engines.count(1, "SELECT count(*) FROM inbox"), 0);
}

#[test]
fn undecryptable_envelope_is_rejected_with_the_reason() {
    let mut engines = engines();
    let mut env = engines.forge(0, 1, mail("web", "hi"));
    env["replyTo"] = json!(Ulid::from_parts(engines.now.wall, [1; 10]));
    let env = engines.sign(0, env);
    check(&mut engines, &env, Some("rejected bad_signature"), true);
    let mut long = engines.forge(0, 1, mail("web", "hi"));
    long["body"] = json!("A".repeat(messaging_core::limits::BODY_CHARS + 4));
    let long = engines.sign(0, long);
    check(&mut engines, &long, Some("rejected too_large"), true);
}

#[test]
fn mail_sealed_before_a_rekey_uses_the_retained_key_or_gets_roster_conflict() {
    let mut engines = engines();
    let before = engines.forge(0, 1, mail("web", "early"));
    let lost = engines.forge(0, 1, mail("web", "lost"));
    // Bob rotates: the new key is current, the old one retained.
    let new = Identity::generate(&mut SeededRandom::new(5)).enc;
    let op = Op::MemberRekey { machine: engines.machine(1), enc: *new.public() };
    let signing = engines.daemons[1].keys.identity.signing.clone();
    let entry = engines.relay.roster.sign_next(&op, engines.now.wall, &signing).unwrap();
    let keys = &mut engines.daemons[1].keys;
    let old = std::mem::replace(&mut keys.identity.enc, new);
    keys.retained.push(RetainedKey { secret: old, until: engines.now.wall.plus(TTL_MS) });
    engines.configure(1, |_| {});
    engines.append_and_settle(&entry);
    assert!(!engines.engine(1).is_restored());
    check(&mut engines, &before, Some("delivered"), true);
    let after = engines.forge(0, 1, mail("web", "late"));
    check(&mut engines, &after, Some("delivered"), true);

    engines.daemons[1].keys.retained.clear();
    engines.configure(1, |_| {});
    check(&mut engines, &lost, Some("rejected roster_conflict"), true);
}

#[test]
fn malformed_or_meaningless_payload_gets_a_rejection() {
    let mut engines = engines();
    for payload in [
        json!({"kind": "mail", "message": message("x")}),
        json!({"kind": "message", "message": message("x"), "conv": {"kind": "self", "what": "grant"}}),
    ] {
        let good = engines.forge(0, 1, mail("web", "x"));
        let env = engines.reseal(0, 1, good, &payload);
        check(&mut engines, &env, Some("rejected invalid_request"), true);
    }
}

#[test]
fn card_request_gets_no_receipt() {
    let mut engines = engines();
    let mut wanted = json!({"kind": "message", "message": message("x"), "conv": {"kind": "card", "what": "get"}});
    wanted["message"]["parts"] = json!([{"data": {"get": true}}]);
    let env = engines.forge(0, 1, personal(SealedType::Message, wanted));
    check(&mut engines, &env, None, true);
    assert_eq!(engines.count(1, "SELECT count(*) FROM lines"), 0);
}

#[test]
fn a_message_request_has_no_place_in_a_team() {
    let mut engines = engines();
    let mut payload =
        json!({"kind": "message", "message": message("please"), "conv": {"kind": "request"}});
    payload["message"].as_object_mut().unwrap().remove("contextId");
    let env = engines.forge(0, 1, personal(SealedType::Message, payload));
    check(&mut engines, &env, Some("rejected invalid_request"), true);
}

#[test]
fn task_traffic_about_no_known_task_is_not_found() {
    let mut engines = engines();
    let task = "01HF7YAT00CCCCCCCCCCCCCCCC";
    let status =
        json!({"taskId": task, "contextId": "c", "status": {"state": "TASK_STATE_WORKING"}});
    let request = Ulid::from_parts(engines.now.wall, [2; 10]);
    let update =
        ForgedEnvelope { reply_to: Some(request), ..personal(SealedType::TaskStatus, status) };
    let env = engines.forge(0, 1, update);
    check(&mut engines, &env, Some("rejected not_found"), true);
    let env = engines.forge(0, 1, personal(SealedType::TaskCancel, json!({"taskId": task})));
    check(&mut engines, &env, Some("rejected not_found"), true);
    let mut follow_up = mail("web", "more");
    follow_up.payload["message"]["taskId"] = json!(task);
    let env = engines.forge(0, 1, follow_up);
    check(&mut engines, &env, Some("rejected not_found"), true);
}

#[test]
fn a_receipt_counts_only_from_the_machine_that_was_written_to() {
    let mut engines = engines();
    let alice = engines.session(0, "api", json!({}));
    engines.relay.holds_back = true;
    let id = engines.send(&alice, "bob/web", "hi");
    assert_eq!(engines.stage(&alice, &id), "relayed");
    let forged = engines.deliver_forged(2, 0, receipt(&id, "read"));
    assert!(engines.acked(0, &forged));
    assert_eq!(engines.stage(&alice, &id), "relayed");
    let about_nothing = engines.deliver_forged(1, 0, receipt("01HF7YAT00DDDDDDDDDDDDDDDD", "read"));
    assert!(engines.acked(0, &about_nothing));
    engines.deliver_forged(1, 0, receipt(&id, "delivered"));
    assert_eq!(engines.stage(&alice, &id), "delivered");
    engines.deliver_forged(1, 0, receipt(&id, "held"));
    engines.deliver_forged(1, 0, receipt(&id, "delivered"));
    assert_eq!(engines.stage(&alice, &id), "held");
    assert!(
        engines.receipts(0, 1).is_empty() && engines.receipts(0, 2).is_empty(),
        "no receipt for a receipt"
    );
}

#[test]
fn an_id_that_another_machine_used_for_a_stored_item_is_refused() {
    let mut engines = engines();
    let first = engines.forge(0, 1, mail("web", "first"));
    check(&mut engines, &first, Some("delivered"), true);
    let mut second = engines.forge(2, 1, mail("web", "second"));
    second["id"] = first["id"].clone();
    let payload = json!({"kind": "message", "message": message("second")});
    let env = engines.reseal(2, 1, second, &payload);
    engines.deliver(1, &env);
    assert_eq!(engines.answer_to(1, 2, &env).as_deref(), Some("rejected invalid_request"));
    assert_eq!(engines.count(1, "SELECT count(*) FROM inbox"), 1);
}

#[test]
fn non_envelope_frame_does_not_break_the_daemon() {
    let mut engines = engines();
    engines.frame(1, r#"{"t":"deliver","env":{"id":"nonsense"}}"#);
    engines.frame(1, r#"{"t":"deliver","env":7}"#);
    engines.frame(1, r#"{"t":"later"}"#);
    assert!(engines.engine(1).link.is_ready());
    let env = engines.forge(0, 1, mail("web", "hi"));
    check(&mut engines, &env, Some("delivered"), true);
    engines.frame(1, "{");
    assert!(!engines.engine(1).link.is_ready(), "what is no frame ends the link");
    engines.advance(2_000);
    assert!(engines.engine(1).link.is_ready());
}

#[test]
fn redelivered_item_without_a_seen_record_is_not_stored_twice_or_refused() {
    let mut engines = engines();
    let alice = engines.session(0, "api", json!({}));
    let id = engines.send(&alice, "bob/web", "once");
    let env = engines.relay.sent_by(0).pop().unwrap();
    assert_eq!(env["id"], json!(id));
    engines.advance(1_000);
    let store = engines.kill(1);
    let store = super::fixture::write(store, |tx| {
        tx.execute("DELETE FROM seen", ())?;
        Ok(())
    });
    engines.start(1, store);
    engines.advance(2_000);
    // The envelope's session has ended too, but that must not cause a rejection of delivered mail.
    engines.deliver(1, &env);
    assert!(engines.is_seen(1, &env));
    assert_eq!(engines.count(1, "SELECT count(*) FROM inbox"), 1);
    assert_eq!(
        engines.answer_to(1, 0, &env).as_deref(),
        Some("delivered"),
        "the first answer alone"
    );
    assert_eq!(engines.stage(&alice, &id), "delivered");
}

#[test]
fn misaddressed_envelope_is_charged_to_the_budget_or_leaves_no_record() {
    let mut engines = engines();
    engines.advance(61_000);
    let sent: Vec<Value> = (0..70)
        .map(|_| {
            let env = engines.forge(0, 2, mail("web", "x"));
            engines.deliver(1, &env);
            assert!(engines.acked(1, &env));
            env
        })
        .collect();
    engines.advance(30_000);
    let traces = sent.iter().filter(|env| engines.is_seen(1, env)).count();
    assert_eq!(traces, 60, "a mark for each answer that its sender's budget paid for");
    assert_eq!(engines.receipts(1, 0).len(), 60);
}
