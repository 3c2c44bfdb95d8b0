//! `history.*`: the devices with which this one exchanges its chats.
//! Spec: §6.8 "Linked devices"

use messaging_core::ids::{Label, MachineId};
use serde::{Deserialize, Serialize};

use crate::params::Params;

/// Links another device of the person, or records that it is not to be linked.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct SetLink {
    /// The device.
    pub device: MachineId,
    /// Whether to exchange chats with it.
    pub linked: bool,
}

impl SetLink {
    /// Creates the parameters.
    #[must_use]
    pub const fn new(device: MachineId, linked: bool) -> Self {
        Self { device, linked }
    }
}

impl Params for SetLink {}

/// The person's other devices.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct HistoryLinks {
    /// The devices, whether linked or not.
    pub devices: Vec<HistoryLink>,
}

/// Another device of the person.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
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
}
