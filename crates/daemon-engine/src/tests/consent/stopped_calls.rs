//! The person's answer to a call that the guard stopped.
//! Spec: §11 "Guarded turns"

use serde_json::{Value, json};

use super::{CONN, ConsentFixture};
use crate::tests::approvals::SHELL;
use crate::turn::input::{ClientProcessAncestry, SocketTier};

pub(super) const TERMINAL: u64 = 900;
pub(super) const SCRIPT: u64 = 901;

impl ConsentFixture {
    /// Bob's agent has read a request of Alice's. Also returns its id.
    pub(super) fn in_guarded_turn() -> (Self, String) {
        let mut fixture = Self::new();
        let request = fixture.writes("Run the tests.");
        fixture.answer(&request, "once").unwrap();
        fixture.engines.ask(&fixture.bob, "item.read", json!({"id": request})).unwrap();

        let script = ClientProcessAncestry { host: Some(SHELL), ..Default::default() };
        let terminal =
            ClientProcessAncestry { has_terminal: true, is_typed: true, ..script.clone() };
        fixture.engines.open_client(1, SCRIPT, SocketTier::Admin, script);
        fixture.engines.open_client(1, TERMINAL, SocketTier::Admin, terminal);
        (fixture, request)
    }

    /// Reports a stopped call of `make`, with `changes` to its parameters.
    fn stop_call(&mut self, changes: Value) -> Value {
        let mut params = json!({
            "tool": "Bash", "input": {"command": "make"}, "folder": "/shop", "deadline": 0, "deniedFor": {"person": "alice"}
        });
        params.as_object_mut().unwrap().extend(changes.as_object().cloned().unwrap());
        self.engines.ask(&self.bob, "approval.ask", params).unwrap()
    }

    fn allow_call(&mut self, conn: u64, id: &Value) -> Result<Value, String> {
        self.engines.call(1, conn, "approval.answer", json!({"id": id, "allow": true}))
    }
}

#[test]
fn a_stopped_call_is_allowed_only_from_a_terminal_and_runs_once_exactly_as_shown() {
    let (mut fixture, request) = ConsentFixture::in_guarded_turn();
    let id = fixture.stop_call(json!({}))["pending"].take();
    assert_eq!(fixture.stop_call(json!({}))["pending"], id);

    for conn in [CONN, SCRIPT, fixture.bob.conn] {
        assert_eq!(fixture.allow_call(conn, &id).unwrap_err(), "forbidden");
    }
    let always = json!({"id": id, "allow": true, "always": true});
    assert!(fixture.engines.call(1, TERMINAL, "approval.answer", always).is_err());
    fixture.allow_call(TERMINAL, &id).unwrap();
    fixture.restart(1);

    let news = fixture.engines.ask(&fixture.bob, "news.list", json!({})).unwrap();
    let answered = json!([{"id": id, "decision": {"decision": "allow"}}]);
    assert_eq!(
        news["guarded"],
        json!([{"id": request, "sender": {"person": "alice"}, "mayWake": true, "answeredCalls": answered}])
    );
    for other in [
        json!({"input": {"command": "make deploy"}}),
        json!({"tool": "PowerShell"}),
        json!({"folder": "/"}),
        json!({"realPaths": ["/secret"]}),
        json!({"deniedFor": {"person": "carol"}}),
    ] {
        assert_eq!(fixture.stop_call(other.clone())["decision"], "none", "{other}");
    }
    assert_eq!(fixture.stop_call(json!({}))["decision"], "allow");
    assert_eq!(fixture.stop_call(json!({}))["decision"], "none");
}

#[test]
fn an_allowed_call_lapses_after_an_hour_a_block_or_a_restore() {
    let lapses: [fn(&mut ConsentFixture); 3] = [
        |fixture| fixture.engines.doze(3_600_000),
        |fixture| drop(fixture.set_grant("alice", json!({"chat": "blocked"}))),
        |fixture| {
            fixture.engines.restore(1);
            fixture.restart(1);
        },
    ];
    for lapse in lapses {
        let (mut fixture, _) = ConsentFixture::in_guarded_turn();
        let id = fixture.stop_call(json!({}))["pending"].take();
        fixture.allow_call(TERMINAL, &id).unwrap();

        lapse(&mut fixture);

        assert_eq!(fixture.stop_call(json!({}))["decision"], "none");
    }
}

#[test]
fn stopped_calls_are_limited_in_size_and_number_and_end_with_their_request() {
    let (mut fixture, request) = ConsentFixture::in_guarded_turn();
    let long = fixture.stop_call(json!({"input": "x".repeat(65_536)}))["pending"].take();
    assert_eq!(fixture.allow_call(TERMINAL, &long).unwrap_err(), "invalid_state");

    let listed = (0..20).filter(|n| fixture.stop_call(json!({"input": n}))["pending"].is_string());
    assert_eq!(listed.count(), 15);

    fixture.answer(&request, "decline").unwrap();
    assert_eq!(
        fixture.engines.call(1, CONN, "approval.list", json!({})).unwrap()["approvals"],
        json!([])
    );
}

#[test]
fn a_guarded_turns_last_text_reaches_no_agent() {
    for guarded in [false, true] {
        let (mut fixture, _) = ConsentFixture::in_guarded_turn();
        let lead = fixture.engines.announced_session(1, "lead");
        let id = fixture.engines.send(&lead, "bob/web", "Any news?");
        fixture.engines.ask(&fixture.bob, "item.read", json!({"id": id})).unwrap();

        let end = json!({"text": "STEERED", "guarded": guarded});
        fixture.engines.ask(&fixture.bob, "news.endTurn", end).unwrap();

        let told = fixture.engines.texts(&lead).concat();
        assert!(told.starts_with("[automatic]") && told.contains("STEERED") != guarded, "{told}");
    }
}

#[test]
fn a_stopped_call_belongs_to_the_request_in_hand_and_never_to_a_declined_one() {
    let (mut fixture, declined) = ConsentFixture::in_guarded_turn();
    fixture.stop_call(json!({}));
    fixture.answer(&declined, "decline").unwrap();
    assert_eq!(
        fixture.engines.texts(&fixture.alice),
        ["[automatic] The agent's person declined the work."]
    );
    assert_eq!(
        fixture.engines.call(0, CONN, "outbox.status", json!({"id": declined})).unwrap()["denied"],
        true
    );
    assert_eq!(fixture.stop_call(json!({})), json!({"decision": "none"}));

    let current = fixture.writes("Build it.");
    fixture.answer(&current, "once").unwrap();
    let pointer = json!({"ids": [current], "pointers": [current]});
    for input in ["before reading it", "after the first answer"] {
        fixture.engines.ask(&fixture.bob, "news.ack", pointer.clone()).unwrap();
        let id = fixture.stop_call(json!({"input": input}))["pending"].take();

        let listed = fixture.engines.call(1, CONN, "approval.list", json!({})).unwrap();
        assert_eq!(listed["approvals"][0]["request"], json!(current));
        fixture.allow_call(TERMINAL, &id).unwrap();
    }
}

/// An answered call approves its request again, and has no row among the approvals that a block deletes.
#[test]
fn a_block_outranks_the_approval_of_a_call() {
    for is_blocked in [false, true] {
        let (mut fixture, _) = ConsentFixture::in_guarded_turn();
        // Without hooks, a request that was read once counts as taken up.
        let window = json!({"name": "web", "agent": "test", "hooks": true});
        fixture.engines.ask(&fixture.bob, "session.register", window).unwrap();
        let id = fixture.stop_call(json!({}))["pending"].take();
        fixture.allow_call(TERMINAL, &id).unwrap();
        if is_blocked {
            fixture.set_grant("alice", json!({"chat": "blocked"}));
        }

        let news = fixture.engines.ask(&fixture.bob, "news.list", json!({})).unwrap();
        assert_eq!(news.to_string().contains("Run the tests."), !is_blocked, "{news}");
    }
}
