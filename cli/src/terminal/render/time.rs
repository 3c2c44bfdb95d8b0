//! Times for people: relative on a terminal, RFC 3339 elsewhere.
//! Spec: §11

use messaging_actions::time::{LocalTimeFormatter, format_short_duration};
use messaging_core::time::Ms;

use crate::terminal::screen::OutputSettings;

/// Formats a past time: `3m ago` on a terminal, a timestamp in a pipe.
pub(crate) fn format_past_time(screen: &OutputSettings, at: Ms) -> String {
    if screen.tty { format_ago(screen, at) } else { timestamp(at) }
}

/// Formats the start of an ongoing state: `for 3m` on a terminal, `since` and a timestamp in a
/// pipe.
pub(crate) fn format_since(screen: &OutputSettings, at: Ms) -> String {
    if screen.tty {
        format!("for {}", format_short_duration(screen.now.since(at)))
    } else {
        format!("since {}", timestamp(at))
    }
}

/// Formats a future time: `in 3m` on a terminal, a timestamp in a pipe.
pub(crate) fn format_future_time(screen: &OutputSettings, at: Ms) -> String {
    if !screen.tty {
        timestamp(at)
    } else if at > screen.now {
        format!("in {}", format_short_duration(at.since(screen.now)))
    } else {
        "now".to_owned()
    }
}

/// Formats the time elapsed since `at`, in its largest unit.
fn format_ago(screen: &OutputSettings, at: Ms) -> String {
    match screen.now.since(at) {
        0..1_000 => "now".to_owned(),
        ms => format!("{} ago", format_short_duration(ms)),
    }
}

/// Formats a time as RFC 3339 in UTC, in whole seconds. An out-of-range time is shown as
/// milliseconds.
pub(crate) fn timestamp(at: Ms) -> String {
    let seconds = at.as_i64().div_euclid(1_000);
    match jiff::Timestamp::from_second(seconds) {
        Ok(time) => time.to_string(),
        Err(_) => at.to_string(),
    }
}

/// Formats a time's local date, as in `2026-01-31`.
pub(crate) fn date(at: Ms) -> String {
    LocalTimeFormatter::local().format_iso_date(at)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn time_is_shown_in_its_largest_unit() {
        let screen = OutputSettings::terminal();
        for (ms, text) in [
            (0, "now"),
            (999, "now"),
            (59_999, "59s ago"),
            (60_000, "1m ago"),
            (3_599_999, "59m ago"),
            (86_399_999, "23h ago"),
            (200 * 86_400_000, "200d ago"),
        ] {
            assert_eq!(format_past_time(&screen, screen.now.minus(ms)), text);
        }
        assert_eq!(format_past_time(&screen, screen.now.plus(5_000)), "now");
        assert_eq!(format_since(&screen, screen.now.minus(180_000)), "for 3m");
        assert_eq!(format_future_time(&screen, screen.now.plus(7_200_000)), "in 2h");
        assert_eq!(format_future_time(&screen, screen.now), "now");
    }

    #[test]
    fn piped_output_uses_absolute_timestamps() {
        let screen = OutputSettings::pipe();
        assert_eq!(format_past_time(&screen, Ms(1_767_225_600_999)), "2026-01-01T00:00:00Z");
        assert_eq!(timestamp(Ms(u64::MAX)), u64::MAX.to_string());
    }
}
