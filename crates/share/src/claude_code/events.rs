//! Reads the answer from Claude Code's events, and checks the tools in its `init` line.
//! Spec: §11 "Shares"

use serde_json::Value;

use crate::harness::confirm_tools;
use crate::{MAX_CALLS, ShareError, text};

const TOOLS: &[&str] = &["mcp__share__list", "mcp__share__read", "mcp__share__search"];

pub(crate) enum ClaudeRunEnd {
    Answer(String),
    /// The model was still reading. The notes have its calls and their results.
    OutOfBudget {
        notes: String,
    },
}

/// Follows a run to its end, and adds its tool calls to `calls`.
pub(crate) fn read_run(
    calls: &mut usize,
    mut next_event: impl FnMut() -> Result<Value, ShareError>,
) -> Result<ClaudeRunEnd, ShareError> {
    let mut is_confirmed = false;
    let mut output = ModelOutput::default();
    while *calls <= MAX_CALLS {
        let event = next_event()?;
        match text_of(&event["type"]) {
            "system" if event["subtype"] == "init" => {
                confirm_tools(
                    &serde_json::from_value(event["tools"].clone()).unwrap_or_default(),
                    TOOLS,
                )?;
                is_confirmed = true;
            }
            // Claude Code would retry for minutes. Its first retry may have a refreshed token.
            "system" if event["subtype"] == "api_retry" => {
                let status =
                    event["error_status"].as_u64().filter(|status| [401, 403].contains(status));
                if let Some(status) = status.and(std::mem::replace(&mut output.rejection, status)) {
                    return Err(ShareError::KeyRejected(status));
                }
            }
            "log" if text_of(&event["message"]).starts_with("error: unknown option") => {
                return Err(ShareError::Invalid(
                    "This version of Claude Code cannot restrict its tools. Run `claude update`."
                        .into(),
                ));
            }
            "result" if !is_confirmed && has_failed(&event) => return Err(failure(&event)),
            "assistant" | "result" if !is_confirmed => {
                return Err(ShareError::ToolsUnconfirmed("it did not list its tools.".into()));
            }
            "assistant" => {
                *calls += blocks(&event).filter(|block| block["type"] == "tool_use").count();
                output.add_response(&event);
            }
            "user" => output.add_results(&event),
            "result" => return output.finish(&event),
            _ => {}
        }
    }
    Err(ShareError::TooManyCalls)
}

/// What a run has produced so far.
#[derive(Default)]
struct ModelOutput {
    /// The id and text of the latest response. A retry replaces them.
    response_id: Value,
    response: String,
    /// The earlier parts of the answer, each of which ended at `max_tokens`.
    earlier_parts: String,
    notes: String,
    /// The status with which the provider has just rejected the key.
    rejection: Option<u64>,
}

impl ModelOutput {
    fn add_response(&mut self, event: &Value) {
        // Claude Code's own error messages are only for the owner.
        if event["message"]["model"] == "<synthetic>" {
            return;
        }
        self.rejection = None;
        if self.response_id != event["message"]["id"] {
            self.response_id = event["message"]["id"].clone();
            self.response.clear();
        }

        for block in blocks(event) {
            self.response += text_of(&block["text"]);
            if block["type"] == "tool_use" {
                self.notes += &format!("{} {}\n", text_of(&block["name"]), block["input"]);
                self.response.clear();
            }
        }
    }

    fn add_results(&mut self, event: &Value) {
        for block in blocks(event) {
            if block["type"] == "tool_result" {
                let content = &block["content"];
                self.notes.extend([text_of(content), text_of(&content[0]["text"]), "\n"]);
            } else {
                // Claude Code has asked the model to go on.
                self.earlier_parts += &std::mem::take(&mut self.response);
            }
        }
    }

    fn finish(self, result: &Value) -> Result<ClaudeRunEnd, ShareError> {
        let mut denials = result["permission_denials"].as_array().into_iter().flatten();
        if denials.any(|denial| TOOLS.contains(&text_of(&denial["tool_name"]))) {
            return Err(ShareError::CallDenied);
        }

        let is_out_of_budget = result["subtype"] == "error_max_budget_usd";
        let is_complete =
            !has_failed(result) || (is_out_of_budget && result["stop_reason"] == "end_turn");
        let is_begun = !self.earlier_parts.is_empty();
        let answer = self.earlier_parts + &self.response;
        if is_complete {
            Ok(ClaudeRunEnd::Answer(answer))
        } else if is_begun {
            Ok(ClaudeRunEnd::Answer(answer + text::CUT_OFF))
        } else if is_out_of_budget {
            Ok(ClaudeRunEnd::OutOfBudget { notes: self.notes })
        } else {
            Err(failure(result))
        }
    }
}

/// A provider's error has the subtype `success`.
fn has_failed(result: &Value) -> bool {
    result["is_error"] == true || result["subtype"] != "success"
}

fn failure(result: &Value) -> ShareError {
    let fields = [&result["result"], &result["errors"][0], &result["subtype"]];
    ShareError::Harness(fields.into_iter().find_map(Value::as_str).unwrap_or_default().to_owned())
}

fn blocks(event: &Value) -> impl Iterator<Item = &Value> {
    event["message"]["content"].as_array().into_iter().flatten()
}

fn text_of(value: &Value) -> &str {
    value.as_str().unwrap_or_default()
}
