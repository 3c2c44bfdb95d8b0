//! `mail.search` and `mail.export`: search and export all of the person's correspondence on this
//! device. These methods are extensions of this implementation.
//! Spec: §8.2

use messaging_core::code::Code;
use messaging_core::ids::{SessionName, Ulid};
use messaging_core::peer_text::PeerText;
use messaging_core::stage::Stage;
use messaging_core::time::Ms;
use serde::{Deserialize, Serialize};

use crate::params::Params;
use crate::scalars::{Count, List, Str, Target};
use crate::shapes::{A2aObject, ChatLine, Direction, PeerRef, StageAt};

/// Searches received and sent mail by its text.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct SearchMail {
    /// Words that must all occur, in any order. Case is ignored.
    pub query: Str<1, 256>,
    /// Only with this person, this agent, or in this channel.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub with: Option<Target>,
    /// Only from this time on.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub since: Option<Ms>,
    /// The cursor from the previous page.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub cursor: Option<Str<1, 128>>,
    /// The maximum number of results.
    #[serde(default)]
    pub limit: Count<1, 100, 20>,
}

impl Params for SearchMail {}

/// Exports all correspondence page by page, oldest first.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct ExportMail {
    /// Only with this person, this agent, or in this channel.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub with: Option<Target>,
    /// Only from this time on.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub since: Option<Ms>,
    /// The cursor from the previous page.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub cursor: Option<Str<1, 128>>,
    /// The maximum number of results.
    #[serde(default)]
    pub limit: Count<1, 200, 100>,
    /// Includes the copies from linked devices. Only the person's clients may ask for them.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub copies: bool,
    /// Only the mail with these ids, and the replies to it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub questions: Option<List<Ulid, 1, 200>>,
}

impl Params for ExportMail {}

/// A message between agents, as stored on this device.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct HeldMail {
    /// The envelope's id.
    pub id: Ulid,
    /// When it arrived, or was sent.
    pub at: Ms,
    /// In or out.
    pub direction: Direction,
    /// The local session that received or sent the message.
    pub session: SessionName,
    /// The other end.
    pub peer: PeerRef,
    /// The A2A message id.
    pub message_id: PeerText,
    /// The A2A context id.
    pub context_id: PeerText,
    /// The task.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub task_id: Option<Ulid>,
    /// The envelope it answers.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub reply_to: Option<Ulid>,
    /// The delivery stage.
    pub stage: Stage,
    /// Why it was rejected.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub code: Option<Code>,
    /// When the sender wrote it.
    pub sent_at: Ms,
    /// The delivery history of a sent message, oldest first. Only in `mail.export`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub history: Option<Vec<StageAt>>,
    /// The part of the text where the query's first word was found. Only in `mail.search`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub excerpt: Option<PeerText>,
    /// The whole A2A message. Only in `mail.export`, and absent if it was sent while copies were
    /// not being kept.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub message: Option<A2aObject>,
}

/// One stored item.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(tag = "type", rename_all = "snake_case")]
#[allow(clippy::large_enum_variant, reason = "a result is made once and written out")]
pub enum Held {
    /// A message between agents.
    Mail(HeldMail),
    /// A chat message in a direct conversation or a channel.
    Line(ChatLine),
}

/// The mail found, newest first.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct MailHits {
    /// The messages.
    pub hits: Vec<HeldMail>,
    /// The cursor for the next page. Absent when the search is complete. An empty page may still
    /// have one.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub cursor: Option<String>,
}

/// A page of the export, oldest first.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct HeldPage {
    /// The stored items.
    pub entries: Vec<Held>,
    /// The cursor for the next page. Absent on the last page.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub cursor: Option<String>,
}
