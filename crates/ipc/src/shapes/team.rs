//! A team's devices and invites.
//! Spec: §8.2

use messaging_core::ids::{EncKey, Label, MachineId, RosterPerson, Ulid};
use messaging_core::roster::Role;
use messaging_core::time::Ms;
use serde::{Deserialize, Serialize};

use crate::scalars::True;

/// One device in the team.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct Member {
    /// Its id.
    pub machine: MachineId,
    /// Its public encryption key.
    pub enc: EncKey,
    /// Its person.
    pub person: RosterPerson,
    /// Its label.
    pub label: Label,
    /// Its role.
    pub role: Role,
    /// Whether it is connected.
    pub online: bool,
    /// Set for this device.
    #[serde(rename = "self", skip_serializing_if = "Option::is_none")]
    pub own: Option<True>,
    /// When it was admitted.
    pub added_at: Ms,
}

/// One open invite.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct InviteView {
    /// Its id.
    pub invite_id: Ulid,
    /// The invited person.
    pub person: RosterPerson,
    /// The expiry time.
    pub expires: Ms,
    /// The device that created the invite.
    pub by: MachineId,
}
