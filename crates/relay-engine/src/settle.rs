//! The end of a batch: applies or reverts staged changes, and runs timed work.
//! Spec: §7 "Group commit", "Store failures"

use std::sync::Arc;

use messaging_core::time::{Ms, Now};
use messaging_store::{BatchEndContext, BatchOutcome, PendingEffects, StoreError, StoreReader};

use crate::engine::RelayEngine;
use crate::events::{InternalErrorSite, RelayLogEvent};
use crate::input::RelayEffect;
use crate::metrics;
use crate::staged::StagedChange;
use crate::store::{devices, logs, queue, seen};

impl RelayEngine {
    /// Applies the committed changes or reverts the failed ones, then services timers, links and
    /// sockets.
    pub(crate) fn settle_batch(
        &mut self,
        settled: &mut BatchEndContext<'_>,
        out: &mut PendingEffects<RelayEffect>,
    ) {
        let now = settled.now;
        let staged_changes = std::mem::take(&mut self.staged);
        match settled.outcome {
            BatchOutcome::Committed(_) => {
                for change in staged_changes {
                    self.apply_committed_change(change, now, out);
                }
            }
            BatchOutcome::Failed(_) => {
                for change in staged_changes.iter().rev() {
                    self.undo_change(change);
                }
                // A commit that reports failure may have been applied, so check the database.
                if staged_changes
                    .iter()
                    .try_for_each(|change| self.reconcile(&settled.rows, change, out))
                    .is_err()
                {
                    self.quotas.mark_stale();
                }
            }
        }
        self.settle_health(settled, out);
        if !self.stopping {
            self.make_epoch(now, &settled.rows, out);
            if let Some(directory) = self.realms.directory.as_deref_mut() {
                directory.keyring.poll(now, out);
                if let Err(error) = directory.calls.reload_next_retry(&settled.rows, now) {
                    self.metrics.count_internal_error(InternalErrorSite::Wake);
                    out.push(RelayEffect::Log(RelayLogEvent::Internal {
                        place: InternalErrorSite::Wake,
                        error,
                    }));
                }
            }
            self.ask_feed(now, settled.rng, out);
        }
        self.close_late(now, out);
        self.pump_all(now, settled.rows, out);
        self.drop_slow(now.mono, out);
    }

    /// Reverts an in-memory change of an input that was rolled back.
    pub(crate) fn undo_change(&mut self, change: &StagedChange) {
        match change {
            StagedChange::Queued { recipient, row, .. } => {
                self.quotas.subtract(recipient, &row.sender, row.bytes);
            }
            StagedChange::Left { recipient, place } => {
                // Its expiry is no longer known, so it is looked up again when needed.
                self.quotas.add(recipient, &place.sender, place.bytes, Ms(0));
            }
            StagedChange::Remembered { sender, .. } => self.quotas.remove_seen(sender),
            StagedChange::Forgotten { sender, .. } => self.quotas.add_seen(sender),
            StagedChange::Paid { conn } => {
                if let Some(link) = self.conns.link_mut(*conn) {
                    link.deliveries.restore_ack_credit();
                }
            }
            StagedChange::Sent { conn, bytes } => {
                self.conns.subtract_buffered(*conn, *bytes);
            }
            StagedChange::Chain { team } => self.realms.forget(team),
            StagedChange::Keys => {
                if let Some(directory) = self.realms.directory.as_deref_mut() {
                    directory.keyring.invalidate();
                }
            }
            StagedChange::Paced(counts) => {
                if let Some(directory) = self.realms.directory.as_deref_mut() {
                    directory.pacing.undo(counts);
                }
            }
            // If the change was stored after all, the next epoch commits it. Otherwise the mark has
            // no effect.
            StagedChange::Marked { person, .. } => {
                if let Some(directory) = self.realms.directory.as_deref_mut() {
                    directory.epochs.mark_changed(person);
                }
            }
            StagedChange::Ended { .. }
            | StagedChange::Presence { .. }
            | StagedChange::Appended(_)
            | StagedChange::Emptied { .. }
            | StagedChange::Unbound { .. }
            | StagedChange::Blocked(_)
            | StagedChange::Spent(..)
            | StagedChange::Erased(_)
            | StagedChange::Read(_)
            | StagedChange::Swept(_)
            | StagedChange::Probed
            | StagedChange::Epoch
            | StagedChange::Dropped { .. }
            | StagedChange::Greeted { .. }
            | StagedChange::Purged(_) => {}
        }
    }

    /// Reapplies a reverted change if the database contains it after all.
    fn reconcile(
        &mut self,
        rows: &StoreReader<'_>,
        change: &StagedChange,
        out: &mut PendingEffects<RelayEffect>,
    ) -> Result<(), StoreError> {
        match change {
            StagedChange::Queued { recipient, row, .. } => {
                if queue::has_id_at(rows, row.pos, &row.id)? {
                    self.quotas.add(recipient, &row.sender, row.bytes, row.exp);
                    if let Some(conn) = self.conns.online_conn(recipient)
                        && let Some(link) = self.conns.link_mut(conn)
                    {
                        link.deliveries.expect_row_after(row.sender, row.pos.saturating_sub(1));
                        self.dirty.insert(conn);
                    }
                }
            }
            StagedChange::Left { recipient, place } => {
                if !queue::exists(rows, place.pos)? {
                    self.quotas.subtract(recipient, &place.sender, place.bytes);
                }
            }
            StagedChange::Remembered { sender, id } => {
                if seen::get(rows, sender, id)?.is_some() {
                    self.quotas.add_seen(sender);
                }
            }
            StagedChange::Forgotten { sender, id } => {
                if seen::get(rows, sender, id)?.is_none() {
                    self.quotas.remove_seen(sender);
                }
            }
            StagedChange::Emptied { recipients, .. } => {
                for recipient in recipients {
                    self.quotas.forget_inbox(recipient);
                }
                self.quotas.mark_stale();
            }
            // A removed device must receive nothing more.
            StagedChange::Unbound { device, leaving } => {
                if devices::get(rows, device)?.is_some_and(|known| !known.current) {
                    self.on_device_removed(*device, leaving.clone());
                }
            }
            // The same applies to devices whose bindings were dropped.
            StagedChange::Dropped { person, from, freed } => {
                if logs::head(rows, person, None)?.is_none_or(|head| head.seq.0 < *from) {
                    self.on_tail_dropped(person.clone(), *from, freed.clone(), out);
                }
            }
            // The chain is reloaded. Other notifications for these changes are not sent.
            StagedChange::Chain { .. }
            | StagedChange::Appended(_)
            | StagedChange::Ended { .. }
            | StagedChange::Paid { .. }
            | StagedChange::Sent { .. }
            | StagedChange::Presence { .. }
            | StagedChange::Marked { .. }
            | StagedChange::Blocked(_)
            | StagedChange::Spent(..)
            | StagedChange::Paced(_)
            | StagedChange::Erased(_)
            | StagedChange::Read(_)
            | StagedChange::Swept(_)
            | StagedChange::Keys
            | StagedChange::Probed
            | StagedChange::Epoch
            | StagedChange::Greeted { .. }
            | StagedChange::Purged(_) => {}
        }
        Ok(())
    }

    /// Makes a committed change visible.
    fn apply_committed_change(
        &mut self,
        change: StagedChange,
        now: Now,
        out: &mut PendingEffects<RelayEffect>,
    ) {
        match change {
            StagedChange::Queued { recipient, row, deliver, .. } => {
                let pace = self.delivery_pacing();
                let Some(conn) = self.conns.online_conn(&recipient) else { return };
                let is_buffer_full = self.conns.buffered_on(conn) >= self.high_water();
                let Some(link) = self.conns.link_mut(conn) else { return };
                let must_wait = link.paused
                    || link.is_sign_in_expired(now.wall)
                    || is_buffer_full
                    || !link.presences.is_empty();
                if link.deliveries.offer(row, &deliver, pace, must_wait, &self.shelf) {
                    link.deliveries.record_sent(row, pace, now.mono);
                    self.send(conn, "deliver", deliver, out);
                }
                self.dirty.insert(conn);
            }
            StagedChange::Ended { conn, pos } => {
                if let Some(link) = self.conns.link_mut(conn) {
                    link.deliveries.end_delivery(pos);
                    self.dirty.insert(conn);
                }
            }
            StagedChange::Presence { deliver, audience: Some(audience), .. } => {
                for conn in audience {
                    if self.check_sign_in(conn, now.wall).is_ok() {
                        self.send(conn, "deliver", Arc::clone(&deliver), out);
                    }
                }
            }
            StagedChange::Presence { realm_device, deliver, audience: None } => {
                self.broadcast_to_realm(
                    &realm_device.realm,
                    Some(&realm_device.machine),
                    "deliver",
                    &deliver,
                    out,
                );
            }
            StagedChange::Emptied { machine, recipients, rows, bytes } => {
                self.on_queues_emptied(&machine, &recipients, rows, bytes);
            }
            StagedChange::Appended(appended) => self.on_entry_appended(*appended, out),
            StagedChange::Purged(purged) => {
                self.on_purged(&purged, now);
                self.warn_all(now.wall, out);
            }
            StagedChange::Blocked(device) => self.on_blocked(device, out),
            StagedChange::Greeted { came, last } => {
                if let Some(directory) = self.realms.directory.as_deref_mut() {
                    for person in &came {
                        directory.came.remove(person);
                    }
                    directory.greeted = last;
                }
            }
            StagedChange::Marked { person, op } => {
                if let Some(directory) = self.realms.directory.as_deref_mut() {
                    directory.epochs.mark_changed(&person);
                }
                if let Some(op) = op {
                    metrics::count(&mut self.metrics.log_appends, op);
                }
            }
            StagedChange::Unbound { device, leaving } => self.on_device_removed(device, leaving),
            StagedChange::Spent(budget, who) => {
                if let Some(directory) = self.realms.directory.as_deref_mut() {
                    // The budget was checked in the same turn.
                    let _ = directory.budgets.spend(budget, who, now.mono);
                }
            }
            StagedChange::Erased(by) => metrics::count(&mut self.metrics.erasures, by),
            StagedChange::Read(step) => self.on_feed_update_stored(&step, now, out),
            StagedChange::Swept(last) => {
                let directory = self.realms.directory.as_deref_mut();
                if let Some(feed) = directory.and_then(|directory| directory.feed.as_mut()) {
                    feed.record_sweep_batch(last.as_ref());
                }
            }
            StagedChange::Probed => self.health.record_probe(),
            StagedChange::Epoch => self.on_epoch_stored(now, out),
            StagedChange::Dropped { person, from, freed } => {
                self.on_tail_dropped(person, from, freed, out);
            }
            StagedChange::Left { .. }
            | StagedChange::Remembered { .. }
            | StagedChange::Forgotten { .. }
            | StagedChange::Paid { .. }
            | StagedChange::Sent { .. }
            | StagedChange::Paced(_)
            | StagedChange::Keys
            | StagedChange::Chain { .. } => {}
        }
    }

    /// Updates the database's health and the `/readyz` status.
    fn settle_health(
        &mut self,
        settled: &mut BatchEndContext<'_>,
        out: &mut PendingEffects<RelayEffect>,
    ) {
        let now = settled.now.mono;
        let has_written = match settled.outcome {
            BatchOutcome::Committed(commit) => {
                self.metrics.record_commit(&commit);
                commit.changed > 0
            }
            BatchOutcome::Failed(error) => {
                self.on_store_error(error);
                false
            }
        };
        let event = self.health.finish_batch(has_written, now, settled.rng);
        if event == Some(RelayLogEvent::StoreRecovered) {
            self.purge_at = now;
        }
        if has_written && let Err(error) = self.quotas.recount(&settled.rows) {
            out.push(RelayEffect::Log(RelayLogEvent::Internal {
                place: InternalErrorSite::Frame,
                error,
            }));
        }
        out.extend(event.map(RelayEffect::Log));
        let not_ready_reasons = self.not_ready_reasons(settled.now.wall);
        if not_ready_reasons != self.unready {
            self.unready.clone_from(&not_ready_reasons);
            out.push(RelayEffect::Ready(not_ready_reasons));
        }
    }

    pub(crate) fn on_store_error(&mut self, error: StoreError) {
        self.metrics.store_errors += 1;
        self.health.record_failure(error);
        if let Some(directory) = self.realms.directory.as_deref_mut() {
            directory.orgs.clear();
        }
    }
}
