//! The results of `session.note` and `agents.peek`. Unknown values are `null`.
//! Spec: §11 "Groups, notes and peek"

use messaging_core::ids::SessionName;
use messaging_core::peer_text::PeerText;
use serde::{Deserialize, Serialize};

use crate::scalars::or_null;
use crate::shapes::{AgentStatus, AgentTurn, WorkState};

/// A session's title and status.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Note {
    /// One line about its work.
    #[serde(default, deserialize_with = "or_null")]
    pub title: Option<PeerText>,
    /// How its work is going.
    #[serde(default, deserialize_with = "or_null")]
    pub state: Option<WorkState>,
    /// What it is doing now.
    #[serde(default, deserialize_with = "or_null")]
    pub now: Option<PeerText>,
}

impl Note {
    /// Returns the status, or `None` if neither `state` nor `now` is set.
    #[must_use]
    pub fn status(&self) -> Option<AgentStatus> {
        let state = self.state;
        let note = self.now.clone();
        (state.is_some() || note.is_some()).then_some(AgentStatus { state, note })
    }
}

/// What an agent is doing.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Peeked {
    /// Its name.
    pub agent: SessionName,
    /// One line about its work.
    #[serde(default, deserialize_with = "or_null")]
    pub title: Option<PeerText>,
    /// Its status.
    #[serde(default, deserialize_with = "or_null")]
    pub status: Option<AgentStatus>,
    /// The sanitized tail of a worker's standard output so far.
    #[serde(default, deserialize_with = "or_null")]
    pub output: Option<PeerText>,
    /// Its latest turns, oldest first.
    pub turns: Vec<AgentTurn>,
    /// Whether its turns are recorded.
    pub peek: bool,
}
