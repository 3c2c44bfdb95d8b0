//! Times for people: relative on a terminal, RFC 3339 elsewhere.
//! Spec: §11

use jiff::fmt::strtime;
use jiff::tz::TimeZone;
use messaging_core::time::Ms;

use crate::screen::Screen;

const SECOND: u64 = 1_000;
const MINUTE: u64 = 60 * SECOND;
const HOUR: u64 = 60 * MINUTE;
const DAY: u64 = 24 * HOUR;

/// A past time: `3m ago` on a terminal, a stamp on a pipe.
pub(crate) fn when(screen: &Screen, at: Ms) -> String {
    if screen.tty { ago(screen, at) } else { stamp(at) }
}

/// When a state began that lasts: `for 3m` on a terminal, `since` and a stamp on a pipe.
pub(crate) fn since(screen: &Screen, at: Ms) -> String {
    if screen.tty {
        format!("for {}", short(screen.now.since(at)))
    } else {
        format!("since {}", stamp(at))
    }
}

/// A coming time: `in 3m` on a terminal, a stamp on a pipe.
pub(crate) fn until(screen: &Screen, at: Ms) -> String {
    if !screen.tty {
        stamp(at)
    } else if at > screen.now {
        format!("in {}", short(at.since(screen.now)))
    } else {
        "now".to_owned()
    }
}

/// How long ago a time is, in its largest unit.
fn ago(screen: &Screen, at: Ms) -> String {
    match screen.now.since(at) {
        0..SECOND => "now".to_owned(),
        ms => format!("{} ago", short(ms)),
    }
}

/// RFC 3339 in UTC, whole seconds. A time that no calendar holds is its milliseconds.
pub(crate) fn stamp(at: Ms) -> String {
    let seconds = at.as_i64().div_euclid(1_000);
    match jiff::Timestamp::from_second(seconds) {
        Ok(time) => time.to_string(),
        Err(_) => at.to_string(),
    }
}

/// The local day of a time, `2026-01-31`.
pub(crate) fn date(at: Ms) -> String {
    Clock::local().format(at, "%Y-%m-%d").unwrap_or_else(|| at.to_string())
}

/// Times as a clock on the wall shows them: in the person's own time zone.
#[derive(Clone, Debug)]
pub(crate) struct Clock(TimeZone);

impl Clock {
    /// The clock of this machine: `TZ`, else what the system is set to.
    pub(crate) fn local() -> Self {
        Self(TimeZone::system())
    }

    /// A clock in UTC.
    #[cfg(test)]
    pub(crate) fn utc() -> Self {
        Self(TimeZone::UTC)
    }

    /// The hour and minute, `14:02`. A time that no calendar holds has none.
    pub(crate) fn minute(&self, at: Ms) -> String {
        self.format(at, "%H:%M").unwrap_or_else(|| "--:--".to_owned())
    }

    /// The day in words.
    pub(crate) fn day(&self, at: Ms) -> String {
        self.format(at, "%A, %-d %B %Y").unwrap_or_else(|| "an unknown day".to_owned())
    }

    fn format(&self, at: Ms, format: &str) -> Option<String> {
        let time = jiff::Timestamp::from_millisecond(at.as_i64()).ok()?;
        strtime::format(format, &time.to_zoned_datetime(self.0.clone())).ok()
    }
}

fn short(ms: u64) -> String {
    match ms {
        0..MINUTE => format!("{}s", ms / SECOND),
        MINUTE..HOUR => format!("{}m", ms / MINUTE),
        HOUR..DAY => format!("{}h", ms / HOUR),
        _ => format!("{}d", ms / DAY),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_time_is_told_in_its_largest_unit() {
        let screen = Screen::terminal();
        for (ms, text) in [
            (0, "now"),
            (999, "now"),
            (59_999, "59s ago"),
            (60_000, "1m ago"),
            (3_599_999, "59m ago"),
            (86_399_999, "23h ago"),
            (200 * DAY, "200d ago"),
        ] {
            assert_eq!(when(&screen, screen.now.minus(ms)), text);
        }
        assert_eq!(when(&screen, screen.now.plus(5_000)), "now");
        assert_eq!(since(&screen, screen.now.minus(3 * MINUTE)), "for 3m");
        assert_eq!(until(&screen, screen.now.plus(2 * HOUR)), "in 2h");
        assert_eq!(until(&screen, screen.now), "now");
    }

    #[test]
    fn a_clock_shows_the_time_of_its_place() {
        let clock = Clock(TimeZone::fixed(jiff::tz::offset(2)));
        assert_eq!(clock.minute(Ms(1_767_225_600_000)), "02:00");
        assert_eq!(clock.day(Ms(1_767_218_399_000)), "Wednesday, 31 December 2025");
        assert_eq!(clock.day(Ms(1_767_218_400_000)), "Thursday, 1 January 2026");
        assert_eq!(clock.minute(Ms(u64::MAX)), "--:--");
    }

    #[test]
    fn a_pipe_gets_stamps() {
        let screen = Screen::pipe();
        assert_eq!(when(&screen, Ms(1_767_225_600_999)), "2026-01-01T00:00:00Z");
        assert_eq!(stamp(Ms(u64::MAX)), u64::MAX.to_string());
    }
}
