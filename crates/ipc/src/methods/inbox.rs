//! `inbox.*`, `item.read` and `sent.list`: a session's incoming items, and the status of its sent
//! items.
//! Spec: §8.2

use messaging_core::code::Code;
use messaging_core::ids::{SessionAddress, Ulid};
use messaging_core::peer_text::PeerText;
use messaging_core::stage::Stage;
use messaging_core::time::Ms;
use serde::{Deserialize, Serialize};

use crate::params::{Params, keyed};
use crate::scalars::{Count, List, SessionKey, Str};
use crate::shapes::{A2aObject, Delay, EntryCursor, InboxItem, StageAt, Waiting};

/// Lists the inbox, newest first.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields, rename_all = "camelCase")]
pub struct ListItems {
    /// The session.
    pub key: SessionKey,
    /// Lists only unread items.
    #[serde(default)]
    pub unread_only: bool,
    /// The maximum number of results.
    #[serde(default)]
    pub limit: Count<1, 200, 50>,
    /// Lists only the items whose id, or whose task's id, ends with this. The other filters then do not apply. An extension
    /// of this implementation.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub id_suffix: Option<Str<4, 26>>,
    /// Orders the items by when they were written, instead of by their arrival. An extension of this implementation.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub by_writing: bool,
    /// Lists only items older than this entry.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub before: Option<EntryCursor>,
}

/// Returns one item without changing its stage.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct GetItem {
    /// The session.
    pub key: SessionKey,
    /// The item.
    pub id: Ulid,
    /// Whether to return the whole message.
    #[serde(default)]
    pub message: bool,
}

/// The stages that a client can acknowledge.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum AckStage {
    /// Shown to the agent.
    HandedToAgent,
    /// Read.
    Read,
}

/// Acknowledges that items reached a stage.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct Ack {
    /// The session.
    pub key: SessionKey,
    /// The items.
    pub ids: List<Ulid, 1, 100>,
    /// The stage reached.
    pub stage: AckStage,
}

/// Lists the messages that the session sent to agents, newest first. An extension of this
/// implementation.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields, rename_all = "camelCase")]
pub struct ListSent {
    /// The session.
    pub key: SessionKey,
    /// Lists only messages that were shown to the recipient and not answered.
    #[serde(default)]
    pub unanswered: bool,
    /// The maximum number of results.
    #[serde(default)]
    pub limit: Count<1, 200, 50>,
    /// Lists only the messages whose id, or whose task's id, ends with this. The other filters then do not apply.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub id_suffix: Option<Str<4, 26>>,
    /// Lists only messages older than this entry.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub before: Option<EntryCursor>,
}

/// Reads an item. A received item is marked as read.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct ReadItem {
    /// The session.
    pub key: SessionKey,
    /// An item of its inbox, or an envelope it sent.
    pub id: Ulid,
}

/// Identifies sent mail or a sent chat message.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct OneSent {
    /// The id that the send returned.
    pub id: Ulid,
}

impl Params for OneSent {}

keyed!(ListItems, GetItem, Ack, ListSent, ReadItem);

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
    /// Whether this device is still downloading one of its files.
    #[serde(rename = "filesArriving", default, skip_serializing_if = "std::ops::Not::not")]
    pub files_arriving: bool,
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
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct OutboxState {
    /// Whether the relay is connected and has yet to accept or refuse the message.
    pub pending: bool,
    /// Why it has not gone to the relay yet.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub waiting: Option<Waiting>,
    /// The cause of `waiting`, or why the relay will probably defer a pending message.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub delay: Option<Delay>,
    /// Whether the recipient has approved a held message. Its stage stays `held` until the agent gets it.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub approved: bool,
    /// The recipient, while the message waits for this device's person.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub held_for: Option<messaging_core::ids::SessionAddress>,
    /// Whether this device refused the message, so that its recipient never got it.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub refused_here: bool,
    /// Whether its only replies are automatic ones, which say that the answer will be late.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub answer_is_late: bool,
    /// Whether its reply only says that the recipient denied it.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub denied: bool,
    /// Whether its sender withdrew it in time. Its stage is then `rejected`, with the code `forbidden`.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub withdrawn: bool,
    /// Whether this device's person discarded it. Its stage is then `rejected`, with the code `declined`.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub discarded: bool,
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
