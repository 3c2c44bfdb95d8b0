//! `share.*`: addresses at which a new conversation answers each question from a repository's committed files.
//! Spec: §11 "Shares"
//!
//! The daemon stores who may ask. The repository, the harness and its key are in a file of the home, and never travel over IPC.

use messaging_core::ids::{PersonId, SessionName, Ulid};
use messaging_core::peer_text::PeerText;
use messaging_core::presence::PresenceText;
use serde::{Deserialize, Serialize};

use crate::params::Params;
use crate::scalars::{Count, List};

/// The client kind of a share's session.
pub const CLIENT_KIND: &str = "share";

/// Creates a share, or replaces its settings and keeps its counts.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields, rename_all = "camelCase")]
pub struct SetShare {
    /// The name in its address.
    pub name: SessionName,
    /// The id of its entry in `shares.json`.
    pub settings: Ulid,
    /// The people who may ask, besides the owner.
    pub people: List<PersonId, 0, 200>,
    /// Whether everybody in the team or organisation may ask.
    #[serde(default)]
    pub team: bool,
    /// How many questions one person may ask in 24 hours.
    #[serde(default)]
    pub per_day: Count<1, 1_000, 20>,
    /// One line about it, which the relay can read.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub about: Option<PresenceText>,
}

impl SetShare {
    /// Describes a share for these people, with the default limit.
    #[must_use]
    pub fn new(name: SessionName, settings: Ulid, people: List<PersonId, 0, 200>) -> Self {
        Self { name, settings, people, team: false, per_day: Count::default(), about: None }
    }
}

/// Ends a share, stops its run and tells the waiting askers.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct RemoveShare {
    /// The share.
    pub name: SessionName,
}

impl From<SessionName> for RemoveShare {
    fn from(name: SessionName) -> Self {
        Self { name }
    }
}

impl Params for SetShare {}
impl Params for RemoveShare {}

/// This device's shares.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Shares {
    /// The shares, by name.
    pub shares: Vec<ShareView>,
}

/// One share.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct ShareView {
    /// The name in its address.
    pub name: SessionName,
    /// The id of its entry in `shares.json`.
    pub settings: Ulid,
    /// The listed people, without those who have left.
    pub people: Vec<PersonId>,
    /// Whether everybody in the team or organisation may ask.
    pub team: bool,
    /// How many questions one person may ask in 24 hours.
    pub per_day: u64,
    /// How many questions have no answer yet.
    pub waiting: u64,
    /// Its description.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub about: Option<PeerText>,
}

impl ShareView {
    /// Describes a share that nobody may ask.
    #[must_use]
    pub const fn new(name: SessionName, settings: Ulid) -> Self {
        Self {
            name,
            settings,
            people: Vec::new(),
            team: false,
            per_day: 0,
            waiting: 0,
            about: None,
        }
    }
}
