//! `mail.search` and `mail.export`: search and export all of the person's correspondence on this
//! device. These methods are extensions of this implementation.
//! Spec: §8.2

use messaging_core::ids::Ulid;
use messaging_core::time::Ms;
use serde::{Deserialize, Serialize};

use super::Params;
use crate::scalars::{Count, List, Str, Target};

/// Searches received and sent mail by its text.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct SearchMail {
    /// Words that must all occur, in any order. Case is ignored.
    pub query: Str<1, 256>,
    /// Only with this person, this agent, or in this channel.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub with: Option<Target>,
    /// Only from this time on.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub since: Option<Ms>,
    /// The cursor from the previous page.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub cursor: Option<Str<1, 128>>,
    /// The maximum number of results.
    #[serde(default)]
    pub limit: Count<1, 100, 20>,
}

impl Params for SearchMail {}

crate::latest::grown_params! {
    /// Exports all correspondence page by page, oldest first.
    #[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
    #[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
    #[serde(deny_unknown_fields)]
    pub struct ExportMail {
        /// Only with this person, this agent, or in this channel.
        #[serde(skip_serializing_if = "Option::is_none")]
        pub with: Option<Target>,
        /// Only from this time on.
        #[serde(skip_serializing_if = "Option::is_none")]
        pub since: Option<Ms>,
        /// The cursor from the previous page.
        #[serde(skip_serializing_if = "Option::is_none")]
        pub cursor: Option<Str<1, 128>>,
        /// The maximum number of results.
        #[serde(default)]
        pub limit: Count<1, 200, 100>,
    }

    mod export_mail adds {
        /// Includes the copies from linked devices. Only the person's clients may ask for them.
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        pub copies: bool,
        /// Only the mail with these ids, and the replies to it.
        #[serde(skip_serializing_if = "Option::is_none")]
        pub questions: Option<List<Ulid, 1, 200>>,
    }
}

impl Params for ExportMail {}
