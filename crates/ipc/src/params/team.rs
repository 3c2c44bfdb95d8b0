//! `team.*`: creating, joining and administering a team.
//! Spec: §8.2

use messaging_core::ids::{EncKey, Hash, Label, MachineId, RelayUrl, RosterPerson, TeamName, Ulid};
use messaging_core::limits::{TICKET_CHARS, TTL_MS};
use messaging_core::roster::Role;
use serde::{Deserialize, Serialize};

use super::Params;
use crate::scalars::{Count, Secret};

/// Creates a team on a relay.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct Create {
    /// The relay.
    pub relay: RelayUrl,
    /// The team's name.
    pub team: TeamName,
    /// The founder.
    pub person: RosterPerson,
    /// This device's label.
    pub label: Label,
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
#[serde(deny_unknown_fields)]
pub struct SetRelay {
    /// The relay.
    pub relay: RelayUrl,
}

impl Params for SetRelay {}

/// The parameters of a method that names a relay, and the only key to accept from that relay.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields, rename_all = "camelCase")]
pub struct WithKey<T> {
    /// The SHA-256 of the SubjectPublicKeyInfo of the relay's certificate.
    pub relay_key: Hash,
    /// The parameters of the corresponding method that has no key pin.
    pub params: T,
}

impl Params for WithKey<Create> {}
impl Params for WithKey<Pair> {}
impl Params for WithKey<SetRelay> {}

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
#[serde(deny_unknown_fields)]
pub struct Pair {
    /// The relay.
    pub relay: RelayUrl,
    /// The team.
    pub team: Hash,
    /// The person.
    pub person: RosterPerson,
    /// This device's label.
    pub label: Label,
}

impl Params for Pair {}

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
