//! `channel.*`: channels, by their local names.
//! Spec: §8.2

use messaging_core::ids::{ChannelName, PersonId};
use serde::{Deserialize, Serialize};

use crate::params::Params;
use crate::scalars::List;
use crate::shapes::ConversationView;

/// Creates a channel.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct Create {
    /// Its name.
    pub name: ChannelName,
    /// The members other than the creator.
    pub persons: List<PersonId, 0, 31>,
}

impl Params for Create {}

/// Adds or removes members.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct Members {
    /// The channel.
    pub name: ChannelName,
    /// The persons to add or remove.
    pub persons: List<PersonId, 1, 31>,
}

impl Params for Members {}

/// Names one channel.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct OneChannel {
    /// The channel.
    pub name: ChannelName,
}

impl Params for OneChannel {}

/// Sends this device's member list to every member, after adding and removing people.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct Repair {
    /// The channel.
    pub name: ChannelName,
    /// The people to add. One who is a member already is ignored.
    pub add: List<PersonId, 0, 31>,
    /// The people to remove, whether or not this device lists them.
    pub remove: List<PersonId, 0, 31>,
}

impl Repair {
    /// Creates the parameters.
    #[must_use]
    pub fn new(
        name: ChannelName,
        add: List<PersonId, 0, 31>,
        remove: List<PersonId, 0, 31>,
    ) -> Self {
        Self { name, add, remove }
    }
}

impl Params for Repair {
    fn check(&self) -> Result<(), &'static str> {
        if self.remove.iter().any(|person| self.add.contains(person)) {
            Err("remove")
        } else {
            Ok(())
        }
    }
}

/// `channel.rename`: chooses a channel's name on this device.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct RenameChannel {
    /// Its current name here.
    pub name: ChannelName,
    /// Its new name, which may be the same.
    pub to: ChannelName,
}

impl RenameChannel {
    /// Creates the parameters.
    #[must_use]
    pub const fn new(name: ChannelName, to: ChannelName) -> Self {
        Self { name, to }
    }
}

impl Params for RenameChannel {}

/// A channel after a change.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct ChannelChanged {
    /// The channel.
    pub channel: ConversationView,
}
