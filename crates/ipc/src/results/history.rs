//! What `history.*` returns.
//! Spec: §6.8 "Linked devices"

use messaging_core::ids::{Label, MachineId};
use serde::{Deserialize, Serialize};

/// The person's other devices.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[non_exhaustive]
pub struct HistoryLinks {
    /// The devices, whether linked or not.
    pub devices: Vec<HistoryLink>,
}

/// Another device of the person.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[non_exhaustive]
pub struct HistoryLink {
    /// Its id.
    pub device: MachineId,
    /// Its label.
    pub label: Label,
    /// Whether it has this device's chats.
    pub state: HistoryLinkState,
    /// The number of messages that were copied from it.
    pub copies: u64,
}

impl HistoryLink {
    /// Describes a device.
    #[must_use]
    pub const fn new(
        device: MachineId,
        label: Label,
        state: HistoryLinkState,
        copies: u64,
    ) -> Self {
        Self { device, label, state, copies }
    }
}

/// The state of the link to a device.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum HistoryLinkState {
    /// The person has neither added nor removed it.
    Undecided,
    /// The person removed it.
    Removed,
    /// It was added here, and has not answered yet.
    Waiting,
    /// It has not confirmed all messages yet.
    Copying,
    /// It has confirmed all messages.
    Current,
    /// A state from a later version.
    #[serde(other)]
    Unknown,
}
