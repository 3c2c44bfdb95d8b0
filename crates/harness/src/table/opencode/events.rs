//! Reads the output of `opencode run --format json`.
//! Spec: §11 "Workers"

use serde::Deserialize;
use serde_json::Value;

use crate::tool_input::ToolInput;
use crate::transcript::{ToolCallOutcome, WorkerTranscript};

/// The phrases that identify an error as a refusal. There is no other marker.
const REFUSALS: [&str; 3] =
    ["a rule which prevents you", "rejected permission", "Permission denied: external_directory"];

#[derive(Deserialize)]
#[serde(tag = "type", rename_all = "snake_case")]
enum OpenCodeRunEvent {
    Text { part: OpenCodeTextPart },
    ToolUse { part: OpenCodeToolCall },
    StepFinish { part: OpenCodeStepUsage },
    Error { error: OpenCodeError },
}

#[derive(Deserialize)]
struct OpenCodeTextPart {
    text: String,
}

#[derive(Deserialize)]
struct OpenCodeToolCall {
    id: String,
    tool: String,
    state: OpenCodeToolCallState,
}

#[derive(Deserialize)]
struct OpenCodeToolCallState {
    input: Value,
    error: Option<String>,
}

#[derive(Deserialize)]
struct OpenCodeStepUsage {
    tokens: OpenCodeTokenUsage,
    cost: f64,
}

#[derive(Deserialize)]
struct OpenCodeTokenUsage {
    input: u64,
    output: u64,
    reasoning: u64,
    cache: OpenCodeCacheUsage,
}

#[derive(Deserialize)]
struct OpenCodeCacheUsage {
    read: u64,
    write: u64,
}

#[derive(Deserialize)]
struct OpenCodeError {
    /// Version 1 has a name, and its message in `data`.
    #[serde(alias = "name")]
    message: String,
    data: Option<OpenCodeErrorData>,
}

#[derive(Deserialize)]
struct OpenCodeErrorData {
    message: Option<String>,
}

pub(super) fn read(line: &[u8], transcript: &mut WorkerTranscript) -> serde_json::Result<()> {
    match serde_json::from_slice(line)? {
        OpenCodeRunEvent::Text { part } => {
            transcript.append_to_message(&format!("{}\n", part.text.trim_end()))
        }
        // A call is printed once, when it has ended.
        OpenCodeRunEvent::ToolUse { part: OpenCodeToolCall { id, tool, state } } => {
            let outcome = match state.error {
                None => ToolCallOutcome::Done,
                Some(error) if REFUSALS.iter().any(|words| error.contains(words)) => {
                    ToolCallOutcome::Refused
                }
                Some(_) => ToolCallOutcome::Failed,
            };
            transcript.begin_call(id.clone(), &tool, &ToolInput::of(&state.input).detail());
            transcript.end_call(&id, outcome);
        }
        OpenCodeRunEvent::StepFinish { part: OpenCodeStepUsage { tokens, cost } } => {
            let cached_tokens = tokens.cache.read.saturating_add(tokens.cache.write);
            transcript.add_tokens(
                tokens.input.saturating_add(cached_tokens),
                tokens.output.saturating_add(tokens.reasoning),
            );
            *transcript.observed.cost_usd.get_or_insert_default() += cost;
        }
        OpenCodeRunEvent::Error { error } => transcript
            .record_error(&error.data.and_then(|data| data.message).unwrap_or(error.message)),
    }
    Ok(())
}
