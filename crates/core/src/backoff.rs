//! Exponential backoff: a wait that doubles after each failure, up to a limit.
//! Spec: §2

/// A backoff policy: the first and the longest wait between attempts. The caller tracks the number
/// of failures or the previous wait, and adds any jitter.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Backoff {
    first_ms: u64,
    max_ms: u64,
}

impl Backoff {
    /// Returns a backoff that starts at `first_ms` and doubles up to `max_ms`.
    #[must_use]
    pub const fn new(first_ms: u64, max_ms: u64) -> Self {
        Self { first_ms, max_ms }
    }

    /// Returns the wait after the first failure.
    #[must_use]
    pub const fn first_ms(self) -> u64 {
        self.first_ms
    }

    /// Returns the longest wait.
    #[must_use]
    pub const fn max_ms(self) -> u64 {
        self.max_ms
    }

    /// Returns the next wait, given that the previous one was `previous_ms`. If that is 0, returns
    /// the first wait.
    #[must_use]
    pub fn after(self, previous_ms: u64) -> u64 {
        previous_ms.saturating_mul(2).max(self.first_ms).min(self.max_ms)
    }

    /// Returns the wait after a failure, given the number of failures before it
    /// (`earlier_failures`).
    #[must_use]
    pub fn nth(self, earlier_failures: u32) -> u64 {
        self.first_ms.saturating_mul(2_u64.saturating_pow(earlier_failures)).min(self.max_ms)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_wait_doubles_up_to_the_limit_by_count_and_by_last_wait() {
        let backoff = Backoff::new(500, 3_000);
        let mut wait = 0;
        for (failures, expected) in (0..).zip([500, 1_000, 2_000, 3_000, 3_000]) {
            wait = backoff.after(wait);
            assert_eq!([wait, backoff.nth(failures)], [expected; 2]);
        }
        assert_eq!([backoff.after(u64::MAX), backoff.nth(u32::MAX)], [3_000; 2]);
    }
}
