//! What `team.*` returns.
//! Spec: §8.2

use messaging_core::ids::{
    EncKey, Hash, Label, MachineId, PersonId, RelayUrl, RosterPerson, TeamName, Ulid,
};
use messaging_core::roster::Role;
use messaging_core::time::Ms;
#[cfg(feature = "schema")]
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::scalars::Secret;
use crate::shapes::{InviteView, Member};

/// The team that was created.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Created {
    /// The team.
    pub team: Hash,
    /// This device.
    pub device: MachineId,
    /// Its person.
    pub person: PersonId,
    /// Its label.
    pub label: Label,
}

/// The team that was joined.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Joined {
    /// The team.
    pub team: Hash,
    /// This device.
    pub device: MachineId,
    /// Its person.
    pub person: PersonId,
    /// Its label.
    pub label: Label,
    /// Its role.
    pub role: Role,
}

/// Keys that can be used to create a team.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Prepared {
    /// The device.
    pub machine: MachineId,
    /// Its encryption key.
    pub enc: EncKey,
}

/// Keys that are waiting for an admin to add them.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Paired {
    /// The admit card: the text that an admin needs in order to add this device.
    pub card: String,
    /// The device.
    pub machine: MachineId,
    /// Its encryption key.
    pub enc: EncKey,
    /// Its person.
    pub person: RosterPerson,
    /// Its label.
    pub label: Label,
}

/// A team member's current state.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct OneMember {
    /// The device.
    pub member: Member,
}

/// Whether an admin has added the keys.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(tag = "state", rename_all = "snake_case")]
pub enum Claimed {
    /// The keys have not been added yet.
    Waiting,
    /// The keys were added.
    Joined {
        /// The team.
        team: Hash,
        /// This device.
        device: MachineId,
        /// Its person.
        person: PersonId,
        /// Its label.
        label: Label,
    },
}

/// Whether pending keys were dropped.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct PairCancelled {
    /// False when there were none.
    pub cancelled: bool,
}

/// A new invite.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct Invited {
    /// Its id.
    pub invite_id: Ulid,
    /// The ticket. It is shown only once and is not stored.
    pub ticket: Secret<4_096>,
    /// The invited person.
    pub person: RosterPerson,
    /// The expiry time.
    pub expires: Ms,
}

/// The relay that the team now uses.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct RelaySet {
    /// Its address.
    pub relay: RelayUrl,
    /// The previous address. Absent for a personal team.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub previous: Option<RelayUrl>,
}

/// The team's full details.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[cfg_attr(feature = "schema", schemars(rename = "Team"))]
pub struct TeamView {
    /// Its id.
    pub team: Hash,
    /// Its name.
    pub name: TeamName,
    /// Its relay; absent for a personal team.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub relay: Option<RelayUrl>,
    /// The team card, which is not secret. Absent for a personal team.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub card: Option<String>,
    /// The sequence number of the newest roster entry.
    pub seq: u64,
    /// The hash of that entry.
    pub hash: Hash,
    /// The team's devices.
    pub members: Vec<Member>,
    /// Its open invites.
    pub invites: Vec<InviteView>,
}

#[cfg(feature = "schema")]
impl JsonSchema for Team {
    fn schema_name() -> std::borrow::Cow<'static, str> {
        TeamView::schema_name()
    }

    fn json_schema(generator: &mut schemars::SchemaGenerator) -> schemars::Schema {
        TeamView::json_schema(generator)
    }
}

/// A [`TeamView`] of a team that has a relay.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Team {
    /// Its id.
    pub team: Hash,
    /// Its name.
    pub name: TeamName,
    /// Its relay.
    pub relay: RelayUrl,
    /// The team card, which is not secret.
    pub card: String,
    /// The sequence number of the newest roster entry.
    pub seq: u64,
    /// The hash of that entry.
    pub hash: Hash,
    /// The team's devices.
    pub members: Vec<Member>,
    /// Its open invites.
    pub invites: Vec<InviteView>,
}

/// A device that was removed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct MachineRemoved {
    /// The removed device.
    pub machine: MachineId,
    /// Whether it was this device.
    #[serde(rename = "self")]
    pub own: bool,
}
