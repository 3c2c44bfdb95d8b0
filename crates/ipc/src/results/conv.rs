//! What `conv.*`, `search`, `person.send` and `channel.*` return.
//! Spec: §8.2

use messaging_core::ids::Ulid;
use messaging_core::time::Ms;
use serde::{Deserialize, Serialize};

use crate::scalars::{Conversation, Room};
use crate::shapes::{ChatLine, ConvEntry, ConversationView};

/// One page of a conversation, oldest first.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(tag = "kind", rename_all = "snake_case")]
pub enum ConvPage {
    /// Chat messages in a direct conversation or a channel.
    Lines {
        /// The conversation.
        conversation: Room,
        /// The chat messages.
        lines: Vec<ChatLine>,
        /// Whether more follow in the direction read.
        more: bool,
    },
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

/// The matching chat messages, newest first.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Hits {
    /// The chat messages.
    pub hits: Vec<ChatLine>,
    /// Whether more were found.
    pub more: bool,
}

/// The conversations, newest first.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Conversations {
    /// The conversations.
    pub conversations: Vec<ConversationView>,
}

/// The read state of a conversation.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct ReadState {
    /// The sequence number of the newest read message.
    pub read_up_to: u64,
    /// The number of unread messages.
    pub unread: u64,
}

/// The starting point of a subscription.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct ConvSubscribed {
    /// The latest sequence number at the time of the call.
    pub seq: u64,
    /// Whether missed events were not replayed, because the replay would have been incomplete.
    pub gap: bool,
}

/// A sent chat message, as stored.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct LineSent {
    /// Its id.
    pub id: Ulid,
    /// The conversation.
    pub conversation: Room,
    /// The local sequence number.
    pub seq: u64,
    /// The send time.
    pub at: Ms,
}

/// A channel after a change.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct ChannelChanged {
    /// The channel.
    pub channel: ConversationView,
}
