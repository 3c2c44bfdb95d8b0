//! Between the binding of new keys and the removal of the old ones, what is said of the old ones' tasks waits.
//! Spec: §5 "The successor rule", §15.9
//!
//! Only the removal makes this device a successor, and only once an epoch has it. Before that the other side of a task has to
//! refuse it, and what was refused is never sent again.

use messaging_core::ids::{MachineId, PersonId};
use messaging_core::time::Ms;
use messaging_store::{StoreError, View};
use serde::{Deserialize, Serialize};

use crate::engine::DaemonEngine;
use crate::store::{kv, outbox};
use crate::turn::ctx::Ctx;

/// Whose place this device took, and when. The client forgets that with the directory's answer, an epoch too early.
#[derive(Serialize, Deserialize)]
struct Predecessor {
    device: MachineId,
    until: Ms,
}

/// New keys take the place of a device's. Keys that nobody could write to have no tasks: those before them still count.
pub(super) fn begin(
    engine: &DaemonEngine,
    cx: &mut Ctx<'_, '_>,
    device: MachineId,
) -> Result<(), StoreError> {
    if engine.realm.device(&device).is_none() {
        return Ok(());
    }
    let old = Predecessor { device, until: cx.wall() };
    let text = serde_json::to_string(&old).map_err(|_| StoreError::Other)?;
    kv::set(cx.tx, kv::PREDECESSOR, &text)
}

/// Whether what goes to a person waits for the old device's removal: all of it then, so that it keeps its order.
pub(super) fn holds_back(
    engine: &DaemonEngine,
    view: &View<'_>,
    person: &PersonId,
) -> Result<bool, StoreError> {
    let Some(text) = kv::get(view, kv::PREDECESSOR)? else { return Ok(false) };
    let old: Predecessor = serde_json::from_str(&text).map_err(|_| StoreError::Corrupt)?;
    Ok(engine.realm.device(&old.device).is_some()
        && outbox::is_about_task_of(view, person, old.until)?)
}
