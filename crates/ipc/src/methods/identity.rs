//! `identity.replace`, `directory.erase` and their previews.
//! Spec: §8.2

use messaging_core::ids::{EncKey, Label, MachineId, PersonId};
use messaging_core::time::Ms;
use serde::{Deserialize, Serialize};

use crate::methods::device::Token;
use crate::params::Params;
use crate::scalars::OrNull;
use crate::shapes::{DaemonAlarm, DeviceKind, DeviceView, LoginStart, Via, Vouch};

/// Replaces this device's keys, or previews the replacement.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct Replace {
    /// A token of the account service for the new device.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub token: Option<Token>,
    /// The new device's label.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub label: Option<Label>,
}

impl Params for Replace {}

/// Erases the account, or previews the erasure.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct Erase {
    /// A fresh token of the account service.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub token: Option<Token>,
}

impl Params for Erase {}

/// The parameters of `identity.rotateEnc`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields, rename_all = "camelCase")]
pub struct RotateEnc {
    /// Gives up the post-quantum key, if the directory's relay can no longer store one.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub allow_classical: bool,
    /// Confirms that the person restored this device, which lets it replace the key that it has lost.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub restored: bool,
}

impl Params for RotateEnc {}

/// The device being replaced.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Predecessor {
    /// The device.
    pub device: MachineId,
    /// Its label.
    pub label: Label,
    /// The device's type.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub kind: Option<DeviceKind>,
    /// Who vouches for it.
    pub vouch: Vouch,
    /// How the device was bound.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub via: Option<Via>,
    /// When the device was bound.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub since: Option<Ms>,
    /// Whether it is current.
    pub current: bool,
}

/// What a replacement would do.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct ReplacePreview {
    /// The device it replaces.
    pub predecessor: Predecessor,
    /// The alarm that requires the replacement, or null if it is voluntary.
    pub alarm: OrNull<DaemonAlarm>,
    /// The new device, once its keys are made.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub device: Option<MachineId>,
    /// The number of sign-ins still needed, 0 to 2.
    pub sign_ins: u64,
    /// A fixed sentence that describes the effect.
    pub sentence: String,
}

/// The progress of a replacement.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(tag = "state", rename_all = "kebab-case")]
pub enum Replaced {
    /// Done.
    Done {
        /// The person.
        person: PersonId,
        /// The new device.
        device: MachineId,
        /// The old one.
        predecessor: MachineId,
        /// The log entry's number.
        seq: u64,
    },
    /// Waits for the host's token.
    Token {
        /// The new device.
        device: MachineId,
    },
    /// Waits for a sign-in.
    SignIn {
        /// The new device.
        device: MachineId,
        /// The sign-in.
        #[serde(flatten)]
        login: LoginStart,
    },
}

/// What an erasure would do.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct ErasePreview {
    /// The person.
    pub person: PersonId,
    /// Every current device.
    pub devices: Vec<DeviceView>,
    /// The number of sign-ins needed, 0 or 1.
    pub sign_ins: u64,
    /// The number of erasures that the directory allows per day.
    pub per_day: u64,
    /// What is lost, one fixed sentence.
    pub lost: String,
    /// What stays, one fixed sentence.
    pub kept: String,
}

/// The progress of an erasure.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(tag = "state", rename_all = "kebab-case")]
pub enum Erased {
    /// Done.
    Done {
        /// The person.
        person: PersonId,
        /// How many devices were removed.
        devices: u64,
    },
    /// Waits for a sign-in.
    SignIn {
        /// The sign-in.
        #[serde(flatten)]
        login: LoginStart,
    },
}

/// The new encryption key.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Rotated {
    /// Its public half.
    pub enc: EncKey,
    /// When the old one is dropped.
    pub until: Ms,
}
