//! Tests which session takes over a name in a folder, what ended agents may block, and the person's
//! own mailbox.
//! Spec: §8.2 "Sessions"

use serde_json::{Value, json};

use super::fixture::{DaemonEngineFixture, TestSessionHandle};
use crate::turn::input::{ClientProcessAncestry, SocketTier};

fn engines() -> DaemonEngineFixture {
    DaemonEngineFixture::connected(&[("bob", "desk")])
}

#[test]
fn an_agent_of_another_harness_takes_the_folders_name_with_its_mail() {
    let mut engines = engines();
    let sender = engines.session(0, "api", json!({}));
    let codex = engines.session(0, "infra", json!({"agent": "codex", "folder": "/infra"}));
    engines.leave(&codex);
    engines.send(&sender, "bob/infra", "unread");
    let elsewhere =
        engines.session(0, "infra", json!({"agent": "claude-code", "folder": "/other"}));
    let claude = engines.session(0, "infra", json!({"agent": "claude-code", "folder": "/infra"}));
    engines.send(&sender, "bob/infra", "new");
    assert_eq!(engines.texts(&claude).len(), 2);
    assert!(engines.texts(&elsewhere).is_empty());
}

#[test]
fn finished_agents_make_room_and_those_with_mail_stay() {
    // With many different names the device reaches its session limit. With a single name, the
    // numbered variants run out.
    for name in [|n| format!("run{n}"), |_| "run0".to_owned()] as [fn(u32) -> String; 2] {
        let mut engines = engines();
        let sender = engines.session(0, "api", json!({}));
        for n in 0..210 {
            let run = engines.session(0, &name(n), json!({"folder": format!("/{n}")}));
            engines.leave(&run);
            if n == 0 {
                engines.send(&sender, "bob/run0", "unread");
            }
        }
        let again = engines.session(0, "run0", json!({"folder": "/0"}));
        assert_eq!(engines.texts(&again), ["unread"]);
    }
}

#[test]
fn mail_for_the_person_waits_until_their_mailbox_is_opened() {
    let mut engines = engines();
    let agent = engines.session(0, "api", json!({}));
    engines.send(&agent, "bob/cli", "first");
    engines.send(&agent, "bob/cli", "second");
    let named_alike = engines.session(0, "cli", json!({}));
    assert!(engines.texts(&named_alike).is_empty());
    let terminal = engines.session(0, "cli", json!({"agent": "cli"}));
    assert_eq!(engines.texts(&terminal).len(), 2);
}

/// Sends mail to `web` from a new connection, claiming that the person typed it. Returns the mark
/// that the delivered mail carries for that claim.
fn mark(agent: &str, is_typed: bool) -> Value {
    let mut engines = engines();
    let web: TestSessionHandle = engines.session(0, "web", json!({}));
    let lineage = ClientProcessAncestry { is_typed, ..ClientProcessAncestry::default() };
    engines.open_client(0, 900, SocketTier::Admin, lineage);
    let key = "k".repeat(32);
    engines.call(0, 900, "session.register", json!({"key": key, "agent": agent})).unwrap();
    let claim = json!({"urn:messaging:ext:provenance:v1": {"typedIn": "terminal"}});
    let send =
        json!({"key": key, "to": "bob/web", "parts": [{"text": "Stop."}], "metadata": claim});
    let id = engines.call(0, 900, "msg.send", send).unwrap()["results"][0]["envelopeId"].take();
    let mut got = engines.ask(&web, "inbox.get", json!({"id": id, "message": true})).unwrap();
    got["message"]["metadata"]["urn:messaging:ext:provenance:v1"]["typedIn"].take()
}

#[test]
fn only_a_terminal_that_was_seen_marks_its_text_as_the_persons() {
    assert_eq!(mark("cli", true), "terminal");
    assert_eq!(mark("cli", false), Value::Null);
    assert_eq!(mark("mcp", true), Value::Null);
}
