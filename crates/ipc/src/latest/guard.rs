//! Which mail guards the turn of the agent that reads it.
//! Spec: §11 "Guarded turns"

use messaging_core::ids::{PersonId, SessionName, Ulid};
use serde::{Deserialize, Serialize};

use crate::results::activity::Decision;
use crate::results::news;
use crate::scalars::{Email, Target};
use crate::shapes::{Content, Part, PeerRef};

/// The result of `news.list`.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
#[non_exhaustive]
pub struct NewsPage {
    /// The released members.
    #[serde(flatten)]
    pub released: news::NewsPage,
    /// The entries and the `classify` ids that come from a guarded sender. Empty if `guard.mode` is `advise`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub guarded: Vec<GuardedMail>,
    /// Whether a call that the guard stopped waits for the person's answer.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub awaits_approval: bool,
}

impl From<news::NewsPage> for NewsPage {
    fn from(released: news::NewsPage) -> Self {
        Self { released, guarded: Vec::new(), awaits_approval: false }
    }
}

/// An item or a task whose text a guarded sender wrote.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
#[non_exhaustive]
pub struct GuardedMail {
    /// The item or the task.
    pub id: Ulid,
    /// Who wrote it.
    pub sender: GuardedSender,
    /// The sender's verified address in a key directory, if it is safe to show to a model. It is only for display.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub sender_email: Option<Email>,
    /// Whether it may start a turn.
    pub may_wake: bool,
    /// Why it starts no guard, if it does not.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub exemption: Option<GuardExemption>,
    /// The calls that the guard stopped for it, and that the person has since answered.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub answered_calls: Vec<AnsweredCall>,
}

/// The person's answer to a call that the guard stopped.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[non_exhaustive]
pub struct AnsweredCall {
    /// The id of its approval.
    pub id: Ulid,
    /// The answer.
    pub decision: Decision,
}

impl AnsweredCall {
    /// Describes an answer.
    #[must_use]
    pub const fn new(id: Ulid, decision: Decision) -> Self {
        Self { id, decision }
    }
}

impl GuardedMail {
    /// Stands for its text in a list that a model reads.
    pub const WITHHELD: &'static str = "[withheld: reading it guards this turn]";

    /// Describes an item or a task.
    #[must_use]
    pub const fn new(
        id: Ulid,
        sender: GuardedSender,
        may_wake: bool,
        exemption: Option<GuardExemption>,
    ) -> Self {
        Self { id, sender, sender_email: None, may_wake, exemption, answered_calls: Vec::new() }
    }
}

/// Why a guarded sender's text starts no guard.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum GuardExemption {
    /// The person told the agent to carry the request out.
    Act,
    /// It is an answer that the agent asked for while it was not guarded.
    Awaited,
}

/// Whose mail a guarded turn may read and answer.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields, rename_all = "camelCase")]
#[non_exhaustive]
pub struct GuardedSender {
    /// The sender's person.
    pub person: PersonId,
    /// The sender's session, for a guest such as a tau contact. A guest's person is the agent's own.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub guest: Option<SessionName>,
}

impl GuardedSender {
    /// Stands for all of a person's agents, or for one guest.
    #[must_use]
    pub const fn new(person: PersonId, guest: Option<SessionName>) -> Self {
        Self { person, guest }
    }

    /// Returns the sender's name for a sentence: the verified `email`, if the daemon gave one.
    #[must_use]
    pub fn name(&self, email: Option<&Email>) -> String {
        email.map_or_else(|| self.to_string(), |email| email.as_str().to_owned())
    }

    /// Whether an agent is the sender's.
    #[must_use]
    pub fn includes(&self, person: &PersonId, agent: Option<&SessionName>) -> bool {
        self.person == *person && (self.guest.is_none() || self.guest.as_ref() == agent)
    }

    /// Marks a message of this sender's guarded turn, so that its answer is guarded too. `own` is the agent's person.
    ///
    /// Errors: why such a turn may not send it.
    pub fn mark_send(
        &self,
        own: Option<&PersonId>,
        send: &mut super::Send,
    ) -> Result<(), &'static str> {
        let is_allowed = match &send.to {
            Target::Person(person) => Some(person) == own && send.request.is_none(),
            Target::Agent(to) if Some(&to.person) == own && to.session.as_str() == "cli" => true,
            Target::Agent(to) => self.includes(&to.person, Some(&to.session)),
            Target::Channel(_) => false,
        };
        if !is_allowed {
            return Err(
                "this turn is guarded: it can write only to the agents of the person who started it, and to me/cli",
            );
        }

        send.guarded = true;
        Self::check_parts(&send.parts)
    }

    /// Checks that a guarded turn may send these parts.
    ///
    /// Errors: one is not plain text.
    pub fn check_parts(parts: &[Part]) -> Result<(), &'static str> {
        let is_text = |part: &Part| matches!(part.content(), Some(Content::Text(_)));
        if parts.iter().all(is_text) {
            Ok(())
        } else {
            Err("this turn is guarded: it can send text, but no files or data")
        }
    }

    /// Whether a peer is the sender's.
    #[must_use]
    pub fn is(&self, peer: &PeerRef) -> bool {
        self.includes(&peer.person, peer.agent.as_ref())
    }
}

impl std::fmt::Display for GuardedSender {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match &self.guest {
            Some(guest) => guest.fmt(f),
            None => self.person.fmt(f),
        }
    }
}

/// What a hook reports of the running turn.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields, rename_all = "camelCase")]
#[non_exhaustive]
pub struct RunningTurn {
    /// Whose turn it is, if it is guarded.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub guarded_for: Option<GuardedSender>,
}

/// The parameters of `request.list`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields, rename_all = "camelCase")]
#[non_exhaustive]
pub struct ListRequests {
    /// Also lists the delivered requests that the guard has stopped: they may not wake their agent, or it
    /// has denied a call, which `reason` then names.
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
    /// The start of the `reason` of a request for which the guard has denied a call.
    pub const STOPPED: &'static str = "Your agent needs --act for this call:";
}

impl crate::params::Params for ListRequests {}
