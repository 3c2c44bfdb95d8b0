//! Tests key rotation over weeks: it stays on schedule, appends one roster entry per rotation and
//! loses no envelope, despite crashes, failures and a dishonest relay.
//! Spec: §4 "Encryption-key rotation", §8.9

mod xwing;

use messaging_core::code::Code;
use messaging_core::ids::EncKey;
use messaging_core::keys::Identity;
use messaging_core::limits::{CLOCK_SKEW_MS, RETAINED_KEYS, TTL_MS};
use messaging_core::roster::Op;
use messaging_core::testing::SeededRandom;
use messaging_core::time::Ms;
use messaging_store::{FaultPlan, StoreError, StoreFaultMode};
use serde_json::{Value, json};

use super::fixture::{CONN, DaemonEngineFixture, TestSessionHandle};
use crate::identity::RetainedKey;
use crate::realm::home;

const DAY: u64 = 86_400_000;
const WINDOW: u64 = TTL_MS + 2 * CLOCK_SKEW_MS;

fn engines() -> DaemonEngineFixture {
    let mut engines = DaemonEngineFixture::two_with_admin_clients();
    engines.advance(3_000);
    engines
}

/// Builds a bench in which only Bob rotates, and only on request.
fn manual() -> DaemonEngineFixture {
    let mut engines = engines();
    for at in 0..2 {
        engines.configure(at, |config| config.rotate_enc_days = None);
        engines.admin(at);
    }
    engines
}

fn rotate(engines: &mut DaemonEngineFixture) -> Result<Value, String> {
    engines.call(1, CONN, "identity.rotateEnc", json!({}))
}

/// Counts the roster entries that replaced Bob's key, by any signer.
fn rekeys(engines: &DaemonEngineFixture) -> usize {
    let own = engines.machine(1);
    let is_rekey = |op: &Op| matches!(op, Op::MemberRekey { machine, .. } if *machine == own);
    engines.relay.roster.entries().iter().filter(|entry| is_rekey(entry.op())).count()
}

fn current(engines: &DaemonEngineFixture) -> EncKey {
    *engines.daemons[1].keys.identity.enc.public()
}

fn named(engines: &DaemonEngineFixture) -> EncKey {
    engines.relay.roster.member(&engines.machine(1)).unwrap().enc
}

/// Asserts that the key file and the roster agree, no rotation is pending, and no alarm is active.
fn is_settled(engines: &DaemonEngineFixture, about: &str) {
    assert_eq!(current(engines), named(engines), "{about}");
    assert!(engines.daemons[1].keys.pending.is_none(), "{about}");
    assert_eq!(home::alarm(engines.engine(1)), None, "{about}");
    let held = engines.engine(1).home.keys.as_ref().unwrap();
    assert_eq!(held.to_value(), engines.daemons[1].keys.to_value(), "{about}: memory is the file");
}

fn mail(
    engines: &mut DaemonEngineFixture,
    alice: &TestSessionHandle,
    bob: &TestSessionHandle,
    text: &str,
) {
    engines.send(alice, "bob/web", text);
    engines.advance(1_000);
    assert_eq!(engines.texts(bob).last().map(String::as_str), Some(text));
}

#[test]
fn a_key_is_replaced_every_period_and_no_mail_is_lost_over_months() {
    let mut engines = engines();
    let [alice, bob] = engines.sessions([(0, "api"), (1, "web")]);
    let mut most = 0;
    for day in 0..60 {
        mail(&mut engines, &alice, &bob, &format!("day {day}"));
        engines.doze(DAY);
        most = most.max(engines.daemons[1].keys.retained.len());
        is_settled(&engines, &format!("day {day}"));
    }
    assert!((7..=8).contains(&rekeys(&engines)), "{} in sixty days", rekeys(&engines));
    assert!((1..=2).contains(&most), "{most} replaced keys at once");
    assert!(engines.daemons[1].log.iter().any(|event| event.name() == "rotate.done"));
}

#[test]
fn rotation_schedule_is_reported_persisted_and_can_be_disabled() {
    let mut engines = engines();
    let status = engines.call(1, CONN, "daemon.status", json!({})).unwrap();
    let next = status["rotation"]["nextAt"].as_u64().unwrap();
    assert_eq!(status["rotation"]["days"], 7);
    let wait = next - engines.now.wall.0;
    engines.skip(wait - 600_000);
    engines.advance(539_000);
    assert_eq!(rekeys(&engines), 0);
    engines.advance(122_000);
    assert_eq!(rekeys(&engines), 1);
    let status = engines.call(1, CONN, "daemon.status", json!({})).unwrap();
    assert_eq!(status["rotation"]["retained"], 1);
    assert!(status["rotation"]["nextAt"].as_u64().unwrap() >= engines.now.wall.0 + 6 * DAY);
    engines.configure(1, |config| config.rotate_enc_days = None);
    engines.admin(1);
    engines.doze(30 * DAY);
    assert_eq!(rekeys(&engines), 1);
    let status = engines.call(1, CONN, "daemon.status", json!({})).unwrap();
    assert_eq!(
        (&status["rotation"]["days"], &status["rotation"]["nextAt"]),
        (&json!(0), &Value::Null)
    );
}

#[test]
fn missed_periods_are_made_up_for_by_one_rotation() {
    let mut engines = engines();
    engines.take_offline(1);
    engines.doze(40 * DAY);
    assert_eq!(rekeys(&engines), 0, "not while offline");
    assert!(engines.daemons[1].keys.pending.is_none(), "nor begun");
    engines.relay.up = true;
    engines.doze(2 * DAY);
    assert_eq!(rekeys(&engines), 1);
    is_settled(&engines, "after the absence");
}

#[test]
fn manual_rotation_returns_the_key_and_restarts_the_period() {
    let mut engines = engines();
    let before = current(&engines);
    engines.doze(5 * DAY);
    let rotated = rotate(&mut engines).unwrap();
    assert_eq!(rotated["enc"], json!(named(&engines)));
    assert_eq!(rotated["until"], engines.now.wall.0 + WINDOW);
    assert_ne!(before, current(&engines));
    is_settled(&engines, "after the call");
    engines.doze(6 * DAY);
    assert_eq!(rekeys(&engines), 1, "the period began again");
    engines.doze(2 * DAY);
    assert_eq!(rekeys(&engines), 2);
}

#[test]
fn a_replaced_key_opens_until_its_time_is_over_and_is_erased_then() {
    let mut engines = manual();
    let (alice, bob) = engines.api_and_web();
    let old = current(&engines);
    engines.relay.holds_back = true;
    engines.send(&alice, "bob/web", "sealed before");
    rotate(&mut engines).unwrap();
    engines.relay.holds_back = false;
    engines.relay.redeliver();
    engines.advance(1_000);
    assert_eq!(engines.texts(&bob), ["sealed before"]);
    engines.doze(WINDOW - 120_000);
    assert!(engines.daemons[1].keys.has_private_key(&old));
    engines.advance(240_000);
    assert!(!engines.daemons[1].keys.has_private_key(&old), "the file has forgotten it");
    is_settled(&engines, "after the window");
    mail(&mut engines, &alice, &bob, "sealed after");
}

#[test]
fn a_clock_that_went_wrong_erases_nothing_until_the_relay_agrees() {
    let mut engines = manual();
    let old = current(&engines);
    rotate(&mut engines).unwrap();
    engines.daemons[1].clock = (365 * DAY).cast_signed();
    engines.advance(10 * 60_000);
    assert!(engines.daemons[1].keys.has_private_key(&old), "the link was welcomed at another time");
    engines.daemons[1].clock = 0;
    engines.advance(60_000);
    assert!(engines.daemons[1].keys.has_private_key(&old));
    engines.doze(WINDOW + 60_000);
    assert!(!engines.daemons[1].keys.has_private_key(&old));
}

#[test]
fn a_rotation_is_refused_offline_with_an_alarm_and_with_too_many_keys() {
    let mut engines = manual();
    engines.take_offline(1);
    assert_eq!(rotate(&mut engines), Err("relay_unavailable".into()));
    engines.relay.up = true;
    let mut rng = SeededRandom::new(3);
    let until = engines.now.wall.plus(DAY);
    for _ in 0..RETAINED_KEYS {
        let secret = Identity::generate(&mut rng).enc;
        engines.daemons[1].keys.retained.push(RetainedKey { secret, until });
    }
    engines.configure(1, |_| {});
    engines.admin(1);
    engines.advance(60_000);
    assert_eq!(rotate(&mut engines), Err("invalid_state".into()));
    engines.doze(DAY + 60_000);
    assert!(rotate(&mut engines).is_ok());

    let lost = own_rekey(&engines, *Identity::generate(&mut rng).enc.public());
    engines.append_and_settle(&lost);
    assert!(engines.engine(1).is_restored());
    assert_eq!(rotate(&mut engines), Err("invalid_state".into()));
}

/// Signs an entry in which Bob's device publishes a key.
fn own_rekey(engines: &DaemonEngineFixture, enc: EncKey) -> Value {
    let op = Op::MemberRekey { machine: engines.machine(1), enc };
    let signing = &engines.daemons[1].keys.identity.signing;
    engines.relay.roster.sign_next(&op, engines.now.wall, signing).unwrap()
}

#[test]
fn no_key_is_published_while_an_alarm_is_active() {
    let mut engines = engines();
    // A rotation was started, and then the home was restored from an older backup.
    engines.relay.silent = true;
    engines.begin(1, CONN, "identity.rotateEnc", json!({}));
    engines.advance(20_000);
    assert!(engines.daemons[1].keys.pending.is_some());
    engines.relay.silent = false;
    let lost = own_rekey(&engines, *Identity::generate(&mut SeededRandom::new(8)).enc.public());
    engines.relay.roster.apply(&lost, None).unwrap();
    engines.configure(1, |_| {});
    engines.admin(1);
    engines.doze(20 * DAY);
    assert_eq!(home::alarm(engines.engine(1)), Some(messaging_ipc::shapes::DaemonAlarm::Restored));
    assert_eq!(rekeys(&engines), 1, "neither the pending key nor a scheduled one");
    assert!(engines.daemons[1].keys.pending.is_some(), "and nothing was dropped");
    for (method, params) in [
        ("team.invite", json!({"person": "eve"})),
        (
            "team.add",
            json!({"machine": engines.machine(0), "enc": current(&engines), "person": "eve", "label": "x"}),
        ),
        ("team.role", json!({"machine": engines.machine(0), "role": "member"})),
    ] {
        assert_eq!(engines.call(1, CONN, method, params), Err("invalid_state".into()), "{method}");
    }
}

#[test]
fn unknown_rotation_outcome_is_resolved_from_the_roster() {
    // The relay accepted the entry, but its answer was lost.
    let mut engines = manual();
    engines.relay.swallows = 1;
    let id = engines.begin(1, CONN, "identity.rotateEnc", json!({}));
    engines.settle();
    engines.cut(1);
    engines.advance(40_000);
    assert!(engines.answer(1, &id).unwrap().is_ok(), "it was settled in time to say so");
    is_settled(&engines, "taken");
    assert_eq!(rekeys(&engines), 1);

    // The relay never received the entry.
    engines.relay.silent = true;
    let id = engines.begin(1, CONN, "identity.rotateEnc", json!({}));
    engines.advance(30_000);
    assert_eq!(engines.answer(1, &id), Some(Err("relay_unavailable".into())));
    let kept = engines.daemons[1].keys.pending.as_ref().map(|key| *key.secret.public()).unwrap();
    engines.relay.silent = false;
    engines.cut(1);
    engines.advance(60_000);
    is_settled(&engines, "appended again");
    assert_eq!((named(&engines), rekeys(&engines)), (kept, 2), "with the key that was kept");
}

#[test]
fn a_refused_key_is_undone_and_a_scheduled_one_tried_again_later() {
    let mut engines = manual();
    let before = engines.daemons[1].keys.to_value();
    engines.relay.entry_nacks.push_back(Code::Forbidden);
    assert_eq!(rotate(&mut engines), Err("forbidden".into()));
    assert_eq!(engines.daemons[1].keys.to_value(), before);
    is_settled(&engines, "refused");
    engines.configure(1, |config| config.rotate_enc_days = Some(7));
    engines.relay.entry_nacks.extend([Code::RateLimited, Code::RateLimited]);
    engines.admin(1);
    let status = engines.call(1, CONN, "daemon.status", json!({})).unwrap();
    let due = status["rotation"]["nextAt"].as_u64().unwrap();
    for (minutes, refusals) in [(0, 1), (50, 1), (65, 2), (130, 2)] {
        let wait = due + minutes * 60_000 - engines.now.wall.0;
        engines.doze(wait);
        engines.advance(4 * 60_000);
        let about = format!("{minutes} minutes after it was due");
        assert_eq!(engines.relay.entry_nacks.len(), 2 - refusals, "{about}");
        assert_eq!(rekeys(&engines), usize::from(minutes == 130), "{about}");
        is_settled(&engines, &about);
    }
}

#[test]
fn a_race_for_the_head_is_won_by_trying_again() {
    let mut engines = manual();
    engines.relay.entry_nacks.extend([Code::RosterConflict; 3]);
    assert!(rotate(&mut engines).is_ok());
    engines.relay.denies = 1;
    assert!(rotate(&mut engines).is_ok(), "taken, and called internal");
    assert_eq!(rekeys(&engines), 2);
    is_settled(&engines, "after both");
}

#[test]
fn an_admins_rekey_stops_the_schedule_until_a_manual_rotation() {
    let mut engines = engines();
    let machine = engines.machine(1);
    engines.call(0, CONN, "team.rekey", json!({"machine": machine})).unwrap();
    let old = current(&engines);
    engines.doze(20 * DAY);
    assert_eq!((rekeys(&engines), home::alarm(engines.engine(1))), (1, None));
    assert_eq!(engines.last_error(1), Some("an admin replaced this device's encryption key"));
    engines.configure(1, |_| {});
    engines.admin(1);
    assert_eq!(
        engines.last_error(1),
        Some("an admin replaced this device's encryption key"),
        "told at every start"
    );
    let is_revoked = |engines: &mut DaemonEngineFixture| {
        engines.call(1, CONN, "daemon.status", json!({})).unwrap()["keyRevoked"] == true
    };
    assert!(is_revoked(&mut engines));
    let seen_by_admin = engines.call(0, CONN, "daemon.status", json!({})).unwrap();
    assert_eq!(seen_by_admin["encryption"]["revoked"], json!(["bob@desk"]));
    let rotated = rotate(&mut engines).unwrap();
    assert!(!is_revoked(&mut engines));
    assert_eq!(rotated["enc"], json!(named(&engines)));
    is_settled(&engines, "a key of its own again");
    assert!(engines.daemons[1].keys.has_private_key(&old));
    engines.doze(8 * DAY);
    assert_eq!(rekeys(&engines), 3, "and the schedule goes on");
}

#[test]
fn a_rotation_that_an_admin_overtook_is_not_finished_by_itself() {
    let mut engines = manual();
    engines.relay.silent = true;
    engines.begin(1, CONN, "identity.rotateEnc", json!({}));
    engines.advance(30_000);
    engines.relay.silent = false;
    let machine = engines.machine(1);
    engines.cut(1);
    engines.relay.up = false;
    engines.call(0, CONN, "team.rekey", json!({"machine": machine})).unwrap();
    let cut_off = named(&engines);
    engines.relay.up = true;
    engines.advance(10 * 60_000);
    assert_eq!(named(&engines), cut_off, "the admin's word stands");
    assert!(engines.daemons[1].keys.pending.is_none());
    assert!(rotate(&mut engines).is_ok());
    is_settled(&engines, "rotated by hand");
}

#[test]
fn a_file_that_cannot_be_written_stops_a_rotation_and_nothing_is_published_that_is_not_on_disk() {
    let mut engines = manual();
    engines.daemons[1].can_save = false;
    assert_eq!(rotate(&mut engines), Err("internal".into()));
    engines.advance(10 * 60_000);
    assert_eq!(rekeys(&engines), 0);
    engines.daemons[1].can_save = true;
    engines.advance(2 * 60_000);
    is_settled(&engines, "nothing was begun");

    // The disk fills up between the two writes.
    let id = engines.begin(1, CONN, "identity.rotateEnc", json!({}));
    while engines.daemons[1].keys.pending.is_none() {
        assert!(engines.step());
    }
    engines.daemons[1].can_save = false;
    engines.advance(60_000);
    assert_eq!(engines.answer(1, &id), Some(Err("internal".into())));
    assert_eq!(rekeys(&engines), 1);
    assert_eq!(home::alarm(engines.engine(1)), None, "the key is here");
    let (alice, bob) = engines.api_and_web();
    mail(&mut engines, &alice, &bob, "opened with the key that waits");
    engines.daemons[1].can_save = true;
    engines.advance(5 * 60_000);
    is_settled(&engines, "written in the end");
}

/// Rotates manually and kills the daemon after `steps` steps.
fn rotate_with_a_death(steps: usize, swallow: bool) -> bool {
    let mut engines = manual();
    let first = current(&engines);
    engines.relay.swallows = u32::from(swallow);
    engines.begin(1, CONN, "identity.rotateEnc", json!({}));
    let more = engines.run_steps(steps);
    engines.restart(1);
    engines.advance(3 * 60_000);
    let about = format!("after {steps} steps");
    is_settled(&engines, &about);
    assert!(rekeys(&engines) <= 1, "{about}: one entry");
    assert!(engines.daemons[1].keys.has_private_key(&first), "{about}");
    engines.skip(WINDOW);
    engines.advance(3 * 60_000);
    assert_eq!(engines.daemons[1].keys.has_private_key(&first), rekeys(&engines) == 0, "{about}");
    is_settled(&engines, &about);
    more
}

#[test]
fn rotation_survives_a_crash_at_any_step() {
    for swallow in [false, true] {
        let mut steps = 0;
        while rotate_with_a_death(steps, swallow) {
            steps += 1;
        }
        assert!(steps > 4, "a rotation has more steps than {steps}");
    }
}

/// Rotates manually while one database write fails.
fn rotate_with_a_fault(step: u64, how: StoreFaultMode) -> bool {
    let mut engines = manual();
    engines.set_faults(1, FaultPlan::nth(step, how, StoreError::Io));
    let id = engines.begin(1, CONN, "identity.rotateEnc", json!({}));
    engines.advance(3 * 60_000);
    assert!(engines.answer(1, &id).is_some(), "write {step} {how:?}: every call is answered");
    let reached = engines.daemons[1].running.as_ref().unwrap().write_step_count() > step;
    engines.advance(3 * 60_000);
    is_settled(&engines, &format!("write {step} {how:?}"));
    reached
}

#[test]
fn rotation_survives_any_failed_database_write() {
    for how in [
        StoreFaultMode::Lost,
        StoreFaultMode::AppliedButReportedLost,
        StoreFaultMode::EndsTransaction,
    ] {
        let step = (0..60).take_while(|step| rotate_with_a_fault(*step, how)).count();
        assert!(step > 3, "{step} writes");
    }
}

#[test]
fn retired_keys_are_ordered_newest_first_and_expire_after_the_window() {
    let mut engines = manual();
    let at = engines.now.wall;
    rotate(&mut engines).unwrap();
    engines.doze(DAY);
    rotate(&mut engines).unwrap();
    let until: Vec<Ms> = engines.daemons[1].keys.retained.iter().map(|key| key.until).collect();
    assert!(until[0] > until[1], "newest first");
    assert!(until[1].0 - at.0 - WINDOW < 60_000);
}
