//! `offer.*`: addresses at which each task starts a worker.
//! Spec: §11 "Offers"
//!
//! The daemon stores who may use an offer. What the offer runs is in a file of the home, and never
//! travels over IPC.

use messaging_core::ids::{MachineId, SessionName, Ulid};
use serde::{Deserialize, Serialize};

use crate::params::{Params, keyed};
use crate::scalars::{Count, List, SessionKey};

/// The client kind of an offer's session.
pub const OFFER_CLIENT: &str = "offer";

/// Creates an offer's session, or changes who may use it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields, rename_all = "camelCase")]
pub struct SetOffer {
    /// The key of the offer's session.
    pub offer_key: SessionKey,
    /// The name in its address.
    pub name: SessionName,
    /// The devices whose tasks it accepts.
    pub devices: List<MachineId, 1, 32>,
    /// Whether it accepts tasks from agents.
    pub agents: bool,
    /// How many of its workers run at once.
    pub max: Count<1, 16, 1>,
}

/// Ends an offer's session and its tasks, and stops its workers.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct RemoveOffer {
    /// The offer.
    pub name: SessionName,
}

/// Gives a colleague's task for an agent to an offer that no other device can use, which starts a worker in a copy of
/// that agent's checkout.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields, rename_all = "camelCase")]
pub struct CopyTask {
    /// The task's request, which must have only text.
    pub id: Ulid,
    /// The key of the offer's session.
    pub offer_key: SessionKey,
    /// The offer's name.
    pub name: SessionName,
}

impl Params for CopyTask {}

impl Params for SetOffer {}

impl Params for RemoveOffer {}

/// The parameters of `offer.tasks`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct ListOfferTasks {
    /// The offer's session.
    pub key: SessionKey,
    /// Declares, until the next `offer.set`, that each worker gets a worktree. The person may then
    /// allow single tasks of people whom they do not trust.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub worktree: bool,
}

keyed!(ListOfferTasks);

/// The outcome of `offer.set`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct OfferSet {
    /// The listed devices that are not known to keep agents from posing as a terminal.
    pub outdated: Vec<MachineId>,
}

/// An offer's open tasks, oldest first.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct OfferTasks {
    /// The tasks that have a worker, unless their result waits for the person.
    pub started: Vec<OfferTask>,
    /// The tasks whose result waits for the person.
    #[serde(default, rename = "inReview", skip_serializing_if = "Vec::is_empty")]
    pub in_review: Vec<OfferTask>,
    /// The tasks whose worker may start now.
    pub ready: Vec<OfferTask>,
    /// How many other tasks wait.
    pub queued: u64,
}

/// A task that an offer accepts.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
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

    /// Returns the key with which `worker.spawn` continues that worker, in place of its held result.
    #[must_use]
    pub fn revision_key(&self, held_result: &Ulid) -> String {
        format!("{} {held_result}", self.spawn_key())
    }
}
