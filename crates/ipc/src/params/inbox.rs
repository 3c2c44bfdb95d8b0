//! `inbox.*`, `item.read` and `sent.list`: a session's incoming items, and the status of its sent
//! items.
//! Spec: §8.2

use messaging_core::ids::Ulid;
use serde::{Deserialize, Serialize};

use super::keyed;
use crate::scalars::{Count, List, SessionKey, Str};
use crate::shapes::EntryCursor;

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

impl super::Params for OneSent {}

keyed!(ListItems, GetItem, Ack, ListSent, ReadItem);
