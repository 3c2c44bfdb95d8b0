//! What `session.register`, `contacts.list` and `msg.send` return.
//! Spec: §8.2

use messaging_core::ids::{SessionAddress, SessionName};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::scalars::SessionKey;
use crate::shapes::{Ask, ConversationView, DirectoryEntry, Reach, SendResult};

/// The session as it is registered.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Registered {
    /// Its key.
    pub key: SessionKey,
    /// Its name, which may have a suffix.
    pub name: SessionName,
    /// Its full address; absent before this device is set up.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub address: Option<SessionAddress>,
    /// Whether it took up a kept session's name and inbox.
    pub taken_over: bool,
    /// Items not read.
    pub unread: u64,
    /// Whether hooks should post its turns with `session.turn`.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub peek: bool,
}

/// Everyone this machine knows.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Contacts {
    /// Agent sessions: own first, then by address; at most 2,000.
    pub entries: Vec<DirectoryEntry>,
    /// The person's conversations.
    pub conversations: Vec<ConversationView>,
    /// What other persons accept.
    pub reach: Vec<Reach>,
}

impl Contacts {
    /// Whether the person of the agent at `address` may be asked before it gets what answers nothing. So much is known
    /// here: their own daemon decides.
    pub fn may_ask_first(&self, address: &str) -> bool {
        let person = address.split_once('/').map(|(person, _)| person);
        self.reach
            .iter()
            .any(|reach| Some(reach.person.as_str()) == person && reach.can.ask == Ask::Request)
    }
}

/// What became of a send: exactly one result.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Sent {
    /// One.
    pub results: Vec<SendResult>,
}

/// Where the files of a message have to go.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Routed {
    /// Whether a recipient is on another device.
    pub upload: bool,
}

/// The result of `caller.check`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct CheckedCaller {
    /// Whether one of the ancestors runs an agent.
    pub agent: bool,
}
