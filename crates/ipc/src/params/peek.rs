//! `session.note`, `session.turn` and `agents.peek`: what an agent is doing. None of it leaves the device.
//! Spec: §11 "Groups, notes and peek"

use messaging_core::ids::SessionName;
use messaging_core::peek::TURNS;
use serde::{Deserialize, Serialize};

use super::keyed;
use crate::scalars::{Count, SessionKey, Str};
use crate::shapes::{TurnRole, WorkState};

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
