//! The other end of a conversation: who they are, what they accept, when they will see a message.
//! Spec: §8.2

use messaging_core::ids::{
    ClientKind, Label, MachineId, PersonId, ScopeLabel, SessionAddress, SessionName,
};
use messaging_core::peer_text::PeerText;
use messaging_core::time::Ms;
use serde::{Deserialize, Serialize};

use crate::scalars::True;

pub use messaging_core::consent::{CardCan as Can, ConsentClass};

/// The author of a message, and their device.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct PeerRef {
    /// The person.
    pub person: PersonId,
    /// The device.
    pub device: MachineId,
    /// The device's label.
    pub label: Label,
    /// The agent; absent when the person wrote it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub agent: Option<SessionName>,
    /// The agent's full address; absent when the person wrote it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub address: Option<SessionAddress>,
}

/// When the recipient will likely see a message. A hint, not a promise.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum Expect {
    /// The recipient's device is not connected.
    Offline,
    /// No client is attached to the session, so the message waits for one.
    Kept,
    /// The session's host is asked to wake it.
    Wake,
    /// When the agent checks its inbox.
    OnRead,
    /// At the agent's next turn.
    NextTurn,
    /// When the agent is next prompted.
    NextPrompt,
}

/// Where a [`Reach`] comes from.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum ReachSource {
    /// Their signed contact card.
    Card,
    /// The default permissions for their relation to this person.
    Default,
}

/// What another person's card says may be sent to them.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct Reach {
    /// The person.
    pub person: PersonId,
    /// What they accept.
    pub can: Can,
    /// Whether this comes from a card or from the defaults.
    pub source: ReachSource,
    /// When the card was signed.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub at: Option<Ms>,
    /// When one of their devices last changed, if within seven days.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub devices_changed_at: Option<Ms>,
    /// Whether they are of this person's organisation, in a directory realm.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub org: Option<OrgTie>,
}

/// The relation between two persons' verified organisations.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum OrgTie {
    /// Both are in the same organisation.
    Same,
    /// They are in different organisations.
    Other,
    /// At least one of them has no organisation.
    None,
}

/// Whether an agent is idle or busy.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum SessionState {
    /// Waiting for its person.
    Idle,
    /// In a turn.
    Busy,
}

/// How a session's client receives messages.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum SessionTier {
    /// The client passes messages to the agent automatically.
    Push,
    /// The agent polls for messages.
    Pull,
}

/// An agent session, local or remote.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct DirectoryEntry {
    /// Its full address.
    pub address: SessionAddress,
    /// Its person.
    pub person: PersonId,
    /// Its device.
    pub device: MachineId,
    /// The device's label.
    pub label: Label,
    /// Its name.
    pub agent: SessionName,
    /// The kind of client that runs it.
    pub client: ClientKind,
    /// Idle or busy.
    pub state: SessionState,
    /// Push or pull.
    pub tier: SessionTier,
    /// When that state began.
    pub since: Ms,
    /// Whether its device is connected and a client is attached.
    pub online: bool,
    /// Set if no client is attached and the session is waiting for one.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub kept: Option<True>,
    /// Set if its host can wake it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub wake: Option<True>,
    /// Set for a session on this device.
    #[serde(rename = "self", skip_serializing_if = "Option::is_none")]
    pub own: Option<True>,
    /// The folder it works in; only for a session of this device, on the admin socket.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub folder: Option<PeerText>,
    /// The repository it works in, when shared.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub repo: Option<PeerText>,
    /// The branch, when shared.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub branch: Option<PeerText>,
    /// What it is doing, when shared.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub doing: Option<PeerText>,
    /// The session's capabilities.
    pub features: Vec<PeerText>,
    /// The person's verified name, in a directory realm.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub name: Option<PeerText>,
    /// The person's handle, in a directory realm.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub handle: Option<PeerText>,
    /// When the session would likely see a message sent now.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub expect: Option<Expect>,
}

impl DirectoryEntry {
    /// Whether it is a share, which answers questions about a repository.
    #[must_use]
    pub fn is_share(&self) -> bool {
        self.client.as_str() == crate::methods::share::CLIENT_KIND
    }
}

/// A summary of a delegation chain.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct DelegationSummary {
    /// The sessions in the chain, from the original requester to the executor.
    pub addresses: Vec<SessionAddress>,
    /// The chain's length.
    pub depth: u64,
    /// The maximum length allowed.
    pub max_depth: u64,
    /// The labels that limit the delegation.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub scope: Option<Vec<ScopeLabel>>,
    /// The expiry time.
    pub exp: Ms,
}

/// Another person's relation to this person.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum Relation {
    /// The same person.
    #[serde(rename = "self")]
    Own,
    /// In the same organisation.
    Org,
    /// An accepted contact.
    Contact,
    /// None of these.
    Stranger,
}

/// A person as the realm verified them.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Person {
    /// Their id.
    pub person: PersonId,
    /// Their name.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub name: Option<PeerText>,
    /// Their handle.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub handle: Option<PeerText>,
    /// Their email.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub email: Option<PeerText>,
    /// Their organisation.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub org: Option<PeerText>,
    /// Their relation to this person.
    pub relation: Relation,
    /// Whether a device of theirs is connected.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub online: Option<bool>,
}
