//! Waking hosts: which envelopes do, what the account service said, and when it is asked again.
//! Spec: §7 "When the relay presents it", "Presenting"

use std::collections::BTreeMap;

use messaging_core::ids::MachineId;
use messaging_core::time::{Mono, Ms, Now};
use messaging_store::{Effects, StoreError, Turn, View};

use super::errand::{Errand, WakeAnswer};
use super::wake::{self, Arrived, Call, WakeOutcome, Why};
use crate::engine::RelayEngine;
use crate::events::{Event, Place};
use crate::input::Out;
use crate::metrics;
use crate::store::{Party, wakes};

/// Tickets under way, and the next one that is to be presented again.
#[derive(Debug, Default)]
pub(crate) struct Calls {
    /// Why each one was presented: told with the answer.
    under_way: BTreeMap<MachineId, Why>,
    /// By its own timer, however the wall clock moves meanwhile.
    retry: Option<(Mono, MachineId)>,
    /// A row was changed since that was read.
    pub(super) moved: bool,
    /// Nothing is presented again before this: a store that fails is not asked over and over.
    pause: Mono,
}

/// Between two tickets that are presented again, ms.
const PAUSE_MS: u64 = 100;

impl Calls {
    /// None under way. What an earlier process was not answered is read with the first turn.
    pub(super) fn new() -> Self {
        Self { moved: true, ..Self::default() }
    }

    pub(crate) fn deadline(&self) -> Option<Mono> {
        self.retry.map(|(at, _)| at)
    }

    /// Finds out who is next, if that may have changed.
    pub(crate) fn look(&mut self, rows: &View<'_>, now: Now) -> Result<(), StoreError> {
        if self.moved {
            let next = wakes::next_retry(rows)?;
            let at = |at: Ms| now.mono.plus(at.since(now.wall)).max(self.pause);
            self.retry = next.map(|(when, device)| (at(when), device));
            self.moved = false;
        }
        Ok(())
    }
}

impl RelayEngine {
    /// An envelope was queued for the first time: whoever sleeps may be woken by it.
    pub(crate) fn wake_for(
        &mut self,
        turn: &mut Turn<'_>,
        recipient: &Party,
        arrived: &Arrived<'_>,
        out: &mut Effects<Out>,
    ) -> Result<(), StoreError> {
        if self.conns.online(recipient).is_some() {
            return Ok(());
        }
        let call = wake::arrived(&mut turn.tx, &recipient.machine, arrived, turn.now.wall)?;
        self.call(call, out);
        Ok(())
    }

    /// Presents again what had no answer.
    pub(crate) fn wake_again(
        &mut self,
        turn: &mut Turn<'_>,
        out: &mut Effects<Out>,
    ) -> Result<(), StoreError> {
        let Some(directory) = self.realms.directory.as_deref_mut() else { return Ok(()) };
        let Some((_, machine)) = directory.calls.retry.filter(|(at, _)| *at <= turn.now.mono)
        else {
            return Ok(());
        };
        // Should this fail, the row still says so.
        directory.calls.moved = true;
        directory.calls.pause = turn.now.mono.plus(PAUSE_MS);
        let online = self.conns.online(&Party { realm: directory.realm.realm, machine }).is_some();
        let call = wake::retry(&mut turn.tx, &machine, online, turn.now.wall)?;
        self.call(call, out);
        Ok(())
    }

    /// The account service answered, or did not.
    pub(crate) fn wake_answered(
        &mut self,
        turn: &mut Turn<'_>,
        device: MachineId,
        answer: WakeAnswer,
        out: &mut Effects<Out>,
    ) -> Result<(), StoreError> {
        let Some(directory) = self.realms.directory.as_deref_mut() else { return Ok(()) };
        directory.calls.moved = true;
        let why = directory.calls.under_way.remove(&device).unwrap_or(Why::Retry);
        let outcome = wake::answered(&mut turn.tx, &device, answer, turn.now.wall)?;
        metrics::count(&mut self.metrics.wakes, outcome);
        let status = match answer {
            WakeAnswer::Status { status, .. } => status,
            WakeAnswer::Silence => {
                self.metrics.internal(Place::Wake);
                0
            }
        };
        out.push(Out::Log(Event::WakePresented { device, why, status }));
        Ok(())
    }

    fn call(&mut self, call: Call, out: &mut Effects<Out>) {
        match call {
            Call::Nothing => {}
            Call::Budget => metrics::count(&mut self.metrics.wakes, WakeOutcome::Budget),
            Call::Present(ask, why) => {
                if let Some(directory) = self.realms.directory.as_deref_mut() {
                    directory.calls.moved = true;
                    directory.calls.under_way.insert(ask.device, why);
                }
                out.push(Out::Errand(Errand::Wake(ask)));
            }
        }
    }
}
