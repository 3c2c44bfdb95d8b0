//! `why.check`: whether an agent may be shown its person's saved conversations.
//! Spec: §11 "Answers"

use serde::{Deserialize, Serialize};

use crate::params::Params;
use crate::scalars::SessionKey;

/// The parameters of `why.check`. Any caller that knows the session's key may ask.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct CheckWhy {
    /// The agent's session.
    pub key: SessionKey,
}

impl CheckWhy {
    /// Returns the parameters for a session.
    #[must_use]
    pub const fn new(key: SessionKey) -> Self {
        Self { key }
    }
}

impl Params for CheckWhy {}

/// Why an agent is shown none.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum WhyRefusal {
    /// It is a worker, or another agent has started it.
    NotOwnWindow,
    /// It has been shown another person's message since its own person's last prompt.
    ColleaguesTurn,
    /// Its conversation has the text of somebody whom its person does not trust.
    UntrustedText,
    /// No hook has named its conversation.
    Unknown,
}

/// The result of `why.check`. The lists have the harnesses' ids, and are empty after a refusal.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct WhyAccess {
    /// Why the agent is shown none, if so.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub refusal: Option<WhyRefusal>,
    /// The conversations that have an untrusted person's text, or that were started for a colleague.
    pub skipped: Vec<String>,
    /// The conversations of workers that were started for the person's own work.
    pub own_workers: Vec<String>,
}
