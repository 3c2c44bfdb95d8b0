//! What `grant.*` and `request.*` return.
//! Spec: §8.2

use messaging_core::ids::{SessionName, Ulid};
use serde::{Deserialize, Serialize};

use crate::shapes::{GrantView, NoticeFrom, RequestView, ReviewItem};

/// The grants, newest first, and the lapsed levels.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Grants {
    /// The grants.
    pub grants: Vec<GrantView>,
    /// The levels that lapsed when their signing device was removed.
    pub review: Vec<ReviewItem>,
    /// Where this device's agents may write unseen.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub send: Vec<crate::held::SendGrant>,
}

/// The result of `request.revoke`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct RevokedApprovals {
    /// The requests whose approvals have ended, if there were any.
    pub ended: Vec<messaging_core::ids::Ulid>,
    /// How many of their messages were denied before an answer had left.
    pub stopped: u64,
}

/// The grant as it is now.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct GrantSet {
    /// The grant.
    pub grant: GrantView,
}

/// A description of a grant's effect.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct GrantPreview {
    /// A fixed sentence that describes the effect.
    pub sentence: String,
}

/// The requests that are waiting for the person's approval.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Requests {
    /// Messages and tasks for agents (oldest first), then message requests, then suggestions.
    pub requests: Vec<RequestView>,
}

/// The requests that were answered.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Answered {
    /// The ids.
    pub answered: Vec<Ulid>,
}

/// The kinds of request that can wait for approval.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum RequestKind {
    /// A message to an agent.
    Message,
    /// A task for an agent.
    Task,
    /// A message request.
    Contact,
    /// A suggestion from one of the person's own agents to contact someone.
    Suggestion,
}

/// What an answer would do.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct AnswerPreview {
    /// The kind of request.
    pub kind: RequestKind,
    /// The person whom the answer affects. For a suggestion, this device's own person.
    pub from: NoticeFrom,
    /// The sender's agent. For a suggestion, the agent that made it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub agent: Option<SessionName>,
    /// The local agent that the request is for.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub to: Option<SessionName>,
    /// The number of requests that the answer resolves.
    pub count: u64,
    /// A fixed sentence that describes the effect.
    pub sentence: String,
}

/// The result of `request.get`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct RequestText {
    /// All readable content of the message, as text.
    pub text: messaging_core::peer_text::PeerText,
}
