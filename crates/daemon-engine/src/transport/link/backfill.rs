//! Sends roster entries to a relay that was restored from an older backup.
//! Spec: §4 "Sequencing and forks", §7 "Welcome, client side"
//!
//! Entries go one at a time, and each answer gives the relay's head, so several devices share the
//! work. Meanwhile mail is received but not sent, because the relay refuses an unknown head.

use messaging_core::code::Code;
use messaging_core::ids::Req;
use messaging_core::time::Mono;
use messaging_store::StoreError;
use messaging_wire::{Nack, RosterOk, text};

use super::errors::BEHIND;
use super::{Link, roster};
use crate::engine::DaemonEngine;
use crate::turn::ctx::Ctx;

/// The roster entries that the relay is missing: all after one position.
#[derive(Debug)]
pub(super) struct Lack {
    /// The relay's newest entry.
    after: u64,
    /// The frame that gave the next one back; none when there was no room for it.
    req: Option<Req>,
    /// When it is given back again.
    again: Mono,
}

impl Lack {
    /// Whether an answer to `req` is about an entry that was given back.
    pub(super) fn awaits(&self, req: &Req) -> bool {
        self.req.as_ref() == Some(req)
    }
}

impl Link {
    /// Whether the relay accepts mail anchored at this device's head: the link is ready and no
    /// entry is missing.
    pub(crate) fn takes_mail(&self) -> bool {
        self.is_ready() && self.lack.is_none()
    }

    /// When an entry is to be given back again.
    pub(super) fn gives_back_at(&self) -> Option<Mono> {
        self.lack.as_ref().filter(|_| self.is_ready()).map(|lack| lack.again)
    }
}

/// Gives the entry behind number `after` back to the relay, whose newest one that is.
pub(super) fn give_back(engine: &mut DaemonEngine, cx: &mut Ctx<'_, '_>, after: u64) {
    if engine.link.lack.is_none() {
        engine.link.report(cx, BEHIND);
    }
    let next = engine.realm.team().and_then(|roster| roster.entries_after(Some(after)).first());
    let Some(next) = next else {
        return over(&mut engine.link);
    };
    let entry = next.canonical().as_str();
    let now = cx.mono();
    let wait = engine.link.wait_for(entry.len() as u64, now);
    let (req, again) = if wait == 0 {
        let req = engine.link.req();
        engine.link.send(cx, text::roster_return(&req, entry));
        (Some(req), now.plus(AGAIN_MS))
    } else {
        (None, now.plus(wait))
    };
    engine.link.lack = Some(Lack { after, req, again });
}

/// Gives back what is due: an older relay has not answered, or a member who may hand in what this one may not has come since.
pub(super) fn run_due(engine: &mut DaemonEngine, cx: &mut Ctx<'_, '_>) {
    let is_due = engine.link.gives_back_at().is_some_and(|at| at <= cx.mono());
    let after = engine.link.lack.as_ref().filter(|_| is_due).map(|lack| lack.after);
    if let Some(after) = after {
        give_back(engine, cx, after);
    }
}

/// The relay has an entry back, and perhaps more of them by now.
pub(super) fn taken(
    engine: &mut DaemonEngine,
    cx: &mut Ctx<'_, '_>,
    ok: &RosterOk,
) -> Result<(), StoreError> {
    // Without progress, retry later instead of in a tight loop.
    if engine.link.lack.as_ref().is_none_or(|lack| ok.head.seq <= lack.after) {
        return Ok(());
    }
    roster::catch_up(engine, cx, &ok.head)
}

/// The relay refused an entry that was given back. Unless its chain went another way, it is tried again.
pub(super) fn refused(
    engine: &mut DaemonEngine,
    cx: &mut Ctx<'_, '_>,
    nack: &Nack,
) -> Result<(), StoreError> {
    let Some(after) = engine.link.lack.as_ref().map(|lack| lack.after) else { return Ok(()) };
    if nack.code != Code::RosterConflict {
        return Ok(());
    }
    over(&mut engine.link);
    roster::contradicted(engine, cx, after.saturating_add(1))
}

/// The relay lacks nothing, or nothing that can be given back.
pub(super) fn over(link: &mut Link) {
    link.lack = None;
    // Reported for as long as it lasts.
    link.last_error = link.last_error.filter(|error| error.words != BEHIND);
}

/// Between two tries to give the same entry back.
const AGAIN_MS: u64 = 60_000;
