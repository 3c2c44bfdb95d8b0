//! `group.*`: local lists of agents, for broadcasts.
//! Spec: §11 "Groups, notes and peek"

use messaging_core::ids::{GroupName, SessionAddress, SessionName};
use serde::{Deserialize, Serialize};

use crate::params::keyed;
use crate::scalars::{Broadcast, List, SessionKey};

/// The maximum number of groups that one agent can be in.
pub const GROUPS_PER_AGENT: usize = 16;

/// Adds agents to a group, or removes them. A group exists while it has members.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct ChangeGroup {
    /// The calling session. An agent may name only itself and its descendants; the person may name
    /// any agent.
    pub key: SessionKey,
    /// Whether to add or to remove.
    pub action: GroupAction,
    /// The group.
    pub group: GroupName,
    /// The agents.
    pub agents: List<SessionName, 1, 200>,
}

/// A change of a group's members.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum GroupAction {
    /// Adds them.
    Add,
    /// Removes them.
    Remove,
}

/// Lists the recipients of a broadcast. The client sends one message to each.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct Resolve {
    /// The sender.
    pub key: SessionKey,
    /// The broadcast address.
    pub to: Broadcast,
}

keyed!(ChangeGroup, Resolve);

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
