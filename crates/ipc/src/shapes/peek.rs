//! An agent's status and turns.
//! Spec: §11 "Groups, notes and peek"

use messaging_core::peer_text::PeerText;
use messaging_core::time::Ms;
use serde::{Deserialize, Serialize};

use crate::scalars::or_null;

/// An agent's self-reported progress.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum WorkState {
    /// It is making progress.
    Working,
    /// It is waiting for something.
    Waiting,
    /// It needs help.
    Blocked,
    /// It has finished.
    Done,
}

impl WorkState {
    /// Every state.
    pub const ALL: [Self; 4] = [Self::Working, Self::Waiting, Self::Blocked, Self::Done];

    /// Returns the state's name.
    #[must_use]
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Working => "working",
            Self::Waiting => "waiting",
            Self::Blocked => "blocked",
            Self::Done => "done",
        }
    }

    /// Parses a state name.
    #[must_use]
    pub fn parse(name: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|state| state.as_str() == name)
    }
}

/// The status that an agent set for itself. At least one member is not `null`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct AgentStatus {
    /// How its work is going.
    #[serde(default, deserialize_with = "or_null")]
    pub state: Option<WorkState>,
    /// What it is doing now.
    #[serde(default, deserialize_with = "or_null")]
    pub note: Option<PeerText>,
}

/// The author of a turn.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum TurnRole {
    /// A prompt.
    User,
    /// The agent's last answer before it ended its turn.
    Assistant,
}

/// One cleaned prompt or answer.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct AgentTurn {
    /// Who wrote it.
    pub role: TurnRole,
    /// When it was recorded.
    pub at: Ms,
    /// The text.
    pub text: PeerText,
}
