//! The person's yes in an agent's window.

use serde_json::{Value, json};

use super::super::window::HOOK;
use super::{COMMAND, ConsentFixture, SECRET, TestSessionHandle, secret_mail};
use crate::turn::input::{ClientProcessAncestry, ProcessId, SocketTier};

fn confirmation(id: &Value) -> Value {
    json!({"id": id, "shown": {"to": "alice/api", "text": SECRET}})
}

#[test]
fn only_the_server_of_the_authors_window_confirms_a_message() {
    let mut fixture = ConsentFixture::holding();
    let id = fixture.agent_sends(json!({}))["envelopeId"].take();
    for conn in [HOOK, COMMAND, fixture.bob.conn] {
        let refusal = fixture.call_from(conn, "held.confirm", confirmation(&id));
        assert_eq!(refusal.unwrap_err(), "forbidden", "{conn}");
    }

    // The second window is one that Bob's agent has started.
    for (number, above, refusal) in [(1, None, "not_found"), (2, Some(1), "forbidden")] {
        let process = |start| ProcessId { pid: 80 + number, start };
        let above = above.map(|start| ProcessId { pid: 70, start });
        let lineage = ClientProcessAncestry {
            process: Some(process(2)),
            host: Some(process(1)),
            ancestors: [process(1)].into_iter().chain(above).collect(),
            is_started_by_window: true,
            ..Default::default()
        };
        let key = number.to_string().repeat(32);
        let server = TestSessionHandle { daemon: 1, conn: 940 + u64::from(number), key };
        fixture.engines.open_client(1, server.conn, SocketTier::Agent, lineage);
        let session = json!({"agent": "claude-code", "model": "window"});
        fixture.engines.ask(&server, "session.register", session).unwrap();

        let own = fixture.engines.ask(&server, "msg.send", secret_mail(json!({}))).unwrap();
        let message = if above.is_some() { &own["results"][0]["envelopeId"] } else { &id };
        let result = fixture.engines.ask(&server, "held.confirm", confirmation(message));
        assert_eq!(result.unwrap_err(), refusal);
    }
    assert!(!fixture.alice_has_secret());

    fixture.as_agent("held.confirm", confirmation(&id)).unwrap();
    assert_eq!(fixture.engines.texts(&fixture.alice), [SECRET]);
}

#[test]
fn a_confirmation_counts_only_for_exactly_the_text_and_recipient_that_were_shown() {
    let mut fixture = ConsentFixture::holding();
    let more = json!({"parts": [{"text": "Hi."}], "metadata": {"note": SECRET}});
    let id = fixture.agent_sends(more)["envelopeId"].take();
    let shown = fixture.as_agent("held.get", json!({"id": id})).unwrap();
    assert!(shown["text"].as_str().unwrap().contains(SECRET), "{shown}");

    for (to, text) in [(&shown["to"], &json!("Hi.")), (&json!("carol"), &shown["text"])] {
        let other = json!({"id": id, "shown": {"to": to, "text": text}});
        assert_eq!(fixture.as_agent("held.confirm", other).unwrap_err(), "forbidden");
    }
    assert!(!fixture.alice_has_secret());
    fixture.as_agent("held.confirm", json!({"id": id, "shown": shown})).unwrap();
    assert!(fixture.alice_has_secret());
}

#[test]
fn a_message_with_a_file_cannot_be_confirmed_in_a_window() {
    let mut fixture = ConsentFixture::holding();
    let parts = json!([{"text": SECRET}, {"raw": "AAAA", "filename": "a.bin"}]);
    let id = fixture.agent_sends(json!({"parts": parts}))["envelopeId"].take();
    let text = fixture.as_bob("request.get", json!({"id": id})).unwrap()["text"].take();

    assert_eq!(fixture.as_agent("held.get", json!({"id": id})).unwrap_err(), "forbidden");
    let shown = json!({"id": id, "shown": {"to": "alice/api", "text": text}});
    assert_eq!(fixture.as_agent("held.confirm", shown).unwrap_err(), "forbidden");
    fixture.allow(&id).unwrap();
    assert!(fixture.alice_has_secret());
}

#[test]
fn the_person_is_notified_only_of_a_message_that_stays_unconfirmed() {
    for is_confirmed in [true, false] {
        let mut fixture = ConsentFixture::holding();
        let id = fixture.agent_sends(json!({}))["envelopeId"].take();
        let is_notified = |fixture: &mut ConsentFixture| {
            let notices = fixture.as_bob("notice.list", json!({})).unwrap().to_string();
            notices.contains(id.as_str().unwrap())
        };
        assert!(!is_notified(&mut fixture));

        if is_confirmed {
            fixture.as_agent("held.confirm", confirmation(&id)).unwrap();
        }
        fixture.engines.advance(120_000);
        assert_eq!(is_notified(&mut fixture), !is_confirmed);
    }
}

#[test]
fn a_decision_in_a_terminal_closes_the_windows_dialog_and_no_other_prompt() {
    let mut fixture = ConsentFixture::holding();
    let id = fixture.agent_sends(json!({}))["envelopeId"].take();
    let [dialog, other] = ["mcp__messaging__messaging_confirm", "Bash"].map(|tool| {
        let prompt = json!({
            "key": fixture.bob.key, "tool": tool, "input": {}, "digest": tool, "folder": "/", "deadline": 1_u64 << 52
        });
        fixture.engines.begin(1, HOOK, "approval.ask", prompt)
    });
    fixture.engines.advance(1_000);
    assert_eq!(fixture.engines.answer(1, &dialog), None);

    fixture.discard(&id);
    assert!(fixture.engines.answer(1, &dialog).unwrap().is_ok());
    assert_eq!(fixture.engines.answer(1, &other), None);
}
