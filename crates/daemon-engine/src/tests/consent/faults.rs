//! Tests that answering a request is atomic, whichever write fails and wherever the daemon dies.
//! Spec: §6.9 "Holds", §8.8

use messaging_store::{FaultPlan, InjectedStoreFault, StoreError, StoreFaultMode};
use serde_json::{Value, json};

use super::super::fixture::CONN;
use super::ConsentFixture;

/// Bob has two devices, so that his grants are synced. His agent is on the first.
const NAMES: [(&str, &str); 3] = [("alice", "laptop"), ("bob", "desk"), ("bob", "phone")];
const DESK: usize = 1;
const PHONE: usize = 2;

/// A request's kind and its answer.
#[derive(Clone, Copy, Debug)]
struct RequestAnswerCase {
    task: bool,
    answer: &'static str,
}

/// How a write goes wrong.
#[derive(Clone, Copy, Debug)]
enum WriteFailureMode {
    /// The write fails, and the daemon continues.
    Fails(StoreFaultMode),
    /// The daemon dies, so neither this write nor any later one happens.
    Dies,
}

impl WriteFailureMode {
    fn plan(self, step: u64) -> FaultPlan {
        match self {
            Self::Fails(how) => FaultPlan::nth(step, how, StoreError::Full),
            Self::Dies => {
                let fault = InjectedStoreFault {
                    from: step,
                    until: u64::MAX,
                    how: StoreFaultMode::Lost,
                    error: StoreError::Io,
                };
                FaultPlan::none().with_fault(fault)
            }
        }
    }
}

/// Sets up an unanswered request from Alice's agent. Bob's desk is offline, so its envelopes stay
/// in its outbox.
fn asked(case: RequestAnswerCase) -> (ConsentFixture, String) {
    let mut fixture = ConsentFixture::of(&NAMES);
    // Bob's existing grant levels for Alice must stay unchanged.
    fixture.set_grant("alice", json!({"agentMail": "blocked"}));
    let id = if case.task {
        let params = json!({"to": "bob/web@desk", "kind": "task", "parts": [{"text": "may I?"}]});
        let sent = fixture.engines.ask(&fixture.alice, "msg.send", params).unwrap();
        sent["results"][0]["envelopeId"].as_str().unwrap().to_owned()
    } else {
        fixture.engines.send(&fixture.alice, "bob/web@desk", "may I?")
    };
    fixture.engines.advance(2_000);
    fixture.engines.take_offline(DESK);
    (fixture, id)
}

/// Returns the database's row counts for the request and its answer.
fn stands(fixture: &ConsentFixture) -> Vec<i64> {
    let counts = [
        "SELECT count(*) FROM held",
        "SELECT count(*) FROM notices WHERE acked_at IS NULL",
        "SELECT count(*) FROM grants WHERE json_extract(grant, '$.ask') = 'open'",
        "SELECT count(*) FROM grants WHERE json_extract(grant, '$.chat') = 'blocked'",
        "SELECT count(*) FROM inbox",
        "SELECT count(*) FROM tasks",
        "SELECT count(*) FROM outbox WHERE type = 'receipt'",
        "SELECT count(*) FROM outbox WHERE type = 'message'",
        "SELECT count(*) FROM ancestry",
    ];
    counts.iter().map(|sql| fixture.engines.count(DESK, sql)).collect()
}

fn answer(
    fixture: &mut ConsentFixture,
    id: &str,
    case: RequestAnswerCase,
) -> Result<Value, String> {
    let params = json!({"id": id, "answer": case.answer});
    fixture.engines.call(DESK, CONN, "request.answer", params)
}

/// Restarts Bob's desk, still offline.
fn restart(fixture: &mut ConsentFixture) {
    fixture.engines.restart(DESK);
    fixture.engines.settle();
    fixture.engines.admin(DESK);
    fixture.bob = fixture.engines.resume(&fixture.bob);
}

/// Asserts that the request was answered exactly once, despite any faults.
fn check(fixture: &mut ConsentFixture, id: &str, case: RequestAnswerCase, what: &str) {
    fixture.engines.relay.up = true;
    fixture.engines.advance(120_000);
    assert!(fixture.requests(DESK).is_empty(), "{what}");
    let lets_in = matches!(case.answer, "once" | "always");
    let texts: &[&str] = if lets_in { &["may I?"] } else { &[] };
    assert_eq!(fixture.texts(), texts, "{what}");
    let receipts: Vec<String> = fixture
        .engines
        .receipts(DESK, 0)
        .into_iter()
        .filter(|(about, _)| about == id)
        .map(|(_, stage)| stage)
        .collect();
    let (told, stage) = if lets_in {
        (vec!["held", "delivered"], "held")
    } else {
        (vec!["held", "rejected declined"], "rejected declined")
    };
    assert_eq!(receipts, told, "{what}");
    assert_eq!(fixture.stage(id), stage, "{what}");
    let (ask, chat) = match case.answer {
        "always" => (json!("open"), Value::Null),
        "block" => (Value::Null, json!("blocked")),
        _ => (Value::Null, Value::Null),
    };
    for at in [DESK, PHONE] {
        let grants = fixture.grants(at)["grants"].clone();
        assert_eq!(grants.as_array().unwrap().len(), 1, "{what}");
        assert_eq!((&grants[0]["ask"], &grants[0]["chat"]), (&ask, &chat), "{what} {at}");
        assert_eq!(grants[0]["agentMail"], "blocked", "{what} {at}");
    }
    assert_eq!(fixture.engines.count(DESK, "SELECT count(*) FROM outbox"), 0, "{what}");
    if case.task {
        let state = "SELECT count(*) FROM tasks WHERE state = 'TASK_STATE_SUBMITTED'";
        let here = fixture.engines.count(DESK, state);
        let there = fixture.engines.count(0, state);
        assert_eq!((here, there), (i64::from(lets_in), i64::from(lets_in)), "{what}");
    }
}

/// Injects a fault at each write of one answer in turn.
fn at_every_write(case: RequestAnswerCase, failure: WriteFailureMode) {
    let (mut fixture, id) = asked(case);
    let before = stands(&fixture);
    assert_eq!(before[0], 1, "it is held");
    fixture.engines.set_faults(DESK, FaultPlan::none());
    answer(&mut fixture, &id, case).unwrap();
    let steps = fixture.engines.daemons[DESK].running.as_ref().unwrap().write_step_count();
    let after = stands(&fixture);
    assert!(steps > 3, "{steps}");
    assert_ne!(before, after);
    check(&mut fixture, &id, case, "undisturbed");
    for step in 0..=steps {
        let what = format!("{case:?} {failure:?} at {step} of {steps}");
        let (mut fixture, id) = asked(case);
        fixture.engines.set_faults(DESK, failure.plan(step));
        let first = answer(&mut fixture, &id, case);
        if matches!(failure, WriteFailureMode::Dies) {
            restart(&mut fixture);
        }
        fixture.engines.set_faults(DESK, FaultPlan::none());
        let stands = stands(&fixture);
        let is_done = stands == after;
        assert!(is_done || stands == before, "{what}: {stands:?}, not {before:?} or {after:?}");
        assert!(is_done || first.is_err(), "{what}: it was promised");
        match answer(&mut fixture, &id, case) {
            Ok(answered) => {
                assert_eq!((answered["answered"].clone(), is_done), (json!([id]), false))
            }
            Err(code) => assert_eq!((code.as_str(), is_done), ("not_found", true), "{what}"),
        }
        check(&mut fixture, &id, case, &what);
    }
}

#[test]
fn an_answer_in_which_a_write_fails_is_given_wholly_or_not_at_all() {
    for answer in ["once", "always", "decline", "block"] {
        for how in [
            StoreFaultMode::Lost,
            StoreFaultMode::AppliedButReportedLost,
            StoreFaultMode::EndsTransaction,
        ] {
            at_every_write(RequestAnswerCase { task: true, answer }, WriteFailureMode::Fails(how));
        }
    }
}

#[test]
fn an_answer_in_which_the_daemon_dies_is_given_wholly_or_not_at_all() {
    for answer in ["once", "always", "decline", "block"] {
        for task in [false, true] {
            at_every_write(RequestAnswerCase { task, answer }, WriteFailureMode::Dies);
        }
    }
}
