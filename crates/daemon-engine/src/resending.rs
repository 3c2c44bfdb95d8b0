//! Layer 5: sends again what a device has not confirmed. Owns `resends`.
//! Spec: §6.8 "Sending again"
//!
//! Only a device's own signature starts another try: a presence, an envelope or a refusal. So a relay
//! that drops our mail gets no more than the doubling waits allow.

pub(crate) mod renewal;
mod sealed;

use messaging_core::bucket::TokenBucket;
use messaging_core::ids::MachineId;
use messaging_core::limits::{CLOCK_SKEW_MS, TTL_MS};
use messaging_core::receipt::Receipt;
use messaging_core::time::{Mono, Ms};
use messaging_store::StoreError;

use std::collections::BTreeMap;

use crate::engine::DaemonEngine;
use crate::people::chats;
use crate::realm::EnvelopeRecipient;
use crate::store::unconfirmed::{self, UnconfirmedKind};
use crate::transport::outbox;
use crate::transport::receipts::is_undecrypted;
use crate::turn::ctx::{TurnContext, split_refusal};

pub(crate) use sealed::requeue_after_move;

/// For how long an active device must confirm nothing before the rest counts as lost.
const QUIET_MS: u64 = 10_000;

/// The envelopes that one device is sent again in a minute: half of the limit for chats.
const PER_MINUTE: u64 = 25;

/// The most rows that one look handles, including those that it only drops.
const ROWS_AT_ONCE: usize = 100;

/// When to look at each device's unconfirmed envelopes. Every device is added once a minute, so losing this only delays.
#[derive(Debug, Default)]
pub(crate) struct ResendSchedule {
    looks: BTreeMap<MachineId, Mono>,
    rates: BTreeMap<MachineId, TokenBucket>,
}

impl ResendSchedule {
    pub(crate) fn deadline(&self) -> Option<Mono> {
        self.looks.values().min().copied()
    }

    /// Schedules a look at a device after `wait` ms, in place of any other.
    pub(crate) fn look_after(&mut self, cx: &TurnContext<'_, '_>, device: MachineId, wait: u64) {
        self.looks.insert(device, cx.mono().plus(wait));
    }

    /// Schedules a look at every device that has none coming.
    pub(crate) fn look_at_all(&mut self, cx: &TurnContext<'_, '_>) -> Result<(), StoreError> {
        self.rates.retain(|_, rate| !rate.is_full(cx.mono()));
        for device in unconfirmed::devices(cx.tx)? {
            self.looks.entry(device).or_insert(cx.mono());
        }
        Ok(())
    }

    /// Notes that a device has signed something new at `at`.
    pub(crate) fn on_device_active(
        &mut self,
        cx: &mut TurnContext<'_, '_>,
        device: MachineId,
        at: Ms,
    ) -> Result<(), StoreError> {
        if unconfirmed::mark_missed(cx.tx, &device, at)? {
            self.looks.entry(device).or_insert(cx.mono().plus(QUIET_MS));
        }
        Ok(())
    }
}

/// Stops tracking the envelope that a receipt answers, unless it was refused for a reason that may pass.
pub(crate) fn on_receipt(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    from: &MachineId,
    receipt: &Receipt,
) -> Result<(), StoreError> {
    let row = unconfirmed::get(cx.tx, &receipt.reference)?.filter(|row| row.device == *from);
    let Some(row) = row else { return Ok(()) };
    outbox::mark_relayed(engine, cx, &row.envelope)?;
    chats::withdrawal::on_receipt(engine, cx, &row, receipt)?;

    // A device that confirms first tries is still working through its backlog.
    let wait = if row.tries == 0 && !is_undecrypted(receipt.code) { QUIET_MS } else { 1 };
    engine.resends.look_after(cx, *from, wait);
    match receipt.code {
        Some(code) if chats::resend::may_pass(cx.tx, &row, code)? => {
            unconfirmed::set_refused(cx.tx, &row.envelope)
        }
        _ => unconfirmed::delete(cx.tx, &row.envelope),
    }
}

/// Whether anything may be sent again. Until then, receipts and later changes may still wait at the relay.
pub(crate) fn can_resend(engine: &DaemonEngine) -> bool {
    engine.link.is_caught_up() && engine.clock.may_expire()
}

pub(crate) fn run_due(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
) -> Result<(), StoreError> {
    while can_resend(engine)
        && let Some((&device, _)) = engine.resends.looks.iter().find(|(_, at)| **at <= cx.mono())
    {
        engine.resends.looks.remove(&device);
        if let Some(wait) = resend_to(engine, cx, device)? {
            engine.resends.look_after(cx, device, wait);
        }
    }
    Ok(())
}

/// Sends a device what is due, oldest first. Returns how long the rest must wait for a rate limit.
fn resend_to(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    device: MachineId,
) -> Result<Option<u64>, StoreError> {
    let Some(to) = engine.realm.device(&device).map(|device| EnvelopeRecipient::of(device, None))
    else {
        return unconfirmed::delete_for_device(cx.tx, &device).map(|()| None);
    };
    let now = cx.now;
    let rekeyed_at = engine.realm.last_rekey(&device).map_or(Ms(0), |rekey| rekey.at);
    unconfirmed::mark_expired(cx.tx, &device, now.wall.minus(TTL_MS + CLOCK_SKEW_MS))?;

    for _ in 0..ROWS_AT_ONCE {
        let Some(row) = unconfirmed::next_due(cx.tx, &device, rekeyed_at, now.wall)? else {
            return Ok(None);
        };
        if engine.realm.is_key_revoked(&device)
            || split_refusal(outbox::check_room(cx.tx))?.is_err()
        {
            return Ok(None);
        }
        let rate = engine
            .resends
            .rates
            .entry(device)
            .or_insert_with(|| TokenBucket::new(PER_MINUTE, 60_000, now.mono));
        let wait = rate.wait_for(1, now.mono).max(engine.pace.device_wait_ms([&device], now.mono));
        if wait > 0 {
            return Ok(Some(wait));
        }

        let was_sent = match row.kind {
            UnconfirmedKind::Sealed => sealed::resend(engine, cx, &row, &to.person)?,
            UnconfirmedKind::Chat | UnconfirmedKind::Change => {
                chats::resend::resend(engine, cx, &row, &to)?
            }
        };
        if was_sent && let Some(rate) = engine.resends.rates.get_mut(&device) {
            // Cannot fail: the wait above was zero.
            let _ = rate.take(1, now.mono);
        }
    }
    Ok(Some(1_000))
}
