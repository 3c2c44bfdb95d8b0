//! Exchanges the person's chats and read marks with their linked devices.
//! Spec: §6.8 "Linked devices"
//!
//! `sending` builds the signals, and `receiving` stores their pages. Each side acts only for a device id that the person
//! added here, because a team admin can admit a device under any person's name.

mod receiving;
mod sending;
mod signal;

use messaging_core::ids::{Label, MachineId};
use messaging_core::time::Mono;
use messaging_ipc::methods::history::HistoryLinkState;
use messaging_store::{StoreError, StoreReader};
pub(crate) use receiving::receive;

use crate::engine::DaemonEngine;
use crate::people::approvers::other_own_device;
use crate::realm::RealmDevice;
use crate::store::{history_links, kv};
use crate::turn::ctx::TurnContext;

/// The least time between two signals to a device, which leaves half of its rate limit for chat messages.
const SIGNAL_INTERVAL_MS: u64 = 2_000;

/// When the linked devices next get a signal, if they need one.
#[derive(Debug, Default)]
pub(crate) struct HistorySchedule {
    due: Option<Mono>,
    /// The chat counter at the last look. `None` without a linked device.
    counter: Option<u64>,
}

impl HistorySchedule {
    pub(crate) fn deadline(&self) -> Option<Mono> {
        self.due
    }

    /// Schedules a look. The delay lets a message and its delivery state share one page.
    fn schedule(&mut self, now: Mono) {
        self.due = self.due.or(Some(now.plus(SIGNAL_INTERVAL_MS)));
    }
}

/// Schedules a look at the linked devices, if there are any.
pub(crate) fn schedule_if_linked(
    schedule: &mut HistorySchedule,
    cx: &TurnContext<'_, '_>,
) -> Result<(), StoreError> {
    if !history_links::linked(cx.tx)?.is_empty() {
        schedule.schedule(cx.mono());
    }
    Ok(())
}

/// Sends the signals that are due.
pub(crate) fn run_due(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
) -> Result<(), StoreError> {
    if let (Some(counter), None) = (engine.history.counter, engine.history.due)
        && counter != kv::get_number(cx.tx, kv::CHAT_SEQ)?
    {
        engine.history.schedule(cx.mono());
    }
    // Without a connection, this device would not know that a recipient has been removed.
    let can_send = engine.link.accepts_mail() && !engine.realm.sends_paused();
    if !can_send || engine.history.due.is_none_or(|due| due > cx.mono()) {
        return Ok(());
    }

    engine.history = HistorySchedule::default();
    for id in history_links::linked(cx.tx)? {
        let Some(device) = other_own_device(engine, &id).cloned() else { continue };
        engine.history.counter = Some(kv::get_number(cx.tx, kv::CHAT_SEQ)?);
        if sending::send_next_signal(engine, cx, &device)? {
            engine.history.schedule(cx.mono());
        }
    }
    Ok(())
}

/// Lists the person's other current devices.
pub(crate) fn other_devices(engine: &DaemonEngine) -> Vec<&RealmDevice> {
    let Some(own) = engine.own_device() else { return Vec::new() };
    engine.realm.devices_of(&own.person).filter(|device| device.machine != own.machine).collect()
}

/// Lists the devices that the person could link, and has neither linked nor removed.
pub(crate) fn undecided_labels(
    engine: &DaemonEngine,
    view: &StoreReader<'_>,
) -> Result<Vec<Label>, StoreError> {
    let mut labels = Vec::new();
    for device in other_devices(engine) {
        if !engine.has_host()
            && engine.realm.is_confirmed(&device.machine)
            && !history_links::is_decided(view, &device.machine)?
        {
            labels.push(device.label.clone());
        }
    }
    Ok(labels)
}

pub(crate) fn link_state(
    view: &StoreReader<'_>,
    device: &MachineId,
) -> Result<HistoryLinkState, StoreError> {
    let counter = kv::get_number(view, kv::CHAT_SEQ)?;
    Ok(match history_links::progress(view, device)? {
        None if history_links::is_decided(view, device)? => HistoryLinkState::Removed,
        None => HistoryLinkState::Undecided,
        Some(progress) if !progress.heard => HistoryLinkState::Waiting,
        Some(progress) if progress.scanned < counter || !progress.unanswered.is_empty() => {
            HistoryLinkState::Copying
        }
        Some(_) => HistoryLinkState::Current,
    })
}
