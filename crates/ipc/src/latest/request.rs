//! The requests that wait for the person, each with its reasons.
//! Spec: §6.9 "Holds"

use std::ops::Deref;

use messaging_core::ids::{Label, MachineId, PersonId, SessionName, Ulid};
use messaging_core::peer_text::PeerText;
use messaging_core::prefilter::Flag;
use messaging_core::time::Ms;
use serde::{Deserialize, Serialize};

use super::HoldReasons;
use crate::shapes;

/// The result of `request.list`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[non_exhaustive]
pub struct Requests {
    /// Messages and tasks, then contact requests, then suggestions.
    pub requests: Vec<RequestView>,
}

impl From<Vec<RequestView>> for Requests {
    fn from(requests: Vec<RequestView>) -> Self {
        Self { requests }
    }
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
#[non_exhaustive]
pub struct HeldAsk {
    /// The released members.
    #[serde(flatten)]
    pub released: shapes::HeldAsk,
    /// Why it waits.
    hold: Box<HoldReasons>,
}

impl HeldAsk {
    /// Adds the reasons to a request, and words them in its `reason`.
    #[must_use]
    pub fn new(request: shapes::HeldAsk, reasons: HoldReasons) -> Self {
        let released = shapes::HeldAsk { reason: reasons.describe(), ..request };
        Self { released, hold: Box::new(reasons) }
    }

    /// Returns why it waits.
    #[must_use]
    pub fn reasons(&self) -> HoldReasons {
        (*self.hold).clone()
    }
}

impl Deref for HeldAsk {
    type Target = shapes::HeldAsk;

    fn deref(&self) -> &Self::Target {
        &self.released
    }
}
