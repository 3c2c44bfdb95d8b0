//! Whether a device may store and fetch files, and whether its files may stay.
//! Spec: §6.10

use messaging_core::ids::{Hash, MachineId};
use messaging_core::realm::RealmView as _;
use messaging_store::{StoreError, View};

use crate::engine::RelayEngine;
use crate::store::devices;

/// How a device stands to a realm.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Standing {
    /// It is a member.
    Current,
    /// It was removed, or never was a member.
    Outside,
    /// Its person was erased.
    Erased,
}

impl RelayEngine {
    /// Looks a device up between two turns.
    pub fn standing(
        &mut self,
        rows: &View<'_>,
        realm: &Hash,
        device: &MachineId,
    ) -> Result<Standing, StoreError> {
        if self
            .realms
            .view(rows, realm, &[device])?
            .is_some_and(|view| view.device(device).is_some())
        {
            return Ok(Standing::Current);
        }
        let is_erased = self.realms.directory.is_some()
            && devices::get(rows, device)?.is_some_and(|known| known.person.is_none());
        Ok(if is_erased { Standing::Erased } else { Standing::Outside })
    }
}
