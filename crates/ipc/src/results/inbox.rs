//! What `inbox.*`, `item.read` and `sent.list` return.
//! Spec: §8.2

use messaging_core::code::Code;
use messaging_core::ids::{SessionAddress, Ulid};
use messaging_core::peer_text::PeerText;
use messaging_core::stage::Stage;
use messaging_core::time::Ms;
use serde::{Deserialize, Serialize};

use crate::shapes::{A2aObject, InboxItem, StageAt, Waiting};

/// A page of the inbox, newest first.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct InboxPage {
    /// The items.
    pub items: Vec<InboxItem>,
    /// The session's total number of unread items, across all pages.
    pub unread: u64,
    /// Whether more follow.
    pub more: bool,
}

/// One item.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct InboxEntry {
    /// The item.
    pub item: InboxItem,
    /// The whole A2A message with its provenance, when asked for.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub message: Option<A2aObject>,
}

/// The items whose stage changed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Acked {
    /// Their ids.
    pub acked: Vec<Ulid>,
}

/// A message that a session sent to an agent.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct SentItem {
    /// The envelope's id.
    pub id: Ulid,
    /// The recipient's full address.
    pub to: SessionAddress,
    /// The A2A message id.
    pub message_id: String,
    /// The A2A context id. It is untrusted, because a reply reuses the id that the peer chose.
    pub context_id: PeerText,
    /// The task that the message requests or follows up.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub task_id: Option<Ulid>,
    /// The envelope it answers.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub reply_to: Option<Ulid>,
    /// The text parts joined by line feeds, at most 280 UTF-16 units. Absent if the daemon is not
    /// keeping copies of sent messages.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub preview: Option<PeerText>,
    /// The delivery stage.
    pub stage: Stage,
    /// Why it was rejected.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub code: Option<Code>,
    /// Why it has not gone to the relay yet.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub waiting: Option<Waiting>,
    /// When the message reached that stage.
    pub stage_at: Ms,
    /// When it was sent.
    pub at: Ms,
    /// The expiry time.
    pub exp: Ms,
}

/// A page of what a session sent, newest first.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct SentPage {
    /// The messages.
    pub items: Vec<SentItem>,
    /// Whether more follow.
    pub more: bool,
}

/// The outbox status of a message or chat message.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct OutboxState {
    /// Whether the relay is connected and has yet to accept or refuse the message.
    pub pending: bool,
    /// Why it has not gone to the relay yet.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub waiting: Option<Waiting>,
}

/// One item of a session, received or sent.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(tag = "kind", rename_all = "snake_case", rename_all_fields = "camelCase")]
#[allow(clippy::large_enum_variant, reason = "a result is made once and written out")]
pub enum ItemRead {
    /// A received item, which is now marked as read.
    Received {
        /// The item.
        item: InboxItem,
        /// The whole A2A message with its provenance.
        message: A2aObject,
    },
    /// An item that the session sent.
    Sent {
        /// The envelope.
        envelope_id: Ulid,
        /// The recipient.
        to: String,
        /// The delivery stage.
        stage: Stage,
        /// Why it was rejected.
        #[serde(skip_serializing_if = "Option::is_none")]
        code: Option<Code>,
        /// Why it has not gone to the relay yet.
        #[serde(skip_serializing_if = "Option::is_none")]
        waiting: Option<Waiting>,
        /// The delivery history, oldest first.
        history: Vec<StageAt>,
        /// The whole A2A message. Absent if the daemon is not keeping copies of sent messages.
        #[serde(skip_serializing_if = "Option::is_none")]
        message: Option<A2aObject>,
    },
}
