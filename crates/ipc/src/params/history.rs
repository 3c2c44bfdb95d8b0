//! `history.*`: the devices with which this one exchanges its chats.
//! Spec: §6.8 "Linked devices"

use messaging_core::ids::MachineId;
use serde::{Deserialize, Serialize};

use super::Params;

/// Links another device of the person, or records that it is not to be linked.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
#[non_exhaustive]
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
