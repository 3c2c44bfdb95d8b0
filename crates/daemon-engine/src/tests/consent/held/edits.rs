//! An edit sends the person's text, and nothing else of the agent's.

use messaging_core::b64;
use messaging_ipc::shapes::REPLY_EXTENSION;
use serde_json::{Value, json};

use super::{ConsentFixture, SECRET};

const EDIT: &str = "I cannot share that.";

/// Returns parts of every kind. The secret is in all but the text.
fn parts(text: &str) -> Value {
    json!([
        {"text": text, "metadata": {"note": SECRET}},
        {"data": SECRET},
        {"url": SECRET},
        {"raw": b64::encode_standard(b"x"), "filename": SECRET},
    ])
}

fn check_edit(fixture: &mut ConsentFixture, id: &Value) {
    fixture.as_bob("request.answer", json!({"id": id, "answer": "once", "text": EDIT})).unwrap();
    assert!(!fixture.engines.tables_with(0, EDIT).is_empty());
    assert!(!fixture.alice_has_secret());
    assert_eq!(fixture.outcomes()[0]["text"], EDIT);
}

#[test]
fn an_edited_message_keeps_only_its_request_for_a_reply() {
    // The person may also leave the text as it is, to drop the rest.
    for (kind, text) in [("message", SECRET), ("task", SECRET), ("message", EDIT)] {
        let mut fixture = ConsentFixture::holding();
        let message = json!({
            "kind": kind, "parts": parts(text), "extensions": [SECRET], "referenceTaskIds": [SECRET],
            "contextId": "hunter2", "messageId": "hunter2",
            "metadata": {"note": SECRET, REPLY_EXTENSION: {"required": true, "note": SECRET}},
        });
        let id = fixture.agent_sends(message)["envelopeId"].take();
        check_edit(&mut fixture, &id);
        assert!(fixture.engines.tables_with(0, "hunter2").is_empty());
        assert!(!fixture.engines.tables_with(0, r#""required":true"#).is_empty());
    }
}

#[test]
fn an_edited_report_keeps_only_its_state() {
    let artifact = json!({"name": SECRET, "description": SECRET, "metadata": {"a": SECRET}, "parts": parts(SECRET)});
    let state = "TASK_STATE_COMPLETED";
    for mut report in [
        json!({"state": state, "message": parts("Done."), "artifact": artifact, "metadata": {"a": SECRET}}),
        json!({"state": state, "artifact": artifact}),
        json!({"artifact": artifact, "append": true}),
    ] {
        let mut fixture = ConsentFixture::holding();
        report["taskId"] = fixture.hand_over_task();
        let id = fixture.as_agent("task.update", report.clone()).unwrap()["held"].take();
        let shown = fixture.as_bob("request.get", json!({"id": id})).unwrap();
        assert!(shown["editable"].as_str().unwrap().contains(SECRET), "{shown}");

        check_edit(&mut fixture, &id);
        let expected = if report["state"].is_null() { "WORKING" } else { "COMPLETED" };
        assert_eq!(fixture.state_at_alice(&report["taskId"]), expected);
    }
}
