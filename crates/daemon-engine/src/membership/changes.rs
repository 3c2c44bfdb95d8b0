//! Applies the effects of a device joining or leaving, in every kind of realm.
//! Spec: §4

use messaging_core::ids::MachineId;
use messaging_store::StoreError;

use crate::engine::DaemonEngine;
use crate::people::chats;
use crate::realm::Device;
use crate::realm::home::Standing;
use crate::store::presence;
use crate::transport::{link, outbox};
use crate::turn::work::Work;

/// What follows when a device has come, in every kind of realm.
pub(crate) fn on_device_added(
    engine: &mut DaemonEngine,
    work: &mut Work<'_, '_>,
    machine: &MachineId,
) -> Result<(), StoreError> {
    match engine.realm.device(machine).cloned() {
        Some(device) => {
            crate::people::consent::names::came(engine, work, &device)?;
            chats::introduce(engine, work, &device)
        }
        None => Ok(()),
    }
}

/// What follows when a device is no longer current, in every kind of realm.
pub(crate) fn on_device_removed(
    engine: &mut DaemonEngine,
    work: &mut Work<'_, '_>,
    device: &Device,
) -> Result<(), StoreError> {
    if engine.own().is_some_and(|(_, own)| device.person == own) {
        engine.consent.parted();
    }
    presence::delete(work.tx, &device.machine)?;
    chats::gone(engine, work, &device.machine)?;
    chats::drop_gone(engine, work, &device.person)?;
    crate::agents::tasks::endings::removed(engine, work, &device.machine)?;
    crate::people::consent::names::left(engine, work, device)?;
    stop_if_removed(engine, work)
}

/// A removed device says nothing any more: its outbox is given up, and its link closed.
pub(crate) fn stop_if_removed(
    engine: &mut DaemonEngine,
    work: &mut Work<'_, '_>,
) -> Result<(), StoreError> {
    if engine.standing() == Standing::Removed {
        outbox::abandon(engine, work)?;
        link::close_for_good(engine, work);
    }
    Ok(())
}
