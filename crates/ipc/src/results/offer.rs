//! The results of `offer.*`.
//! Spec: §11 "Offers"

use messaging_core::ids::{MachineId, Ulid};
use serde::{Deserialize, Serialize};

/// The outcome of `offer.set`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[non_exhaustive]
pub struct OfferSet {
    /// The listed devices that are not known to keep agents from posing as a terminal.
    pub outdated: Vec<MachineId>,
}

/// An offer's open tasks, oldest first.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[non_exhaustive]
pub struct OfferTasks {
    /// The tasks that have a worker.
    pub started: Vec<OfferTask>,
    /// The tasks whose worker may start now.
    pub ready: Vec<OfferTask>,
    /// How many other tasks wait.
    pub queued: u64,
}

/// A task that an offer accepts.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[non_exhaustive]
pub struct OfferTask {
    /// The task.
    pub id: Ulid,
    /// The device that requested it.
    pub device: MachineId,
}

impl OfferTask {
    /// Names a task.
    #[must_use]
    pub const fn new(id: Ulid, device: MachineId) -> Self {
        Self { id, device }
    }

    /// Returns the idempotency key with which `worker.spawn` starts this task's worker.
    #[must_use]
    pub fn spawn_key(&self) -> String {
        format!("{} {}", self.id, self.device)
    }
}
