//! The results of `scope.*`.
//! Spec: §11 "Workers"

use messaging_core::ids::SessionName;
use serde::{Deserialize, Serialize};

use crate::shapes::WorkerScope;

/// The scopes of the caller and its descendants, for those that have one. If the caller is the
/// person, all agents with a scope are listed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Scopes {
    /// The agents.
    pub scopes: Vec<AgentScope>,
}

/// Whom one agent may exchange messages with.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct AgentScope {
    /// The agent.
    pub agent: SessionName,
    /// Its scope.
    pub scope: WorkerScope,
    /// The local agents outside its scope that it may still exchange messages with.
    pub allowed: Vec<SessionName>,
}
