//! The clocks of one process: a wall clock that may be wrong and may jump, and a monotonic clock
//! that starts when the process does.

use crate::event_queue::SimTimeMs;
use messaging_core::time::{Mono, Ms, Now};

/// The start time of every simulation, on a correct wall clock: 2027-01-15.
pub const EPOCH: Ms = Ms(1_800_000_000_000);

/// The clocks of one process.
#[derive(Clone, Copy, Debug, Default)]
pub struct SimClock {
    /// How far the wall clock is ahead (or behind), ms.
    offset: i64,
    /// When the process was started.
    started: SimTimeMs,
}

impl SimClock {
    /// Clocks whose wall clock is `offset` ms ahead.
    #[must_use]
    pub const fn new(offset: i64) -> Self {
        Self { offset, started: 0 }
    }

    /// Returns the process's clock readings at `at`.
    #[must_use]
    pub fn read(&self, at: SimTimeMs) -> Now {
        let wall = EPOCH.0.saturating_add(at).saturating_add_signed(self.offset);
        Now { wall: Ms(wall), mono: Mono(at.saturating_sub(self.started)) }
    }

    /// Converts a monotonic reading to virtual time, no earlier than `now`.
    #[must_use]
    pub fn when(&self, mono: Mono, now: SimTimeMs) -> SimTimeMs {
        self.started.saturating_add(mono.0).max(now)
    }

    /// Sets the wall clock to be `offset` ms ahead from now on.
    pub fn set(&mut self, offset: i64) {
        self.offset = offset;
    }

    /// Resets the monotonic clock, as a process restart does.
    pub fn restart(&mut self, at: SimTimeMs) {
        self.started = at;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn clock_jump_moves_only_the_wall_clock() {
        let mut clock = SimClock::new(-5);
        assert_eq!(clock.read(100), Now { wall: Ms(EPOCH.0 + 95), mono: Mono(100) });
        clock.set(1_000);
        clock.restart(90);
        assert_eq!(clock.read(100), Now { wall: Ms(EPOCH.0 + 1_100), mono: Mono(10) });
        assert_eq!(clock.when(Mono(30), 100), 120);
        assert_eq!(clock.when(Mono(3), 100), 100);
    }
}
