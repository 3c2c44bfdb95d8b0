//! The results of `scope.*`.
//! Spec: §11 "Workers"

use messaging_core::ids::SessionName;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::shapes::WorkerScope;

/// The agents that have a scope, among the caller and its descendants. The person gets all of them.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Scopes {
    /// The agents.
    pub scopes: Vec<AgentScope>,
}

/// Whom one agent may exchange messages with.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct AgentScope {
    /// The agent.
    pub agent: SessionName,
    /// Its scope.
    pub scope: WorkerScope,
    /// The local agents that it reaches beyond its scope.
    pub allowed: Vec<SessionName>,
}
