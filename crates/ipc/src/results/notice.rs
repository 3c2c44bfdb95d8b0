//! What `notice.*` returns.
//! Spec: §8.2

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::shapes::Notice;

/// Where a subscription begins.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct NoticeSubscribed {
    /// How many notices were sent again.
    pub replayed: u64,
}

/// The person's counts.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Counts {
    /// Lines of others not read.
    pub unread: u64,
    /// Requests to answer.
    pub requests: u64,
    /// Unread messages in the person's mailboxes, such as `me/cli`. Absent when there are none, as the next two are.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub mail: u64,
    /// Tasks that the person asked for, and that wait for their input.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub questions: u64,
    /// Alerts that were not acknowledged.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub alerts: u64,
}

fn is_zero(count: &u64) -> bool {
    *count == 0
}

/// The notices not yet seen, newest first.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Notices {
    /// The notices.
    pub notices: Vec<Notice>,
    /// The person's counts.
    pub counts: Counts,
}

/// How many notices were marked.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct NoticesAcked {
    /// Their number.
    pub acked: u64,
}
