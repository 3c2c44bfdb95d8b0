//! A person's devices, and this device's status in its realm.
//! Spec: §8.2

use messaging_core::code::Code;
use messaging_core::ids::{Hash, Label, MachineId, PersonId};
use messaging_core::peer_text::PeerText;
use messaging_core::time::Ms;
use serde::{Deserialize, Serialize};

pub use messaging_core::directory::DeviceKind;

use super::RealmKind;
use crate::scalars::True;

/// Who vouches for a device.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum Vouch {
    /// The account service.
    Jelly,
    /// Another device of the person.
    Device,
    /// The team's roster.
    Roster,
}

/// How a device was bound.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum Via {
    /// By a token from the host that runs the device.
    Host,
    /// By a sign-in in a browser.
    Browser,
    /// By a link that another device approved.
    Link,
}

/// Why a device was removed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum RemovalReason {
    /// It removed itself.
    #[serde(rename = "self")]
    Own,
    /// Another device removed it.
    Removed,
    /// Another device removed it as lost.
    Lost,
    /// Another device replaced it.
    Replaced,
    /// The account was deleted.
    AccountDeleted,
}

/// When, why and by whom a device was removed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Removal {
    /// The time of the removal.
    pub at: Ms,
    /// The reason for the removal.
    pub reason: RemovalReason,
    /// The device that removed it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub by: Option<MachineId>,
}

/// One device of a person.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct DeviceView {
    /// Its id.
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
    /// Whether it is current.
    pub current: bool,
    /// Set for this device.
    #[serde(rename = "self", skip_serializing_if = "Option::is_none")]
    pub own: Option<True>,
    /// When the device was added.
    pub since: Ms,
    /// The device that approved it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub approver: Option<Label>,
    /// Whether it is connected, where known.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub online: Option<bool>,
    /// Set if the person has no visible window on that device.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub away: Option<True>,
    /// The details of its removal.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub removed: Option<Removal>,
}

/// How a device of another person changed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum ChangeKind {
    /// The device was added.
    Added,
    /// The device was removed.
    Removed,
    /// The device was replaced by another.
    Replaced,
}

/// A change of another person's devices.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct DeviceChangeView {
    /// What happened.
    pub change: ChangeKind,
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
    /// The device that approved it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub approver: Option<Label>,
    /// The time of the change.
    pub at: Ms,
}

/// This device's membership.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "kebab-case")]
pub enum Binding {
    /// Not yet set up.
    None,
    /// Current.
    Bound,
    /// Current, but due to be attested again soon.
    AttestDue,
    /// No longer current.
    Removed,
    /// New keys are waiting to replace the old ones.
    Replace,
}

/// The head of the directory's log that this device adopted.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct DirectoryHead {
    /// The number of leaves.
    pub size: u64,
    /// Its root.
    pub root: Hash,
    /// When it was signed.
    pub ts: Ms,
}

/// What a realm alarm is about.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum AlarmKind {
    /// This home was restored from an older backup.
    Restored,
    /// The directory contradicted itself.
    Directory,
}

/// A realm's alarm.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct DeviceAlarm {
    /// What it is about.
    pub kind: AlarmKind,
    /// When the alarm was raised.
    pub at: Ms,
    /// The reason, as a fixed string.
    pub reason: String,
}

/// This device's status in its realm. In a roster realm, `binding` reflects whether the device is a
/// member.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct DeviceStatus {
    /// The realm's kind.
    pub kind: RealmKind,
    /// The realm.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub realm: Option<Hash>,
    /// This device.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub device: Option<MachineId>,
    /// The device's key fingerprint.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub fingerprint: Option<String>,
    /// Its membership.
    pub binding: Binding,
    /// Its person.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub person: Option<PersonId>,
    /// Its label.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub label: Option<Label>,
    /// The device's type.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub device_kind: Option<DeviceKind>,
    /// Who vouches for it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub vouch: Option<Vouch>,
    /// How the device was bound.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub via: Option<Via>,
    /// The directory's head.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub head: Option<DirectoryHead>,
    /// The device it replaces.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub predecessor: Option<MachineId>,
    /// The realm's alarm.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub alarm: Option<DeviceAlarm>,
}

/// What a sign-in is for.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum LoginPurpose {
    /// Binding this device.
    Bind,
    /// Attesting it again.
    Attest,
    /// Removing another device.
    Remove,
    /// Replacing this device's keys.
    Replace,
    /// Erasing the account.
    Erase,
}

/// A sign-in that the person must complete on the account service's page.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct LoginStart {
    /// What it is for.
    pub purpose: LoginPurpose,
    /// The page.
    pub verification_uri: PeerText,
    /// The code that the person types there.
    pub user_code: PeerText,
    /// This device's key fingerprint, which the page shows.
    pub fingerprint: String,
    /// When the code expires.
    pub expires: Ms,
    /// The poll interval, seconds.
    pub interval: u64,
}

/// The state of a sign-in.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(tag = "state", rename_all = "snake_case")]
pub enum LoginState {
    /// No sign-in has started.
    Idle,
    /// Waiting for the person.
    Pending(LoginStart),
    /// Done.
    Done {
        /// What it was for.
        purpose: LoginPurpose,
        /// The person.
        person: PersonId,
        /// The device.
        device: MachineId,
        /// The log entry's number.
        seq: u64,
    },
    /// Failed.
    Failed {
        /// What it was for.
        purpose: LoginPurpose,
        /// The error code.
        code: Code,
        /// The error message, as a fixed string.
        message: String,
    },
    /// Cancelled.
    Cancelled {
        /// What it was for.
        purpose: LoginPurpose,
    },
}
