//! Follows an ACP agent's tool calls, whose details arrive in several updates.
//! Spec: §11 "Workers"

use std::collections::BTreeMap;
use std::io::Cursor;
use std::rc::Rc;

use messaging_harness::tool_input::ToolCall;
use messaging_ipc::methods::activity::INPUT_BYTES;
use messaging_ipc::scalars::Str;
use serde::Deserialize;
use serde_json::{Value, json};

/// How many unfinished calls are remembered.
const OPEN_CALLS: usize = 256;

/// What an update or a permission request says about a call.
#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct AcpToolCallUpdate {
    pub(super) tool_call_id: Str<1, 1_024>,
    title: Option<String>,
    kind: Option<Str<1, 128>>,
    pub(super) status: Option<String>,
    raw_input: Option<Value>,
    content: Option<Vec<Value>>,
}

impl AcpToolCallUpdate {
    /// Reads a command's title as its input, with the text that names its folder. Null if too long.
    fn input_from_title(&self) -> Option<Value> {
        self.kind.as_ref().filter(|kind| kind.as_str() == "execute")?;
        let texts =
            self.content.iter().flatten().filter_map(|block| block["content"]["text"].as_str());
        let texts: Vec<_> = texts.into_iter().collect();
        let title = self.title.as_ref()?;
        if title.len() + texts.iter().map(|text| text.len()).sum::<usize>() > INPUT_BYTES {
            return Some(Value::Null);
        }
        Some(json!({"command": title, "details": texts.join("\n")}))
    }

    /// Finds the input of a call that has no `rawInput` yet. Kimi Code writes it as JSON in the
    /// content, and Gemini CLI has a diff there. Null if too long.
    fn input_from_content(&self) -> Option<Value> {
        let content = self.content.as_deref()?;
        let texts = content.iter().flat_map(|block| {
            [&block["path"], &block["oldText"], &block["newText"], &block["content"]["text"]]
        });
        if texts.filter_map(Value::as_str).map(str::len).sum::<usize>() > 2 * INPUT_BYTES {
            return Some(Value::Null);
        }

        let to_edit_json = |block: &Value| json!({"path": block["path"], "oldText": block["oldText"], "newText": block["newText"]});
        if content.len() > 1 && content.iter().all(|block| block["type"] == "diff") {
            let paths: Option<Vec<_>> =
                content.iter().map(|block| block["path"].as_str()).collect();
            return Some(
                json!({"diffPaths": paths?, "edits": content.iter().map(to_edit_json).collect::<Value>()}),
            );
        }

        let [only] = content else { return None };
        if only["type"] == "diff" {
            return Some(to_edit_json(only));
        }
        serde_json::from_str(only["content"]["text"].as_str()?).ok().filter(Value::is_object)
    }
}

/// What is known about a call.
#[derive(Clone, Default)]
pub(super) struct AcpToolCall {
    title: Option<Str<1, 128>>,
    kind: Option<Str<1, 128>>,
    /// The input's JSON, which takes less memory than its tree. `None` while the input is unknown
    /// or too long to show. The person can then only deny the call.
    input: Option<Rc<str>>,
    /// The `workdir` of any input so far, because OpenCode omits it from its permission request.
    workdir: AcpToolCallWorkdir,
    has_raw_input: bool,
    /// The call as it was reported to the daemon, once it was.
    pub(super) begun: Option<Box<Self>>,
}

/// The folder that a call's input names.
#[derive(Clone, Default)]
enum AcpToolCallWorkdir {
    #[default]
    None,
    Named(Str<0, 4_096>),
    TooLong,
}

impl AcpToolCall {
    /// Names the call by its kind, such as `execute`. Without `rawInput` or a kind, the title says more.
    pub(super) fn tool_call(&self) -> Option<ToolCall> {
        let kind = self.kind.clone().filter(|kind| kind.as_str() != "other" && self.has_raw_input);
        let tool = kind.or_else(|| self.title.clone()).or_else(|| Str::cut("tool"))?;
        Some(ToolCall { tool, input: self.whole_input().unwrap_or_default() })
    }

    fn whole_input(&self) -> Option<Value> {
        let mut input: Value = serde_json::from_str(self.input.as_ref()?).ok()?;
        match (&self.workdir, input.as_object_mut()) {
            (AcpToolCallWorkdir::TooLong, _) => return None,
            (AcpToolCallWorkdir::Named(folder), Some(members)) => {
                members.entry("workdir").or_insert_with(|| folder.as_str().into());
            }
            _ => {}
        }
        Some(input)
    }
}

/// The unfinished calls, by id.
#[derive(Default)]
pub(super) struct OpenAcpToolCalls {
    open: BTreeMap<String, AcpToolCall>,
    /// Whether a command's title is the whole command. Other agents shorten it.
    pub(super) titles_are_commands: bool,
    /// The last call that was refused. The agent then reports it as failed too.
    pub(super) refused: String,
}

impl OpenAcpToolCalls {
    /// Merges an update into its call.
    pub(super) fn update(&mut self, update: &AcpToolCallUpdate) -> &mut AcpToolCall {
        let id = update.tool_call_id.as_str();
        if self.open.len() >= OPEN_CALLS && !self.open.contains_key(id) {
            self.open.pop_first();
        }
        let call = self.open.entry(id.to_owned()).or_default();
        call.title = update.title.as_deref().and_then(Str::cut).or(call.title.take());
        call.kind = update.kind.clone().or(call.kind.take());
        // An empty object stands for an input that the model is still writing.
        let raw = update.raw_input.as_ref().filter(|input| **input != json!({}));
        if let Some(folder) = raw.and_then(|input| input["workdir"].as_str()) {
            call.workdir =
                Str::new(folder).map_or(AcpToolCallWorkdir::TooLong, AcpToolCallWorkdir::Named);
        }

        let has_ended = matches!(update.status.as_deref(), Some("completed" | "failed"));
        let reads_title = self.titles_are_commands && !has_ended;
        let command = || reads_title.then(|| update.input_from_title()).flatten();
        let raw_input = raw.map(json_if_short).or_else(|| command().as_ref().map(json_if_short));
        call.has_raw_input |= raw_input.is_some();

        let may_infer_input = !call.has_raw_input && !has_ended;
        let infer_input = || may_infer_input.then(|| update.input_from_content()).flatten();
        if let Some(input) = raw_input.or_else(|| infer_input().as_ref().map(json_if_short)) {
            call.input = input;
        }
        call
    }

    pub(super) fn remove(&mut self, id: &str) -> Option<AcpToolCall> {
        self.open.remove(id)
    }
}

/// Returns an input's JSON, or `None` if it is too long to show. A long one is never written out.
fn json_if_short(input: &Value) -> Option<Rc<str>> {
    let mut buffer = Cursor::new(vec![0; INPUT_BYTES].into_boxed_slice());
    serde_json::to_writer(&mut buffer, input).ok()?;
    let length = usize::try_from(buffer.position()).ok()?;
    Some(str::from_utf8(buffer.get_ref().get(..length)?).ok()?.into())
}
