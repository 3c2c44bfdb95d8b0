//! `notice.*`: the person's notifications.
//! Spec: §8.2

use serde::{Deserialize, Serialize};

use super::Params;
use crate::scalars::{Count, List, Str};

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
