//! The results of `session.note` and `agents.peek`. Unknown values are `null`.
//! Spec: §11 "Groups, notes and peek"

use messaging_core::ids::SessionName;
use messaging_core::peer_text::PeerText;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::shapes::{AgentStatus, AgentTurn, WorkState};

/// A session's title and status.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Note {
    /// One line about its work.
    pub title: Option<PeerText>,
    /// How its work is going.
    pub state: Option<WorkState>,
    /// What it is doing now.
    pub now: Option<PeerText>,
}

impl Note {
    /// Returns the status, unless neither of its members is set.
    #[must_use]
    pub fn status(&self) -> Option<AgentStatus> {
        let (state, note) = (self.state, self.now.clone());
        (state.is_some() || note.is_some()).then_some(AgentStatus { state, note })
    }
}

/// What an agent is doing.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Peeked {
    /// Its name.
    pub agent: SessionName,
    /// One line about its work.
    pub title: Option<PeerText>,
    /// Its status.
    pub status: Option<AgentStatus>,
    /// The cleaned end of a worker's standard output so far.
    pub output: Option<PeerText>,
    /// Its latest turns, oldest first.
    pub turns: Vec<AgentTurn>,
    /// Whether its turns are recorded.
    pub peek: bool,
}
