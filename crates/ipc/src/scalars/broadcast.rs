//! Addresses that refer to several agents on this device.
//! Spec: §11 "Groups, notes and peek"

#[cfg(feature = "schema")]
use std::borrow::Cow;
use std::fmt;

use messaging_core::ids::GroupName;
#[cfg(feature = "schema")]
use schemars::{JsonSchema, Schema, SchemaGenerator, json_schema};
use serde::de::Error as _;
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use super::Rule;

/// The recipients of a broadcast.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Broadcast {
    /// `group:NAME`: the members of a group.
    Group(GroupName),
    /// `group:all`: every running agent of this device.
    All,
    /// `tree:children`: the sender's own workers.
    Children,
}

impl Broadcast {
    /// The maximum number of recipients of one broadcast.
    pub const MAX_RECIPIENTS: usize = 32;

    /// Whether a text has the prefix of a broadcast address, even if the rest is invalid.
    pub fn is_meant(text: &str) -> bool {
        text.starts_with("group:") || text.starts_with("tree:")
    }

    /// Parses `group:NAME`, `group:all` or `tree:children`.
    pub fn parse(text: &str) -> Result<Self, Rule> {
        let parsed = match text.split_once(':') {
            Some(("group", "all")) => Some(Self::All),
            Some(("group", name)) => GroupName::parse(name).ok().map(Self::Group),
            Some(("tree", "children")) => Some(Self::Children),
            _ => None,
        };
        parsed.ok_or(Rule("group:NAME, group:all or tree:children"))
    }
}

impl fmt::Display for Broadcast {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Group(name) => write!(f, "group:{name}"),
            Self::All => f.write_str("group:all"),
            Self::Children => f.write_str("tree:children"),
        }
    }
}

impl Serialize for Broadcast {
    fn serialize<S: Serializer>(&self, to: S) -> Result<S::Ok, S::Error> {
        to.collect_str(self)
    }
}

impl<'de> Deserialize<'de> for Broadcast {
    fn deserialize<D: Deserializer<'de>>(from: D) -> Result<Self, D::Error> {
        Self::parse(&String::deserialize(from)?).map_err(D::Error::custom)
    }
}

#[cfg(feature = "schema")]
impl JsonSchema for Broadcast {
    fn schema_name() -> Cow<'static, str> {
        "Broadcast".into()
    }
    fn json_schema(_: &mut SchemaGenerator) -> Schema {
        json_schema!({ "type": "string", "pattern": "^(group:[a-z0-9][a-z0-9._-]{0,63}|tree:children)$" })
    }
}
