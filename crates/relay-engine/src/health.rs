//! Tracks whether writes reach the disk. A failing database never crashes the relay: it is probed
//! with back-off until it recovers.
//! Spec: §7 "Store failures"

use messaging_core::backoff::Backoff;
use messaging_core::random::{self, Random};
use messaging_core::time::Mono;
use messaging_store::StoreError;

use crate::events::RelayLogEvent;

/// A condition that makes `/readyz` return 503. Conditions are reported in this order.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum NotReadyReason {
    /// The database is not open, or does not answer a read.
    StoreClosed,
    /// A write failed, and no probe has committed since.
    StoreFailing,
    /// The relay is shutting down.
    Stopping,
    /// The directory's last tree head is older than two heartbeats.
    DirectoryStale,
    /// The directory has no account service key, and the service has not answered yet, so no device
    /// can be admitted.
    JellyKeysMissing,
    /// The account service denies the directory access to the deletion feed.
    FeedUnauthorized,
}

impl NotReadyReason {
    /// Every condition, in its order.
    pub const ALL: [Self; 6] = [
        Self::StoreClosed,
        Self::StoreFailing,
        Self::Stopping,
        Self::DirectoryStale,
        Self::JellyKeysMissing,
        Self::FeedUnauthorized,
    ];

    /// Returns the name used by `/readyz` and in metrics.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::StoreClosed => "store_closed",
            Self::StoreFailing => "store_failing",
            Self::Stopping => "stopping",
            Self::DirectoryStale => "directory_stale",
            Self::JellyKeysMissing => "jelly_keys_missing",
            Self::FeedUnauthorized => "feed_unauthorized",
        }
    }
}

/// The health of database writes.
#[derive(Debug, Default)]
pub(crate) struct RelayStoreHealth {
    failing: Option<StoreProbeBackoff>,
    /// A write failed in the current batch.
    failed: Option<StoreError>,
    /// A probe was committed in the current batch.
    has_passed_probe: bool,
}

#[derive(Debug)]
struct StoreProbeBackoff {
    retry_ms: u64,
    probe_at: Mono,
}

impl RelayStoreHealth {
    /// Records a failed write.
    pub(crate) fn record_failure(&mut self, error: StoreError) {
        self.failed = Some(error);
    }

    /// Records a committed probe.
    pub(crate) fn record_probe(&mut self) {
        self.has_passed_probe = true;
    }

    /// Marks the database as failing before any write was tried, and schedules an immediate probe.
    pub(crate) fn mark_failing(&mut self, now: Mono) {
        self.failing = Some(StoreProbeBackoff { retry_ms: PROBE.first_ms(), probe_at: now });
    }

    /// Whether a failure was already reported, in an earlier batch or the current one.
    pub(crate) fn is_failure_reported(&self) -> bool {
        self.failing.is_some() || self.failed.is_some()
    }

    pub(crate) fn is_failing(&self) -> bool {
        self.failing.is_some()
    }

    /// Whether the store is to be probed now.
    pub(crate) fn probe_is_due(&self, now: Mono) -> bool {
        self.failing.as_ref().is_some_and(|failing| failing.probe_at <= now)
    }

    pub(crate) fn deadline(&self) -> Option<Mono> {
        self.failing.as_ref().map(|failing| failing.probe_at)
    }

    /// Updates the state at the end of a batch. `changed` means that a write changed a row and was
    /// committed. Only a probe ends a failure, because a small write can fit where mail does not.
    pub(crate) fn finish_batch(
        &mut self,
        changed: bool,
        now: Mono,
        rng: &mut dyn Random,
    ) -> Option<RelayLogEvent> {
        let batch_error = self.failed.take();
        if std::mem::take(&mut self.has_passed_probe) {
            return self.failing.take().map(|_| RelayLogEvent::StoreRecovered);
        }
        if changed && !self.is_failing() {
            return None;
        }

        let error = batch_error?;
        let retry_ms = match &self.failing {
            None => PROBE.first_ms(),
            Some(failing) if failing.probe_at <= now => PROBE.after(failing.retry_ms),
            // Further failures between two probes are not reported.
            Some(_) => return None,
        };
        let wait = retry_ms - random::below(rng, retry_ms / 4);
        self.failing = Some(StoreProbeBackoff { retry_ms, probe_at: now.plus(wait) });
        Some(RelayLogEvent::StoreFailing { error, retry_ms: wait })
    }
}

const PROBE: Backoff = Backoff::new(1_000, 60_000);

#[cfg(test)]
mod tests {
    use super::*;
    use messaging_core::testing::SeededRandom;

    #[test]
    fn database_probes_back_off_to_a_minute_until_one_succeeds() {
        let mut health = RelayStoreHealth::default();
        let mut rng = SeededRandom::new(1);
        assert_eq!(health.finish_batch(false, Mono(0), &mut rng), None);
        let mut now = Mono(0);
        let mut bound = 1_000;
        for _ in 0..9 {
            health.record_failure(StoreError::Full);
            let event = health.finish_batch(false, now, &mut rng);
            let Some(RelayLogEvent::StoreFailing { error: StoreError::Full, retry_ms }) = event
            else {
                panic!("{event:?}");
            };
            assert!(retry_ms > bound * 3 / 4 && retry_ms <= bound, "{retry_ms} of {bound}");
            health.record_failure(StoreError::Io);
            assert_eq!(health.finish_batch(false, now, &mut rng), None, "told once per probe");
            assert!(!health.probe_is_due(now.plus(retry_ms - 1)));
            now = now.plus(retry_ms);
            assert!(health.probe_is_due(now));
            assert_eq!(
                health.finish_batch(true, now, &mut rng),
                None,
                "a small write proves nothing"
            );
            assert!(health.is_failing());
            bound = (bound * 2).min(60_000);
        }
        health.record_probe();
        assert_eq!(health.finish_batch(true, now, &mut rng), Some(RelayLogEvent::StoreRecovered));
        assert!(!health.is_failing());
        assert_eq!(health.finish_batch(true, now, &mut rng), None);
    }

    #[test]
    fn one_bad_write_beside_a_good_one_is_not_a_failing_store() {
        let mut health = RelayStoreHealth::default();
        let mut rng = SeededRandom::new(1);
        health.record_failure(StoreError::Constraint);
        assert_eq!(health.finish_batch(true, Mono(0), &mut rng), None);
        assert!(!health.is_failing());
    }
}
