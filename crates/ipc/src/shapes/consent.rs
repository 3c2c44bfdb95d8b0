//! A person's grants, and the requests that are waiting for their approval.
//! Spec: §8.2, §6.9

use messaging_core::ids::{
    ChannelName, Label, MachineId, PersonId, SessionAddress, SessionName, Ulid,
};
use messaging_core::peer_text::PeerText;
use messaging_core::prefilter::Flag;
use messaging_core::time::Ms;
use serde::{Deserialize, Serialize};

use super::{DelegationSummary, HoldReasons};

pub use messaging_core::consent::{AgentMailLevel as AgentMail, AskLevel as Ask, ChatLevel};

/// The subject of a grant, in a result.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(untagged)]
pub enum GrantSubject {
    /// A person.
    Person {
        /// Their id.
        person: PersonId,
    },
    /// The members of a channel.
    Channel {
        /// The channel's id.
        channel: Ulid,
        /// Its local name, while this person is in it.
        #[serde(skip_serializing_if = "Option::is_none")]
        name: Option<ChannelName>,
    },
}

/// A consent grant as stored on this device.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct GrantView {
    /// The person or channel that the grant applies to.
    pub subject: GrantSubject,
    /// Its id.
    pub id: Ulid,
    /// When it was signed.
    pub ts: Ms,
    /// The device that signed it.
    pub by: MachineId,
    /// When another device signed it again.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub resigned_at: Option<Ms>,
    /// The level for chat messages.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub chat: Option<ChatLevel>,
    /// The level for chat messages from agents.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub agent_mail: Option<AgentMail>,
    /// The level for requests to agents.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub ask: Option<Ask>,
    /// The time at which trust expires.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub trusted_until: Option<Ms>,
    /// Whether the person can be found by exact email address. Only in the person's grant about
    /// themselves.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub discoverable: Option<bool>,
}

/// Permissive levels that lapsed when their signing device was removed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct ReviewItem {
    /// The person or channel that the levels applied to.
    pub subject: GrantSubject,
    /// The level for chat messages.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub chat: Option<ChatLevel>,
    /// The level for chat messages from agents.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub agent_mail: Option<AgentMail>,
    /// The level for requests to agents.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub ask: Option<Ask>,
    /// The time at which trust would have expired.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub trusted_until: Option<Ms>,
    /// Whether the person could be found by exact email address.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub discoverable: Option<bool>,
    /// When they lapsed.
    pub lapsed_at: Ms,
}

/// Mail or a task.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum TaskOrMessage {
    /// A message.
    #[default]
    Message,
    /// A task.
    Task,
}

/// A request that is waiting for the person's approval.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(tag = "kind", rename_all = "snake_case", rename_all_fields = "camelCase")]
pub enum RequestView {
    /// A message to one of the person's agents.
    Message(HeldAsk),
    /// A task for one of the person's agents.
    Task(HeldAsk),
    /// A message request of a stranger.
    Contact {
        /// The request's envelope.
        id: Ulid,
        /// The sender.
        person: PersonId,
        /// The sender's device.
        device: MachineId,
        /// That device's label.
        label: Label,
        /// Their verified name.
        name: PeerText,
        /// Their email.
        #[serde(skip_serializing_if = "Option::is_none")]
        email: Option<PeerText>,
        /// Their organisation.
        #[serde(skip_serializing_if = "Option::is_none")]
        org: Option<PeerText>,
        /// The request's text.
        text: PeerText,
        /// Signs of prompt injection that the pattern-based pre-filter found in the text.
        #[serde(default, skip_serializing_if = "Vec::is_empty")]
        flags: Vec<Flag>,
        /// The arrival time.
        at: Ms,
        /// The expiry time.
        exp: Ms,
    },
    /// A suggestion from one of the person's agents to contact someone.
    Suggestion {
        /// Its id.
        id: Ulid,
        /// The agent.
        agent: SessionName,
        /// The suggested contact's email address.
        email: PeerText,
        /// The time of the suggestion.
        at: Ms,
    },
}

impl RequestView {
    /// Returns the id by which the request is answered.
    pub fn id(&self) -> Ulid {
        match self {
            Self::Message(held) | Self::Task(held) => held.id,
            Self::Contact { id, .. } | Self::Suggestion { id, .. } => *id,
        }
    }
}

/// A message or task that is waiting for approval.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct HeldAsk {
    /// The envelope.
    pub id: Ulid,
    /// The sender.
    pub person: PersonId,
    /// The sender's device.
    pub device: MachineId,
    /// That device's label.
    pub label: Label,
    /// Their agent.
    pub agent: SessionName,
    /// Their agent's address.
    pub address: SessionAddress,
    /// The local agent that the request is for.
    pub to: SessionName,
    /// The start of its text.
    pub preview: PeerText,
    /// Signs of prompt injection that the pattern-based pre-filter found in the text.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub flags: Vec<Flag>,
    /// `hold` in words. Absent if the request is only waiting for the person's consent.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub reason: Option<PeerText>,
    /// When it was held.
    pub held_at: Ms,
    /// The expiry time.
    pub exp: Ms,
    /// The chain of a delegated task.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub chain: Option<DelegationSummary>,
    /// Why it waits.
    pub hold: Box<HoldReasons>,
}
