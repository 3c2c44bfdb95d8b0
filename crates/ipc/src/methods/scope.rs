//! `scope.*`: whom the sessions of this device may exchange messages with.
//! Spec: §11 "Workers"

use messaging_core::ids::SessionName;
use serde::{Deserialize, Serialize};

use crate::params::{Params, keyed};
use crate::scalars::{List, SessionKey};
use crate::shapes::WorkerScope;

/// The maximum number of agents on one session's allow list.
pub const ALLOWED_AGENTS: usize = 64;

/// Changes an agent's allow list: the local agents outside its scope that it may still exchange
/// messages with.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct Allow {
    /// The caller: the person, or an ancestor of `agent` that may itself message the agents in
    /// `others`.
    pub key: SessionKey,
    /// The agent whose list changes.
    pub agent: SessionName,
    /// The agents to add or remove.
    pub others: List<SessionName, 1, ALLOWED_AGENTS>,
    /// Also adds or removes `agent` in the lists of `others`, so that both sides allow the
    /// messages.
    #[serde(default)]
    pub mutual: bool,
    /// Removes `others` instead of adding them. They are also removed from the lists of the agent's
    /// descendants.
    #[serde(default)]
    pub remove: bool,
}

/// Changes the scope of any agent. Unless the new scope is wider, the agent's descendants are
/// narrowed too, and their allow lists are emptied.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct SetAgentScope {
    /// The agent.
    pub agent: SessionName,
    /// Its new scope, which cannot be wider than its parent's.
    pub scope: WorkerScope,
}

impl Params for SetAgentScope {}

keyed!(Allow);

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
