//! The purge: what has expired leaves the store, a bounded piece at a time.
//! Spec: §7 "Queue size and fairness", "Dedupe"

use messaging_core::ids::{HostedPerson, MachineId};
use messaging_core::time::Now;
use messaging_store::{StoreError, Turn};

use crate::directory::MEMORY_MS;
use crate::engine::RelayEngine;
use crate::staged::{Purged, Staged};
use crate::store::queue::{self, QueueEntry};
use crate::store::{Party, devices, pairs, persons, presence, seen, wakes};

/// How often it runs, ms. Nothing expired is ever delivered or counted against a cap, so this is housekeeping.
pub(crate) const PERIOD_MS: u64 = 60_000;
/// Rows of a table in one turn: a few ms.
const PIECE: usize = 1_000;
/// Connected devices of a directory in one turn: all of them within two hours.
const GREETED: usize = 100;

impl RelayEngine {
    /// Deletes a piece of what has expired.
    pub(crate) fn purge(&mut self, turn: &mut Turn<'_>) -> Result<(), StoreError> {
        let now = turn.now.wall;
        let rows = queue::expired(&turn.tx, now, PIECE)?;
        for (recipient, place) in &rows {
            queue::delete_known(&mut turn.tx, place.pos)?;
            self.leave(*recipient, place);
        }
        let ids = seen::expired(&turn.tx, now, PIECE)?;
        for (sender, id) in &ids {
            seen::delete(&mut turn.tx, sender, id)?;
            self.quotas.unremember(sender);
            self.staged.push(Staged::Forgotten { sender: *sender, id: *id });
        }
        let any = presence::any_expired(&turn.tx, now)?;
        let presences = if any { presence::purge(&mut turn.tx, now)? } else { 0 };
        let mut more = false;
        if self.realms.directory.is_some() {
            pairs::purge(&mut turn.tx, now.minus(MEMORY_MS), PIECE)?;
            wakes::purge(&mut turn.tx, now)?;
            more = self.greet_again(turn)?;
        }
        self.staged.push(Staged::Purged(Purged {
            queue: rows.len() as u64,
            seen: ids.len() as u64,
            presence: presences as u64,
            again: more || rows.len() == PIECE || ids.len() == PIECE,
        }));
        Ok(())
    }

    /// Remembers that a piece of those who connected were here, and that the persons of a piece of the connected devices are: some
    /// stay for months. Says whether more have connected.
    fn greet_again(&mut self, turn: &mut Turn<'_>) -> Result<bool, StoreError> {
        let Some(directory) = self.realms.directory.as_deref() else { return Ok(false) };
        let came: Vec<HostedPerson> = directory.came.iter().take(PIECE).cloned().collect();
        let more = directory.came.len() > came.len();
        for person in &came {
            persons::active(&mut turn.tx, person, turn.now.wall)?;
        }
        let linked = self.conns.of_realm(&directory.realm.realm).map(|(machine, _)| machine);
        let last = directory.greeted;
        let machines: Vec<MachineId> = linked
            .filter(|machine| last.is_none_or(|last| *machine > last))
            .take(GREETED)
            .collect();
        for machine in &machines {
            if let Some(person) = devices::get(&turn.tx, machine)?.and_then(|known| known.person) {
                persons::active(&mut turn.tx, &person, turn.now.wall)?;
            }
        }
        self.staged.push(Staged::Greeted { came, last: machines.last().copied() });
        Ok(more)
    }

    /// Deletes what has expired of one recipient: it is not to stand in the way of an envelope that is still good.
    pub(crate) fn make_room(
        &mut self,
        turn: &mut Turn<'_>,
        recipient: &Party,
    ) -> Result<(), StoreError> {
        for place in queue::expired_of(&turn.tx, recipient, turn.now.wall)? {
            queue::delete_known(&mut turn.tx, place.pos)?;
            self.leave(*recipient, &place);
        }
        // Counted anew, with the time of the next expiry.
        self.quotas.forget_inbox(recipient);
        Ok(())
    }

    /// Counts an envelope that was deleted.
    pub(crate) fn leave(&mut self, recipient: Party, place: &QueueEntry) {
        self.prefetched.queued.remove(&place.pos);
        self.quotas.take(&recipient, &place.sender, place.bytes);
        self.staged.push(Staged::Left { recipient, place: *place });
    }

    /// A purge was committed.
    pub(crate) fn purged(&mut self, purged: &Purged, now: Now) {
        self.metrics.purged("queue", purged.queue);
        self.metrics.purged("seen", purged.seen);
        self.metrics.purged("presence", purged.presence);
        self.purge_at = if purged.again { now.mono } else { now.mono.plus(PERIOD_MS) };
        self.dirty.extend(self.conns.expire(now.wall));
        self.budgets.sweep(now.mono);
        if let Some(directory) = self.realms.directory.as_deref_mut() {
            directory.budgets.sweep(now.mono);
            directory.pacing.sweep(now.wall);
        }
        self.quotas.sweep();
    }
}
