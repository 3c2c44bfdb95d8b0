//! Tests the heads that members claim: a newer head is fetched or reported as withheld, and a
//! contradicting one raises the alarm.
//! Spec: §5 "Roster head check", §4

use messaging_core::roster::{Op, Roster};
use messaging_core::time::Ms;
use serde_json::json;

use super::fixture::{DaemonEngineFixture, THREE};
use super::forge::mail;
use super::roster::{entry, evidence_rows, invite_entry, seq};
use crate::store::evidence;

#[test]
fn an_envelope_ahead_is_applied_after_a_sync_and_in_order() {
    let mut engines = DaemonEngineFixture::connected(&THREE);
    let bob = engines.announced_session(1, "web");
    let new = invite_entry(&mut engines);

    // Every device except Bob's receives the entry.
    engines.relay.roster.apply(&new, None).unwrap();
    let first = engines.forge(0, 1, mail("web", "first"));
    let second = engines.forge(0, 1, mail("web", "second"));
    engines.relay.silent = true;
    engines.deliver(1, &first);
    engines.deliver(1, &second);
    engines.deliver_forged(2, 1, mail("web", "of another sender"));
    assert!(engines.texts(&bob).is_empty());

    // The roster page arrives late.
    engines.relay.silent = false;
    let link = engines.daemons[1].link.unwrap();
    let asked: Vec<_> = engines
        .relay
        .heard
        .iter()
        .filter(|(at, frame)| *at == 1 && frame.t() == "roster.sync")
        .map(|(_, frame)| frame.print())
        .collect();
    assert_eq!(asked.len(), 1, "one sync for all of them");

    let now = engines.now.wall;
    engines.relay.hear(1, link, &asked[0], now);
    engines.settle();
    assert_eq!(engines.texts(&bob), ["first", "second", "of another sender"]);
    assert!(engines.acked(1, &first) && engines.acked(1, &second));
    assert!(!engines.engine(1).realm.sends_paused());
}

#[test]
fn a_withheld_entry_leaves_the_envelope_unacknowledged_kept_and_sends_paused() {
    let mut engines = DaemonEngineFixture::connected(&THREE);
    let [bob, alice] = engines.sessions([(1, "web"), (0, "api")]);
    engines.advance(3_000);
    let head = seq(&engines, 1);
    let new = invite_entry(&mut engines);
    engines.relay.roster.apply(&new, None).unwrap();

    let env = engines.forge(0, 1, mail("web", "ahead"));
    engines.relay.shows = Some(head);
    engines.deliver(1, &env);
    assert!(!engines.acked(1, &env) && !engines.is_seen(1, &env));
    assert_eq!(evidence_rows(&engines, 1, evidence::RosterEvidenceKind::Ahead), 1);
    assert_eq!(
        engines.last_error(1),
        Some("the relay withholds roster entries that a member has seen")
    );

    // On redelivery the entries are still withheld, and the evidence is stored only once.
    engines.deliver(1, &env);
    assert_eq!(evidence_rows(&engines, 1, evidence::RosterEvidenceKind::Ahead), 1);

    let before = engines.relay.sent_by(1).len();
    let id = engines.send(&bob, "alice/api", "paused");
    engines.advance(120_000);
    assert_eq!(engines.relay.sent_by(1).len(), before, "sends pause");
    assert_eq!(engines.stage(&bob, &id), "accepted");

    // The entries finally arrive, and the relay redelivers the envelope.
    engines.relay.shows = None;
    engines.advance(10_000);
    engines.deliver(1, &env);
    assert_eq!(engines.texts(&bob), ["ahead"]);
    assert!(engines.acked(1, &env));

    engines.advance(3_000);
    assert_eq!(engines.texts(&alice), ["paused"]);
}

#[test]
fn a_pause_ends_when_its_signer_is_gone() {
    let mut engines = DaemonEngineFixture::connected(&THREE);
    let [bob, alice] = engines.sessions([(1, "web"), (0, "api")]);
    engines.advance(3_000);
    // Carol claims a head that does not exist.
    let mut env = engines.forge(2, 1, mail("web", "x"));
    env["anchor"]["seq"] = json!(99);
    let env = engines.sign(2, env);
    engines.deliver(1, &env);
    assert!(engines.engine(1).realm.sends_paused());
    engines.send(&bob, "alice/api", "waits");
    assert!(engines.texts(&alice).is_empty());
    let remove =
        entry(&engines, &Op::MemberRemove { machine: engines.machine(2) }, engines.now.wall);
    engines.append_and_settle(&remove);
    assert!(!engines.engine(1).realm.sends_paused());
    engines.advance(3_000);
    assert_eq!(engines.texts(&alice), ["waits"]);
}

#[test]
fn newer_anchor_with_a_bad_signature_triggers_no_sync_or_pause() {
    let mut engines = DaemonEngineFixture::connected(&THREE);
    let mut env = engines.forge(0, 1, mail("web", "x"));
    env["anchor"]["seq"] = json!(99);
    engines.deliver(1, &env);
    assert!(engines.acked(1, &env), "a bad signature is dropped before anything is fetched");
    assert!(!engines.engine(1).realm.sends_paused());
    assert_eq!(engines.relay.heard_from(1, "roster.sync"), 0);
}

/// Builds a second history of the team, which Carol was shown.
pub(super) fn other_history(engines: &DaemonEngineFixture) -> Roster {
    let signing = &engines.daemons[0].keys.identity.signing;
    let mut other = Roster::new();
    let entries = engines.relay.roster.entries();
    for entry in &entries[..entries.len() - 1] {
        let raw = serde_json::from_str(entry.canonical().as_str()).unwrap();
        other.apply(&raw, None).unwrap();
    }
    let op = entries.last().unwrap().op().clone();
    let raw = other.sign_next(&op, engines.now.wall.plus(5), signing).unwrap();
    other.apply(&raw, None).unwrap();
    other
}

#[test]
fn a_contradicting_head_raises_an_alarm_that_survives_a_restart() {
    let mut engines = DaemonEngineFixture::connected(&THREE);
    engines.announced_session(1, "web");
    let theirs = other_history(&engines).head().unwrap();
    let mut env = engines.forge(2, 1, mail("web", "x"));
    env["anchor"]["hash"] = json!(theirs.hash);
    let env = engines.sign(2, env);
    engines.deliver(1, &env);
    assert!(engines.acked(1, &env));
    assert_eq!(engines.answer_to(1, 2, &env).as_deref(), Some("rejected roster_conflict"));
    assert_eq!(engines.count(1, "SELECT count(*) FROM inbox"), 0, "not applied");
    let alarm = |engines: &DaemonEngineFixture| {
        let alarms = engines.engine(1).realm.divergence();
        assert_eq!(alarms.len(), 1);
        (alarms[0].device, alarms[0].seq, alarms[0].theirs, alarms[0].envelope_id.to_string())
    };
    let raised = alarm(&engines);
    assert_eq!(raised.0, engines.machine(2));
    assert_eq!(raised.1, theirs.seq);
    assert_eq!(raised.2, theirs.hash);
    assert_eq!(json!(raised.3), env["id"]);

    // A redelivery raises no second alarm and gets no answer.
    engines.deliver(1, &env);
    engines.configure(1, |_| {});
    assert_eq!(alarm(&engines), raised);
    let status = crate::process::status::daemon_status(engines.engine(1), Ms(0));
    assert_eq!(status.divergence.unwrap().len(), 1);
    assert!(engines.engine(1).link.is_ready(), "the machine goes on working");
}

#[test]
fn an_alarm_ends_when_its_evidence_proves_nothing_any_more() {
    let mut engines = DaemonEngineFixture::connected(&THREE);
    let theirs = other_history(&engines).head().unwrap();
    let mut env = engines.forge(2, 1, mail("web", "x"));
    env["anchor"]["hash"] = json!(theirs.hash);
    let env = engines.sign(2, env);
    engines.deliver(1, &env);
    assert_eq!(engines.engine(1).realm.divergence().len(), 1);
    let store = engines.kill(1);
    let store = super::fixture::write(store, |tx| {
        tx.execute("UPDATE evidence SET envelope = replace(envelope, '\"ts\":1', '\"ts\":2')", ())?;
        Ok(())
    });
    engines.start(1, store);
    engines.settle();
    assert!(engines.engine(1).realm.divergence().is_empty());
}

#[test]
fn a_contradicting_receipt_or_presence_is_not_answered() {
    let mut engines = DaemonEngineFixture::connected(&THREE);
    let theirs = other_history(&engines).head().unwrap();
    let mut env = engines.forge(2, 1, super::forge::receipt("01HF7YAT00AAAAAAAAAAAAAAAA", "read"));
    env["anchor"]["hash"] = json!(theirs.hash);
    let env = engines.sign(2, env);
    engines.deliver(1, &env);
    assert!(engines.acked(1, &env));
    assert_eq!(engines.engine(1).realm.divergence().len(), 1);
    assert!(engines.receipts(1, 2).is_empty());
}

#[test]
fn repeated_claims_of_a_newer_roster_trigger_rate_limited_syncs() {
    let mut engines = DaemonEngineFixture::connected(&THREE);
    engines.announced_session(1, "web");
    let claim = |engines: &mut DaemonEngineFixture| {
        let mut env = engines.forge(2, 1, mail("web", "x"));
        env["anchor"]["seq"] = json!(99);
        let env = engines.sign(2, env);
        engines.deliver(1, &env);
        assert!(!engines.acked(1, &env) && !engines.is_seen(1, &env));
    };
    for _ in 0..50 {
        claim(&mut engines);
    }
    assert_eq!(engines.relay.heard_from(1, "roster.sync"), 1);
    assert_eq!(evidence_rows(&engines, 1, evidence::RosterEvidenceKind::Ahead), 1);
    engines.advance(5_000);
    claim(&mut engines);
    assert_eq!(engines.relay.heard_from(1, "roster.sync"), 2);
    assert!(engines.engine(1).link.is_ready());
}

#[test]
fn one_signer_cannot_take_up_the_room_for_alarms() {
    let mut engines = DaemonEngineFixture::connected(&THREE);
    engines.advance(3_000);
    let claim = |engines: &mut DaemonEngineFixture, by: usize, hash: &str| {
        let mut env = engines.forge(by, 1, mail("web", "x"));
        env["anchor"]["hash"] = json!(hash);
        let env = engines.sign(by, env);
        engines.deliver(1, &env);
    };
    for n in 0..40 {
        let hash = messaging_core::ids::Hash::from_bytes(&[n; 32]).to_string();
        claim(&mut engines, 2, &hash);
    }
    assert_eq!(engines.engine(1).realm.divergence().len(), 2);
    let theirs = other_history(&engines).head().unwrap().hash.to_string();
    claim(&mut engines, 0, &theirs);
    let signers: Vec<_> =
        engines.engine(1).realm.divergence().iter().map(|alarm| alarm.device).collect();
    assert_eq!(signers.last(), Some(&engines.machine(0)), "another's proof still counts");
    assert_eq!(evidence_rows(&engines, 1, evidence::RosterEvidenceKind::Diverged), 3);
}
