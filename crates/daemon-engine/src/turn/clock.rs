//! Whether the wall clock can be trusted. Nothing expires, and no mail is dropped for its date, while it cannot.
//! Spec: §5
//!
//! There are two witnesses: the monotonic clock shows a step, and the relay accepts a `hello` only with the right time.

use messaging_core::limits::CLOCK_SKEW_MS;
use messaging_core::time::{Mono, Now};

/// The state of the wall clock check.
#[derive(Debug)]
pub(crate) struct Clock {
    /// Both clocks when the wall clock was last taken as right.
    anchor: Now,
    /// Since when the wall clock has been away from where the anchor puts it.
    stepped: Option<Mono>,
    relay: Verdict,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Verdict {
    /// The first connection has not ended or been welcomed.
    Awaited,
    /// The relay refused the last `hello` for its time.
    Differs,
    /// The relay agreed, or could not be asked.
    NoObjection,
}

impl Clock {
    pub(crate) fn new(now: Now) -> Self {
        Self { anchor: now, stepped: None, relay: Verdict::Awaited }
    }

    /// Compares the two clocks. A step that lasts for a day is accepted, because there may be no relay to confirm it.
    ///
    /// Returns whether the clock has just stepped, away or back. The relay should then be asked.
    pub(crate) fn observe(&mut self, now: Now) -> bool {
        let expected = self.anchor.wall.plus(now.mono.since(self.anchor.mono));
        let is_away = expected.distance(now.wall) > CLOCK_SKEW_MS;
        let has_stepped = is_away != self.stepped.is_some();
        self.stepped = self.stepped.or(Some(now.mono)).filter(|_| is_away);
        if self.stepped.is_some_and(|since| now.mono.since(since) >= ACCEPTED_AFTER_MS) {
            self.anchor = now;
            self.stepped = None;
        }
        has_stepped
    }

    /// The relay accepted a `hello` of this time.
    pub(crate) fn confirm(&mut self, now: Now) {
        *self = Self { relay: Verdict::NoObjection, ..Self::new(now) };
    }

    /// The relay refused a `hello` for its time.
    pub(crate) fn contradict(&mut self) {
        self.relay = Verdict::Differs;
    }

    /// The relay cannot be asked for now.
    pub(crate) fn unheard(&mut self) {
        if self.relay == Verdict::Awaited {
            self.relay = Verdict::NoObjection;
        }
    }

    /// Whether the clock stepped, or differs from the relay's.
    pub(crate) fn is_suspect(&self) -> bool {
        self.stepped.is_some() || self.relay == Verdict::Differs
    }

    /// Whether things may be ended or deleted for their age.
    pub(crate) fn may_expire(&self) -> bool {
        self.stepped.is_none() && self.relay == Verdict::NoObjection
    }
}

const ACCEPTED_AFTER_MS: u64 = 86_400_000;
