//! A personal team, and its move to a relay, through crashes and failed writes.

use super::*;

fn names() -> Value {
    json!({"team": "Mine", "person": "alice", "label": "laptop"})
}

fn personal() -> DaemonEngineFixture {
    let mut engines = founder();
    engines.call(0, CONN, "team.createPersonal", names()).unwrap();
    engines
}

#[test]
fn personal_team_never_connects_and_can_move_to_a_relay_at_any_time() {
    let mut engines = personal();
    engines.skip(400 * 86_400_000);
    restart(&mut engines, 0);
    engines.advance(120_000);
    let status = engines.call(0, CONN, "daemon.status", json!({})).unwrap();
    assert!(engines.relay.heard.is_empty() && status["rotation"].get("nextAt").is_none());
    assert_eq!(status["relay"], json!({"state": "offline"}));

    engines.call(0, CONN, "team.setRelay", json!({"relay": URL})).unwrap();
    engines.advance(120_000);
    assert!(engines.engine(0).link.accepts_mail());
    assert_eq!(engines.relay.roster.entries().len(), 2, "the overdue key is rotated");
}

#[test]
fn a_crash_at_any_step_of_creation_keeps_the_first_keys() {
    for steps in 0..4 {
        let mut engines = founder();
        engines.begin(0, CONN, "team.createPersonal", names());
        for _ in 0..steps {
            engines.step();
        }
        let written = engines.daemons[0].has_keys.then(|| engines.machine(0));
        restart(&mut engines, 0);
        if binding(&engines, 0) == MemberStatus::Outside {
            engines.call(0, CONN, "team.createPersonal", names()).unwrap();
        }
        assert!(engines.engine(0).is_personal() && binding(&engines, 0) == MemberStatus::Member);
        assert!(written.is_none_or(|machine| machine == engines.machine(0)), "after {steps} steps");
    }
}

#[test]
fn a_move_can_be_repeated_after_a_crash_at_any_step() {
    for steps in 0..16 {
        let mut engines = personal();
        engines.begin(0, CONN, "team.setRelay", json!({"relay": URL}));
        for _ in 0..steps {
            engines.step();
        }
        restart(&mut engines, 0);
        engines.call(0, CONN, "team.setRelay", json!({"relay": URL})).unwrap();
        engines.advance(2_000);
        assert!(engines.engine(0).link.accepts_mail(), "after {steps} steps");
    }
}

#[test]
fn a_move_is_answered_whichever_write_fails() {
    for how in [
        StoreFaultMode::Lost,
        StoreFaultMode::AppliedButReportedLost,
        StoreFaultMode::EndsTransaction,
    ] {
        for step in 0..12 {
            let mut engines = personal();
            engines.set_faults(0, FaultPlan::nth(step, how, StoreError::Io));
            let is_moved = (0..2).any(|_| {
                let id = engines.begin(0, CONN, "team.setRelay", json!({"relay": URL}));
                engines.advance(60_000);
                engines.answer(0, &id).expect("every call is answered").is_ok()
            });
            // The failed write may be a later one, after which the daemon reconnects.
            engines.advance(10_000);
            assert!(is_moved && engines.engine(0).link.accepts_mail(), "write {step} {how:?}");
        }
    }
}

#[test]
fn a_silent_relay_or_unwritable_settings_leave_the_team_personal() {
    for (is_silent, code) in [(true, "relay_unavailable"), (false, "internal")] {
        let mut engines = personal();
        engines.relay.silent = is_silent;
        engines.daemons[0].can_save = is_silent;
        let id = engines.begin(0, CONN, "team.setRelay", json!({"relay": URL}));
        engines.advance(60_000);
        assert_eq!(engines.answer(0, &id), Some(Err(code.into())));
        assert!(engines.engine(0).is_personal() && engines.last_error(0).is_none());
    }
}
