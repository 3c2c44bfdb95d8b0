//! `people.*`, `contact.*`, `card.get`, `agents.*`: persons, and the person's view of their own agents.
//! Spec: §8.2

use messaging_core::ids::{PersonId, SessionAddress, SessionName, Ulid};
use messaging_core::limits::{PRESENCE_TEXT, REQUEST_CHARS};
use messaging_core::time::Ms;
use serde::{Deserialize, Serialize};

use crate::params::Params;
use crate::scalars::{Conversation, Count, Email, Room, Str};
use crate::shapes::{
    Activity, Ask, ConvEntry, ConversationView, DeviceChangeView, DeviceView, DirectoryEntry,
    EntryCursor, GrantView, LastWords, Person, Reach,
};

/// Finds persons by a name prefix or a complete email address.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct Search {
    /// 1 to 64 UTF-16 units, or an email.
    pub query: PeopleQuery,
    /// The maximum number of results.
    #[serde(default)]
    pub limit: Count<1, 25, 10>,
    /// Search only the persons known on this device, without asking the directory.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub local: bool,
}

impl Params for Search {}

/// Searches the person's colleagues and contacts, and the person themself. Strangers are never
/// found.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct FindContacts {
    /// The start of a name, handle or email. A whole email is looked up on this device only.
    pub query: PeopleQuery,
    /// The maximum number of results.
    #[serde(default)]
    pub limit: Count<1, 25, 10>,
    /// Search only the persons known on this device, without asking the directory.
    #[serde(default)]
    pub local: bool,
}

impl Params for FindContacts {}

/// A search query: a name prefix or a complete email address.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(untagged)]
#[cfg_attr(feature = "schema", schemars(inline))]
pub enum PeopleQuery {
    /// A whole email, which may be longer than a name.
    Email(Email),
    /// The start of a name.
    Name(Str<1, 64>),
}

impl<'de> Deserialize<'de> for PeopleQuery {
    fn deserialize<D: serde::Deserializer<'de>>(from: D) -> Result<Self, D::Error> {
        let text = String::deserialize(from)?;
        if let Ok(email) = Email::parse(&text) {
            return Ok(Self::Email(email));
        }
        Str::new(text).map(Self::Name).map_err(|_| serde::de::Error::custom("a name or an email"))
    }
}

/// Names one person.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct OnePerson {
    /// The person.
    pub person: PersonId,
}

impl Params for OnePerson {}

/// Sends a message request to a stranger.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct ContactRequest {
    /// Their exact email.
    pub email: Email,
    /// The request's text.
    pub text: Str<1, REQUEST_CHARS>,
    /// The agent's suggestion that this request resolves.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub suggestion: Option<Ulid>,
}

impl Params for ContactRequest {}

/// Checks whether a message request would find a recipient.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct ContactPreview {
    /// Their exact email.
    pub email: Email,
    /// Ignored.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub text: Option<Str<1, REQUEST_CHARS>>,
    /// Ignored.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub suggestion: Option<Ulid>,
}

impl Params for ContactPreview {}

/// Reads the conversations of one of the person's agents.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct ReadAgent {
    /// The agent.
    pub agent: SessionName,
    /// The conversation to read, as `agent:<person>/<agent>`. If omitted, lists all conversations.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub conversation: Option<Conversation>,
    /// Returns the latest entries before this one.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub before: Option<EntryCursor>,
    /// The maximum number of results.
    #[serde(default)]
    pub limit: Count<1, 100, 30>,
}

/// One message that an agent of this device sent or received.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct OneMessage {
    /// The envelope id.
    pub id: messaging_core::ids::Ulid,
}

impl Params for OneMessage {}

impl Params for ReadAgent {
    fn check(&self) -> Result<(), &'static str> {
        match &self.conversation {
            Some(Conversation::Room(_)) => Err("conversation"),
            Some(Conversation::Agent { .. }) | None => Ok(()),
        }
    }
}

/// Describes an agent's address. The description is published in presence, which the relay can read.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct DescribeAgent {
    /// The agent on this device.
    pub agent: SessionName,
    /// One line. An empty text removes the description.
    pub about: Str<0, PRESENCE_TEXT>,
}

impl DescribeAgent {
    /// Creates the parameters.
    #[must_use]
    pub const fn new(agent: SessionName, about: Str<0, PRESENCE_TEXT>) -> Self {
        Self { agent, about }
    }
}

impl Params for DescribeAgent {}

/// The parameters of `agents.list`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields, rename_all = "camelCase")]
pub struct ListAgents {
    /// Leaves out the ended agents that have no unread mail and no open task.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub omit_finished: bool,
}

impl ListAgents {
    /// Lists every agent.
    pub const ALL: Self = Self { omit_finished: false };
    /// Leaves out the finished agents.
    pub const CURRENT: Self = Self { omit_finished: true };
}

impl Params for ListAgents {}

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
    /// What it is doing, if one of its hooks has run since the daemon started.
    #[serde(default, deserialize_with = "crate::scalars::or_null")]
    pub activity: Option<Activity>,
    /// How its last turn ended, if that waits for the person.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub last_words: Option<LastWords>,
    /// When mail can wake it again, if it has been woken ten times in ten minutes.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub wakes_resume_at: Option<Ms>,
}

/// The person's agents, most recent first.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Agents {
    /// The agents.
    pub agents: Vec<AgentView>,
    /// How many agents `omitFinished` left out.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub omitted: Option<u64>,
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
