//! Sends roster entries to a relay that was restored from an older backup.
//! Spec: §4 "Sequencing and forks", §7 "Welcome, client side"
//!
//! Entries are sent one at a time, and each answer gives the relay's head, so several devices can
//! share the work. Meanwhile mail is received but not sent, because the relay refuses an unknown
//! head.

use messaging_core::code::Code;
use messaging_core::ids::Req;
use messaging_core::time::Mono;
use messaging_store::StoreError;
use messaging_wire::{Nack, RosterOk, text};

use super::RelayFailure;
use super::{RelayLink, roster};
use crate::engine::DaemonEngine;
use crate::turn::ctx::TurnContext;

/// The roster entries that the relay is missing: all after one position.
#[derive(Debug)]
pub(super) struct RosterBackfill {
    /// The sequence number of the relay's newest entry.
    after: u64,
    /// The request that sent the next entry. `None` if the rate limit delayed it.
    req: Option<Req>,
    /// When to send that entry again.
    again: Mono,
}

impl RosterBackfill {
    /// Whether `req` is the pending backfill request.
    pub(super) fn is_pending_request(&self, req: &Req) -> bool {
        self.req.as_ref() == Some(req)
    }
}

impl RelayLink {
    /// Whether the relay accepts mail anchored at this device's head: the link is ready and no
    /// entry is missing.
    pub(crate) fn accepts_mail(&self) -> bool {
        self.is_ready() && self.lack.is_none()
    }

    /// Returns when the next backfill attempt is due.
    pub(super) fn next_backfill_at(&self) -> Option<Mono> {
        if self.is_ready() { self.lack.as_ref().map(|lack| lack.again) } else { None }
    }
}

/// Sends the relay the entry that follows `after`, which is the relay's newest.
pub(super) fn send_next_entry(engine: &mut DaemonEngine, cx: &mut TurnContext<'_, '_>, after: u64) {
    if engine.link.lack.is_none() {
        engine.link.record_failure(cx, RelayFailure::RosterBehind);
    }
    let next =
        engine.realm.team_roster().and_then(|roster| roster.entries_after(Some(after)).first());
    let Some(next) = next else {
        return finish(&mut engine.link);
    };
    let entry = next.canonical().as_str();
    let now = cx.mono();
    let rate_limit_wait_ms = engine.link.wait_for(entry.len() as u64, now);
    let (req, again) = if rate_limit_wait_ms == 0 {
        let request_id = engine.link.next_request_id();
        engine.link.send(cx, text::roster_return(&request_id, entry));
        (Some(request_id), now.plus(AGAIN_MS))
    } else {
        (None, now.plus(rate_limit_wait_ms))
    };
    engine.link.lack = Some(RosterBackfill { after, req, again });
}

/// Retries the backfill when due. A retry can help because the relay may not have answered, or
/// because another member may since have supplied an entry that this device is not allowed to send.
pub(super) fn run_due(engine: &mut DaemonEngine, cx: &mut TurnContext<'_, '_>) {
    let is_due = engine.link.next_backfill_at().is_some_and(|at| at <= cx.mono());
    if is_due && let Some(after) = engine.link.lack.as_ref().map(|lack| lack.after) {
        send_next_entry(engine, cx, after);
    }
}

/// Handles the relay's confirmation of a backfilled entry. The relay may have more entries by now.
pub(super) fn on_entry_accepted(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    ok: &RosterOk,
) -> Result<(), StoreError> {
    // Without progress, retry later instead of in a tight loop.
    if engine.link.lack.as_ref().is_none_or(|lack| ok.head.seq <= lack.after) {
        return Ok(());
    }
    roster::catch_up(engine, cx, &ok.head)
}

/// Handles the relay's rejection of a backfilled entry. The entry is retried unless the relay's
/// chain has diverged.
pub(super) fn on_entry_refused(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    nack: &Nack,
) -> Result<(), StoreError> {
    let Some(relay_head_seq) = engine.link.lack.as_ref().map(|lack| lack.after) else {
        return Ok(());
    };
    if nack.code != Code::RosterConflict {
        return Ok(());
    }
    finish(&mut engine.link);
    roster::report_conflicting_entry(engine, cx, relay_head_seq.saturating_add(1))
}

/// Ends the backfill, because the relay lacks nothing that this device can send.
pub(super) fn finish(link: &mut RelayLink) {
    link.lack = None;
    // The error is reported only while the relay is behind.
    link.last_error = link.last_error.filter(|error| error.failure != RelayFailure::RosterBehind);
}

/// The delay between two attempts to backfill the same entry, in ms.
const AGAIN_MS: u64 = 60_000;
