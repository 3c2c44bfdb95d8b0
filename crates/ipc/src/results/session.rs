//! What `session.register`, `contacts.list` and `msg.send` return.
//! Spec: §8.2

use messaging_core::ids::{SessionAddress, SessionName};
use serde::{Deserialize, Serialize};

use crate::scalars::SessionKey;
use crate::shapes::{Ask, ConversationView, DirectoryEntry, Reach, SendResult};

/// The session as it is registered.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct Registered {
    /// Its key.
    pub key: SessionKey,
    /// Its name, which may have a suffix.
    pub name: SessionName,
    /// Its full address; absent before this device is set up.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub address: Option<SessionAddress>,
    /// Whether it took over an offline session's name and inbox.
    pub taken_over: bool,
    /// The number of unread items.
    pub unread: u64,
    /// Whether hooks should record the session's prompts and answers by calling `session.turn`.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub peek: bool,
}

/// The contacts known on this device.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Contacts {
    /// At most 2,000 agent sessions: the person's own first, then the rest sorted by address.
    pub entries: Vec<DirectoryEntry>,
    /// The person's conversations.
    pub conversations: Vec<ConversationView>,
    /// What other persons accept.
    pub reach: Vec<Reach>,
}

impl Contacts {
    /// Finds the agent with this full address.
    #[must_use]
    pub fn entry(&self, address: &str) -> Option<&DirectoryEntry> {
        self.entries.iter().find(|entry| entry.address.as_str() == address)
    }

    /// Finds an online share of the same person, to ask instead of the agent at `address`.
    /// Prefers the share that is named after the agent.
    #[must_use]
    pub fn alternative_share(&self, address: &str) -> Option<&SessionAddress> {
        let agent = self.entry(address).filter(|entry| !entry.is_share())?;
        self.entries
            .iter()
            .filter(|entry| entry.is_share() && entry.online && entry.person == agent.person)
            .min_by_key(|share| !share.agent.as_str().starts_with(agent.agent.as_str()))
            .map(|share| &share.address)
    }

    /// Whether a message to the agent at `address` may need its person's approval, unless it is a
    /// reply. This is a local estimate: the recipient's daemon decides.
    pub fn may_ask_first(&self, address: &str) -> bool {
        if self.entry(address).is_some_and(DirectoryEntry::is_share) {
            return false;
        }

        let person = address.split_once('/').map(|(person, _)| person);
        self.reach
            .iter()
            .any(|reach| Some(reach.person.as_str()) == person && reach.can.ask == Ask::Request)
    }
}

/// The outcome of a send.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Sent {
    /// Exactly one result.
    pub results: Vec<SendResult>,
}

/// Where the files of a message have to go.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Routed {
    /// Whether a recipient is on another device.
    pub upload: bool,
}

/// The result of `caller.check`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct CheckedCaller {
    /// Whether one of the ancestor processes runs an agent.
    pub agent: bool,
}
