//! Names the harnesses whose tools can be confirmed, and whose conversations can be read.
//! Spec: §11 "Shares"

use std::str::FromStr;

use serde::{Deserialize, Serialize};

use super::Harness;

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
    type Err = String;

    fn from_str(name: &str) -> Result<Self, String> {
        match Harness::parse(messaging_core::input::value(name)) {
            Some(Harness::ClaudeCode) => Ok(Self::ClaudeCode),
            Some(Harness::Codex) => Ok(Self::Codex),
            _ => Err(format!(
                "Harness {name:?} cannot answer from a commit: only claude-code and codex can."
            )),
        }
    }
}
