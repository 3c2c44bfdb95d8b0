//! Reads the output of `claude -p --output-format stream-json`.
//! Spec: §11 "Workers"

use std::collections::BTreeMap;

use serde::Deserialize;
use serde_json::Value;

use crate::tool_input::ToolInput;
use crate::transcript::{ToolCallOutcome, WorkerTranscript};

#[derive(Deserialize)]
#[serde(tag = "type", rename_all = "snake_case")]
enum ClaudeStreamEvent {
    Assistant {
        message: ClaudeMessage,
    },
    User {
        message: ClaudeMessage,
    },
    System {
        subtype: String,
        tool_use_id: String,
    },
    Result {
        result: Option<String>,
        #[serde(default)]
        errors: Vec<String>,
        usage: Option<ClaudeTokenUsage>,
        /// The totals so far for each model. Unlike `usage`, they include subagents.
        #[serde(default, rename = "modelUsage")]
        model_usage: BTreeMap<String, ClaudeTokenUsage>,
        total_cost_usd: Option<f64>,
    },
}

#[derive(Deserialize)]
struct ClaudeMessage {
    content: Vec<ClaudeContentBlock>,
}

#[derive(Deserialize)]
#[serde(tag = "type", rename_all = "snake_case")]
enum ClaudeContentBlock {
    Text {
        text: String,
    },
    ToolUse {
        id: String,
        name: String,
        input: Value,
    },
    ToolResult {
        tool_use_id: String,
        is_error: Option<bool>,
    },
    #[serde(other)]
    Other,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct ClaudeTokenUsage {
    #[serde(alias = "inputTokens")]
    input_tokens: u64,
    #[serde(alias = "cacheCreationInputTokens")]
    cache_creation_input_tokens: u64,
    #[serde(alias = "cacheReadInputTokens")]
    cache_read_input_tokens: u64,
    #[serde(alias = "outputTokens")]
    output_tokens: u64,
}

pub(in crate::table) fn read(
    line: &[u8],
    transcript: &mut WorkerTranscript,
) -> serde_json::Result<()> {
    match serde_json::from_slice(line)? {
        ClaudeStreamEvent::Assistant { message } => {
            for block in message.content {
                match block {
                    ClaudeContentBlock::Text { text } => transcript.record_message(&text),
                    ClaudeContentBlock::ToolUse { id, name, input } => {
                        transcript.begin_call(id, &name, &ToolInput::of(&input).detail())
                    }
                    _ => {}
                }
            }
        }
        ClaudeStreamEvent::User { message } => {
            for block in message.content {
                if let ClaudeContentBlock::ToolResult { tool_use_id, is_error } = block {
                    let outcome = if is_error == Some(true) {
                        ToolCallOutcome::Failed
                    } else {
                        ToolCallOutcome::Done
                    };
                    transcript.end_call(&tool_use_id, outcome);
                }
            }
        }
        ClaudeStreamEvent::System { subtype, tool_use_id } if subtype == "permission_denied" => {
            transcript.end_call(&tool_use_id, ToolCallOutcome::Refused)
        }
        ClaudeStreamEvent::System { .. } => {}
        ClaudeStreamEvent::Result { result, errors, usage, model_usage, total_cost_usd } => {
            result.inspect(|text| transcript.set_answer(text));
            for message in &errors {
                transcript.record_error(message);
            }
            let mut usages: Vec<_> = model_usage.into_values().collect();
            if usages.is_empty() {
                usages.extend(usage);
            } else {
                transcript.observed.input_tokens = None;
                transcript.observed.output_tokens = None;
            }
            for usage in usages {
                let cached_tokens =
                    usage.cache_creation_input_tokens.saturating_add(usage.cache_read_input_tokens);
                transcript.add_tokens(
                    usage.input_tokens.saturating_add(cached_tokens),
                    usage.output_tokens,
                );
            }
            transcript.observed.cost_usd = total_cost_usd;
        }
    }
    Ok(())
}
