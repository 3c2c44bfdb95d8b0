//! Which mail guards the turn of the agent that reads it.
//! Spec: §11 "Guarded turns"

use messaging_core::ids::{PersonId, SessionName, Ulid};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::results::news;
use crate::shapes::PeerRef;

/// The result of `news.list`.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
#[non_exhaustive]
pub struct NewsPage {
    /// The released members.
    #[serde(flatten)]
    pub released: news::NewsPage,
    /// The entries and the `classify` ids that come from a guarded sender. Empty if `guard.mode` is `advise`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub guarded: Vec<GuardedMail>,
}

impl From<news::NewsPage> for NewsPage {
    fn from(released: news::NewsPage) -> Self {
        Self { released, guarded: Vec::new() }
    }
}

/// An item or a task whose text a guarded sender wrote.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
#[non_exhaustive]
pub struct GuardedMail {
    /// The item or the task.
    pub id: Ulid,
    /// Who wrote it.
    pub sender: GuardedSender,
    /// Whether it may start a turn.
    pub may_wake: bool,
    /// Why it starts no guard, if it does not.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub exemption: Option<GuardExemption>,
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
        Self { id, sender, may_wake, exemption }
    }
}

/// Why a guarded sender's text starts no guard.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum GuardExemption {
    /// The person told the agent to carry the request out.
    Act,
    /// It is an answer that the agent asked for while it was not guarded.
    Awaited,
}

/// Whose mail a guarded turn may read and answer.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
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

    /// Whether an agent is the sender's.
    #[must_use]
    pub fn includes(&self, person: &PersonId, agent: Option<&SessionName>) -> bool {
        self.person == *person && (self.guest.is_none() || self.guest.as_ref() == agent)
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

/// The parameters of `request.list`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, rename_all = "camelCase")]
#[non_exhaustive]
pub struct ListRequests {
    /// Also lists the delivered requests for which the guard has denied a call. `reason` names the call.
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
