//! `team.*`: creating, joining and administering a team.
//! Spec: §8.2

use messaging_core::ids::{
    EncKey, Hash, Label, MachineId, PersonId, RelayUrl, RosterPerson, TeamName, Ulid,
};
use messaging_core::limits::{TICKET_CHARS, TTL_MS};
use messaging_core::roster::Role;
use messaging_core::route::RelayRoute;
use messaging_core::time::Ms;
use serde::{Deserialize, Serialize};

use crate::params::Params;
use crate::scalars::{Count, Secret};
use crate::shapes::{InviteView, Member};

/// Creates a team on a relay.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields, rename_all = "camelCase")]
pub struct Create {
    /// The relay.
    pub relay: RelayUrl,
    /// The team's name.
    pub team: TeamName,
    /// The founder.
    pub person: RosterPerson,
    /// This device's label.
    pub label: Label,
    /// The only key to accept from the relay: the SHA-256 of its certificate's SubjectPublicKeyInfo. Our extension.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub relay_key: Option<Hash>,
}

impl Params for Create {}

/// Creates a personal team: one device and no relay.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct CreatePersonal {
    /// The team's name.
    pub team: TeamName,
    /// The person.
    pub person: RosterPerson,
    /// This device's label.
    pub label: Label,
}

impl Params for CreatePersonal {}

/// Puts the team on a relay, or updates its relay's address.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields, rename_all = "camelCase")]
pub struct SetRelay {
    /// The relay.
    pub relay: RelayUrl,
    /// The only key to accept from the relay: the SHA-256 of its certificate's SubjectPublicKeyInfo. Our extension.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub relay_key: Option<Hash>,
    /// The only way by which to reach the relay. It needs `relayKey`. Our extension.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub route: Option<RelayRoute>,
}

impl Params for SetRelay {
    fn check(&self) -> Result<(), &'static str> {
        if self.route.is_some() && self.relay_key.is_none() { Err("route") } else { Ok(()) }
    }
}

/// Joins a team by a ticket.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct Join {
    /// The ticket.
    pub ticket: Secret<TICKET_CHARS>,
    /// This device's label.
    pub label: Label,
}

impl Params for Join {}

/// Generates keys that an admin can add to the team without a ticket.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields, rename_all = "camelCase")]
pub struct Pair {
    /// The relay.
    pub relay: RelayUrl,
    /// The team.
    pub team: Hash,
    /// The person.
    pub person: RosterPerson,
    /// This device's label.
    pub label: Label,
    /// The only key to accept from the relay: the SHA-256 of its certificate's SubjectPublicKeyInfo. Our extension.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub relay_key: Option<Hash>,
    /// The only way by which to reach the relay. It needs `relayKey`. Our extension.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub route: Option<RelayRoute>,
}

impl Params for Pair {
    fn check(&self) -> Result<(), &'static str> {
        if self.route.is_some() && self.relay_key.is_none() { Err("route") } else { Ok(()) }
    }
}

/// Adds the device with exactly these keys.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct Add {
    /// The device.
    pub machine: MachineId,
    /// Its encryption key.
    pub enc: EncKey,
    /// Its person.
    pub person: RosterPerson,
    /// Its label.
    pub label: Label,
}

impl Params for Add {}

/// Creates an invite.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields, rename_all = "camelCase")]
pub struct Invite {
    /// The invited person.
    pub person: RosterPerson,
    /// How long the invite is valid, in ms. Defaults to one day.
    #[serde(default)]
    pub ttl_ms: Count<60_000, TTL_MS, 86_400_000>,
}

impl Params for Invite {}

/// Revokes an invite.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields, rename_all = "camelCase")]
pub struct Revoke {
    /// The invite to revoke.
    pub invite_id: Ulid,
}

impl Params for Revoke {}

/// Changes a device's role.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct SetRole {
    /// The device.
    pub machine: MachineId,
    /// Its new role.
    pub role: Role,
}

impl Params for SetRole {}

/// Identifies one device.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct OneMachine {
    /// The device.
    pub machine: MachineId,
}

impl Params for OneMachine {}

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
