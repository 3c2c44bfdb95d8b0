//! Records a create or join before it starts, so that it can resume after a crash.
//! Spec: §8.9, §3

use messaging_core::ids::{Hash, Label, MachineId, PersonId, RelayUrl};
use messaging_store::{StoreError, StoreReader};
use serde::{Deserialize, Serialize};

use crate::config::RelayAccess;
use crate::store::kv;
use crate::turn::ctx::TurnContext;

/// The membership that this device is about to get. It contains no secret: the invite's secret
/// stays in the caller's ticket.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct JoinIntent {
    pub(super) relay: RelayUrl,
    #[serde(flatten)]
    pub(super) relay_access: RelayAccess,
    pub(super) team: Hash,
    pub(super) person: PersonId,
    pub(super) label: Label,
    /// The device whose keys are in `identity.json`.
    pub(super) machine: MachineId,
}

impl JoinIntent {
    /// Loads the stored intent.
    pub(super) fn load(view: &StoreReader<'_>) -> Result<Option<Self>, StoreError> {
        match kv::get(view, kv::INTENT)? {
            Some(text) => serde_json::from_str(&text).map(Some).map_err(|_| StoreError::Corrupt),
            None => Ok(None),
        }
    }

    /// Stores this intent, replacing any other.
    pub(super) fn store(&self, cx: &mut TurnContext<'_, '_>) -> Result<(), StoreError> {
        let text = serde_json::to_string(self).map_err(|_| StoreError::Other)?;
        kv::set(cx.tx, kv::INTENT, &text)
    }

    /// Deletes the stored intent.
    pub(super) fn delete(cx: &mut TurnContext<'_, '_>) -> Result<(), StoreError> {
        kv::delete(cx.tx, kv::INTENT)
    }

    /// Returns the settings to write after joining.
    pub(super) fn config(&self) -> kv::IdentityConfig {
        kv::IdentityConfig {
            relay: Some(self.relay.clone()),
            relay_access: self.relay_access.clone(),
            person: self.person.clone(),
            label: self.label.clone(),
        }
    }
}
