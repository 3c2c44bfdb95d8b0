//! `conv.*`, `search` and `person.send`: the person's conversations.
//! Spec: §8.2

use messaging_core::file::{FILES_PER_LINE, StoredFile};
use messaging_core::ids::{SessionName, Ulid};
use serde::{Deserialize, Serialize};

use super::Params;
use crate::line::LINE_BYTES;
use crate::scalars::{Conversation, Count, Printable, Room, SessionKey, Str};
use crate::shapes::EntryCursor;

crate::latest::grown_params! {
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
    }

    mod read adds {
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
        Ok(())
    }

    fn key(&self) -> Option<&SessionKey> {
        self.key.as_ref()
    }
}

crate::latest::grown_params! {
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
    }

    mod search adds {
        /// Includes the copies from linked devices. Only the person's clients may ask for them.
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        pub copies: bool,
    }
}

impl Params for Search {}

crate::latest::grown_params! {
    /// Lists the conversations, newest first.
    #[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
    #[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
    #[serde(deny_unknown_fields)]
    pub struct ListConversations {
        /// The maximum number of results.
        #[serde(default)]
        pub limit: Count<1, 200, 100>,
    }

    mod list_conversations adds {
        /// Includes the copies from linked devices. Only the person's clients may ask for them.
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        pub copies: bool,
    }
}

impl Params for ListConversations {}

crate::latest::grown_params! {
    /// Moves the read cursor forward.
    #[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
    #[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
    #[serde(deny_unknown_fields, rename_all = "camelCase")]
    pub struct MarkRead {
        /// The conversation.
        pub conversation: Room,
        /// The sequence number of the newest message that was read.
        pub up_to: u64,
    }

    mod mark_read adds {
        /// Includes the copies from linked devices. Only the person's clients may ask for them.
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        pub copies: bool,
        /// Also marks these messages, wherever they are in the conversation.
        #[serde(skip_serializing_if = "Option::is_none")]
        pub seqs: Option<crate::scalars::List<u64, 0, 100>>,
    }
}

impl Params for MarkRead {}

crate::latest::grown_params! {
    /// Subscribes to all of the person's conversations.
    #[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
    #[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
    #[serde(deny_unknown_fields)]
    pub struct Subscribe {
        /// The sequence number of the last event that the client handled.
        #[serde(skip_serializing_if = "Option::is_none")]
        pub since: Option<u64>,
    }

    mod subscribe adds {
        /// Includes the copies from linked devices. Only the person's clients may ask for them.
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        pub copies: bool,
    }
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

crate::latest::grown_params! {
    /// Names a chat message.
    #[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
    #[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
    #[serde(deny_unknown_fields)]
    pub struct OneLine {
        /// Its id.
        pub id: Ulid,
    }

    mod one_line adds {
        /// Includes the copies from linked devices. Only the person's clients may ask for them.
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        pub copies: bool,
    }
}

impl Params for OneLine {}

/// Selects chat messages from all conversations, by exactly one of these members.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields, rename_all = "camelCase")]
#[non_exhaustive]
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
