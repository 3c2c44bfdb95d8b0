//! Names the harnesses whose tools can be confirmed, and compares their tools with ours.
//! Spec: §11 "Shares"

use std::collections::BTreeSet;
use std::str::FromStr;

use messaging_harness::table::Harness;
use serde::{Deserialize, Serialize};

use crate::ShareError;

/// A harness that can answer from a commit.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum ShareHarness {
    /// Claude Code.
    ClaudeCode,
    /// Codex.
    Codex,
}

impl ShareHarness {
    /// Returns its name on a command line.
    #[must_use]
    pub const fn name(self) -> &'static str {
        self.table_entry().name()
    }

    /// Returns its entry in the table of harnesses.
    #[must_use]
    pub const fn table_entry(self) -> Harness {
        match self {
            Self::ClaudeCode => Harness::ClaudeCode,
            Self::Codex => Harness::Codex,
        }
    }
}

impl FromStr for ShareHarness {
    type Err = ShareError;

    fn from_str(name: &str) -> Result<Self, ShareError> {
        match Harness::parse(messaging_core::input::value(name)) {
            Some(Harness::ClaudeCode) => Ok(Self::ClaudeCode),
            Some(Harness::Codex) => Ok(Self::Codex),
            _ => Err(ShareError::Invalid(format!(
                "Harness {name:?} cannot answer from a commit: only claude-code and codex can."
            ))),
        }
    }
}

/// Fails unless a harness offers exactly the expected tools.
pub(crate) fn confirm_tools(
    offered: &BTreeSet<String>,
    expected: &[&str],
) -> Result<(), ShareError> {
    let others: Vec<_> = offered.iter().filter(|name| !expected.contains(&name.as_str())).collect();
    if !others.is_empty() {
        let names = messaging_worktree::abbreviate_list(&others);
        return Err(ShareError::ToolsUnconfirmed(format!(
            "it also offers {names}. Check its managed settings."
        )));
    }

    match expected.iter().find(|name| !offered.contains(**name)) {
        Some(name) => Err(ShareError::ToolsUnconfirmed(format!(
            "it does not offer {name}. Check its managed settings."
        ))),
        None => Ok(()),
    }
}
