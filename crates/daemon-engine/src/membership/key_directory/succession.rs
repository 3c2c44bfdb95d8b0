//! Delays updates of a predecessor's tasks until its removal is in an epoch.
//! Spec: §5 "The successor rule", §15.9
//!
//! Before that, the task's peer must refuse this device, and refused envelopes are not resent.

use messaging_core::ids::{MachineId, PersonId};
use messaging_core::time::Ms;
use messaging_store::{StoreError, View};
use serde::{Deserialize, Serialize};

use crate::realm::Realm;
use crate::store::{kv, outbox};
use crate::turn::ctx::Ctx;

/// The device that this one replaced, and when. The client forgets this one epoch too early.
#[derive(Serialize, Deserialize)]
struct Predecessor {
    device: MachineId,
    until: Ms,
}

/// Records that new keys replace a device. Keys that were never reachable have no tasks, so their
/// own predecessor still counts.
pub(super) fn begin(
    realm: &Realm,
    cx: &mut Ctx<'_, '_>,
    device: MachineId,
) -> Result<(), StoreError> {
    if realm.device(&device).is_none() {
        return Ok(());
    }
    let old = Predecessor { device, until: cx.wall() };
    let text = serde_json::to_string(&old).map_err(|_| StoreError::Other)?;
    kv::set(cx.tx, kv::PREDECESSOR, &text)
}

/// Whether mail to a person must wait for the old device's removal. If any must, all of it waits,
/// to keep its order.
pub(super) fn holds_back(
    realm: &Realm,
    view: &View<'_>,
    person: &PersonId,
) -> Result<bool, StoreError> {
    let Some(text) = kv::get(view, kv::PREDECESSOR)? else { return Ok(false) };
    let old: Predecessor = serde_json::from_str(&text).map_err(|_| StoreError::Corrupt)?;
    Ok(realm.device(&old.device).is_some() && outbox::is_about_task_of(view, person, old.until)?)
}
