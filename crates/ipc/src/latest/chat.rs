//! The successors of the chat methods' types. A call without `copies` gets none of the new members of a message or a conversation.
//! Spec: §8.2 "Chats", §6.8 "Linked devices"

use std::ops::{Deref, DerefMut};

use messaging_core::ids::{Label, MachineId, PersonId};
use serde::{Deserialize, Serialize};

use super::results::grown;
use crate::params::{Params, archive, conv};
use crate::results::archive::HeldMail;
use crate::scalars::{Conversation, Room, SessionKey};
use crate::shapes::{self, ConvEntry};

macro_rules! with_copies {
    ($($module:ident::$name:ident),*) => {$(
        impl $module::$name {
            /// Asks for the copies from linked devices too.
            #[must_use]
            pub fn with_copies(self) -> super::$name {
                super::$name { copies: true, ..self.into() }
            }
        }
    )*};
}

with_copies!(
    conv::Read,
    conv::Search,
    conv::ListConversations,
    conv::MarkRead,
    conv::Subscribe,
    conv::OneLine,
    archive::ExportMail
);

impl Params for super::Read {
    fn check(&self) -> Result<(), &'static str> {
        let has_position = self.before.is_some() || self.after.is_some() || self.thread.is_some();
        if self.from_unread && (has_position || !self.copies) {
            return Err("fromUnread");
        }
        conv::Read::from(self.clone()).check()
    }

    fn key(&self) -> Option<&SessionKey> {
        self.key.as_ref()
    }
}

impl Params for super::Search {}
impl Params for super::ListConversations {}
impl Params for super::MarkRead {}
impl Params for super::Subscribe {}
impl Params for super::OneLine {}
impl Params for super::ExportMail {}

grown! {
    /// One chat message.
    ChatLine(shapes::ChatLine) adds {
        /// The linked device that sent this copy. A copy has no signature of its author.
        #[serde(skip_serializing_if = "Option::is_none")]
        copied_from: Option<CopySource>,
        /// Whether the person has yet to read it; in `conv.read` only.
        #[serde(skip_serializing_if = "std::ops::Not::not")]
        unread: bool,
        /// Whether it has the person's `@name`, or `@here`; in `conv.read` only.
        #[serde(skip_serializing_if = "std::ops::Not::not")]
        mentions_you: bool,
        /// Whether this device gave up uploading one of its files; in `conv.read` only.
        #[serde(skip_serializing_if = "std::ops::Not::not")]
        upload_failed: bool,
        /// Whether it waits on this device for the relay, although its state is `sent`; in `conv.read` only.
        #[serde(skip_serializing_if = "std::ops::Not::not")]
        queued: bool,
        /// Whether it arrived after a later message had been read or written; in `conv.read` only, also without `copies`.
        #[serde(skip_serializing_if = "std::ops::Not::not")]
        late: bool,
        /// The files of which this device keeps no copy; in `conv.read` and `conv.line`, also without `copies`.
        #[serde(skip_serializing_if = "Vec::is_empty")]
        expiring_files: Vec<FileExpiry>,
        /// The first message of its thread; in `conv.read` only.
        #[serde(skip_serializing_if = "Option::is_none")]
        quote: Option<Box<ChatExcerpt>>,
    }

    /// A chat message whose text is cut to its start.
    ChatExcerpt(shapes::ChatLine) adds {
        /// The linked device that sent this copy.
        #[serde(skip_serializing_if = "Option::is_none")]
        copied_from: Option<CopySource>,
    }

    /// One conversation and its read state.
    ConversationView(shapes::ConversationView) adds {
        /// Its newest message.
        #[serde(skip_serializing_if = "Option::is_none")]
        last: Option<ChatExcerpt>,
        /// The people whom another member lists and this device does not, or the reverse.
        #[serde(skip_serializing_if = "Vec::is_empty")]
        disputed: Vec<PersonId>,
        /// Those of the disputed people who are known to have left or been removed.
        #[serde(skip_serializing_if = "Vec::is_empty")]
        removed: Vec<PersonId>,
    }
}

impl ChatLine {
    /// Returns when the file at `index` expires, unless this device keeps it.
    #[must_use]
    pub fn file_expiry(&self, index: usize) -> Option<&FileExpiry> {
        self.expiring_files.iter().find(|expiry| expiry.index == index)
    }
}

/// When a chat message's file leaves the relay.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[non_exhaustive]
pub struct FileExpiry {
    /// The file's position in `files`, from 0.
    pub index: usize,
    /// The time by which it expires.
    pub at: messaging_core::time::Ms,
    /// Whether that time has passed.
    pub expired: bool,
}

/// The linked device from which a chat message was copied.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[non_exhaustive]
pub struct CopySource {
    /// Its id.
    pub device: MachineId,
    /// Its label at that time.
    pub label: Label,
}

impl CopySource {
    /// Names a device.
    #[must_use]
    pub const fn new(device: MachineId, label: Label) -> Self {
        Self { device, label }
    }
}

/// One page of a conversation, oldest first.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(tag = "kind", rename_all = "snake_case")]
#[non_exhaustive]
pub enum ConvPage {
    /// Chat messages in a direct conversation or a channel.
    Lines(ChatPage),
    /// What a session exchanged with another agent.
    Agent {
        /// The conversation.
        conversation: Conversation,
        /// The entries.
        entries: Vec<ConvEntry>,
        /// Whether more follow in the direction read.
        more: bool,
    },
}

/// A page of chat messages. It is ordered by time with `byTime`, or if the conversation has copies and `after` is absent. Otherwise it is in the order of arrival.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
#[non_exhaustive]
pub struct ChatPage {
    /// The conversation.
    pub conversation: Room,
    /// The chat messages.
    pub lines: Vec<ChatLine>,
    /// Whether more follow in the direction read.
    pub more: bool,
    /// Set if `fromUnread` moved the page, so that newer messages follow it.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub newer: bool,
    /// How many copies the conversation has, if the call did not ask for them.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub omitted_copies: Option<u64>,
    /// The messages that their age or a size limit has deleted here.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub deleted: Option<DeletedMessages>,
    /// In a direct conversation, the person's devices that they have neither linked nor removed. Messages sent there are missing.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub unlinked: Vec<Label>,
    /// Since when this device had been offline, for a week after it returns from more than seven days.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub offline_since: Option<messaging_core::time::Ms>,
}

impl ChatPage {
    /// Creates a page with the released members.
    #[must_use]
    pub const fn new(conversation: Room, lines: Vec<ChatLine>, more: bool) -> Self {
        Self {
            conversation,
            lines,
            more,
            newer: false,
            omitted_copies: None,
            deleted: None,
            unlinked: Vec::new(),
            offline_since: None,
        }
    }
}

/// The deleted messages of one conversation.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[non_exhaustive]
pub struct DeletedMessages {
    /// How many there were.
    pub count: u64,
    /// How many of them were unread.
    pub unread: u64,
}

/// The matching chat messages, newest first.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[non_exhaustive]
pub struct Hits {
    /// The chat messages.
    pub hits: Vec<ChatLine>,
    /// Whether more were found.
    pub more: bool,
    /// Whether the searched conversations have copies that the call did not ask for, whatever the query.
    #[serde(default, rename = "omitsCopies", skip_serializing_if = "std::ops::Not::not")]
    pub omits_copies: bool,
}

/// The conversations, newest first.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[non_exhaustive]
pub struct Conversations {
    /// The conversations.
    pub conversations: Vec<ConversationView>,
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

/// A page of the export, oldest first.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[non_exhaustive]
pub struct HeldPage {
    /// The stored items.
    pub entries: Vec<Held>,
    /// The cursor for the next page. Absent on the last page.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub cursor: Option<String>,
}
