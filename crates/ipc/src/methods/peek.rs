//! `session.note`, `session.turn` and `agents.peek`: what an agent is doing. None of it leaves the device.
//! Spec: §11 "Groups, notes and peek"

use messaging_core::ids::SessionName;
use messaging_core::peek::TURNS;
use messaging_core::peer_text::PeerText;
use serde::{Deserialize, Serialize};

use crate::params::keyed;
use crate::scalars::{Count, SessionKey, Str, or_null};
use crate::shapes::{AgentStatus, AgentTurn, TurnRole, WorkState};

/// The longest text of `session.turn`, in UTF-16 units. Clients cut a longer one.
pub const TURN_UNITS: usize = 262_144;

/// Sets the session's title and status. An omitted field is unchanged, and an empty string clears
/// it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct SetNote {
    /// The session.
    pub key: SessionKey,
    /// One line about its work.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub title: Option<Str<0, 64>>,
    /// How its work is going.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub state: Option<WorkState>,
    /// One line about what it is doing now.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub now: Option<Str<0, 280>>,
}

/// Records a prompt or an answer for `agents.peek` to show. Nothing is recorded while recording is
/// off for the agent.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct PostTurn {
    /// The session.
    pub key: SessionKey,
    /// Who wrote it.
    pub role: TurnRole,
    /// The text. The daemon cleans and shortens it.
    pub text: Str<0, TURN_UNITS>,
}

/// Shows what an agent is doing. Only the person, the agent's ancestors and the agent itself may
/// look.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct Peek {
    /// The calling session.
    pub key: SessionKey,
    /// The agent, or a worker that has ended.
    pub agent: SessionName,
    /// How many of the latest turns to return.
    #[serde(default)]
    pub turns: Count<0, { TURNS as u64 }, { TURNS as u64 }>,
    /// Returns up to 2,000 characters of each turn instead of 600.
    #[serde(default)]
    pub full: bool,
    /// Turns recording of the agent's turns on or off before peeking. Only the agent and the person
    /// can turn it on.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub set: Option<bool>,
}

keyed!(SetNote, PostTurn, Peek);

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
