//! Makes each write of a conversation fail in turn: the write is either lost, or applied but
//! reported as lost. The outcome must equal that of a run without faults.
//! Spec: §7 "Store failures", §8.8

use messaging_core::file::FileId;
use messaging_store::{FaultPlan, InjectedStoreFault, StoreError, StoreFaultMode};
use serde_json::json;

use super::fixture::{DaemonEngineFixture, TestSessionHandle};
use crate::events::LogEvent;
use crate::turn::input::DaemonInput;

struct WriteFailureFixture {
    engines: DaemonEngineFixture,
    alice: TestSessionHandle,
    bob: TestSessionHandle,
}

fn fixture() -> WriteFailureFixture {
    let (engines, alice, bob) = DaemonEngineFixture::alice_and_bob();
    WriteFailureFixture { engines, alice, bob }
}

impl WriteFailureFixture {
    /// Sends one message, retrying with its idempotency key until it is accepted, then reads and
    /// answers it.
    fn play(&mut self) {
        let ask = json!({"to": "bob/web", "parts": [{"text": "ping"}], "idempotencyKey": "k1"});
        self.persist(0, "msg.send", ask);
        self.wait_for(1, "SELECT count(*) FROM inbox", 1);
        let items = self.persist(1, "inbox.list", json!({}));
        let id = items["items"][0]["id"].clone();
        self.persist(1, "item.read", json!({"id": id}));
        let answer = json!({"to": "alice/api", "parts": [{"text": "pong"}], "replyTo": id,
            "idempotencyKey": "k2"});
        self.persist(1, "msg.send", answer);
        self.wait_for(0, "SELECT count(*) FROM inbox", 1);
        self.settle();
    }

    /// Repeats a call until it succeeds.
    fn persist(
        &mut self,
        who: usize,
        method: &str,
        params: serde_json::Value,
    ) -> serde_json::Value {
        for _ in 0..40 {
            let session = if who == 0 { &self.alice } else { &self.bob };
            match self.engines.ask(session, method, params.clone()) {
                Ok(result) => return result,
                Err(code) => assert_eq!(code, "internal", "{method}"),
            }
            self.engines.advance(1_000);
        }
        panic!("{method} never succeeded");
    }

    fn wait_for(&mut self, at: usize, sql: &str, rows: i64) {
        for _ in 0..1_500 {
            if self.engines.count(at, sql) == rows {
                return;
            }
            self.engines.advance(2_000);
            self.engines.relay.redeliver();
        }
        panic!("{sql} never gave {rows}");
    }

    fn settle(&mut self) {
        for _ in 0..8 {
            self.engines.advance(30_000);
            self.engines.relay.redeliver();
        }
    }

    /// Asserts that nothing was lost or shown twice, every stage was accurate, and nothing was
    /// acknowledged without being stored.
    fn check(&mut self) {
        let engines = &mut self.engines;
        assert_eq!(engines.texts(&self.bob), ["ping"]);
        assert_eq!(engines.texts(&self.alice), ["pong"]);
        for at in 0..2 {
            assert_eq!(engines.count(at, "SELECT count(*) FROM outbox"), 0);
            assert_eq!(engines.count(at, "SELECT count(*) FROM sent"), 1);
            assert_eq!(engines.count(at, "SELECT count(*) FROM inbox"), 1);
            assert!(engines.engine(at).link.is_ready());
        }
        let stage = |at| format!("SELECT count(*) FROM sent WHERE stage = '{at}'");
        assert_eq!(engines.count(0, &stage("replied")), 1);
        assert_eq!(engines.count(1, &stage("delivered")), 1);
        assert!(engines.relay.all_acked());
        // A restart must find the same state in the database as was in memory.
        let heads: Vec<_> = (0..2).map(|at| engines.engine(at).realm.head()).collect();
        engines.configure(0, |_| {});
        engines.configure(1, |_| {});
        let again: Vec<_> = (0..2).map(|at| engines.engine(at).realm.head()).collect();
        assert_eq!(heads, again);
    }
}

/// Returns how many database steps a daemon takes in a run without faults.
fn steps(who: usize) -> u64 {
    let mut fixture = fixture();
    fixture.engines.set_faults(who, FaultPlan::none());
    fixture.play();
    let steps = fixture.engines.daemons[who].running.as_ref().unwrap().write_step_count();
    fixture.check();
    steps
}

#[test]
fn each_write_of_a_conversation_may_fail_once() {
    for who in 0..2 {
        let steps = steps(who).min(120);
        assert!(steps > 20, "{steps}");
        for how in [
            StoreFaultMode::Lost,
            StoreFaultMode::AppliedButReportedLost,
            StoreFaultMode::EndsTransaction,
        ] {
            for step in 0..steps {
                let mut fixture = fixture();
                fixture.engines.set_faults(who, FaultPlan::nth(step, how, StoreError::Full));
                fixture.play();
                fixture.check();
            }
        }
    }
}

#[test]
fn daemon_recovers_fully_from_temporary_database_failures() {
    for who in 0..2 {
        let mut fixture = fixture();
        let plan = FaultPlan::none().with_fault(InjectedStoreFault {
            from: 0,
            until: 25,
            how: StoreFaultMode::Lost,
            error: StoreError::Full,
        });
        fixture.engines.set_faults(who, plan);
        fixture.play();
        fixture.check();
        let told = |engines: &DaemonEngineFixture, wanted: fn(&LogEvent) -> bool| {
            engines.daemons[who].log.iter().filter(|event| wanted(event)).count()
        };
        let failing = told(&fixture.engines, |e| matches!(e, LogEvent::StoreFailing { .. }));
        let recovered = told(&fixture.engines, |e| matches!(e, LogEvent::StoreRecovered {}));
        assert_eq!((failing, recovered), (1, 1), "told once each");
    }
}

#[test]
fn while_the_store_fails_the_engine_rests_instead_of_spinning() {
    let mut fixture = fixture();
    fixture.engines.set_faults(0, FaultPlan::always(StoreError::Full));
    let before = fixture.engines.daemons[0].running.as_ref().unwrap().write_step_count();
    fixture.engines.advance(600_000);
    let tried = fixture.engines.daemons[0].running.as_ref().unwrap().write_step_count() - before;
    assert!(tried < 100, "{tried} writes in ten minutes");
    assert!(tried > 5, "it keeps trying: {tried}");
    let health = crate::process::status::health(fixture.engines.engine(0));
    assert_eq!(health.state, messaging_ipc::shapes::DaemonState::Running);
}

#[test]
fn a_daemon_killed_at_any_step_loses_nothing() {
    // The process dies right after each input of the scene, in turn.
    for kills in 0..12 {
        let mut fixture = fixture();
        let id = {
            let ask = json!({"to": "bob/web", "parts": [{"text": "ping"}], "idempotencyKey": "k1"});
            fixture.persist(0, "msg.send", ask)["results"][0]["envelopeId"].clone()
        };
        for round in 0..kills {
            let who = round % 2;
            fixture.engines.restart(who);
            let session = if who == 0 { &fixture.alice } else { &fixture.bob };
            let session = fixture.engines.resume(session);
            if who == 0 {
                fixture.alice = session;
            } else {
                fixture.bob = session;
            }
            fixture.engines.advance(700);
        }
        fixture.settle();
        assert_eq!(fixture.engines.texts(&fixture.bob), ["ping"]);
        let id = id.as_str().unwrap().to_owned();
        assert_eq!(fixture.engines.stage(&fixture.alice, &id), "delivered");
    }
}

#[test]
fn a_failed_write_does_not_have_the_whole_chain_verified_again() {
    let mut fixture = fixture();
    let engines = &mut fixture.engines;
    let first = |engines: &DaemonEngineFixture| {
        std::sync::Arc::as_ptr(&engines.engine(0).realm.team_roster().unwrap().entries()[0])
    };
    let before = first(engines);
    engines.set_faults(0, FaultPlan::nth(0, StoreFaultMode::Lost, StoreError::Full));
    let ask = json!({"to": "bob/web", "parts": [{"text": "x"}]});
    assert_eq!(engines.ask(&fixture.alice, "msg.send", ask), Err("internal".into()));
    engines.advance(5_000);
    assert_eq!(first(engines), before);
    // A failed write of a roster entry does make the daemon verify the chain again.
    engines.set_faults(0, FaultPlan::nth(0, StoreFaultMode::Lost, StoreError::Full));
    let op = messaging_core::roster::Op::MemberRole {
        machine: engines.machine(1),
        role: messaging_core::roster::Role::Admin,
    };
    let signing = engines.daemons[0].keys.identity.signing.clone();
    let entry = engines.relay.roster.sign_next(&op, engines.now.wall, &signing).unwrap();
    engines.append_and_settle(&entry);
    assert_ne!(first(engines), before);
    engines.advance(60_000);
    assert_eq!(engines.engine(0).realm.head(), engines.relay.roster.head());
}

#[test]
fn health_busy_flag_matches_the_stored_inbox_after_any_failed_write() {
    for how in [
        StoreFaultMode::Lost,
        StoreFaultMode::AppliedButReportedLost,
        StoreFaultMode::EndsTransaction,
    ] {
        for step in 0..12 {
            let WriteFailureFixture { mut engines, alice, bob } = fixture();
            engines.set_faults(1, FaultPlan::nth(step, how, StoreError::Full));
            engines.send(&alice, "bob/web", "ping");
            engines.call(1, bob.conn, "daemon.status", json!({})).unwrap();
            let waits = engines.count(1, "SELECT count(*) FROM inbox") > 0;
            assert_eq!(engines.engine(1).health().busy, waits, "{how:?} at {step}");
        }
    }
}

/// Plays a scene with each of the next writes failing in turn, in each way, and once with a disk that stays full.
/// `play` sets the plan, and returns what [`DaemonEngineFixture::heal_store`] did.
pub(super) fn for_each_fault(play: impl Fn(FaultPlan) -> u64) {
    let steps = play(FaultPlan::none());
    assert!(steps > 0, "the scene writes nothing");
    play(FaultPlan::full_disk(0));
    for step in 0..steps {
        for how in [StoreFaultMode::Lost, StoreFaultMode::AppliedButReportedLost] {
            play(FaultPlan::nth(step, how, StoreError::Full));
        }
    }
}

impl DaemonEngineFixture {
    /// Ends the faults, and lets the longest backoff pass. Returns the number of writes and commits since they began.
    pub(super) fn heal_store(&mut self, at: usize) -> u64 {
        let steps = self.daemons[at].running.as_ref().unwrap().write_step_count();
        self.set_faults(at, FaultPlan::none());
        self.advance(32_000);
        steps
    }
}

#[test]
fn a_full_disk_is_named_and_calls_that_only_read_still_work() {
    let WriteFailureFixture { mut engines, alice, .. } = fixture();
    engines.set_faults(0, FaultPlan::full_disk(0));
    let mail = json!({"key": alice.key, "to": "bob/web", "parts": [{"text": "ping"}]});
    let call = engines.begin(0, alice.conn, "msg.send", mail);
    engines.settle();
    assert!(engines.error(0, &call).to_string().contains("disk_full"));

    for _ in 0..20 {
        engines.ask(&alice, "inbox.list", json!({})).unwrap();
        engines.advance(7_000);
    }
}

#[test]
fn no_failed_write_loses_the_alert_about_an_upload() {
    for_each_fault(|faults| {
        let mut engines = fixture().engines;
        engines.set_faults(0, faults);
        let id = FileId::parse(&"1".repeat(32)).unwrap();
        engines.input(0, DaemonInput::UploadFailed { id, why: "too large".to_owned() });
        let steps = engines.heal_store(0);
        assert_eq!(engines.count(0, "SELECT count(*) FROM notices WHERE id LIKE 'a_file_%'"), 1);
        steps
    });
}
