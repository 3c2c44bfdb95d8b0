//! Sends queued envelopes to the relay, oldest first, until it acknowledges them.
//! Spec: §7 "send", §8.4, §15.10
//!
//! The rows are the source of truth. Memory holds only what is in flight on this link.

mod delays;
mod reseal;

use std::collections::{BTreeMap, BTreeSet};

use messaging_core::backoff::Backoff;
use messaging_core::code::Code;
use messaging_core::envelope::End;
use messaging_core::ids::{MachineId, PersonId, Ulid};
use messaging_core::limits::CLOCK_SKEW_MS;
use messaging_core::stage::Stage;
use messaging_core::time::Mono;
use messaging_directory_client::RequiredFreshness;
use messaging_ipc::error::{Reason, Refusal};
use messaging_ipc::shapes::{Delay, Waiting, WaitingCode};
use messaging_store::{StoreError, StoreReader};
use messaging_wire::{Nack, text};

use crate::access;
use crate::access::outgoing::LeavingOutbox;
use crate::agents::stages;
use crate::engine::DaemonEngine;
use crate::events::LogEvent;
use crate::membership::key_directory;
use crate::people::chats;
use crate::store::outbox::{self, OutboxFilter, OutboxRow};
use crate::store::unconfirmed::UnconfirmedKind;
use crate::store::{judging, renewals, unconfirmed};
use crate::transport::link::{self, RelayLink};
use crate::turn::ctx::{CallError, CallResult, TurnContext};

pub(crate) use reseal::{open_queued, rewrite_payload, seal_again};

/// A summary of the outbox rows, in memory.
#[derive(Debug)]
pub(crate) struct OutboxSendState {
    /// The envelopes that the relay has not answered on this link, with their send times.
    in_flight: BTreeMap<Ulid, Mono>,
    /// The messages that have certainly not left. Any from before a restart may have.
    pub(crate) never_sent: BTreeSet<Ulid>,
    /// Whether a row may have become sendable.
    changed: bool,
    /// When a row's retry time or the rate limit next allows a send.
    wake: Option<Mono>,
    /// Whether the relay failed to store a new envelope, and has stored nothing since.
    failing: bool,
    pub(crate) delays: delays::RelayDeferralCauses,
}

impl OutboxSendState {
    /// Whether the relay may be getting this envelope right now.
    pub(crate) fn is_in_flight(&self, id: &Ulid) -> bool {
        self.in_flight.contains_key(id)
    }

    pub(crate) fn new() -> Self {
        Self {
            in_flight: BTreeMap::new(),
            never_sent: BTreeSet::new(),
            changed: true,
            wake: None,
            failing: false,
            delays: Default::default(),
        }
    }

    /// Records that a row was added.
    pub(crate) fn on_row_added(&mut self) {
        self.changed = true;
    }

    /// Clears the in-flight envelopes after a disconnect, so that they are resent on the next link.
    pub(crate) fn on_relay_disconnected(&mut self) {
        self.in_flight.clear();
        self.wake = None;
        self.changed = true;
    }

    /// Returns how many envelopes the relay has not answered.
    pub(crate) fn in_flight(&self) -> usize {
        self.in_flight.len()
    }

    /// Returns the outbox's next deadline while the link is ready.
    pub(crate) fn deadline(&self) -> Option<Mono> {
        let ack_deadline = self.in_flight.values().min().map(|at| at.plus(ANSWER_MS));
        self.wake.into_iter().chain(ack_deadline).min()
    }
}

/// Resumes sending on a ready link. Mail that the relay deferred for its own reasons is released,
/// because the relay may have restarted or recovered its missing entries.
pub(crate) fn on_connected(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
) -> Result<(), StoreError> {
    engine.outbox.changed = true;
    engine.outbox.delays.0.clear();
    reseal::reseal_misdated(engine, cx)?;
    for code in RELEASED {
        release_deferred(&mut engine.outbox, cx, code)?;
    }
    Ok(())
}

/// Releases mail that waited for a lookup. Mail that the relay deferred keeps its retry time.
pub(crate) fn on_lookup_done(
    outbox: &mut OutboxSendState,
    cx: &mut TurnContext<'_, '_>,
) -> Result<(), StoreError> {
    release_deferred(outbox, cx, Code::DirectoryUnavailable)
}

/// Retries the mail that waits for a device's full queue, because that device is back.
pub(crate) fn on_device_back(
    outbox: &mut OutboxSendState,
    cx: &mut TurnContext<'_, '_>,
    from: &End,
) -> Result<(), StoreError> {
    if outbox.delays.0.get(&from.device) == Some(&Delay::RecipientFull) {
        retry_after_peer_reply(outbox, cx, &from.person)?;
    }
    Ok(())
}

/// Retries the mail to a person after they have written to this device, because their message lifts
/// the relay's rate limit on mail to them.
pub(crate) fn retry_after_peer_reply(
    outbox: &mut OutboxSendState,
    cx: &mut TurnContext<'_, '_>,
    person: &PersonId,
) -> Result<(), StoreError> {
    let code = Code::RateLimited;
    let now = cx.wall();
    if outbox::has_put_off(cx.tx, code, now)? {
        outbox.changed |= outbox::release_to(cx.tx, person, code, now)? > 0;
    }
    Ok(())
}

/// Returns the relay's refusal that delays a message or a chat copy, if any.
pub(crate) fn current_deferral(
    cx: &TurnContext<'_, '_>,
    id: &Ulid,
) -> Result<Option<Waiting>, StoreError> {
    let mut deferrals = outbox::deferrals(cx.tx, id, cx.wall())?.into_iter().flatten();
    let shown_deferral = deferrals.find(|(code, _)| delays::SHOWN.contains(code));
    Ok(shown_deferral.map(|(code, retry_at)| Waiting {
        code: WaitingCode::Relay(code),
        retry_at: Some(retry_at),
    }))
}

/// Whether the relay's answer to a message or a chat copy is imminent.
pub(crate) fn is_pending(
    link: &RelayLink,
    cx: &TurnContext<'_, '_>,
    id: &Ulid,
) -> Result<bool, StoreError> {
    Ok(link.accepts_mail() && outbox::deferrals(cx.tx, id, cx.wall())?.contains(&None))
}

/// Releases the mail that was deferred with `code`.
fn release_deferred(
    outbox: &mut OutboxSendState,
    cx: &mut TurnContext<'_, '_>,
    code: Code,
) -> Result<(), StoreError> {
    if outbox::has_put_off(cx.tx, code, cx.wall())? {
        outbox::release_deferred(cx.tx, code, cx.wall())?;
        outbox.changed = true;
    }
    Ok(())
}

/// Sends the rows that are due.
pub(crate) fn flush(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
) -> Result<(), StoreError> {
    let now = cx.mono();
    if let Some(refusal) = engine.link.refusal()
        && std::mem::take(&mut engine.outbox.changed)
    {
        // The next attempt to connect has ended by then, and renews the hold or releases it.
        let wait = engine.link.deadline().map_or(0, |at| at.since(now)) + ANSWER_MS;
        return defer_all(&mut engine.outbox, cx, refusal, wait);
    }
    if !engine.link.accepts_mail() || engine.realm.sends_paused() {
        return Ok(());
    }
    if engine.outbox.in_flight.values().any(|at| now.since(*at) >= ANSWER_MS) {
        return link::close_unresponsive(engine, cx, "the relay did not acknowledge the message");
    }
    if !engine.outbox.changed && engine.outbox.wake.is_none_or(|at| at > now) {
        return Ok(());
    }
    engine.outbox.changed = false;
    engine.outbox.wake = None;
    for row in next_rows_to_send(&engine.outbox, &engine.link, cx)? {
        let wait = engine.link.wait_for(row.bytes, now);
        if wait > 0 {
            engine.outbox.wake = Some(now.plus(wait));
            return Ok(());
        }
        let required_freshness =
            if row.fresh_needed { RequiredFreshness::First } else { RequiredFreshness::Usual };
        if !key_directory::may_send_to(engine, cx, &row.to_person, required_freshness)? {
            // The recipient is looked up first; then the mail is sent or fails.
            outbox::defer(cx.tx, row.seq, Code::DirectoryUnavailable, cx.wall().plus(60_000))?;
            continue;
        }
        let row = match access::decide(&engine.rules(cx), cx, LeavingOutbox(&row))? {
            Ok(permit) => permit,
            Err(refusal) => {
                finalize_row(engine, cx, &row, Stage::Rejected, Some(refusal.as_code()))?;
                // No ack will follow to start the rows behind it.
                engine.outbox.wake = Some(now.plus(1));
                continue;
            }
        };
        let Some(envelope) = outbox::envelope(cx.tx, row.seq)? else { continue };
        let Some(envelope) = reseal::seal_for_statement(engine, cx, &row, envelope)? else {
            finalize_row(engine, cx, &row, Stage::Rejected, Some(Code::DirectoryUnavailable))?;
            continue;
        };
        engine.link.send(cx, text::send(&envelope));
        engine.outbox.never_sent.remove(&row.id);
        engine.outbox.in_flight.insert(row.id, now);
    }
    if engine.outbox.wake.is_none()
        && let Some(at) = outbox::next_retry(cx.tx, cx.wall())?
    {
        engine.outbox.wake = Some(now.plus(at.since(cx.wall())));
    }
    Ok(())
}

/// Shows all rows as waiting for `wait` ms, because the relay keeps this device out.
fn defer_all(
    outbox: &mut OutboxSendState,
    cx: &mut TurnContext<'_, '_>,
    (code, delay): (Code, Delay),
    wait: u64,
) -> Result<(), StoreError> {
    let devices = outbox::recipients(cx.tx, OutboxFilter::All)?;
    if devices.is_empty() {
        return Ok(());
    }
    outbox.delays.0.extend(devices.into_iter().map(|device| (device, delay)));
    outbox::defer_all(cx.tx, code, cx.wall().plus(wait))
}

/// Returns the oldest rows that are not in flight, as many as fit the send window.
fn next_rows_to_send(
    outbox: &OutboxSendState,
    link: &RelayLink,
    cx: &TurnContext<'_, '_>,
) -> Result<Vec<OutboxRow>, StoreError> {
    let free_slots = WINDOW.saturating_sub(outbox.in_flight.len());
    let now = cx.wall();
    let mut rows = Vec::new();
    if free_slots > 0 {
        let mut held_rows = judging::first_blocked_outbox_rows(cx.tx)?;
        // The backlog may say that a post's recipient was removed from the channel.
        if !link.is_caught_up() {
            held_rows.extend(outbox::first_posts(cx.tx)?);
        }
        // One envelope is enough to learn whether a full queue has room again.
        let is_full =
            |device: &MachineId| outbox.delays.0.get(device) == Some(&Delay::RecipientFull);
        outbox::for_each_due(cx.tx, now, held_rows, is_full, |row| {
            if !outbox.in_flight.contains_key(&row.id) {
                rows.push(row);
            }
            rows.len() < free_slots
        })?;
    }
    Ok(rows)
}

/// Releases an envelope that the judge passed, or otherwise ends it as `refused`.
pub(crate) fn apply_verdict(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    id: &Ulid,
    passed: bool,
) -> Result<(), StoreError> {
    engine.outbox.changed = true;
    match outbox::by_id(cx.tx, id)? {
        Some(row) if !passed => {
            finalize_row(engine, cx, &row, Stage::Rejected, Some(Code::Refused))
        }
        _ => Ok(()),
    }
}

/// Handles the relay's ack of an envelope.
pub(crate) fn on_ack(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    id: &Ulid,
) -> Result<(), StoreError> {
    engine.outbox.in_flight.remove(id);
    engine.outbox.changed = true;
    if std::mem::take(&mut engine.outbox.failing) {
        // The relay can store again, so retry everything now.
        release_deferred(&mut engine.outbox, cx, Code::Internal)?;
    }
    unconfirmed::keep_sealed(cx.tx, id)?;
    mark_relayed(engine, cx, id)
}

/// Marks an envelope as relayed, on the relay's ack or, if that was lost, on the recipient's
/// answer. Resending it after that answer would do nothing but risk marking delivered mail as
/// `rejected` or `expired`.
pub(crate) fn mark_relayed(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    id: &Ulid,
) -> Result<(), StoreError> {
    let Some(row) = outbox::by_id(cx.tx, id)? else { return Ok(()) };
    engine.outbox.in_flight.remove(id);
    engine.outbox.changed = true;
    engine.outbox.delays.0.remove(&row.to_device);
    schedule_renewal(cx, &row)?;
    finalize_row(engine, cx, &row, Stage::Relayed, None)
}

/// Keeps the payload of mail that is renewed, before its row goes. Returns whether it is such mail.
fn schedule_renewal(cx: &mut TurnContext<'_, '_>, row: &OutboxRow) -> Result<bool, StoreError> {
    if !renewals::may_renew(cx.tx, &row.id)? {
        return Ok(false);
    }
    let Some((_, payload)) = open_queued(cx.tx, &row.id)? else { return Ok(false) };

    // By then the relay and the recipient have forgotten the id, even if their clocks differ.
    let due = row.exp.plus(3 * CLOCK_SKEW_MS);
    renewals::schedule(cx.tx, &row.id, &payload, due).map(|()| true)
}

/// Handles the relay's temporary or permanent rejection of an envelope. Spec: §7
pub(crate) fn on_nack(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    nack: &Nack,
) -> Result<(), StoreError> {
    let Ok(id) = Ulid::parse(nack.id.as_str()) else { return Ok(()) };
    let Some(row) = outbox::by_id(cx.tx, &id)? else { return Ok(()) };
    engine.outbox.in_flight.remove(&id);
    engine.outbox.changed = true;

    let cause = delays::cause(nack);
    match nack.code {
        Code::Duplicate => on_ack(engine, cx, &id),
        // The relay already has this id, because it accepted the envelope that this one replaced.
        Code::InvalidRequest if row.resealed => on_ack(engine, cx, &id),
        // This device's clock or the relay's is wrong. Reconnect: the relay accepts a new `hello`
        // once the clocks agree, and the envelope is then sealed again. Spec: §5
        Code::Expired
            if (row.code != Some(Code::Expired) || engine.clock.is_suspect())
                && (row.misdated || row.exp > cx.wall().plus(CLOCK_SKEW_MS)) =>
        {
            outbox::defer(cx.tx, row.seq, nack.code, cx.wall())?;
            outbox::set_misdated(cx.tx, row.seq, true)?;
            link::redial_now(engine, cx);
            Ok(())
        }
        // The limits on message requests are final. A request outwaits the others, such as a full relay.
        Code::RateLimited if row.asks && cause == Delay::Unknown => {
            finalize_row(engine, cx, &row, Stage::Rejected, Some(nack.code))
        }
        Code::RateLimited => {
            engine.outbox.delays.0.insert(row.to_device, cause);
            let wait = nack
                .retry_after_ms
                .unwrap_or_else(|| retry_wait(&row, Backoff::new(5_000, 300_000)));
            // Cap the wait, because later mail to the same device waits behind this envelope,
            // whatever the code.
            let wait = wait.min(LONGEST_WAIT_MS);
            // Only its return empties an absent device's queue, and that ends this wait.
            let is_absent =
                cause == Delay::RecipientFull && !engine.realm.is_online(&row.to_device);
            let wait = if is_absent && row.attempts > 8 { LONGEST_WAIT_MS } else { wait };
            outbox::defer(cx.tx, row.seq, nack.code, cx.wall().plus(wait))?;
            if row.code == Some(nack.code) {
                Ok(())
            } else {
                chats::on_copy_deferred(&engine.ipc, cx, &id)
            }
        }
        Code::Internal | Code::RelayUnavailable => {
            engine.outbox.delays.0.insert(row.to_device, cause);
            // Only a new failure marks the relay as failing. Mail that is refused again keeps its
            // own back-off; otherwise all of it would be resent after each success.
            engine.outbox.failing |= row.code != Some(nack.code);
            let wait = retry_wait(&row, Backoff::new(1_000, 60_000));
            outbox::defer(cx.tx, row.seq, nack.code, cx.wall().plus(wait))
        }
        Code::RosterConflict if row.code != Some(Code::RosterConflict) => {
            // Wait for the roster entries. If they never arrive, the envelope is retried once more.
            outbox::defer(cx.tx, row.seq, nack.code, cx.wall().plus(60_000))?;
            link::sync_for_outbox(engine, cx);
            Ok(())
        }
        Code::Expired if schedule_renewal(cx, &row)? => withdraw(&mut engine.outbox, cx, &id),
        code => finalize_row(engine, cx, &row, Stage::Rejected, Some(code)),
    }
}

/// Retries the envelopes that were rejected because of their roster head, after new entries were
/// fetched.
pub(crate) fn on_roster_synced(
    outbox: &mut OutboxSendState,
    cx: &mut TurnContext<'_, '_>,
) -> Result<(), StoreError> {
    release_deferred(outbox, cx, Code::RosterConflict)
}

/// Releases mail whose retry time was set while the clock was ahead.
pub(crate) fn release_future_retries(
    outbox: &mut OutboxSendState,
    cx: &mut TurnContext<'_, '_>,
) -> Result<(), StoreError> {
    let max_retry_at = cx.wall().plus(LONGEST_WAIT_MS);
    if outbox::any_deferred_past(cx.tx, max_retry_at)? {
        outbox::release_past(cx.tx, max_retry_at, cx.wall())?;
        outbox.changed = true;
    }
    Ok(())
}

/// Expires the rows that are past their expiry time.
pub(crate) fn expire(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
) -> Result<(), StoreError> {
    for row in outbox::expired(cx.tx, cx.wall())? {
        engine.outbox.in_flight.remove(&row.id);
        engine.outbox.changed = true;
        cx.log(LogEvent::OutboxExpired { id: row.id });
        if schedule_renewal(cx, &row)? {
            withdraw(&mut engine.outbox, cx, &row.id)?;
        } else {
            finalize_row(engine, cx, &row, Stage::Expired, None)?;
        }
    }
    Ok(())
}

/// Fails every queued envelope, because this device was removed.
pub(crate) fn fail_all_queued(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
) -> Result<(), StoreError> {
    let code = engine.realm.unknown_device_code();
    for row in outbox::all(cx.tx)? {
        finalize_row(engine, cx, &row, Stage::Rejected, Some(code))?;
    }
    engine.outbox.in_flight.clear();
    Ok(())
}

fn finalize_row(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    row: &OutboxRow,
    stage: Stage,
    code: Option<Code>,
) -> Result<(), StoreError> {
    outbox::delete(cx.tx, row.seq)?;
    engine.outbox.never_sent.remove(&row.id);
    if let Some(code) = code {
        cx.log(LogEvent::OutboxFinal { id: row.id, code });
    }

    match unconfirmed::get(cx.tx, &row.id)?.map(|tracked| tracked.kind) {
        None => {}
        Some(_) if stage == Stage::Relayed => {
            unconfirmed::set_relayed(cx.tx, &row.id, cx.now.wall)?
        }
        // The first try may have arrived, so this one's failure says nothing about the message.
        Some(UnconfirmedKind::Sealed) => return unconfirmed::delete(cx.tx, &row.id),
        Some(_) if stage == Stage::Expired || code == Some(Code::Expired) => {
            // The relay's refusal counts as a try, or it could ask for an old message again and again.
            if code.is_some() {
                unconfirmed::set_relayed(cx.tx, &row.id, cx.now.wall)?;
            }
            return unconfirmed::set_refused(cx.tx, &row.id);
        }
        Some(_) => unconfirmed::delete(cx.tx, &row.id)?,
    }
    stages::advance(engine, cx, &row.id, stage, code)
}

/// Stops sending an envelope for good, and reports it as unconfirmed.
pub(crate) fn give_up(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    row: &OutboxRow,
) -> Result<(), StoreError> {
    unconfirmed::delete(cx.tx, &row.id)?;
    finalize_row(engine, cx, row, Stage::Expired, None)
}

/// Silently withdraws an envelope that the relay has not acknowledged, and stops sending it again.
pub(crate) fn withdraw(
    outbox: &mut OutboxSendState,
    cx: &mut TurnContext<'_, '_>,
    id: &Ulid,
) -> Result<(), StoreError> {
    outbox.in_flight.remove(id);
    outbox.never_sent.remove(id);
    unconfirmed::delete(cx.tx, id)?;
    match outbox::by_id(cx.tx, id)? {
        Some(row) => outbox::delete(cx.tx, row.seq),
        None => Ok(()),
    }
}

/// Refuses new mail that could not be sent.
///
/// Errors: `not_member` while the relay rejects this device as a non-member; as [`check_room`].
pub(crate) fn check_open(link: &RelayLink, view: &StoreReader<'_>) -> CallResult<()> {
    if link.is_rejected() {
        return Err(CallError::with_reason(Code::NotMember, Reason::TurnedAway));
    }
    check_room(view)
}

/// Refuses new mail while the outbox is full.
///
/// Errors: `rate_limited`, with a retry delay of one minute.
pub(crate) fn check_room(view: &StoreReader<'_>) -> CallResult<()> {
    let (rows, bytes) = outbox::load(view)?;
    if rows < MAX_ROWS && bytes < MAX_BYTES {
        return Ok(());
    }
    Err(Refusal::rate_limited(60_000).into())
}

fn retry_wait(row: &OutboxRow, backoff: Backoff) -> u64 {
    backoff.nth(u32::try_from(row.attempts).unwrap_or(u32::MAX))
}

/// The refusals that a new connection may resolve.
const RELEASED: [Code; 7] = [
    Code::Forbidden,
    Code::Expired,
    Code::Internal,
    Code::RelayUnavailable,
    Code::RateLimited,
    Code::RosterConflict,
    Code::DirectoryUnavailable,
];
/// The maximum number of unacknowledged envelopes in flight.
const WINDOW: usize = 64;
/// The relay counts as unreachable if it does not answer for this long, in ms.
const ANSWER_MS: u64 = 60_000;
/// The maximum time for which a rejection defers a row, in ms.
const LONGEST_WAIT_MS: u64 = 3_600_000;
/// The number of queued rows at which new mail is refused.
const MAX_ROWS: u64 = 5_000;
/// The queued bytes at which new mail is refused.
const MAX_BYTES: u64 = 268_435_456;
