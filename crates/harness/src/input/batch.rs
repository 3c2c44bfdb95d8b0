//! Reads the tool calls that a harness reports after their results are in the conversation.
//! Spec: §11 "Guarded turns"

use messaging_ipc::scalars::Str;
use serde::Deserialize;
use serde_json::Value;

use crate::tool_input::ToolCall;

/// A call whose result is in the conversation.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct FinishedCall {
    /// The harness's id.
    pub(crate) id: String,
    /// `None` if it cannot be parsed.
    pub(crate) call: Option<ToolCall>,
    /// Whether the harness refused to run it.
    pub(crate) was_refused: bool,
}

/// Reads the calls of a `PostToolBatch` event.
pub(crate) fn parse(input: &[u8]) -> Vec<FinishedCall> {
    #[derive(Deserialize)]
    struct Batch<T> {
        tool_calls: Vec<T>,
    }
    #[derive(Deserialize)]
    struct CallId {
        #[serde(default)]
        tool_use_id: String,
    }
    #[derive(Default, Deserialize)]
    #[serde(default)]
    struct CallDetails {
        tool_name: String,
        tool_input: Value,
        tool_response: Value,
    }

    // The ids are parsed alone, because the model can make the rest unreadable, for example with half a surrogate pair.
    let Ok(ids) = serde_json::from_slice::<Batch<CallId>>(input) else {
        return vec![FinishedCall::default()];
    };
    let details = serde_json::from_slice::<Batch<CallDetails>>(input);
    let mut details = details.into_iter().flat_map(|batch| batch.tool_calls);

    let describe = |CallId { tool_use_id }| {
        let CallDetails { tool_name, tool_input, tool_response } =
            details.next().unwrap_or_default();
        let is_invalid =
            tool_response.as_str().is_some_and(|text| text.starts_with("<tool_use_error>"));
        FinishedCall {
            id: tool_use_id,
            call: Str::cut(&tool_name).map(|tool| ToolCall { tool, input: tool_input }),
            was_refused: is_invalid || tool_response["execution_status"] == "not_started",
        }
    };
    ids.tool_calls.into_iter().map(describe).collect()
}
