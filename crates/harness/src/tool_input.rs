//! Finds the command or path in the input of a harness's tool call.
//! Spec: §11 "Clients"

use serde::Deserialize;

/// The members that say what a call acts on, under the names of all harnesses.
#[derive(Debug, Default, Deserialize)]
#[serde(default)]
pub(crate) struct ToolInput {
    command: Option<String>,
    #[serde(alias = "filePath", alias = "notebook_path")]
    file_path: Option<String>,
    url: Option<String>,
    pattern: Option<String>,
}

impl ToolInput {
    /// Reads any tool's input. Other shapes give an empty one.
    pub(crate) fn of(input: &serde_json::Value) -> Self {
        Self::deserialize(input).unwrap_or_default()
    }

    /// Returns the command, path, URL or pattern.
    pub(crate) fn detail(self) -> String {
        self.command.or(self.file_path).or(self.url).or(self.pattern).unwrap_or_default()
    }
}
