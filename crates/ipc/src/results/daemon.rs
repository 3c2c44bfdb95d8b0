//! What `daemon.*` and `wake.*` return.
//! Spec: §8.2

use messaging_core::time::Ms;
use serde::{Deserialize, Serialize};

use crate::scalars::True;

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
