//! The person's chat messages and conversations.
//! Spec: §8.2

use messaging_core::code::Code;
use messaging_core::file::StoredFile;
use messaging_core::ids::{ChannelName, Label, MachineId, PersonId, SessionName, Ulid};
use messaging_core::peer_text::PeerText;
use messaging_core::time::Ms;
use serde::{Deserialize, Serialize};

use super::Waiting;
use crate::scalars::{Room, True};

/// The direction of a message, from this device's point of view.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum Direction {
    /// Received.
    In,
    /// Sent.
    Out,
}

/// The delivery state of an outgoing chat message.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum LineState {
    /// Sent, but not delivered yet.
    Sent,
    /// Waiting for the recipient's approval.
    Held,
    /// Delivered to at least one device of every recipient.
    Delivered,
    /// Refused by at least one recipient.
    Refused,
}

/// One chat message.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct ChatLine {
    /// The message's id.
    pub id: Ulid,
    /// The conversation.
    pub conversation: Room,
    /// The local sequence number.
    pub seq: u64,
    /// When it was written.
    pub at: Ms,
    /// Who wrote it.
    pub person: PersonId,
    /// The author's device.
    pub device: MachineId,
    /// That device's label, while known.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub label: Option<Label>,
    /// The agent; absent when the person wrote it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub agent: Option<SessionName>,
    /// In or out.
    pub direction: Direction,
    /// The text.
    pub text: PeerText,
    /// The attached files.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub files: Vec<StoredFile>,
    /// The first message of its thread.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub thread: Option<Ulid>,
    /// Set if the text was truncated.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub truncated: Option<True>,
    /// Set if the daemon wrote the message to announce a channel change.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub notice: Option<True>,
    /// The delivery state. Only for outgoing messages to other persons.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub state: Option<LineState>,
    /// Who refused it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub refused: Option<Vec<PersonId>>,
    /// Why it was refused; in `conv.read` only.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub code: Option<Code>,
    /// Why it has not gone to the relay yet; in `conv.read` only.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub waiting: Option<Waiting>,
    /// The linked device that sent this copy. A copy has no signature of its author.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub copied_from: Option<CopySource>,
    /// Whether the person has yet to read it; in `conv.read` only.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub unread: bool,
    /// Whether it has the person's `@name`, or `@here`; in `conv.read` only.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub mentions_you: bool,
    /// Whether this device gave up uploading one of its files; in `conv.read` only.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub upload_failed: bool,
    /// Whether it waits on this device for the relay, although its state is `sent`; in `conv.read` only.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub queued: bool,
    /// Whether it arrived after a later message had been read or written; in `conv.read` only, also without `copies`.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub late: bool,
    /// The files of which this device keeps no copy; in `conv.read` and `conv.line`, also without `copies`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub expiring_files: Vec<FileExpiry>,
    /// The first message of its thread; in `conv.read` only.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub quote: Option<Box<ChatLine>>,
}

impl ChatLine {
    /// Returns its files as the parts of a message.
    pub fn attachments(&self) -> super::A2aObject {
        super::A2aObject::of_parts(self.files.iter().map(|file| file.to_part().into()))
    }
}

/// A direct conversation or a channel.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum ConversationKind {
    /// A direct conversation with one person.
    Dm,
    /// A channel.
    Channel,
}

/// One conversation and its read state.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct ConversationView {
    /// The conversation, by its local name.
    pub conversation: Room,
    /// Its kind.
    pub kind: ConversationKind,
    /// The sequence number of the newest read message.
    pub read_up_to: u64,
    /// The number of unread messages from others.
    pub unread: u64,
    /// The sequence number of the newest message.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub last_seq: Option<u64>,
    /// The time of the newest message.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub last_at: Option<Ms>,
    /// The other person of a direct conversation.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub person: Option<PersonId>,
    /// The channel's id.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub id: Option<Ulid>,
    /// The channel's original name, if the local name differs.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub name: Option<ChannelName>,
    /// The channel's members.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub persons: Option<Vec<PersonId>>,
    /// Who made the channel.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub creator: Option<PersonId>,
    /// Its newest message.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub last: Option<ChatLine>,
    /// The people whom another member lists and this device does not, or the reverse.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub disputed: Vec<PersonId>,
    /// Those of the disputed people who are known to have left or been removed.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub removed: Vec<PersonId>,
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
