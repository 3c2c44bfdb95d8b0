//! What `device.*` returns.
//! Spec: §8.2

use messaging_core::ids::{Label, MachineId, PersonId};
use messaging_core::time::Ms;
use serde::{Deserialize, Serialize};

use crate::scalars::{Sas, Secret};
use crate::shapes::{DeviceKind, DeviceView, Vouch};

/// This device's binding.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Bound {
    /// Its person.
    pub person: PersonId,
    /// The device.
    pub device: MachineId,
    /// The log entry's number.
    pub seq: u64,
}

/// The details of a link request.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct ApproveAsk {
    /// The new device.
    pub device: MachineId,
    /// Its label.
    pub label: Label,
    /// The device's type.
    pub kind: DeviceKind,
    /// The code that its screen shows.
    pub sas: Sas,
    /// The key fingerprint, which the new device's screen also shows. Six digits alone could be
    /// brute-forced.
    pub fingerprint: String,
}

/// The approved device.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Approved {
    /// Its person.
    pub person: PersonId,
    /// The device.
    pub device: MachineId,
    /// Its label.
    pub label: Label,
    /// The log entry's number.
    pub seq: u64,
}

/// The device that would be removed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct RemovePreview {
    /// Its label.
    pub label: Label,
    /// The device's type.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub kind: Option<DeviceKind>,
    /// Who vouches for it.
    pub vouch: Vouch,
    /// Whether it is current.
    pub current: bool,
    /// Whether it is this device.
    #[serde(rename = "self")]
    pub own: bool,
    /// When the device was bound.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub since: Option<Ms>,
}

/// A person's devices: current first, then removed, newest first.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Devices {
    /// The devices.
    pub devices: Vec<DeviceView>,
}

/// A device that was removed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Removed {
    /// The removed device.
    pub device: MachineId,
    /// The log entry's number.
    pub seq: u64,
}

/// A link that another device approves.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Linked {
    /// Its text.
    pub link: Secret<4_096>,
    /// The code that both screens show.
    pub sas: Sas,
    /// This device's key fingerprint, which both screens also show.
    pub fingerprint: String,
    /// The expiry time.
    pub expires: Ms,
}
