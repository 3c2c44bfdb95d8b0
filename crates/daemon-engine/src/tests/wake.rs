//! Tests which mail wakes whom and how often, and which mail never wakes anyone.
//! Spec: §8.6

use messaging_core::ids::Ulid;
use messaging_store::{FaultPlan, StoreError, StoreFaultMode};
use serde_json::{Value, json};

use super::fixture::{CONN, DaemonEngineFixture, TWO, TestSessionHandle};
use super::forge::mail;
use crate::config::WakeCommand;
use crate::events::LogEvent;
use crate::turn::input::{DaemonInput, WakeAttemptOutcome, WakeHost, WakeId};

/// Alice's `api` writes to Bob's agents, whose clients have disconnected.
struct AgentWakeFixture {
    engines: DaemonEngineFixture,
    alice: TestSessionHandle,
    bob: TestSessionHandle,
}

fn host() -> Value {
    json!({"kind": "opencode", "location": "/home/bob/shop", "sessionID": "ses_1", "pid": 4242})
}

fn opencode() -> Value {
    json!({"agent": "opencode", "tier": "push", "host": host()})
}

impl AgentWakeFixture {
    fn new(session: Value) -> Self {
        Self::of(DaemonEngineFixture::connected(&TWO), session)
    }

    fn of(mut engines: DaemonEngineFixture, session: Value) -> Self {
        engines.admin(1);
        let alice = engines.session(0, "api", json!({}));
        let bob = engines.session(1, "web", session);
        engines.advance(3_000);
        engines.leave(&bob);
        engines.advance(3_000);
        Self { engines, alice, bob }
    }

    fn writes(&mut self) -> String {
        self.engines.send(&self.alice, "bob/web", "x")
    }

    /// Sends a batch of mail from Alice's agents, all at the same moment.
    fn many(&mut self, to: &'static str, count: usize) -> Vec<String> {
        const AGENTS: [&str; 4] = ["api", "two", "three", "four"];
        (0..count)
            .map(|n| {
                let from_agent = Some(AGENTS[n % AGENTS.len()]);
                let env = self.engines.forge(
                    0,
                    1,
                    super::forge::ForgedEnvelope { from_agent, ..waking(to) },
                );
                self.engines.deliver(1, &env);
                env["id"].as_str().unwrap().to_owned()
            })
            .collect()
    }

    /// Returns the wake calls emitted since the last check.
    fn calls(&mut self) -> Vec<(WakeId, WakeHost, Vec<String>)> {
        let named = |ids: Vec<Ulid>| ids.iter().map(|id| id.as_str().to_owned()).collect();
        std::mem::take(&mut self.engines.daemons[1].wakes)
            .into_iter()
            .map(|(call, host, ids)| (call, host, named(ids)))
            .collect()
    }

    /// Asserts that exactly one wake call was emitted, and returns it.
    fn call(&mut self) -> (WakeId, Vec<String>) {
        let mut calls = self.calls();
        assert_eq!(calls.len(), 1, "{calls:?}");
        let (call, _, ids) = calls.remove(0);
        (call, ids)
    }

    fn ends(&mut self, call: WakeId, end: WakeAttemptOutcome) {
        self.engines.input(1, DaemonInput::Woken { call, end });
    }

    /// Reconnects Bob's client with its previous settings.
    fn back(&mut self) -> TestSessionHandle {
        self.engines.open_client(
            1,
            77,
            crate::SocketTier::Agent,
            crate::ClientProcessAncestry::default(),
        );
        let mut params = opencode();
        params["key"] = json!(self.bob.key);
        self.engines.call(1, 77, "session.register", params).unwrap();
        TestSessionHandle { daemon: 1, conn: 77, key: self.bob.key.clone() }
    }
}

fn waking(to: &'static str) -> super::forge::ForgedEnvelope {
    let mut forged = mail(to, "x");
    forged.payload["wake"] = json!(true);
    forged
}

#[test]
fn mail_for_a_disconnected_client_makes_one_wake_call_to_its_host() {
    let mut fixture = AgentWakeFixture::new(opencode());
    let id = fixture.writes();
    let calls = fixture.calls();
    let host = WakeHost::Opencode {
        pid: 4242,
        location: "/home/bob/shop".into(),
        session_id: "ses_1".into(),
    };
    assert_eq!(calls, [(WakeId(1), host, vec![id])]);
    fixture.ends(WakeId(1), WakeAttemptOutcome::Done);
    fixture.engines.advance(600_000);
    assert!(fixture.calls().is_empty());
    let done = LogEvent::WakeCall { outcome: "done", ids: 1 };
    assert!(fixture.engines.daemons[1].log.contains(&done));
}

#[test]
fn wake_call_needs_a_host_a_hint_the_push_tier_and_the_bridge() {
    for session in [
        json!({"agent": "opencode", "tier": "push"}),
        json!({"agent": "opencode", "tier": "pull", "host": host()}),
    ] {
        let mut fixture = AgentWakeFixture::new(session);
        fixture.writes();
        assert!(fixture.calls().is_empty());
    }
    let mut fixture = AgentWakeFixture::new(opencode());
    let quiet = json!({"to": "bob/web", "parts": [{"text": "x"}], "wake": false});
    fixture.engines.ask(&fixture.alice, "msg.send", quiet).unwrap();
    assert!(fixture.calls().is_empty());
    fixture.engines.configure(1, |config| config.wake_bridge = false);
    fixture.writes();
    assert!(fixture.calls().is_empty());
    // A session that registers again without a host no longer has one.
    let mut fixture = AgentWakeFixture::new(opencode());
    let bob = fixture.back();
    let plain = json!({"agent": "opencode", "tier": "push"});
    fixture.engines.ask(&bob, "session.register", plain).unwrap();
    fixture.engines.leave(&bob);
    fixture.writes();
    assert!(fixture.calls().is_empty());
}

#[test]
fn connected_client_gets_an_event_instead_of_a_wake_call() {
    let mut fixture = AgentWakeFixture::new(opencode());
    let bob = fixture.back();
    fixture.writes();
    assert!(fixture.calls().is_empty());
    fixture.engines.leave(&bob);
    fixture.engines.advance(600_000);
    assert!(fixture.calls().is_empty(), "what it could have read wakes nobody later");
}

#[test]
fn held_refused_or_muted_mail_wakes_no_agent() {
    let mut fixture = AgentWakeFixture::of(DaemonEngineFixture::reserved(&TWO), opencode());
    let set_grant = |fixture: &mut AgentWakeFixture, levels: Value| {
        let mut params = levels;
        params["subject"] = json!({"person": "alice"});
        fixture.engines.call(1, CONN, "grant.set", params).unwrap();
        fixture.engines.advance(1_000);
    };

    let held = fixture.writes();
    fixture.engines.advance(60_000);
    assert_eq!(fixture.engines.stage(&fixture.alice, &held), "held");
    assert!(fixture.calls().is_empty(), "held");

    // The person's approval delivers the mail, which then wakes the agent.
    let answer = json!({"id": held, "answer": "once"});
    fixture.engines.call(1, CONN, "request.answer", answer).unwrap();
    assert_eq!(fixture.call().1, [held]);
    fixture.ends(WakeId(1), WakeAttemptOutcome::Done);

    set_grant(&mut fixture, json!({"ask": "no"}));
    fixture.writes();
    set_grant(&mut fixture, json!({"chat": "blocked", "ask": "open"}));
    fixture.writes();
    assert!(fixture.calls().is_empty(), "blocked");

    set_grant(&mut fixture, json!({"chat": "muted", "ask": "open"}));
    let muted = fixture.writes();
    fixture.engines.advance(60_000);
    assert_eq!(fixture.engines.stage(&fixture.alice, &muted), "delivered");
    assert!(fixture.calls().is_empty(), "muted");

    set_grant(&mut fixture, json!({"chat": "open", "ask": "open"}));
    let loud = fixture.writes();
    assert_eq!(fixture.call().1, [loud]);
}

#[test]
fn session_has_one_wake_call_at_a_time_with_at_most_16_pending_items() {
    let mut fixture = AgentWakeFixture::new(opencode());
    let sent = fixture.many("web", 20);
    let (first, ids) = fixture.call();
    assert_eq!(ids, sent[..1]);
    fixture.engines.advance(300_000);
    assert!(fixture.calls().is_empty(), "one at a time, however long it takes");
    fixture.ends(first, WakeAttemptOutcome::Done);
    let (second, ids) = fixture.call();
    assert_eq!(ids, sent[1..17]);
    // Items that were handed over in the meantime are omitted.
    let bob = fixture.back();
    fixture
        .engines
        .ask(&bob, "inbox.ack", json!({"ids": sent, "stage": "handed_to_agent"}))
        .unwrap();
    fixture.engines.leave(&bob);
    fixture.ends(second, WakeAttemptOutcome::Done);
    assert!(fixture.calls().is_empty());
}

#[test]
fn at_most_four_wake_calls_run_at_once() {
    let mut fixture = AgentWakeFixture::new(opencode());
    for (name, id) in [("two", "s2"), ("three", "s3"), ("four", "s4"), ("five", "s5")] {
        let mut more = opencode();
        more["host"]["sessionID"] = json!(id);
        let session = fixture.engines.session(1, name, more);
        fixture.engines.leave(&session);
    }
    for to in ["web", "two", "three", "four", "five"] {
        fixture.many(to, 1);
    }
    let calls = fixture.calls();
    assert_eq!(calls.len(), 4);
    fixture.engines.advance(600_000);
    assert!(fixture.calls().is_empty());
    fixture.ends(calls[2].0, WakeAttemptOutcome::Refused);
    let (_, host, _) = fixture.calls().pop().expect("the fifth");
    assert!(matches!(host, WakeHost::Opencode { session_id, .. } if session_id == "s5"));
}

#[test]
fn only_transient_wake_failures_are_retried_after_1_2_and_4_s() {
    for end in [
        WakeAttemptOutcome::Unreachable,
        WakeAttemptOutcome::TimedOut,
        WakeAttemptOutcome::ServerError,
    ] {
        let mut fixture = AgentWakeFixture::new(opencode());
        let id = fixture.writes();
        for wait in [1_000, 2_000, 4_000] {
            let (call, ids) = fixture.call();
            assert_eq!(ids, [id.as_str()]);
            fixture.ends(call, end);
            fixture.engines.advance(wait - 1);
            assert!(fixture.calls().is_empty());
            fixture.engines.advance(1);
        }

        let (call, _) = fixture.call();
        fixture.ends(call, end);
        fixture.engines.advance(600_000);
        assert!(fixture.calls().is_empty());

        // A result for a call that has already ended is ignored.
        fixture.ends(call, WakeAttemptOutcome::Unreachable);
        fixture.engines.advance(600_000);
        assert!(fixture.calls().is_empty());
    }

    for end in [
        WakeAttemptOutcome::Refused,
        WakeAttemptOutcome::NoRegistration,
        WakeAttemptOutcome::NotPrivate,
        WakeAttemptOutcome::Malformed,
        WakeAttemptOutcome::OtherProcess,
        WakeAttemptOutcome::NotLoopback,
    ] {
        let mut fixture = AgentWakeFixture::new(opencode());
        fixture.writes();
        let (call, _) = fixture.call();
        fixture.ends(call, end);
        fixture.engines.advance(600_000);
        assert!(fixture.calls().is_empty());
        let outcome = end.as_str();
        assert!(fixture.engines.daemons[1].log.contains(&LogEvent::WakeCall { outcome, ids: 1 }));
    }
}

#[test]
fn reconnected_client_stops_the_wake_retries() {
    let mut fixture = AgentWakeFixture::new(opencode());
    fixture.writes();
    let (call, _) = fixture.call();
    fixture.ends(call, WakeAttemptOutcome::Unreachable);
    let bob = fixture.back();
    fixture.engines.advance(10_000);
    fixture.engines.leave(&bob);
    fixture.engines.advance(600_000);
    assert!(fixture.calls().is_empty());
    // The same holds if the client connected while a call was in progress.
    fixture.writes();
    let (call, _) = fixture.call();
    let bob = fixture.back();
    fixture.engines.leave(&bob);
    fixture.ends(call, WakeAttemptOutcome::TimedOut);
    fixture.engines.advance(600_000);
    assert!(fixture.calls().is_empty());
}

#[test]
fn mail_that_failed_to_be_stored_wakes_no_agent() {
    for (step, how) in (0..40).flat_map(|step| {
        [(step, StoreFaultMode::Lost), (step, StoreFaultMode::AppliedButReportedLost)]
    }) {
        let mut fixture = AgentWakeFixture::new(opencode());
        let env = fixture.engines.forge(0, 1, waking("web"));
        fixture.engines.set_faults(1, FaultPlan::nth(step, how, StoreError::Full));
        fixture.engines.deliver(1, &env);
        let id = env["id"].as_str().unwrap();
        let stored = format!("SELECT count(*) FROM inbox WHERE id = '{id}'");
        let before = fixture.engines.count(1, &stored);
        assert!(fixture.calls().len() <= usize::try_from(before).unwrap(), "{step} {how:?}");
        fixture.engines.set_faults(1, FaultPlan::none());
        fixture.engines.advance(120_000);
        fixture.engines.deliver(1, &env);
        assert_eq!(fixture.engines.count(1, &stored), 1);
    }
}

fn with_command() -> AgentWakeFixture {
    let mut fixture = AgentWakeFixture::new(opencode());
    let argv = vec!["/usr/local/bin/wake".to_owned(), "web".to_owned()];
    let command = WakeCommand { argv, folder: None };
    fixture.engines.configure(1, |config| {
        config.wake_commands.insert("web".parse().unwrap(), command);
        config.wake_bridge = false;
    });
    fixture
}

#[test]
fn configured_wake_command_overrides_the_host_and_has_a_minute_cooldown() {
    let mut fixture = with_command();
    let id = fixture.writes();
    let calls = fixture.calls();
    assert_eq!(calls.len(), 1);
    assert!(matches!(&calls[0].1, WakeHost::Command { session, command }
        if session.as_str() == "web" && command.argv[0] == "/usr/local/bin/wake"));
    assert_eq!(calls[0].2, [id]);
    let second = fixture.writes();
    fixture.ends(calls[0].0, WakeAttemptOutcome::Done);
    fixture.engines.advance(59_999);
    let third = fixture.writes();
    assert!(fixture.calls().is_empty(), "the client that was started may still be starting");
    fixture.engines.advance(1);
    let (call, ids) = fixture.call();
    assert_eq!(ids, [second, third]);
    // A failed command is not retried, unless its exit status requests a retry.
    fixture.ends(call, WakeAttemptOutcome::Failed);
    fixture.engines.advance(600_000);
    assert!(fixture.calls().is_empty());
    fixture.writes();
    let (call, _) = fixture.call();
    fixture.ends(call, WakeAttemptOutcome::AgainLater);
    fixture.engines.advance(1_000);
    let (call, _) = fixture.call();
    fixture.ends(call, WakeAttemptOutcome::Killed);
    fixture.engines.advance(600_000);
    assert!(fixture.calls().is_empty());
}

#[test]
fn a_kept_session_that_can_be_woken_says_so() {
    let kept = |fixture: &AgentWakeFixture| {
        let presence = fixture.engines.relay.presence_by(1).pop().unwrap()["body"].clone();
        let sessions = presence["sessions"].as_array().unwrap().clone();
        sessions.into_iter().find(|session| session["agent"] == "web").unwrap()
    };
    let mut fixture = with_command();
    fixture.engines.advance(61_000);
    assert_eq!((&kept(&fixture)["kept"], &kept(&fixture)["wake"]), (&json!(true), &json!(true)));
    fixture.engines.configure(1, |config| config.wake_commands.clear());
    fixture.engines.advance(61_000);
    assert_eq!((&kept(&fixture)["kept"], &kept(&fixture)["wake"]), (&json!(true), &Value::Null));
}
