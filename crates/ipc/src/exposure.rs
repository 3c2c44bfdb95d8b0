//! `guard.exposure`: a conversation that may hold private text, because a guarded turn's call was not checked.
//! Spec: §11 "Guarded turns"

use messaging_core::ids::{PersonId, Ulid};
use serde::{Deserialize, Serialize};

use crate::latest::GuardedSender;
use crate::params::Params;
use crate::scalars::SessionKey;

/// The start of the `reason` of each request for an exposed conversation.
pub const WARNING: &str = "Warning: this agent's conversation may hold text from your private files, and its answer could repeat it. \
    Type /clear in its window first, or use `messaging allow --fresh`.";

/// One guarded turn that a hook had to end.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
#[non_exhaustive]
pub struct Exposure {
    /// Tells a repeated report from a new one.
    pub id: Ulid,
    /// Whom the turn served.
    pub sender: GuardedSender,
}

impl Exposure {
    /// Describes an ended turn.
    #[must_use]
    pub const fn new(id: Ulid, sender: GuardedSender) -> Self {
        Self { id, sender }
    }
}

/// Says whether a session's conversation is exposed. Repeating a report changes nothing.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
#[non_exhaustive]
pub struct ReportExposure {
    /// The session.
    pub key: SessionKey,
    /// The latest exposure. Without one, the session has begun an empty conversation.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub exposure: Option<Exposure>,
}

impl ReportExposure {
    /// Creates a report.
    #[must_use]
    pub const fn new(key: SessionKey, exposure: Option<Exposure>) -> Self {
        Self { key, exposure }
    }
}

impl Params for ReportExposure {}

/// The result of `guard.exposure`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[non_exhaustive]
pub struct ExposureApprovals {
    /// The senders of the requests that the person has allowed since the exposure.
    pub approved: Vec<PersonId>,
}
