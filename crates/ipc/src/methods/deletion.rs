//! `message.*` and `conv.clear`: withdrawing a message, and deleting messages from this device.
//! Spec: §6.8 "Withdrawing and deleting"

use messaging_core::code::Code;
use messaging_core::ids::{Label, MachineId, PersonId, Ulid};
use messaging_core::peer_text::PeerText;
use serde::{Deserialize, Serialize};

use crate::params::Params;
use crate::scalars::{Room, Str};

/// Finds a chat message, mail or a task of any agent.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields, rename_all = "camelCase")]
pub struct FindMessages {
    /// Its id, or the end of it.
    pub id_suffix: Str<4, 26>,
}

impl FindMessages {
    /// Creates the parameters.
    #[must_use]
    pub const fn new(id_suffix: Str<4, 26>) -> Self {
        Self { id_suffix }
    }
}

impl Params for FindMessages {}

/// Names a chat message, mail or a task.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields, rename_all = "camelCase")]
pub struct OneMessage {
    /// Its id.
    pub id: Ulid,
}

impl OneMessage {
    /// Creates the parameters.
    #[must_use]
    pub const fn new(id: Ulid) -> Self {
        Self { id }
    }
}

impl Params for OneMessage {}

/// Deletes the oldest 500 messages of a chat from this device.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields, rename_all = "camelCase")]
pub struct ClearChat {
    /// The chat.
    pub conversation: Room,
}

impl ClearChat {
    /// Creates the parameters.
    #[must_use]
    pub const fn new(conversation: Room) -> Self {
        Self { conversation }
    }
}

impl Params for ClearChat {}

/// The result of `message.find`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct FoundMessages {
    /// Up to ten matches.
    pub messages: Vec<FoundMessage>,
}

impl FoundMessages {
    /// Creates the value.
    #[must_use]
    pub const fn new(messages: Vec<FoundMessage>) -> Self {
        Self { messages }
    }
}

/// What the person needs to recognise a message.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct FoundMessage {
    /// Its id.
    pub id: Ulid,
    /// What it is.
    pub kind: FoundKind,
    /// The start of its text, if that is stored.
    pub preview: PeerText,
}

impl FoundMessage {
    /// Creates the value.
    #[must_use]
    pub const fn new(id: Ulid, kind: FoundKind, preview: PeerText) -> Self {
        Self { id, kind, preview }
    }
}

/// What an id names.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum FoundKind {
    /// A chat message or a note.
    Chat,
    /// An agent's mail.
    Mail,
    /// A task, or one of its messages.
    Task,
    /// A message that this device has withdrawn.
    Withdrawn,
}

/// The result of `message.withdraw`. Repeating the call only reports the progress.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct Withdrawal {
    /// The devices that may have had the message.
    pub devices: Vec<DeviceWithdrawal>,
    /// The task that was asked to cancel, if the id was that of a task.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub task: Option<Ulid>,
}

impl Withdrawal {
    /// Creates the value.
    #[must_use]
    pub const fn new(devices: Vec<DeviceWithdrawal>, task: Option<Ulid>) -> Self {
        Self { devices, task }
    }
}

/// One device's answer to a withdrawal.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct DeviceWithdrawal {
    /// Its person.
    pub person: PersonId,
    /// Its id.
    pub device: MachineId,
    /// Its label.
    pub label: Label,
    /// Whether it still has the message.
    pub state: WithdrawalState,
    /// Why it did not withdraw the message.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub code: Option<Code>,
}

impl DeviceWithdrawal {
    /// Creates the value.
    #[must_use]
    pub const fn new(
        person: PersonId,
        device: MachineId,
        label: Label,
        state: WithdrawalState,
        code: Option<Code>,
    ) -> Self {
        Self { person, device, label, state, code }
    }
}

/// Whether a device still has a withdrawn message.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum WithdrawalState {
    /// It has removed the message, or will never store it.
    Withdrawn,
    /// It has not confirmed yet, and will be asked again.
    Waiting,
    /// It had had the message for more than a day, or an agent has seen the mail.
    TooLate,
    /// It runs a version that cannot withdraw.
    OlderVersion,
    /// It refused for another reason, or can no longer be asked.
    Failed,
}

/// The result of `message.delete` and `conv.clear`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct Deletion {
    /// How many messages were deleted.
    pub count: u64,
    /// Whether the chat may have more, so that the call must be repeated.
    pub more: bool,
}

impl Deletion {
    /// Creates the value.
    #[must_use]
    pub const fn new(count: u64, more: bool) -> Self {
        Self { count, more }
    }
}
