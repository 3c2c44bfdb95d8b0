//! `grant.agents.*`: which agents of this device another person may exchange messages with.
//! Spec: §6.9 "Enforcement"

use messaging_core::ids::{PersonId, SessionName};
use serde::{Deserialize, Serialize};

use crate::params::Params;
use crate::scalars::List;

/// The most agents in one person's list.
pub const LISTED_AGENTS: usize = 32;

/// Who may start an exchange. The other side can still answer.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum ExchangeDirection {
    /// Either side.
    #[default]
    Both,
    /// Only the other person and their agents.
    In,
    /// Only the agents of this device.
    Out,
}

/// Narrows a person's grant, on this device only. It does not apply to terminals.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct AgentList {
    /// The other person.
    pub person: PersonId,
    /// The only agents, shares and offers that exchange messages with them. Absent for all.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub agents: Option<List<SessionName, 1, LISTED_AGENTS>>,
    /// Who may start an exchange.
    #[serde(default)]
    pub direction: ExchangeDirection,
}

impl AgentList {
    /// Returns the list that limits nothing.
    #[must_use]
    pub const fn unlimited(person: PersonId) -> Self {
        Self { person, agents: None, direction: ExchangeDirection::Both }
    }

    /// Whether it limits nothing.
    #[must_use]
    pub fn is_unlimited(&self) -> bool {
        self.agents.is_none() && self.direction == ExchangeDirection::Both
    }

    /// Whether a message to or from `agent` may travel in `direction`.
    #[must_use]
    pub fn admits(
        &self,
        agent: &SessionName,
        direction: ExchangeDirection,
        is_answer: bool,
    ) -> bool {
        self.agents.as_ref().is_none_or(|agents| agents.contains(agent))
            && (is_answer || [ExchangeDirection::Both, direction].contains(&self.direction))
    }
}

impl Params for AgentList {}

/// The result of `grant.agents.list`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct AgentLists {
    /// The lists that limit something, by person.
    pub lists: Vec<AgentList>,
}
