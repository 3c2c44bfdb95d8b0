//! Makes a sender's mail wait until the rest of their backlog has arrived, however long that takes.
//! Spec: §6.8 "Catching up"
//!
//! A backlog has ended when none of its deliveries waits here, and a ping returns with no new one.

use std::collections::BTreeSet;

use messaging_core::ids::MachineId;
use messaging_store::{StoreError, StoreTx};
use messaging_wire::{ClientFrame, Ping};

use crate::agents::withholding;
use crate::engine::DaemonEngine;
use crate::store::{backlogs, sessions};
use crate::turn::ctx::TurnContext;

#[derive(Debug, Default)]
pub(super) struct BacklogWatch {
    /// Whether the store is known to have no backlog.
    is_idle: bool,
    /// While a ping is out, the senders from whom nothing has come since.
    quiet: Option<BTreeSet<MachineId>>,
}

impl BacklogWatch {
    pub(super) fn begin(
        &mut self,
        tx: &mut StoreTx<'_>,
        sender: &MachineId,
    ) -> Result<(), StoreError> {
        self.is_idle = false;
        backlogs::begin(tx, sender)
    }

    pub(super) fn on_delivery(&mut self, sender: Option<&MachineId>) {
        if let Some((quiet, sender)) = self.quiet.as_mut().zip(sender) {
            quiet.remove(sender);
        }
    }
}

/// Sends a ping if a backlog may have ended.
pub(super) fn run_due(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
) -> Result<(), StoreError> {
    let watch = &mut engine.inbound.backlog;
    if watch.is_idle || watch.quiet.is_some() || !engine.link.is_ready() {
        return Ok(());
    }

    let senders = backlogs::devices(cx.tx)?;
    watch.is_idle = senders.is_empty();
    let quiet: BTreeSet<_> = senders
        .into_iter()
        .filter(|sender| !engine.inbound.room.has_waiting_from(sender))
        .collect();
    if !quiet.is_empty() {
        watch.quiet = Some(quiet);
        engine.link.send(cx, ClientFrame::Ping(Ping { id: None }).print());
    }
    Ok(())
}

pub(crate) fn on_pong(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
) -> Result<(), StoreError> {
    let quiet = engine.inbound.backlog.quiet.take().unwrap_or_default();
    for sender in &quiet {
        end(engine, cx, sender)?;
    }
    Ok(())
}

/// Gives the agents what has waited.
pub(super) fn end(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    sender: &MachineId,
) -> Result<(), StoreError> {
    for item in backlogs::end(cx.tx, sender)? {
        withholding::announce(engine, cx, &item)?;
    }

    engine.shares.is_due = true;
    for session in &sessions::open(cx.tx)? {
        cx.mark_session_changed(session.id);
    }
    Ok(())
}
