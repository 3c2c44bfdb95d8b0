//! Detects a duplicate instance: two running copies of one home, which would displace each other at
//! the relay for ever.
//! Spec: §7 (close 4004); ours: the specification names no alarm for a home that runs twice
//!
//! Only another process with the same keys can replace the current link. Three replacements within
//! ten minutes raise the alarm.
//!
//! Copies that connect at different times are detected another way: a presence or envelope arrives
//! that has this device's signature and is dated while this process was running, but this home
//! never sent it. Older ones may predate a restore, and are ignored.

use messaging_core::time::{Mono, Ms};

/// The recent times at which another process replaced this link.
#[derive(Debug, Default)]
pub(super) struct DuplicateInstanceDetector {
    recent: [Option<Mono>; 3],
    stands: bool,
    since: Option<Ms>,
}

impl DuplicateInstanceDetector {
    /// Records that another process replaced the link. Returns whether a duplicate instance is
    /// active.
    pub(super) fn record_link_replaced(&mut self, now: Mono, wall: Ms) -> bool {
        let was_active = self.is_active(now);
        self.push_event_time(now);
        let all_within_window =
            self.recent.iter().all(|at| at.is_some_and(|at| now.since(at) <= WINDOW_MS));
        self.set_active(was_active, was_active || all_within_window, wall);
        self.stands
    }

    /// Records a frame that only another process with the same keys can have sent.
    pub(super) fn record_evidence(&mut self, now: Mono, wall: Ms) {
        let was_active = self.is_active(now);
        self.push_event_time(now);
        self.set_active(was_active, true, wall);
    }

    fn push_event_time(&mut self, now: Mono) {
        self.recent.rotate_left(1);
        let [.., last] = &mut self.recent;
        *last = Some(now);
    }

    fn set_active(&mut self, stood: bool, stands: bool, wall: Ms) {
        self.stands = stands;
        if !stood {
            self.since = stands.then_some(wall);
        }
    }

    /// Returns when the duplicate instance was detected, if it is still active.
    pub(super) fn detected_at(&self, now: Mono) -> Option<Ms> {
        if self.is_active(now) { self.since } else { None }
    }

    /// Whether a duplicate instance was recently active.
    pub(super) fn is_active(&self, now: Mono) -> bool {
        let [.., last] = self.recent;
        self.stands && last.is_some_and(|at| now.since(at) < OVER_MS)
    }
}

pub use messaging_ipc::error::TWIN;

/// The minimum delay between two connection attempts while a duplicate instance is active. Random
/// jitter can make it up to twice as long.
pub(super) const TWIN_WAIT_MS: u64 = 20 * 60_000;
/// Three replacements within this time indicate a duplicate instance.
const WINDOW_MS: u64 = 10 * 60_000;
/// The duplicate instance counts as gone after this long without a replacement. The period spans
/// several connection attempts.
const OVER_MS: u64 = 2 * 3_600_000;

#[cfg(test)]
mod tests {
    use super::*;

    fn minutes(n: u64) -> Mono {
        Mono(n * 60_000)
    }

    #[test]
    fn three_replacements_in_ten_minutes_mean_a_duplicate_instance_but_two_do_not() {
        let mut twin = DuplicateInstanceDetector::default();
        assert!(!twin.record_link_replaced(minutes(0), Ms(0)));
        assert!(!twin.record_link_replaced(minutes(1), Ms(1)));
        assert!(!twin.record_link_replaced(minutes(11), Ms(2)), "the first is too long ago");
        assert_eq!(twin.detected_at(minutes(11)), None);
        assert!(twin.record_link_replaced(minutes(11), Ms(3)));
        assert_eq!(twin.detected_at(minutes(12)), Some(Ms(3)));
    }

    #[test]
    fn one_direct_sighting_flags_a_duplicate_instance() {
        let mut twin = DuplicateInstanceDetector::default();
        twin.record_evidence(minutes(5), Ms(5));
        twin.record_evidence(minutes(100), Ms(6));
        assert!(twin.is_active(minutes(219)) && !twin.is_active(minutes(220)));
        assert_eq!(twin.detected_at(minutes(100)), Some(Ms(5)), "it was known before");
        twin.record_evidence(minutes(300), Ms(7));
        assert_eq!(twin.detected_at(minutes(300)), Some(Ms(7)));
    }

    #[test]
    fn duplicate_instance_flag_lasts_two_hours_after_the_last_sighting() {
        let mut twin = DuplicateInstanceDetector::default();
        for n in 0..3 {
            twin.record_link_replaced(minutes(n), Ms(n));
        }
        assert!(twin.record_link_replaced(minutes(40), Ms(9)), "one is enough now");
        assert!(twin.is_active(minutes(159)));
        assert!(!twin.is_active(minutes(160)));
        assert!(!twin.record_link_replaced(minutes(200), Ms(9)), "and then it begins anew");
    }
}
