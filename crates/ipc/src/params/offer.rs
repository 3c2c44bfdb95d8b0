//! `offer.*`: addresses at which each task starts a worker.
//! Spec: §11 "Offers"
//!
//! The daemon stores who may use an offer. What the offer runs is in a file of the home, and never
//! travels over IPC.

use messaging_core::ids::{MachineId, SessionName};
use serde::{Deserialize, Serialize};

use super::Params;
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

impl Params for SetOffer {}
impl Params for RemoveOffer {}
