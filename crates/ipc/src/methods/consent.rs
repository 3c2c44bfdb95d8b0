//! `grant.*` and `request.*`: the person's permissions, and their answers to requests.
//! Spec: §8.2

use std::collections::BTreeMap;

use messaging_core::code::Code;
use messaging_core::ids::{ChannelName, PersonId, SessionName, Ulid};
use messaging_core::peer_text::PeerText;
use messaging_core::time::Ms;
use serde::{Deserialize, Serialize};

use crate::params::Params;
use crate::shapes::{
    AgentMail, Ask, ChatLevel, GrantView, NoticeFrom, Part, RequestView, ReviewItem,
};

/// The subject of a grant. Exactly one field must be set.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct Subject {
    /// A person.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub person: Option<PersonId>,
    /// A channel, by its local name.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub channel: Option<ChannelName>,
}

impl Subject {
    pub(crate) fn has_exactly_one_target(&self) -> bool {
        self.person.is_some() != self.channel.is_some()
    }
}

/// Lists this person's grants.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct ListGrants {
    /// Only about this subject.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub subject: Option<Subject>,
}

impl Params for ListGrants {
    fn check(&self) -> Result<(), &'static str> {
        if self.subject.as_ref().is_none_or(Subject::has_exactly_one_target) {
            Ok(())
        } else {
            Err("subject")
        }
    }
}

/// Replaces the whole grant for a subject. Setting no level clears the grant.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields, rename_all = "camelCase")]
pub struct SetGrant {
    /// The person or channel that the grant applies to.
    pub subject: Subject,
    /// The level for chat messages.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub chat: Option<ChatLevel>,
    /// The level for chat messages from agents.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub agent_mail: Option<AgentMail>,
    /// The level for requests to agents.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub ask: Option<Ask>,
    /// Trusts the subject until this time.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub trusted_until: Option<Ms>,
    /// Trusts the subject for the default duration.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub trust: Option<bool>,
    /// Whether the person can be found by exact email address. Valid only in the person's grant
    /// about themselves.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub discoverable: Option<bool>,
}

impl Params for SetGrant {
    fn check(&self) -> Result<(), &'static str> {
        if self.subject.has_exactly_one_target() { Ok(()) } else { Err("subject") }
    }
}

/// The possible answers to a request that is waiting for approval.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum Answer {
    /// Deliver only this request.
    Once,
    /// Deliver, and do not ask again.
    Always,
    /// Accept a message request.
    Accept,
    /// Decline.
    Decline,
    /// Decline and block.
    Block,
}

/// The person's answer.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct AnswerRequest {
    /// The request's id.
    pub id: Ulid,
    /// The answer.
    pub answer: Answer,
    /// Whether the answer applies to all requests of the same kind from that person.
    #[serde(default)]
    pub all: bool,
    /// With `once`, also instructs the agent to carry out this request. It needs a caller whose
    /// typed text counts as the person's, and excludes `all`.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub act: bool,
    /// With `once`, first removes the passages that the judge proposed. It excludes `all` and `act`.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub redacted: bool,
    /// With `once`, sends only this in place of a held message. Its files, data and metadata stay behind.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub text: Option<crate::methods::answer::AnswerText>,
}

impl AnswerRequest {
    /// Answers one request, as it stands.
    #[must_use]
    pub const fn new(id: Ulid, answer: Answer) -> Self {
        Self { id, answer, all: false, act: false, redacted: false, text: None }
    }
}

impl Params for AnswerRequest {
    fn check(&self) -> Result<(), &'static str> {
        let allows_one = !self.all && self.answer == Answer::Once;
        if self.text.is_some() && (self.act || self.redacted || !allows_one) {
            return Err("text");
        }
        if self.redacted && (self.act || !allows_one) {
            return Err("redacted");
        }
        if self.act && !allows_one { Err("act") } else { Ok(()) }
    }
}

/// The parameters of `request.list`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields, rename_all = "camelCase")]
pub struct ListRequests {
    /// Also lists the delivered requests that wake their agent only after an approval.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub stopped: bool,
    /// Also lists the latest 100 delivered requests that `act` still applies to.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub delivered: bool,
}

impl ListRequests {
    /// Lists what needs the person.
    pub const WAITING: Self = Self { stopped: true, delivered: false };
    /// Lists what the person can tell an agent to carry out.
    pub const FOR_ACT: Self = Self { stopped: true, delivered: true };
}

impl Params for ListRequests {}

/// The parameters of `request.revoke`, which takes an approval back. Nothing more of its request is read or answered.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct RevokeApproval {
    /// The id of the message or task, or the end of that id.
    pub id: crate::scalars::Printable<4, 26>,
}

impl Params for RevokeApproval {}

/// Reads the full text of a message or task that is waiting for approval.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct GetRequest {
    /// The request.
    pub id: Ulid,
}

impl Params for GetRequest {}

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
    pub send: Vec<crate::methods::held::SendGrant>,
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
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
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
    /// Why each allowed request that no agent got was dropped.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub undelivered: BTreeMap<Ulid, Code>,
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
    pub text: PeerText,
    /// Up to ten questions that it follows up, oldest first.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub earlier: Vec<crate::methods::answer::EarlierAnswer>,
    /// The harness's id of the conversation that its agent has, or had last.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub conversation: Option<String>,
    /// For a held message, its text parts, with which an edit starts. For a handoff, its note.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub editable: Option<PeerText>,
    /// For a held message, the text of the request that it answers.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub question: Option<PeerText>,
    /// For a held message or a handoff, its files. Of a stored one, `text` has only the name and size.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub files: Vec<Part>,
    /// Whether it hands work over.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub handoff: bool,
    /// For the held result of an offer's worker, its task.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub task: Option<crate::methods::offer::OfferTask>,
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::params::decode;
    use serde_json::json;

    #[test]
    fn a_subject_is_a_person_or_a_channel() {
        for (subject, good) in [
            (json!({"person": "bob"}), true),
            (json!({"channel": "ops"}), true),
            (json!({}), false),
            (json!({"person": "bob", "channel": "ops"}), false),
            (json!({"person": "bob", "other": 1}), false),
        ] {
            assert_eq!(decode::<SetGrant>(Some(&json!({"subject": subject}))).is_ok(), good);
            assert_eq!(decode::<ListGrants>(Some(&json!({"subject": subject}))).is_ok(), good);
        }
    }
}
