//! Formats times in the local time zone.

use jiff::fmt::strtime;
use jiff::tz::TimeZone;
use messaging_core::time::Ms;

const SECOND: u64 = 1_000;
const MINUTE: u64 = 60 * SECOND;
const HOUR: u64 = 60 * MINUTE;
const DAY: u64 = 24 * HOUR;

/// Formats times in the person's time zone.
#[derive(Clone, Debug)]
pub struct LocalTimeFormatter(TimeZone);

impl LocalTimeFormatter {
    /// Returns the clock for the local time zone: `TZ`, or else the system setting.
    pub fn local() -> Self {
        Self(TimeZone::system())
    }

    /// A clock in UTC.
    pub fn utc() -> Self {
        Self(TimeZone::UTC)
    }

    /// Formats the hour and minute: `14:02`. An out-of-range time gives `--:--`.
    pub fn format_hour_minute(&self, at: Ms) -> String {
        self.format(at, "%H:%M").unwrap_or_else(|| "--:--".to_owned())
    }

    /// The day as in `12 December`, with its year unless it is within the last 300 days.
    pub fn format_recent_date(&self, at: Ms, now: Ms) -> String {
        let pattern = if now.since(at) < 300 * 86_400_000 { "%-d %B" } else { "%-d %B %Y" };
        self.format(at, pattern).unwrap_or_else(|| "an unknown day".to_owned())
    }

    /// The same in short: `12 Dec`, or `Dec 2025`.
    pub fn format_short_date(&self, at: Ms, now: Ms) -> String {
        let pattern = if now.since(at) < 300 * DAY { "%-d %b" } else { "%b %Y" };
        self.format(at, pattern).unwrap_or_default()
    }

    /// The day in words.
    pub fn format_long_date(&self, at: Ms) -> String {
        self.format(at, "%A, %-d %B %Y").unwrap_or_else(|| "an unknown day".to_owned())
    }

    /// The day, `2026-01-31`.
    pub fn format_iso_date(&self, at: Ms) -> String {
        self.format(at, "%Y-%m-%d").unwrap_or_else(|| at.to_string())
    }

    /// The time of day if `at` is today, else the day: `14:02`, `31 Jan`. Unlike an age, it needs no redrawing.
    pub fn format_time_or_day(&self, at: Ms, now: Ms) -> String {
        let format =
            if self.format_iso_date(at) == self.format_iso_date(now) { "%H:%M" } else { "%-d %b" };
        self.format(at, format).unwrap_or_default()
    }

    /// The day and the time, `31 Jan 14:02`.
    pub fn format_day_and_time(&self, at: Ms) -> String {
        self.format(at, "%-d %b %H:%M").unwrap_or_default()
    }

    fn format(&self, at: Ms, format: &str) -> Option<String> {
        let time = jiff::Timestamp::from_millisecond(at.as_i64()).ok()?;
        strtime::format(format, &time.to_zoned_datetime(self.0.clone())).ok()
    }
}

/// Formats a duration in its largest unit: `3m`.
pub fn format_short_duration(ms: u64) -> String {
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
    fn a_clock_shows_the_time_of_its_place() {
        let clock = LocalTimeFormatter(TimeZone::fixed(jiff::tz::offset(2)));
        assert_eq!(clock.format_hour_minute(Ms(1_767_225_600_000)), "02:00");
        assert_eq!(clock.format_long_date(Ms(1_767_218_399_000)), "Wednesday, 31 December 2025");
        assert_eq!(clock.format_long_date(Ms(1_767_218_400_000)), "Thursday, 1 January 2026");
        assert_eq!(clock.format_hour_minute(Ms(u64::MAX)), "--:--");
    }

    #[test]
    fn a_brief_time_is_the_day_unless_that_is_today() {
        let new_year = Ms(1_767_225_600_000);
        assert_eq!(
            LocalTimeFormatter::utc().format_time_or_day(new_year, new_year.plus(DAY - 1)),
            "00:00"
        );
        assert_eq!(
            LocalTimeFormatter::utc().format_time_or_day(new_year, new_year.plus(DAY)),
            "1 Jan"
        );
    }
}
