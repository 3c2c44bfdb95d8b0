//! `conv.*`, `search` and `person.send`: the person's conversations.
//! Spec: §8.2

use messaging_core::file::{FILES_PER_LINE, StoredFile};
use messaging_core::ids::{Label, SessionName, Ulid};
use messaging_core::time::Ms;
use serde::{Deserialize, Serialize};

use crate::line::LINE_BYTES;
use crate::params::Params;
use crate::scalars::{Conversation, Count, Printable, Room, SessionKey, Str};
use crate::shapes::{ChatLine, ConvEntry, ConversationView, EntryCursor};

/// Reads one page of a conversation, oldest first.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct Read {
    /// The session. Required for an `agent:` conversation.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub key: Option<SessionKey>,
    /// The conversation.
    pub conversation: Conversation,
    /// Limits the page to one thread, given by the id of any of its messages.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub thread: Option<Ulid>,
    /// Returns the latest entries before this position.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub before: Option<PageCursor>,
    /// Returns the earliest entries after this position.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub after: Option<PageCursor>,
    /// The page size. Defaults to 50 chat messages or 30 entries.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub limit: Option<Count<1, 100, 50>>,
    /// Includes the copies from linked devices. Only the person's clients may ask for them.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub copies: bool,
    /// With `copies`, starts at the first unread message if the latest page does not have it.
    #[serde(default, rename = "fromUnread", skip_serializing_if = "std::ops::Not::not")]
    pub from_unread: bool,
    /// With `copies` and `after`, returns what was written after that message, instead of what arrived after it.
    #[serde(default, rename = "byTime", skip_serializing_if = "std::ops::Not::not")]
    pub by_time: bool,
}

/// A position in a conversation: a chat message's sequence number, or an entry's time and id for
/// `agent:`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(untagged)]
pub enum PageCursor {
    /// In a direct conversation or a channel.
    Line(u64),
    /// With another agent.
    Entry(EntryCursor),
}

impl<'de> Deserialize<'de> for PageCursor {
    fn deserialize<D: serde::Deserializer<'de>>(from: D) -> Result<Self, D::Error> {
        use serde::de::Error as _;
        let value = serde_json::Value::deserialize(from)?;
        let decoded_cursor = if value.is_number() {
            messaging_core::json::decode(&value).map(Self::Line)
        } else {
            messaging_core::json::decode(&value).map(Self::Entry)
        };
        decoded_cursor.map_err(|_| D::Error::custom("a number, or a time and an id"))
    }
}

impl Params for Read {
    fn check(&self) -> Result<(), &'static str> {
        let is_agent_conversation = matches!(self.conversation, Conversation::Agent { .. });
        let is_valid_cursor = |cursor: &Option<PageCursor>| match cursor {
            None => true,
            Some(PageCursor::Line(_)) => !is_agent_conversation,
            Some(PageCursor::Entry(_)) => is_agent_conversation,
        };
        if is_agent_conversation && self.key.is_none() {
            return Err("key");
        }
        if is_agent_conversation && self.thread.is_some() {
            return Err("thread");
        }
        if !is_valid_cursor(&self.before) {
            return Err("before");
        }
        if !is_valid_cursor(&self.after) || (self.before.is_some() && self.after.is_some()) {
            return Err("after");
        }
        let has_position = self.before.is_some() || self.after.is_some() || self.thread.is_some();
        if self.from_unread && (has_position || !self.copies) {
            return Err("fromUnread");
        }
        Ok(())
    }

    fn key(&self) -> Option<&SessionKey> {
        self.key.as_ref()
    }
}

/// Searches chat messages.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct Search {
    /// What to find.
    pub query: Str<1, 256>,
    /// Only in this conversation.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub conversation: Option<Room>,
    /// The maximum number of results.
    #[serde(default)]
    pub limit: Count<1, 100, 20>,
    /// Includes the copies from linked devices. Only the person's clients may ask for them.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub copies: bool,
}

impl Params for Search {}

/// Lists the conversations, newest first.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct ListConversations {
    /// The maximum number of results.
    #[serde(default)]
    pub limit: Count<1, 200, 100>,
    /// Includes the copies from linked devices. Only the person's clients may ask for them.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub copies: bool,
}

impl Params for ListConversations {}

/// Moves the read cursor forward.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields, rename_all = "camelCase")]
pub struct MarkRead {
    /// The conversation.
    pub conversation: Room,
    /// The sequence number of the newest message that was read.
    pub up_to: u64,
    /// Includes the copies from linked devices. Only the person's clients may ask for them.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub copies: bool,
    /// Also marks these messages, wherever they are in the conversation.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub seqs: Option<crate::scalars::List<u64, 0, 100>>,
}

impl Params for MarkRead {}

/// Subscribes to all of the person's conversations.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct Subscribe {
    /// The sequence number of the last event that the client handled.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub since: Option<u64>,
    /// Includes the copies from linked devices. Only the person's clients may ask for them.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub copies: bool,
}

impl Params for Subscribe {}

/// Sends a chat message from the person.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields, rename_all = "camelCase")]
pub struct PersonSend {
    /// The conversation to send to.
    pub conversation: Room,
    /// The message text. The handler refuses text over the chat limit with `too_large`, so this
    /// type has only the request's size limit.
    pub text: Str<1, LINE_BYTES>,
    /// Files that were stored through `files.sock`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub files: Option<crate::scalars::List<StoredFile, 0, FILES_PER_LINE>>,
    /// The id of a message in the thread to reply in.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub thread: Option<Ulid>,
    /// Makes a repeated call return the first call's result.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub client_id: Option<Printable<1, 128>>,
}

impl Params for PersonSend {}

/// Names a chat message.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct OneLine {
    /// Its id.
    pub id: Ulid,
    /// Includes the copies from linked devices. Only the person's clients may ask for them.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub copies: bool,
}

impl Params for OneLine {}

/// Selects chat messages from all conversations, by exactly one of these members.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields, rename_all = "camelCase")]
pub struct FindLines {
    /// The messages and copies whose id ends with these uppercase characters.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub id_suffix: Option<Str<4, 26>>,
    /// The messages of one of this device's agents, including those of earlier windows at its address.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub agent: Option<SessionName>,
    /// The person's messages from this device that some recipient has neither received nor refused.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub undelivered: bool,
}

impl FindLines {
    /// Selects the undelivered messages.
    pub const UNDELIVERED: Self = Self { id_suffix: None, agent: None, undelivered: true };

    /// Selects by the end of the id.
    #[must_use]
    pub fn with_id_suffix(suffix: Str<4, 26>) -> Self {
        Self { id_suffix: Some(suffix), ..Self::default() }
    }

    /// Selects an agent's messages.
    #[must_use]
    pub fn of_agent(agent: SessionName) -> Self {
        Self { agent: Some(agent), ..Self::default() }
    }
}

impl Params for FindLines {}

/// One page of a conversation, oldest first.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(tag = "kind", rename_all = "snake_case")]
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
    /// Creates a page without any of the optional members.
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
pub struct DeletedMessages {
    /// How many there were.
    pub count: u64,
    /// How many of them were unread.
    pub unread: u64,
}

/// The matching chat messages, newest first.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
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
    /// The agents that a channel's message mentions or answers, such as `me/shop`. A channel wakes none of them.
    #[serde(rename = "notWoken", default, skip_serializing_if = "Vec::is_empty")]
    pub not_woken: Vec<String>,
    /// The agent whose message in the chat `me` it replies to. That agent gets it as mail too.
    #[serde(rename = "passedTo", skip_serializing_if = "Option::is_none")]
    pub passed_to: Option<messaging_core::ids::SessionName>,
    /// An agent's message in the chat `me` that it follows without replying to it. That agent does not see it.
    #[serde(rename = "notAnswered", skip_serializing_if = "Option::is_none")]
    pub not_answered: Option<Ulid>,
}

impl LineSent {
    /// Tells the person which agent gets their message, or how to reach one that does not.
    #[must_use]
    pub fn describe_agents(&self) -> Option<String> {
        if let Some(agent) = &self.passed_to {
            return Some(format!("Your reply is on its way to the agent {agent}."));
        }
        if let Some(id) = &self.not_answered {
            return Some(format!(
                "No agent sees this. To answer the one that wrote last, reply to its message: `messaging reply {id} TEXT`."
            ));
        }
        let first = self.not_woken.first()?;
        let agents = self.not_woken.join(" or ");
        Some(format!(
            "A channel does not wake {agents}. For that, use `messaging send {first} TEXT`."
        ))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::params::decode;
    use serde_json::json;

    #[test]
    fn a_cursor_must_be_of_the_conversations_kind() {
        let key = "k".repeat(22);
        let entry = json!({"at": 1, "id": "01ARZ3NDEKTSV4RRFFQ69G5FAV"});
        for (params, fault) in [
            (json!({"conversation": "dm:bob"}), None),
            (json!({"conversation": "dm:bob", "before": 5}), None),
            (json!({"conversation": "agent:bob/api", "key": key, "after": entry}), None),
            (json!({"conversation": "agent:bob/api"}), Some("key")),
            (
                json!({"conversation": "agent:bob/api", "key": key, "thread": "01ARZ3NDEKTSV4RRFFQ69G5FAV"}),
                Some("thread"),
            ),
            (json!({"conversation": "agent:bob/api", "key": key, "before": 5}), Some("before")),
            (json!({"conversation": "dm:bob", "after": entry}), Some("after")),
            (json!({"conversation": "dm:bob", "before": 5, "after": 6}), Some("after")),
            (json!({"conversation": "dm:bob", "before": {"at": 1, "id": "x"}}), Some("before")),
            (json!({"conversation": "dm:bob", "before": null}), Some("before")),
        ] {
            let path = decode::<Read>(Some(&params)).err().map(|fault| fault.path);
            assert_eq!(path.as_deref(), fault, "{params}");
        }
    }
}
