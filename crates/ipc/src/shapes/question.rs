//! The multiple-choice questions that an agent asks its person in a permission prompt.
//! Spec: §11 "Activity and approvals"

use serde::Deserialize;
use serde_json::Value;

use super::Approval;

/// One question. The model wrote all its texts.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Question {
    /// Its text.
    pub question: String,
    /// Whether several options may be chosen.
    #[serde(default)]
    pub multi_select: bool,
    /// The suggested answers. Any other text is an answer too.
    #[serde(default)]
    pub options: Vec<Choice>,
}

/// A suggested answer.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
pub struct Choice {
    /// The answer.
    pub label: String,
    /// What it means.
    #[serde(default)]
    pub description: String,
}

impl Question {
    /// Reads the questions of a tool call. Any call but Claude Code's `AskUserQuestion` has none.
    #[must_use]
    pub fn of(tool: &str, input: &Value) -> Vec<Self> {
        let listed = if tool == "AskUserQuestion" { input.get("questions") } else { None };
        listed.and_then(|listed| Vec::deserialize(listed).ok()).unwrap_or_default()
    }
}

impl Approval {
    /// Lists the questions that must be answered to allow this call.
    #[must_use]
    pub fn questions(&self) -> Vec<Question> {
        Question::of(self.tool.as_untrusted(), &self.input)
    }
}
