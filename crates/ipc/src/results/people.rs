//! What `people.*`, `contact.*`, `card.get` and `agents.*` return.
//! Spec: §8.2

use messaging_core::ids::{PersonId, SessionName, Ulid};
use messaging_core::time::Ms;
use serde::{Deserialize, Serialize};

use crate::scalars::{Conversation, Room};
use crate::shapes::{ConvEntry, DeviceChangeView, DeviceView, GrantView, Person, Reach};

/// The persons found.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct People {
    /// The persons.
    pub persons: Vec<Person>,
    /// Whether more were found.
    pub more: bool,
}

/// The colleagues and contacts found.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct FoundContacts {
    /// The persons.
    pub persons: Vec<Person>,
    /// What each of them accepts. There is no entry for this device's own person.
    pub reach: Vec<Reach>,
    /// Whether more were found.
    pub more: bool,
}

/// One person.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct PersonDetail {
    /// The person.
    pub person: Person,
    /// Their devices.
    pub devices: Vec<DeviceView>,
    /// What they accept.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub reach: Option<Reach>,
    /// What they are granted.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub grant: Option<GrantView>,
    /// Up to 10 changes to their devices in the last seven days, newest first.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub device_changes: Option<Vec<DeviceChangeView>>,
}

/// A message request that was sent.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct ContactRequested {
    /// The chat message's id.
    pub id: Ulid,
    /// The conversation with them.
    pub conversation: Room,
    /// The person who was found.
    pub person: PersonId,
}

/// The result of checking whether a message request would find a recipient.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct ContactFound {
    /// Whether a recipient was found.
    pub found: bool,
}

/// Whether a card was asked for.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct CardAsked {
    /// False if the card had already been requested within the last day, so that no request was
    /// sent.
    pub sent: bool,
}

/// The state of one of the person's agents.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum AgentState {
    /// Waiting for its person.
    Idle,
    /// In a turn.
    Busy,
    /// No client is attached.
    Kept,
}

/// One of the person's agents on this device.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct AgentView {
    /// Its name.
    pub agent: SessionName,
    /// The number of other agents that it has exchanged messages with.
    pub conversations: u64,
    /// The number of unread mail items.
    pub unread: u64,
    /// The time of its last message.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub last_at: Option<Ms>,
    /// The agent's state.
    pub state: AgentState,
    /// The kind of client that runs it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub client: Option<messaging_core::ids::ClientKind>,
    /// The folder it works in.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub folder: Option<messaging_core::peer_text::PeerText>,
    /// The branch of that folder.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub branch: Option<messaging_core::peer_text::PeerText>,
    /// Whether a `news.wait` call is open that can wake the agent when it is idle.
    #[serde(default)]
    pub wakes: bool,
    /// One line about its work.
    #[serde(default, deserialize_with = "crate::scalars::or_null")]
    pub title: Option<messaging_core::peer_text::PeerText>,
    /// The status that it set.
    #[serde(default, deserialize_with = "crate::scalars::or_null")]
    pub status: Option<crate::shapes::AgentStatus>,
    /// The parent session.
    #[serde(default, deserialize_with = "crate::scalars::or_null")]
    pub parent: Option<SessionName>,
    /// Set for a worker.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub worker: Option<crate::scalars::True>,
    /// Its groups.
    #[serde(default)]
    pub groups: Vec<messaging_core::ids::GroupName>,
}

/// The person's agents, most recent first.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Agents {
    /// The agents.
    pub agents: Vec<AgentView>,
}

/// One conversation of an agent.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct AgentConversation {
    /// The conversation, identified by the other agent.
    pub conversation: Conversation,
    /// The number of unread mail items.
    pub unread: u64,
    /// The time of the last message.
    pub last_at: Ms,
}

/// An agent's conversations, or a page of one of them.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(tag = "kind", rename_all = "snake_case")]
pub enum AgentRead {
    /// The list of conversations, most recent first.
    Conversations {
        /// The conversations.
        conversations: Vec<AgentConversation>,
    },
    /// A page of one conversation, oldest first.
    Entries {
        /// The conversation.
        conversation: Conversation,
        /// The entries.
        entries: Vec<ConvEntry>,
        /// Whether there are earlier entries.
        more: bool,
    },
}
