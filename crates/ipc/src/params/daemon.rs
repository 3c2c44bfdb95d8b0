//! `daemon.snapshot`, `person.attached`, `wake.arm`: the daemon and its host.
//! Spec: §8.2

use messaging_core::ids::SessionName;
use messaging_core::limits::TICKET_CHARS;
use serde::{Deserialize, Serialize};

use super::Params;
use crate::scalars::{List, Secret, Str, True};

/// Reports whether the person has a visible window on this host.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct Attached {
    /// Whether a window is visible.
    pub attached: bool,
}

impl Params for Attached {}

/// Takes or releases a snapshot of the home.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct Snapshot {
    /// Set to release the snapshot.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub done: Option<True>,
}

impl Params for Snapshot {}

/// Registers a wake ticket with the relay.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct ArmWake {
    /// The URL that the relay calls.
    pub url: Str<1, 512>,
    /// The ticket that the relay presents.
    pub ticket: Secret<TICKET_CHARS>,
    /// The agents whose tasks are waiting for answers.
    pub agents: List<SessionName, 0, 64>,
}

impl Params for ArmWake {}
