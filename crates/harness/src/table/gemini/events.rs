//! Reads the output of `gemini --output-format stream-json`.
//! Spec: §11 "Workers"

use serde::Deserialize;
use serde_json::Value;

use crate::tool_input::ToolInput;
use crate::transcript::{CallEnd, Transcript};

#[derive(Deserialize)]
#[serde(tag = "type", rename_all = "snake_case")]
enum Event {
    Message { role: String, content: String },
    ToolUse { tool_id: String, tool_name: String, parameters: Value },
    ToolResult { tool_id: String, error: Option<Failure> },
    Error { message: String },
    Result { stats: Option<Stats>, error: Option<Failure> },
}

#[derive(Deserialize)]
struct Failure {
    r#type: String,
    message: String,
}

#[derive(Deserialize)]
struct Stats {
    input_tokens: u64,
    output_tokens: u64,
}

pub(super) fn read(line: &[u8], transcript: &mut Transcript) -> serde_json::Result<()> {
    match serde_json::from_slice(line)? {
        Event::Message { role, content } if role == "assistant" => transcript.say_more(&content),
        Event::Message { .. } => {}
        Event::ToolUse { tool_id, tool_name, parameters } => {
            transcript.begin_call(tool_id, &tool_name, &ToolInput::of(&parameters).detail())
        }
        Event::ToolResult { tool_id, error } => {
            let end = match error {
                None => CallEnd::Done,
                Some(error) if error.r#type == "policy_violation" => CallEnd::Refused,
                Some(_) => CallEnd::Failed,
            };
            transcript.end_call(&tool_id, end);
        }
        Event::Error { message } => transcript.error(&message),
        Event::Result { stats, error } => {
            stats.inspect(|stats| transcript.add_tokens(stats.input_tokens, stats.output_tokens));
            error.inspect(|error| transcript.error(&error.message));
        }
    }
    Ok(())
}
