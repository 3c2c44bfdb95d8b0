//! `notice.*`: the person's notifications.
//! Spec: §8.2

use serde::{Deserialize, Serialize};

use crate::params::Params;
use crate::scalars::{Count, List, Str};
use crate::shapes::Notice;

/// Subscribes to notifications.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct Subscribe {
    /// The id of the last notification that was handled.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub after: Option<Str<0, 64>>,
    /// Whether to include the first line of a message.
    #[serde(default)]
    pub lines: bool,
}

impl Params for Subscribe {}

/// Lists unseen notifications.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct ListNotices {
    /// Whether to include the first line of a message.
    #[serde(default)]
    pub lines: bool,
    /// The maximum number of results.
    #[serde(default)]
    pub limit: Count<1, 500, 50>,
}

impl Params for ListNotices {}

/// Marks notifications as seen.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct AckNotices {
    /// The notification ids. Unknown ids are ignored.
    pub ids: List<Str<0, 64>, 1, 500>,
}

impl Params for AckNotices {}

/// The starting point of a subscription.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct NoticeSubscribed {
    /// The number of notifications that were replayed.
    pub replayed: u64,
}

/// Counts of the items that await the person's attention.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Counts {
    /// The number of unread chat messages from others.
    pub unread: u64,
    /// Requests to answer.
    pub requests: u64,
    /// Unread messages in the person's mailboxes, such as `me/cli`. This field and the next two are
    /// omitted when zero.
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

/// The unseen notifications, newest first.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Notices {
    /// The notifications.
    pub notices: Vec<Notice>,
    /// The person's counts.
    pub counts: Counts,
}

/// The result of marking notifications as seen.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct NoticesAcked {
    /// The number of notifications marked.
    pub acked: u64,
}
