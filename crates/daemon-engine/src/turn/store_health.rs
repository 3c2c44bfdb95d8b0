//! Tracks store failures: the engine reloads its caches, backs off and retries.
//! Spec: §7 "Store failures" (the relay's rules, followed here)

use std::collections::{BTreeMap, BTreeSet};

use messaging_core::backoff::Backoff;
use messaging_core::file::FileId;
use messaging_core::ids::Ulid;
use messaging_core::time::Mono;
use messaging_store::StoreError;

/// The store's health as the engine saw it.
#[derive(Debug, Default)]
pub(crate) struct StoreHealth {
    /// Whether a message was just removed, so that the indexes and the write-ahead log are cleaned without waiting for the next minute.
    pub(crate) has_erased: bool,
    /// The inbox items that an agent fetched while that could not be written down.
    pub(crate) unrecorded_fetches: BTreeSet<Ulid>,
    /// The uploads whose alert may not be stored yet, each with the cause.
    pub(crate) failed_uploads: BTreeMap<FileId, String>,
    /// Whether the in-memory state may differ from the database.
    stale: bool,
    /// Whether part of the database is unreadable, which needs a repair.
    damaged: bool,
    failing: Option<StoreRetryBackoff>,
}

#[derive(Clone, Copy, Debug)]
struct StoreRetryBackoff {
    wait_ms: u64,
    until: Mono,
}

impl StoreHealth {
    /// Records a failed write. Returns whether it is the first in a run of failures.
    pub(crate) fn record_failure(&mut self, error: StoreError, now: Mono) -> bool {
        self.stale = true;
        self.damaged |= error == StoreError::Corrupt;
        let is_first_failure = self.failing.is_none();
        let is_backoff_over = self.failing.is_none_or(|failing| failing.until <= now);
        if is_backoff_over {
            let wait_ms = RETRY.after(self.failing.map_or(0, |failing| failing.wait_ms));
            self.failing = Some(StoreRetryBackoff { wait_ms, until: now.plus(wait_ms) });
        }
        is_first_failure
    }

    /// Whether something in the store cannot be read.
    pub(crate) fn is_damaged(&self) -> bool {
        self.damaged
    }

    /// Marks the in-memory state as stale, because a commit's outcome is unknown.
    pub(crate) fn mark_stale(&mut self) {
        self.stale = true;
    }

    /// Whether the in-memory state must be reloaded.
    pub(crate) fn is_stale(&self) -> bool {
        self.stale
    }

    /// Records that the in-memory state was reloaded.
    pub(crate) fn mark_reloaded(&mut self) {
        self.stale = false;
    }

    /// Records a successful write. Returns whether the database had been failing.
    pub(crate) fn record_success(&mut self) -> bool {
        self.failing.take().is_some()
    }

    /// Whether the last write failed.
    pub(crate) fn is_failing(&self) -> bool {
        self.failing.is_some()
    }

    /// Whether timers may write.
    pub(crate) fn may_try(&self, now: Mono) -> bool {
        self.failing.is_none_or(|failing| failing.until <= now)
    }

    /// Returns when timers may write again.
    pub(crate) fn backoff_until(&self) -> Mono {
        self.failing.map_or(Mono(0), |failing| failing.until)
    }

    /// Returns when the link may reconnect.
    pub(crate) fn next_reconnect_at(&self, now: Mono) -> Mono {
        self.backoff_until().max(now)
    }
}

/// The wait before the next write. It is short enough to notice freed disk space within a minute.
const RETRY: Backoff = Backoff::new(1_000, 30_000);

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn database_failure_backoff_grows_but_not_for_simultaneous_failures() {
        let mut store_health = StoreHealth::default();
        assert!(store_health.may_try(Mono(0)));
        assert!(store_health.record_failure(StoreError::Io, Mono(0)));
        assert!(!store_health.record_failure(StoreError::Io, Mono(0)));
        assert!(!store_health.may_try(Mono(999)));
        assert!(store_health.may_try(Mono(1_000)));
        assert!(!store_health.record_failure(StoreError::Io, Mono(1_000)));
        assert_eq!(store_health.backoff_until(), Mono(3_000));
        assert!(store_health.record_success());
        assert!(!store_health.record_success());
        assert!(store_health.may_try(Mono(1_001)));
    }

    #[test]
    fn database_failure_backoff_is_capped() {
        let mut store_health = StoreHealth::default();
        let mut now = Mono(0);
        for _ in 0..20 {
            store_health.record_failure(StoreError::Corrupt, now);
            assert!(store_health.backoff_until().since(now) <= RETRY.max_ms());
            now = store_health.backoff_until();
        }
        assert_eq!(store_health.failing.map(|failing| failing.wait_ms), Some(RETRY.max_ms()));
    }
}
