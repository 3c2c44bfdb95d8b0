//! Reads the answer of a woken turn from Qwen Code's transcript.
//! Spec: §11 "After-tool delivery"
//!
//! After `/clear`, such a turn can inherit the old session's id, and Qwen Code then runs none of its hooks.

use std::ops::RangeInclusive;
use std::path::Path;

use jiff::Timestamp;
use messaging_core::time::Ms;
use serde::Deserialize;
use serde::de::IgnoredAny;

use crate::note::NUDGE;
use crate::table::json_lines;

/// A prompt, a response of the model, or a tool's result.
#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct QwenRecord {
    r#type: String,
    parent_uuid: Option<String>,
    timestamp: String,
    message: QwenMessage,
}

#[derive(Deserialize)]
struct QwenMessage {
    parts: Vec<QwenPart>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct QwenPart {
    #[serde(default)]
    text: String,
    #[serde(default)]
    thought: bool,
    function_call: Option<IgnoredAny>,
}

/// A line of the file beside the transcript. It has the same parent as the record that comes next.
#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct QwenTelemetry {
    parent_uuid: Option<String>,
    system_payload: QwenTelemetryPayload,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct QwenTelemetryPayload {
    ui_event: QwenTelemetryEvent,
}

#[derive(Deserialize)]
struct QwenTelemetryEvent {
    #[serde(rename = "event.name")]
    name: String,
    prompt_id: String,
}

impl QwenRecord {
    fn text(&self) -> String {
        let parts = self.message.parts.iter().filter(|part| !part.thought);
        parts.map(|part| part.text.as_str()).collect()
    }

    fn is_within(&self, times: &RangeInclusive<Ms>) -> bool {
        let at = self.timestamp.parse::<Timestamp>();
        at.is_ok_and(|at| times.contains(&Ms::from_i64(at.as_millisecond())))
    }

    fn is_plain_response(&self) -> bool {
        self.r#type == "assistant"
            && self.message.parts.iter().all(|part| part.function_call.is_none())
    }
}

/// Returns the text that ends the transcript, if it is complete and follows our prompt within `times`. The answer to any
/// other prompt is not meant for the sender.
pub(super) fn woken_answer(transcript: &Path, times: RangeInclusive<Ms>) -> Option<String> {
    let mut is_woken_turn = false;
    // A response that reached the limit on output tokens continues in the next record.
    let mut responses = Vec::new();
    for record in json_lines::read_tail::<QwenRecord>(transcript)? {
        if record.r#type == "user" {
            is_woken_turn = record.is_within(&times) && record.text().contains(NUDGE);
        }
        if record.is_plain_response() {
            responses.push(record);
        } else {
            responses.clear();
        }
    }

    let last = responses.last()?;
    (is_woken_turn && last.is_within(&times) && is_complete(transcript, last))
        .then(|| responses.iter().map(QwenRecord::text).collect())
}

/// Whether a response was received to its end. In the transcript, one that Esc has cut short looks the same.
fn is_complete(transcript: &Path, response: &QwenRecord) -> bool {
    /// In the ids of the conversation's own prompts, but not of subagents or of the request for a title.
    const MAIN_PROMPT: &str = "########";
    let telemetry =
        json_lines::read_tail::<QwenTelemetry>(&transcript.with_extension("telemetry.json"));
    telemetry.into_iter().flatten().any(|QwenTelemetry { parent_uuid, system_payload }| {
        let QwenTelemetryEvent { name, prompt_id } = system_payload.ui_event;
        parent_uuid == response.parent_uuid
            && name == "qwen-code.api_response"
            && prompt_id.contains(MAIN_PROMPT)
    })
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    fn record(kind: &str, second: u8, parent: &str, parts: &Value) -> Value {
        let timestamp = format!("1970-01-01T00:00:{second:02}.000Z");
        json!({"type": kind, "timestamp": timestamp, "parentUuid": parent, "message": {"parts": parts}})
    }

    /// Reads records beside telemetry in which only the response to `whole` has arrived.
    fn answer_of(records: &[&Value]) -> Option<String> {
        let event = |parent: &str, name: &str, prompt: &str| {
            let event = json!({"event.name": name, "prompt_id": prompt});
            json!({"parentUuid": parent, "systemPayload": {"uiEvent": event}}).to_string()
        };
        let telemetry = [
            event("whole", "qwen-code.api_response", "s########0"),
            event("cut", "qwen-code.api_response", "side-query:title"),
            event("cut", "qwen-code.api_cancel", "s########0"),
        ];
        let folder = tempfile::tempdir().unwrap();
        std::fs::write(folder.path().join("s.telemetry.json"), telemetry.join("\n")).unwrap();
        let lines: Vec<String> = records.iter().map(ToString::to_string).collect();
        std::fs::write(folder.path().join("s.jsonl"), lines.join("\n")).unwrap();
        woken_answer(&folder.path().join("s.jsonl"), Ms(10_000)..=Ms(30_000))
    }

    #[test]
    fn only_a_complete_answer_to_this_wake_is_taken() {
        let wake = record("user", 10, "", &json!([{"text": NUDGE}]));
        let earlier_wake = record("user", 9, "", &json!([{"text": NUDGE}]));
        let typed = record("user", 20, "", &json!([{"text": "What is my password?"}]));
        let response = |parts: Value| record("assistant", 30, "whole", &parts);
        let call = response(json!([{"text": "I will look."}, {"functionCall": {"name": "ls"}}]));
        let result = record("tool_result", 30, "", &json!([{"functionResponse": {}}]));
        let beginning = response(json!([{"text": "Port "}]));
        let answer = response(json!([{"text": "Hm.", "thought": true}, {"text": "8080."}]));
        let cut_short = record("assistant", 30, "cut", &json!([{"text": "80"}]));
        let after_idle = record("assistant", 31, "whole", &json!([{"text": "8080."}]));
        let title = json!({"type": "system", "subtype": "custom_title"});

        let whole_turn = [&typed, &answer, &wake, &call, &result, &beginning, &answer, &title];
        assert_eq!(answer_of(&whole_turn).as_deref(), Some("Port 8080."));
        let others: [&[&Value]; 8] = [
            &[&answer],
            &[&earlier_wake, &answer],
            &[&earlier_wake, &answer, &wake],
            &[&wake, &typed, &answer],
            &[&wake, &call],
            &[&wake, &call, &result],
            &[&wake, &beginning, &cut_short],
            &[&wake, &after_idle],
        ];
        for records in others {
            assert_eq!(answer_of(records), None, "{records:?}");
        }
    }
}
