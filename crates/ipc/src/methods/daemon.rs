//! `daemon.snapshot`, `person.attached`, `wake.arm`: the daemon and its host.
//! Spec: §8.2

use messaging_core::ids::SessionName;
use messaging_core::limits::TICKET_CHARS;
use messaging_core::time::Ms;
use serde::{Deserialize, Serialize};

use crate::params::Params;
use crate::scalars::{List, Secret, Str, True};

/// Reports whether the person has a visible window on this host.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct Attached {
    /// Whether a window is visible.
    pub attached: bool,
}

impl Params for Attached {}

/// Takes or releases a snapshot of the home.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct Snapshot {
    /// Set to release the snapshot.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub done: Option<True>,
}

impl Params for Snapshot {}

/// Registers a wake ticket with the relay.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct ArmWake {
    /// The URL that the relay calls.
    pub url: Str<1, 512>,
    /// The ticket that the relay presents.
    pub ticket: Secret<TICKET_CHARS>,
    /// The agents whose tasks are waiting for answers.
    pub agents: List<SessionName, 0, 64>,
}

impl Params for ArmWake {}

/// Confirmation that the daemon is stopping.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Stopping {
    /// Always true.
    pub ok: True,
    /// The id of the process that will exit.
    pub pid: u32,
}

/// One file of a snapshot.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct SnapshotFile {
    /// Its name in the folder.
    pub name: String,
    /// Its size.
    pub bytes: u64,
    /// Its SHA-256, lower-case hex.
    pub sha256: String,
}

/// The result of taking or releasing a snapshot.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(untagged, rename_all_fields = "camelCase")]
pub enum Snapshotted {
    /// A snapshot was taken, and is kept until it is released.
    Held {
        /// The folder.
        folder: String,
        /// Its files.
        files: Vec<SnapshotFile>,
        /// The database schema version.
        store_schema: u64,
        /// The time of the snapshot.
        at: Ms,
        /// The time at which the daemon releases the snapshot automatically.
        until: Ms,
    },
    /// The snapshot was released.
    Released {
        /// False if there was no snapshot.
        released: bool,
    },
}

/// Whether the relay has the wake ticket.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum WakeState {
    /// The relay has the ticket.
    Armed,
    /// The ticket will be sent when the relay next accepts the connection.
    Pending,
}

/// A wake ticket registered with the relay.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct WakeArmed {
    /// Whether the relay has it.
    pub relay: WakeState,
    /// How many requests wait for an answer.
    pub awaiting: u64,
}
