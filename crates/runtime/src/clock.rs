//! The system's wall and monotonic clocks, in the protocol's units.
//! Spec: §2

use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use messaging_core::time::{Mono, Ms, Now};

/// A reader of both clocks. Clones share the monotonic origin, so their readings are comparable.
#[derive(Clone, Copy, Debug)]
pub struct SystemClock {
    start: Duration,
    read: fn() -> Duration,
}

impl SystemClock {
    /// Returns a clock whose monotonic reading starts at 0 now, and pauses while the system sleeps.
    #[must_use]
    pub fn start() -> Self {
        Self::with_time_source(elapsed_without_sleep)
    }

    /// Like [`start`](Self::start), but keeps counting while the system sleeps, so it still agrees
    /// with the wall clock afterwards.
    #[must_use]
    pub fn start_sleepless() -> Self {
        Self::with_time_source(steady)
    }

    fn with_time_source(read: fn() -> Duration) -> Self {
        Self { start: read(), read }
    }

    /// Reads both clocks. A wall clock before 1970 reads 0.
    #[must_use]
    pub fn now(&self) -> Now {
        Now { wall: wall(), mono: Mono(whole_ms(self.elapsed())) }
    }

    /// Returns the time until the monotonic clock reads `deadline`, or zero if it has passed.
    #[must_use]
    pub fn until(&self, deadline: Mono) -> Duration {
        Duration::from_millis(deadline.0).saturating_sub(self.elapsed())
    }

    fn elapsed(&self) -> Duration {
        (self.read)().saturating_sub(self.start)
    }
}

/// Returns the time since the first call, excluding system sleep.
fn elapsed_without_sleep() -> Duration {
    Duration::from_nanos(stopwatch())
}

/// Returns the time since boot, including system sleep.
#[cfg(any(target_os = "linux", target_os = "macos"))]
fn steady() -> Duration {
    #[cfg(target_os = "linux")]
    let clock = rustix::time::ClockId::Boottime;
    // Unlike Linux, macOS lets this clock run during sleep.
    #[cfg(target_os = "macos")]
    let clock = rustix::time::ClockId::Monotonic;
    Duration::try_from(rustix::time::clock_gettime(clock)).unwrap_or_default()
}

/// The fallback for other systems, which excludes sleep.
#[cfg(not(any(target_os = "linux", target_os = "macos")))]
fn steady() -> Duration {
    elapsed_without_sleep()
}

/// Returns a monotonic reading in ns, for measuring durations. It starts at 0 on the first call,
/// and pauses while the system sleeps.
#[must_use]
pub fn stopwatch() -> u64 {
    static START: std::sync::OnceLock<Instant> = std::sync::OnceLock::new();
    u64::try_from(START.get_or_init(Instant::now).elapsed().as_nanos()).unwrap_or(u64::MAX)
}

/// Returns the CPU time that the calling thread has used.
#[cfg(unix)]
#[must_use]
pub fn thread_cpu() -> Duration {
    let cpu_time = rustix::time::clock_gettime(rustix::time::ClockId::ThreadCPUTime);
    Duration::try_from(cpu_time).unwrap_or_default()
}

/// Returns the wall clock in Unix milliseconds.
#[must_use]
pub fn wall() -> Ms {
    Ms(SystemTime::now().duration_since(UNIX_EPOCH).map_or(0, whole_ms)).plus(ahead())
}

/// Returns the offset in ms that a debug build adds to the wall clock, so that end-to-end tests can
/// skip days. Release builds have no offset. A daemon that is days ahead of its relay cannot send.
#[cfg(debug_assertions)]
fn ahead() -> u64 {
    static AHEAD: std::sync::OnceLock<u64> = std::sync::OnceLock::new();
    *AHEAD.get_or_init(|| {
        let env_value = std::env::var("MESSAGING_DEBUG_AHEAD_MS").ok();
        env_value.and_then(|ms| ms.parse().ok()).unwrap_or(0)
    })
}

#[cfg(not(debug_assertions))]
const fn ahead() -> u64 {
    0
}

fn whole_ms(duration: Duration) -> u64 {
    u64::try_from(duration.as_millis()).unwrap_or(u64::MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_monotonic_clock_never_goes_back_and_deadlines_are_measured_on_it() {
        let clock = SystemClock::start();
        let first = clock.now();
        let second = clock.now();
        assert!(second.mono >= first.mono);
        assert!(second.wall > Ms(1_700_000_000_000));
        assert_eq!(clock.until(Mono(0)), Duration::ZERO);
        let wait = clock.until(first.mono.plus(60_000));
        assert!(wait > Duration::from_secs(30) && wait <= Duration::from_secs(60));
    }

    /// The system's uptime counts sleep, too.
    #[cfg(target_os = "linux")]
    #[test]
    fn a_sleepless_clock_counts_sleep() {
        let before = steady();
        let uptime = std::fs::read_to_string("/proc/uptime").unwrap();
        let uptime: f64 = uptime.split_whitespace().next().unwrap().parse().unwrap();
        let before = before.as_secs_f64() - 1.0;
        let after = steady().as_secs_f64() + 1.0;
        assert!(before <= uptime && uptime <= after, "{before} {uptime} {after}");
    }
}
