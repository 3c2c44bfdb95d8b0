//! The results of `group.*`.
//! Spec: §11 "Groups, notes and peek"

use messaging_core::ids::{GroupName, SessionAddress, SessionName};
use serde::{Deserialize, Serialize};

/// Every group of this device, by name.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Groups {
    /// The groups.
    pub groups: Vec<Group>,
}

/// A local list of agents.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Group {
    /// Its name.
    pub name: GroupName,
    /// Its members, by name.
    pub members: Vec<SessionName>,
}

/// The recipients of a broadcast.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Recipients {
    /// From 1 to 32 addresses, by name and without the sender.
    pub members: Vec<SessionAddress>,
}
