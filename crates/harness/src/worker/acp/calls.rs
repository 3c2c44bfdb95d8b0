//! Follows an ACP agent's tool calls, whose details arrive in several updates.
//! Spec: §11 "Workers"

use std::collections::BTreeMap;

use messaging_ipc::params::activity::INPUT_BYTES;
use messaging_ipc::scalars::Str;
use serde::Deserialize;
use serde_json::{Value, json};

use crate::tool_input::ToolCall;

/// How many unfinished calls are remembered.
const OPEN_CALLS: usize = 256;

/// What an update or a permission request says about a call.
#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Update {
    pub(super) tool_call_id: Str<1, 1_024>,
    title: Option<String>,
    kind: Option<Str<1, 128>>,
    pub(super) status: Option<String>,
    raw_input: Option<Value>,
    content: Option<Vec<Value>>,
}

impl Update {
    /// Reads a command's title as its input, with the text that names its folder.
    fn command(&self) -> Option<Value> {
        self.kind.as_ref().filter(|kind| kind.as_str() == "execute")?;
        let texts = self.content.iter().flatten().filter_map(|it| it["content"]["text"].as_str());
        Some(json!({"command": self.title.as_ref()?, "details": Vec::from_iter(texts).join("\n")}))
    }

    /// Finds the input of a call that has no `rawInput` yet. Kimi Code writes it as JSON in the
    /// content, and Gemini CLI has a diff there.
    fn described_input(&self) -> Option<Value> {
        let [only] = self.content.as_deref()? else { return None };
        if only["type"] == "diff" {
            return Some(
                json!({"path": only["path"], "oldText": only["oldText"], "newText": only["newText"]}),
            );
        }
        serde_json::from_str(only["content"]["text"].as_str()?).ok().filter(Value::is_object)
    }
}

/// What is known about a call.
#[derive(Clone, Default)]
pub(super) struct Call {
    title: Option<Str<1, 128>>,
    kind: Option<Str<1, 128>>,
    /// Null while the input is unknown or too long to show. The person can then only deny the call.
    input: Value,
    has_raw_input: bool,
    /// The call as it was reported to the daemon, once it was.
    pub(super) begun: Option<ToolCall>,
}

impl Call {
    /// Names the call by its kind, such as `execute`. Without `rawInput` or a kind, the title says more.
    pub(super) fn tool_call(&self) -> Option<ToolCall> {
        let kind = self.kind.clone().filter(|it| it.as_str() != "other" && self.has_raw_input);
        let tool = kind.or_else(|| self.title.clone()).or_else(|| Str::cut("tool"))?;
        Some(ToolCall { tool, input: self.input.clone() })
    }
}

/// The unfinished calls, by id.
#[derive(Default)]
pub(super) struct Calls {
    open: BTreeMap<String, Call>,
    /// Whether a command's title is the whole command. Other agents shorten it.
    pub(super) titles_are_commands: bool,
    /// The last call that was refused. The agent then reports it as failed too.
    pub(super) refused: String,
}

impl Calls {
    /// Merges an update into its call.
    pub(super) fn update(&mut self, update: &Update) -> &mut Call {
        let id = update.tool_call_id.as_str();
        if self.open.len() >= OPEN_CALLS && !self.open.contains_key(id) {
            self.open.pop_first();
        }
        let call = self.open.entry(id.to_owned()).or_default();
        call.title = update.title.as_deref().and_then(Str::cut).or(call.title.take());
        call.kind = update.kind.clone().or(call.kind.take());
        // An empty object stands for an input that the model is still writing.
        let raw = update.raw_input.clone().filter(|it| *it != json!({}));
        let has_ended = matches!(update.status.as_deref(), Some("completed" | "failed"));
        let raw =
            raw.or_else(|| update.command().filter(|_| self.titles_are_commands && !has_ended));
        call.has_raw_input |= raw.is_some();
        let described = || update.described_input().filter(|_| !call.has_raw_input && !has_ended);
        if let Some(input) = raw.or_else(described) {
            let fits = input.to_string().len() <= INPUT_BYTES;
            call.input = if fits { input } else { Value::Null };
        }
        call
    }

    pub(super) fn remove(&mut self, id: &str) -> Option<Call> {
        self.open.remove(id)
    }
}
