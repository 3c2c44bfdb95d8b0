//! Applies the effects of a device joining or leaving, in every kind of realm.
//! Spec: §4

use messaging_core::ids::MachineId;
use messaging_store::StoreError;

use crate::engine::DaemonEngine;
use crate::people::chats;
use crate::realm::RealmDevice;
use crate::realm::home::MemberStatus;
use crate::store::presence;
use crate::transport::{link, outbox};
use crate::turn::ctx::TurnContext;

/// Applies the effects of a new device.
pub(crate) fn on_device_added(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    machine: &MachineId,
) -> Result<(), StoreError> {
    match engine.realm.device(machine).cloned() {
        Some(device) => {
            crate::people::consent::names::on_device_added(engine, cx, &device)?;
            chats::send_channels_to_device(engine, cx, &device)
        }
        None => Ok(()),
    }
}

/// Applies the effects of a removed device.
pub(crate) fn on_device_removed(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    device: &RealmDevice,
) -> Result<(), StoreError> {
    if engine.own_device_and_person().is_some_and(|(_, own)| device.person == own) {
        engine.consent.on_own_device_left();
    }
    engine.consent.recheck_mail();
    presence::delete(cx.tx, &device.machine)?;
    chats::on_device_removed(engine, cx, &device.machine)?;
    chats::remove_departed_person(engine, cx, &device.person, Some(&device.machine))?;
    crate::agents::tasks::endings::on_device_removed(engine, cx, &device.machine)?;
    crate::agents::stages::on_device_removed(engine, cx, &device.machine)?;
    crate::people::consent::names::on_device_left(engine, cx, device)?;
    stop_if_removed(engine, cx)
}

/// Abandons the outbox and closes the link if this device was removed.
pub(crate) fn stop_if_removed(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
) -> Result<(), StoreError> {
    if engine.member_status() == MemberStatus::Removed {
        outbox::fail_all_queued(engine, cx)?;
        link::close_permanently(engine, cx);
    }
    Ok(())
}
