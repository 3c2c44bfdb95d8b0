//! Reads the output of `opencode run --format json`.
//! Spec: §11 "Workers"

use serde::Deserialize;
use serde_json::Value;

use crate::tool_input::ToolInput;
use crate::transcript::{CallEnd, Transcript};

/// The phrases that identify an error as a refusal. There is no other marker.
const REFUSALS: [&str; 2] = ["a rule which prevents you", "rejected permission"];

#[derive(Deserialize)]
#[serde(tag = "type", rename_all = "snake_case")]
enum Event {
    Text { part: Text },
    ToolUse { part: Call },
    StepFinish { part: Step },
    Error { error: Failure },
}

#[derive(Deserialize)]
struct Text {
    text: String,
}

#[derive(Deserialize)]
struct Call {
    id: String,
    tool: String,
    state: CallState,
}

#[derive(Deserialize)]
struct CallState {
    input: Value,
    error: Option<String>,
}

#[derive(Deserialize)]
struct Step {
    tokens: Tokens,
    cost: f64,
}

#[derive(Deserialize)]
struct Tokens {
    input: u64,
    output: u64,
    reasoning: u64,
    cache: Cache,
}

#[derive(Deserialize)]
struct Cache {
    read: u64,
    write: u64,
}

#[derive(Deserialize)]
struct Failure {
    name: String,
    data: Option<FailureData>,
}

#[derive(Deserialize)]
struct FailureData {
    message: Option<String>,
}

pub(super) fn read(line: &[u8], transcript: &mut Transcript) -> serde_json::Result<()> {
    match serde_json::from_slice(line)? {
        Event::Text { part } => transcript.say_more(&format!("{}\n", part.text.trim_end())),
        // A call is printed once, when it has ended.
        Event::ToolUse { part: Call { id, tool, state } } => {
            let end = match state.error {
                None => CallEnd::Done,
                Some(error) if REFUSALS.iter().any(|words| error.contains(words)) => {
                    CallEnd::Refused
                }
                Some(_) => CallEnd::Failed,
            };
            transcript.begin_call(id.clone(), &tool, &ToolInput::of(&state.input).detail());
            transcript.end_call(&id, end);
        }
        Event::StepFinish { part: Step { tokens, cost } } => {
            let cached = tokens.cache.read.saturating_add(tokens.cache.write);
            transcript.add_tokens(
                tokens.input.saturating_add(cached),
                tokens.output.saturating_add(tokens.reasoning),
            );
            *transcript.observed.cost_usd.get_or_insert_default() += cost;
        }
        Event::Error { error } => {
            transcript.error(&error.data.and_then(|data| data.message).unwrap_or(error.name))
        }
    }
    Ok(())
}
