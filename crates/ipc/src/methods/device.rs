//! `device.*`: this device and the person's others, in a directory realm.
//! Spec: §8.2

use messaging_core::ids::{Label, MachineId, PersonId};
use messaging_core::limits::TICKET_CHARS;
use messaging_core::time::Ms;
use serde::{Deserialize, Serialize};

use crate::params::Params;
use crate::scalars::{Count, Sas, Secret, Str};
use crate::shapes::{DeviceKind, DeviceView, Vouch};

/// A token of the account service: at most 8,192 characters.
pub type Token = Secret<8_192>;

/// Binds this device with a token, or attests it again.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct Bind {
    /// The token.
    pub token: Token,
    /// The device's label. Defaults to the current label, or else `device`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub label: Option<Label>,
    /// The device's type. Defaults to `laptop`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub kind: Option<DeviceKind>,
}

impl Params for Bind {}

/// Confirms that a team's device belongs to the person whose name it has.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct ConfirmDevice {
    /// The device.
    pub device: MachineId,
}

impl Params for ConfirmDevice {}

/// Shows the details of a link request before it is approved.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct ApprovePreview {
    /// The link's text.
    pub link: Secret<TICKET_CHARS>,
    /// Ignored.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub sas: Option<Str<0, 64>>,
}

impl Params for ApprovePreview {}

/// Approves the device that made a link request.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct Approve {
    /// The link's text.
    pub link: Secret<TICKET_CHARS>,
    /// The code that both screens show.
    pub sas: Sas,
}

impl Params for Approve {}

/// Why a device is removed.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum RemoveReason {
    /// It is not used any more.
    #[default]
    Removed,
    /// It is lost.
    Lost,
}

/// Removes a device, or previews the removal.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct Remove {
    /// The device to remove.
    pub device: MachineId,
    /// The reason. Defaults to `removed`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub reason: Option<RemoveReason>,
    /// A fresh token from the account service, for removing another device.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub token: Option<Token>,
}

impl Params for Remove {}

/// The types of device that are not run by a host.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum OwnKind {
    /// A person's own computer.
    #[default]
    Laptop,
    /// A server.
    Server,
    /// Anything else.
    Other,
}

/// Creates a link request for another device to approve.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct Link {
    /// The device's label. Defaults to the current label, or else `device`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub label: Option<Label>,
    /// The device's type.
    #[serde(default)]
    pub kind: OwnKind,
}

impl Params for Link {}

/// Begins a sign-in through the browser.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct Login {
    /// The device's label. Defaults to the current label, or else `device`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub label: Option<Label>,
    /// The device's type.
    #[serde(default)]
    pub kind: OwnKind,
    /// Removes another device instead of binding this one.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub remove: Option<LoginRemove>,
}

impl Params for Login {}

/// The device that a sign-in removes.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct LoginRemove {
    /// The device to remove.
    pub device: MachineId,
    /// The reason for the removal.
    #[serde(default)]
    pub reason: RemoveReason,
}

/// Waits for a change, up to a timeout.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields, rename_all = "camelCase")]
pub struct Wait {
    /// The timeout in ms. With 0, the call returns immediately.
    #[serde(default)]
    pub wait_ms: Count<0, 120_000, 0>,
}

impl Params for Wait {}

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
