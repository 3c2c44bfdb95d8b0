//! `team.*`: founding, joining and administering a team.
//! Spec: §8.2

use messaging_core::ids::{EncKey, Hash, Label, MachineId, RelayUrl, RosterPerson, TeamName, Ulid};
use messaging_core::limits::{TICKET_CHARS, TTL_MS};
use messaging_core::roster::Role;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::Params;
use crate::scalars::{Count, Secret};

/// Founds a team at a relay.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Create {
    /// The relay.
    pub relay: RelayUrl,
    /// The team's name.
    pub team: TeamName,
    /// The founder.
    pub person: RosterPerson,
    /// This machine's label.
    pub label: Label,
}

impl Params for Create {}

/// Creates a personal team: one device and no relay.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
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

/// Puts the team on a relay, or follows its relay to a new address.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct SetRelay {
    /// The relay.
    pub relay: RelayUrl,
}

impl Params for SetRelay {}

/// The parameters of a method that names a relay, and the only key to accept from that relay.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, rename_all = "camelCase")]
pub struct WithKey<T> {
    /// The SHA-256 of the SubjectPublicKeyInfo of the relay's certificate.
    pub relay_key: Hash,
    /// The parameters of the method without a pin.
    pub params: T,
}

impl Params for WithKey<Create> {}
impl Params for WithKey<Pair> {}
impl Params for WithKey<SetRelay> {}

/// Joins a team by a ticket.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Join {
    /// The ticket.
    pub ticket: Secret<TICKET_CHARS>,
    /// This machine's label.
    pub label: Label,
}

impl Params for Join {}

/// Makes keys that an admin can admit without a ticket.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Pair {
    /// The relay.
    pub relay: RelayUrl,
    /// The team.
    pub team: Hash,
    /// The person.
    pub person: RosterPerson,
    /// This machine's label.
    pub label: Label,
}

impl Params for Pair {}

/// Admits exactly these keys.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Add {
    /// The machine.
    pub machine: MachineId,
    /// Its encryption key.
    pub enc: EncKey,
    /// Its person.
    pub person: RosterPerson,
    /// Its label.
    pub label: Label,
}

impl Params for Add {}

/// Makes an invite.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, rename_all = "camelCase")]
pub struct Invite {
    /// Whom it is for.
    pub person: RosterPerson,
    /// How long it holds, ms; a day when left out.
    #[serde(default)]
    pub ttl_ms: Count<60_000, TTL_MS, 86_400_000>,
}

impl Params for Invite {}

/// Takes an invite back.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, rename_all = "camelCase")]
pub struct Revoke {
    /// Which.
    pub invite_id: Ulid,
}

impl Params for Revoke {}

/// Changes a machine's role.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct SetRole {
    /// Which machine.
    pub machine: MachineId,
    /// Its new role.
    pub role: Role,
}

impl Params for SetRole {}

/// Names one machine.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct OneMachine {
    /// The machine.
    pub machine: MachineId,
}

impl Params for OneMachine {}
