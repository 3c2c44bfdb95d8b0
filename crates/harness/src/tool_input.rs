//! Reads a harness's tool call: its command or path, and the hash by which a later event names it.
//! Spec: §11 "Activity and approvals"

use messaging_core::secrets;
use messaging_ipc::params::activity::{Detail, Digest, ToolName};
use serde::Deserialize;
use serde_json::Value;

/// A tool call in a hook's event.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ToolCall {
    /// The tool.
    pub tool: ToolName,
    /// Its input, which the model wrote.
    pub input: Value,
}

impl ToolCall {
    /// Returns the start of the call's command or path. The text is redacted before it is
    /// shortened, because a truncated credential would not be recognised.
    pub(crate) fn detail(&self) -> Option<Detail> {
        let whole = ToolInput::of(&self.input).detail();
        Detail::cut(&secrets::redact(messaging_core::json::utf16_cut(&whole, 16_384)))
    }

    /// Hashes its tool and input, without the `description` that Codex adds only to a permission prompt.
    pub(crate) fn digest(&self) -> Option<Digest> {
        let mut input = self.input.clone();
        input.as_object_mut().map(|members| members.remove("description"));
        input.sort_all_objects();
        Digest::parse(&crate::seat::short_hash(format!("{} {input}", self.tool.as_str()))?).ok()
    }
}

/// The input members that identify a call's target, covering the names used by all harnesses.
#[derive(Debug, Default, Deserialize)]
#[serde(default)]
pub(crate) struct ToolInput {
    #[serde(alias = "patchText")]
    command: Option<String>,
    #[serde(alias = "filePath", alias = "filepath", alias = "fileName", alias = "notebook_path")]
    file_path: Option<String>,
    path: Option<String>,
    #[serde(alias = "dir_path", alias = "directory")]
    workdir: Option<String>,
    url: Option<String>,
    pattern: Option<String>,
}

impl ToolInput {
    /// Reads any tool's input. Input of an unexpected shape gives an empty value.
    pub(crate) fn of(input: &Value) -> Self {
        Self::deserialize(input).unwrap_or_default()
    }

    /// Lists the files that a patch names, or returns `None` if the input is not a patch.
    fn patched(&self) -> Option<Vec<&str>> {
        const HEADERS: [&str; 4] =
            ["*** Add File: ", "*** Update File: ", "*** Delete File: ", "*** Move to: "];
        let lines = self.command.as_ref()?.trim_start().strip_prefix("*** Begin Patch")?.lines();
        Some(
            lines
                .filter_map(|line| HEADERS.iter().find_map(|header| line.strip_prefix(header)))
                .map(str::trim)
                .collect(),
        )
    }

    /// Lists the files that an editing tool names.
    pub(crate) fn files(&self) -> Vec<&str> {
        let path = self.file_path.as_deref().or(self.path.as_deref());
        self.patched().unwrap_or_else(|| path.into_iter().collect())
    }

    /// Returns a shell tool's command line.
    pub(crate) fn command(&self) -> &str {
        self.command.as_deref().unwrap_or_default()
    }

    /// Returns the folder in which the shell line starts, relative to the conversation's folder.
    pub(crate) fn folder(&self) -> &str {
        self.workdir.as_deref().unwrap_or_default()
    }

    /// Returns the command, paths, URL or pattern.
    pub(crate) fn detail(self) -> String {
        let patched = self.patched().map(|paths| paths.join(" "));
        patched
            .or(self.command)
            .or(self.file_path)
            .or(self.url)
            .or(self.pattern)
            .or(self.path)
            .unwrap_or_default()
    }
}
