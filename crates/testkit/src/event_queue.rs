//! An event queue in virtual time.

use std::collections::BTreeMap;

/// Milliseconds since the simulation started.
pub type SimTimeMs = u64;

/// Events ordered by time. Events in the same millisecond keep their insertion order.
#[derive(Debug)]
pub struct SimEventQueue<E> {
    now: SimTimeMs,
    entered: u64,
    events: BTreeMap<(SimTimeMs, u64), E>,
}

impl<E> SimEventQueue<E> {
    /// An empty agenda at time 0.
    #[must_use]
    pub const fn new() -> Self {
        Self { now: 0, entered: 0, events: BTreeMap::new() }
    }

    /// Returns the current virtual time.
    #[must_use]
    pub const fn now(&self) -> SimTimeMs {
        self.now
    }

    /// Schedules an event. A time in the past is treated as now.
    pub fn at(&mut self, at: SimTimeMs, event: E) {
        self.events.insert((at.max(self.now), self.entered), event);
        self.entered += 1;
    }

    /// Schedules an event `delay` ms from now.
    pub fn after(&mut self, delay: u64, event: E) {
        self.at(self.now.saturating_add(delay), event);
    }

    /// Advances to the next event that is due by `until`. If there is none, advances to `until`.
    pub fn next(&mut self, until: SimTimeMs) -> Option<E> {
        match self.events.first_entry() {
            Some(first) if first.key().0 <= until => {
                self.now = first.key().0;
                Some(first.remove())
            }
            _ => {
                self.now = self.now.max(until);
                None
            }
        }
    }
}

impl<E> Default for SimEventQueue<E> {
    fn default() -> Self {
        Self::new()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn agenda_returns_events_in_order_and_time_never_goes_back() {
        let mut agenda = SimEventQueue::new();
        agenda.at(20, 'c');
        agenda.at(10, 'a');
        agenda.at(10, 'b');
        assert_eq!((agenda.next(15), agenda.now()), (Some('a'), 10));
        agenda.at(3, 'x');
        assert_eq!((agenda.next(15), agenda.now()), (Some('b'), 10));
        assert_eq!((agenda.next(15), agenda.now()), (Some('x'), 10));
        assert_eq!((agenda.next(15), agenda.now()), (None, 15));
        assert_eq!((agenda.next(99), agenda.now()), (Some('c'), 20));
        assert_eq!((agenda.next(99), agenda.now()), (None, 99));
    }
}
