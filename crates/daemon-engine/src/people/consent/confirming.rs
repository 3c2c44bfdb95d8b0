//! Confirms devices, and lists those that wait for the person's yes.
//! Spec: §4 "Confirmed devices"
//!
//! `realm` works out which devices are confirmed, and `agents::own_state` tells the person's other devices.

use messaging_core::consent::{ConsentClass, Subject};
use messaging_core::ids::{MachineId, PersonId};
use messaging_ipc::methods::activity::UnconfirmedDevice;
use messaging_store::StoreError;

use crate::access::AccessRules;
use crate::engine::DaemonEngine;
use crate::events::LogEvent;
use crate::realm::{RealmDevice, RealmState};
use crate::store::{grants, notices, send_grants, shares};
use crate::turn::ctx::TurnContext;

/// Confirms a device. If it is the person's own, it then gets their grants.
pub(crate) fn confirm(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    device: &MachineId,
) -> Result<(), StoreError> {
    if engine.realm.confirm(cx.tx, device)? {
        cx.log(LogEvent::DeviceConfirmed { device: *device });
        grants::mark_unsynced(cx.tx, device)?;
        // The alert about the new device has had its answer.
        notices::delete(cx.tx, &format!("a_came{device}"))?;
        engine.consent.mark_due();
        engine.presence.mark_changed();
    }
    Ok(())
}

/// Confirms the devices that a colleague has now.
pub(crate) fn confirm_all(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    person: &PersonId,
) -> Result<(), StoreError> {
    let devices: Vec<_> =
        unconfirmed_of(&engine.realm, person).map(|device| device.machine).collect();
    for device in devices {
        confirm(engine, cx, &device)?;
    }
    Ok(())
}

pub(crate) fn unconfirmed_of<'r>(
    realm: &'r RealmState,
    person: &PersonId,
) -> impl Iterator<Item = &'r RealmDevice> {
    realm.devices_of(person).filter(|device| !realm.is_confirmed(&device.machine))
}

/// Lists the unconfirmed devices for which a yes would change something: those under the person's own name, and those of
/// a colleague with trust, with `--send open` or on a share's list.
pub(crate) fn waiting(rules: &AccessRules<'_>) -> Result<Vec<UnconfirmedDevice>, StoreError> {
    let mut waiting = Vec::new();
    for device in rules.realm.devices().filter(|device| !rules.realm.is_confirmed(&device.machine))
    {
        let person = &device.person;
        if rules.class_of(person)? != ConsentClass::Guarded
            || send_grants::get(rules.view, &Subject::Person(person.clone()))?.is_some()
            || shares::lists_by_name(rules.view, person)?
        {
            waiting.push(UnconfirmedDevice {
                device: device.machine,
                person: person.clone(),
                label: device.label.clone(),
                has_own_name: rules.is_own(person),
            });
        }
    }
    Ok(waiting)
}
