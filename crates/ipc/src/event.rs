//! The events that a daemon sends to subscribed connections.
//! Spec: §8.2

use messaging_core::code::Code;
use messaging_core::ids::{PersonId, Ulid};
use messaging_core::stage::Stage;
use messaging_core::time::Ms;
use serde::{Deserialize, Serialize};

use crate::scalars::{Room, SessionKey, True};
use crate::shapes::{A2aObject, InboxItem, LoginPurpose, Notice, TaskRecord, TaskStatus};

/// An event. It never contains another session's key, chat message text, a token or a sign-in code.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(tag = "type", rename_all = "snake_case", rename_all_fields = "camelCase")]
#[allow(clippy::large_enum_variant, reason = "an event is made once and written out")]
pub enum Event {
    /// An item reached the inbox.
    Inbox {
        /// The subscriber's own session key.
        key: SessionKey,
        /// The item.
        item: InboxItem,
    },
    /// A task record was created or changed.
    Task {
        /// The subscriber's own session key.
        key: SessionKey,
        /// Whether the subscriber's own call caused it.
        origin: Origin,
        /// The record, with follow-ups on the requester's side.
        task: TaskRecord,
        /// What changed, after an update.
        #[serde(skip_serializing_if = "Option::is_none")]
        update: Option<TaskChange>,
    },
    /// A sent envelope reached a new delivery stage.
    Delivery {
        /// The subscriber's own session key.
        key: SessionKey,
        /// The envelope.
        envelope_id: Ulid,
        /// The stage.
        stage: Stage,
        /// Why it was rejected.
        #[serde(skip_serializing_if = "Option::is_none")]
        code: Option<Code>,
        /// The time of the change.
        at: Ms,
    },
    /// A conversation changed.
    Conv {
        /// The conversation.
        conversation: Room,
        /// The chat message's id. Absent if the channel was deleted.
        #[serde(skip_serializing_if = "Option::is_none")]
        id: Option<Ulid>,
        /// The message's author, or this device's person if only the delivery state changed.
        person: PersonId,
        /// The change's sequence number.
        seq: u64,
        /// What happened.
        change: ConvChange,
        /// Set if the channel was deleted from this device.
        #[serde(skip_serializing_if = "Option::is_none")]
        deleted: Option<True>,
    },
    /// A notification was stored.
    Notice {
        /// The notification.
        notice: Notice,
    },
    /// A session sent or received a message, or one of its tasks changed. Requires
    /// `agents.subscribe`.
    Agent {
        /// The session.
        agent: messaging_core::ids::SessionName,
    },
    /// Some data that is visible to the person has changed. Sent once after each `changes.watch`.
    Changed {},
    /// A sign-in's state changed.
    Login {
        /// Its state.
        state: LoginWord,
        /// The sign-in's purpose.
        #[serde(skip_serializing_if = "Option::is_none")]
        purpose: Option<LoginPurpose>,
        /// Why it failed.
        #[serde(skip_serializing_if = "Option::is_none")]
        code: Option<Code>,
    },
}

/// Who caused a task event.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum Origin {
    /// The subscriber's own call.
    Local,
    /// The other side, a receipt or a timeout.
    Peer,
}

/// The content of a task update.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(tag = "kind", rename_all = "snake_case", rename_all_fields = "camelCase")]
pub enum TaskChange {
    /// A status.
    Status {
        /// The status.
        status: TaskStatus,
        /// The update's A2A metadata.
        #[serde(skip_serializing_if = "Option::is_none")]
        metadata: Option<A2aObject>,
    },
    /// An artifact or a chunk of one.
    Artifact {
        /// The chunk.
        artifact: A2aObject,
        /// Whether to append it to the earlier chunks.
        append: bool,
        /// Whether this is the last chunk.
        last_chunk: bool,
    },
}

/// What happened in a conversation.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum ConvChange {
    /// A chat message was stored.
    Line,
    /// An outgoing chat message's delivery state changed.
    State,
    /// A channel changed.
    Channel,
}

/// The state of a sign-in as an event names it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum LoginWord {
    /// No sign-in has started.
    Idle,
    /// Waiting for the person.
    Pending,
    /// Done.
    Done,
    /// Failed.
    Failed,
    /// Cancelled.
    Cancelled,
}

impl Event {
    /// Serializes the event as a line, including the line feed.
    pub fn line(&self) -> Vec<u8> {
        crate::line::print(
            &serde_json::json!({ "jsonrpc": "2.0", "method": "event", "params": self }),
        )
    }
}
