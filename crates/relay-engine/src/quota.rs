//! Quotas: counts queued envelopes and the envelope IDs remembered for deduplication.
//! Spec: §7 "Queue size and fairness"
//!
//! The counts are a cache of the database. Remembered IDs are counted at startup, and a recipient's
//! queue on first use. They include the current batch, and are reverted when it is rolled back.

use std::collections::BTreeMap;

use messaging_core::ids::MachineId;
use messaging_core::time::Ms;
use messaging_store::{StoreError, StoreReader};

use crate::store::{RealmDeviceId, queue, seen};
use crate::usage::RelayLimitKind;

/// The counts.
#[derive(Debug, Default)]
pub(crate) struct QueueQuotas {
    inboxes: BTreeMap<RealmDeviceId, RecipientQueueUsage>,
    /// The number of remembered IDs of each sender that has any.
    seen: BTreeMap<RealmDeviceId, u64>,
    pub(crate) total: QueueUsage,
    pub(crate) seen_total: u64,
    /// A failed commit may have been applied: the totals are counted again once writes work.
    stale: bool,
}

/// The counts of one device's queue.
#[derive(Debug, Default)]
struct RecipientQueueUsage {
    total: QueueUsage,
    senders: BTreeMap<MachineId, QueueUsage>,
    /// No row expires before this.
    first_exp: Ms,
}

/// Rows and their bytes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct QueueUsage {
    pub(crate) rows: u64,
    pub(crate) bytes: u64,
}

impl QueueUsage {
    fn max(self, other: &Self) -> Self {
        Self { rows: self.rows.max(other.rows), bytes: self.bytes.max(other.bytes) }
    }

    fn add(&mut self, bytes: u64) {
        self.rows = self.rows.saturating_add(1);
        self.bytes = self.bytes.saturating_add(bytes);
    }

    fn subtract(&mut self, bytes: u64) {
        self.rows = self.rows.saturating_sub(1);
        self.bytes = self.bytes.saturating_sub(bytes);
    }
}

/// What counts against each limit on envelopes.
pub(crate) type QuotaAmounts = [(RelayLimitKind, u64); 8];

/// Names the counts: of one sender in a recipient's queue, of that queue, and of all queues; and the
/// remembered IDs of one sender and of all. The relay's own limits come first, so that a refusal
/// blames no device while the relay is full.
fn amounts([pair, recipient, queue]: [QueueUsage; 3], [sender, seen]: [u64; 2]) -> QuotaAmounts {
    [
        (RelayLimitKind::QueueRows, queue.rows),
        (RelayLimitKind::QueueBytes, queue.bytes),
        (RelayLimitKind::SeenRows, seen),
        (RelayLimitKind::PairRows, pair.rows),
        (RelayLimitKind::PairBytes, pair.bytes),
        (RelayLimitKind::RecipientRows, recipient.rows),
        (RelayLimitKind::RecipientBytes, recipient.bytes),
        (RelayLimitKind::SeenPerSender, sender),
    ]
}

impl QueueQuotas {
    /// Counts the whole store.
    pub(crate) fn load(rows: &StoreReader<'_>) -> Result<Self, StoreError> {
        let mut quotas = Self::default();
        quotas.count(rows)?;
        Ok(quotas)
    }

    /// Returns the amounts with one more envelope of `bytes`.
    pub(crate) fn amounts_with_envelope(
        &mut self,
        rows: &StoreReader<'_>,
        sender: &RealmDeviceId,
        recipient: &RealmDeviceId,
        bytes: u64,
    ) -> Result<QuotaAmounts, StoreError> {
        let inbox = self.inbox(rows, recipient)?;
        let pair_usage = inbox.senders.get(&sender.machine).copied().unwrap_or_default();
        let mut held = [pair_usage, inbox.total, self.total];
        for usage in &mut held {
            usage.add(bytes);
        }

        let seen_counts = [self.seen.get(sender).copied().unwrap_or(0), self.seen_total];
        Ok(amounts(held, seen_counts.map(|ids| ids.saturating_add(1))))
    }

    /// Returns the largest amounts, among the queues that have been used since the start.
    pub(crate) fn peak_amounts(&self) -> QuotaAmounts {
        let pairs = self.inboxes.values().flat_map(|inbox| inbox.senders.values());
        let max_pair_usage = pairs.fold(QueueUsage::default(), QueueUsage::max);
        let max_recipient_usage = self
            .inboxes
            .values()
            .map(|inbox| &inbox.total)
            .fold(QueueUsage::default(), QueueUsage::max);
        let max_seen_count = self.seen.values().copied().max().unwrap_or(0);
        amounts(
            [max_pair_usage, max_recipient_usage, self.total],
            [max_seen_count, self.seen_total],
        )
    }

    /// Whether any envelope queued for `recipient` may have expired.
    pub(crate) fn may_have_expired(&self, recipient: &RealmDeviceId, now: Ms) -> bool {
        self.inboxes
            .get(recipient)
            .is_some_and(|inbox| inbox.total.rows > 0 && inbox.first_exp <= now)
    }

    /// Returns the senders that have envelopes queued for `recipient`.
    pub(crate) fn senders(
        &mut self,
        rows: &StoreReader<'_>,
        recipient: &RealmDeviceId,
    ) -> Result<Vec<MachineId>, StoreError> {
        let inbox = self.inbox(rows, recipient)?;
        Ok(inbox.senders.keys().copied().collect())
    }

    /// Counts an envelope added to the queue.
    pub(crate) fn add(
        &mut self,
        recipient: &RealmDeviceId,
        sender: &MachineId,
        bytes: u64,
        exp: Ms,
    ) {
        self.total.add(bytes);
        if let Some(inbox) = self.inboxes.get_mut(recipient) {
            inbox.total.add(bytes);
            inbox.senders.entry(*sender).or_default().add(bytes);
            inbox.first_exp = inbox.first_exp.min(exp);
        }
    }

    /// Counts an envelope removed from the queue.
    pub(crate) fn subtract(&mut self, recipient: &RealmDeviceId, sender: &MachineId, bytes: u64) {
        self.total.subtract(bytes);
        if let Some(inbox) = self.inboxes.get_mut(recipient) {
            inbox.total.subtract(bytes);
            if let Some(held) = inbox.senders.get_mut(sender) {
                held.subtract(bytes);
                if held.rows == 0 {
                    inbox.senders.remove(sender);
                }
            }
        }
    }

    /// Counts a newly remembered ID.
    pub(crate) fn add_seen(&mut self, sender: &RealmDeviceId) {
        self.seen_total = self.seen_total.saturating_add(1);
        let seen_count = self.seen.entry(*sender).or_default();
        *seen_count = seen_count.saturating_add(1);
    }

    /// Counts a forgotten ID.
    pub(crate) fn remove_seen(&mut self, sender: &RealmDeviceId) {
        self.seen_total = self.seen_total.saturating_sub(1);
        if let Some(seen) = self.seen.get_mut(sender) {
            *seen = seen.saturating_sub(1);
            if *seen == 0 {
                self.seen.remove(sender);
            }
        }
    }

    /// Accounts for the deletion of all envelopes to and from a device. The affected inboxes will
    /// be recounted.
    pub(crate) fn clear_device(&mut self, recipients: &[RealmDeviceId], rows: u64, bytes: u64) {
        self.total.rows = self.total.rows.saturating_sub(rows);
        self.total.bytes = self.total.bytes.saturating_sub(bytes);
        for recipient in recipients {
            self.forget_inbox(recipient);
        }
    }

    /// Drops a recipient's cached counts, so that they are recounted on next use.
    pub(crate) fn forget_inbox(&mut self, recipient: &RealmDeviceId) {
        self.inboxes.remove(recipient);
    }

    /// Drops empty inboxes, which are cheap to recount.
    pub(crate) fn sweep(&mut self) {
        self.inboxes.retain(|_, inbox| inbox.total.rows > 0);
    }

    #[cfg(test)]
    pub(crate) fn inbox_count(&self) -> usize {
        self.inboxes.len()
    }

    /// Marks the totals as stale.
    pub(crate) fn mark_stale(&mut self) {
        self.stale = true;
    }

    /// Recounts the totals if they are stale.
    pub(crate) fn recount(&mut self, rows: &StoreReader<'_>) -> Result<(), StoreError> {
        if self.stale { self.count(rows) } else { Ok(()) }
    }

    fn count(&mut self, rows: &StoreReader<'_>) -> Result<(), StoreError> {
        let (count, bytes) = queue::totals(rows)?;
        let seen_by_sender: BTreeMap<RealmDeviceId, u64> =
            seen::count_by_sender(rows)?.into_iter().collect();
        self.total = QueueUsage { rows: count, bytes };
        self.seen_total = seen_by_sender.values().sum();
        self.seen = seen_by_sender;
        self.stale = false;
        Ok(())
    }

    fn inbox(
        &mut self,
        rows: &StoreReader<'_>,
        recipient: &RealmDeviceId,
    ) -> Result<&RecipientQueueUsage, StoreError> {
        if !self.inboxes.contains_key(recipient) {
            let mut inbox =
                RecipientQueueUsage { first_exp: Ms(u64::MAX), ..RecipientQueueUsage::default() };
            for theirs in queue::totals_by_sender(rows, recipient)? {
                inbox.total.rows += theirs.rows;
                inbox.total.bytes += theirs.bytes;
                inbox.first_exp = inbox.first_exp.min(theirs.first_exp);
                inbox
                    .senders
                    .insert(theirs.sender, QueueUsage { rows: theirs.rows, bytes: theirs.bytes });
            }
            self.inboxes.insert(*recipient, inbox);
        }
        Ok(self.inboxes.entry(*recipient).or_default())
    }
}
