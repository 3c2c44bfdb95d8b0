//! The one syntax for durations: `90s`, `10m`, `1h30m`, `1.5h`, `2 days`, `1w`.
//! Spec: §11
//!
//! `jiff`'s syntax differs from the one in the manual: it has no bare numbers and no fractions of days, and it cannot
//! measure a month or a year without a date.

use core::fmt;
use core::ops::RangeInclusive;

/// One second in milliseconds.
pub const SECOND: u64 = 1_000;
const MINUTE: u64 = 60 * SECOND;
const HOUR: u64 = 60 * MINUTE;
/// One day in milliseconds.
pub const DAY: u64 = 24 * HOUR;

/// Why a text is not a valid duration. `Display` says what is expected instead.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DurationError {
    /// Not numbers with units.
    Malformed,
    /// A bare number, for an option that has no default unit.
    NoUnit,
    /// The unit `M`, which is ambiguous: some programs read it as minutes and others as months.
    MinutesOrMonths,
    /// Outside these limits, in milliseconds.
    Outside(u64, u64),
}

impl fmt::Display for DurationError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match *self {
            Self::Malformed => f.write_str("a duration, such as 30s, 10m, 1h30m, 7d or 2w"),
            Self::NoUnit => f.write_str("a duration with a unit, such as 30s, 10m, 12h or 7d"),
            Self::MinutesOrMonths => {
                f.write_str("a duration with m for minutes or mo for months; M could be either")
            }
            Self::Outside(least, most) => {
                let (least, from) = largest_unit(least);
                let (most, to) = largest_unit(most);
                write!(f, "a duration from {least}{from} to {most}{to}")
            }
        }
    }
}

impl core::error::Error for DurationError {}

fn largest_unit(ms: u64) -> (u64, char) {
    let units = [(DAY, 'd'), (HOUR, 'h'), (MINUTE, 'm')];
    let exact_unit = units.into_iter().find(|(unit, _)| ms > 0 && ms.is_multiple_of(*unit));
    exact_unit.map_or((ms / SECOND, 's'), |(unit, symbol)| (ms / unit, symbol))
}

/// Parses a duration into milliseconds. A number without a unit uses the unit `bare`, if given. A
/// month is 30 days, and a year is 365.
pub fn duration(text: &str, bare: Option<u64>) -> Result<u64, DurationError> {
    let text = super::value(text);
    let mut remaining_text = text.strip_prefix('+').unwrap_or(text);
    let mut total = None;
    while !remaining_text.is_empty() {
        let (number, after) = split_while(remaining_text, |c| c.is_ascii_digit() || c == '.');
        let (word, after) = split_while(after.trim_start(), |c| c.is_ascii_alphabetic());
        let unit = match word {
            "" if total.is_none() && after.is_empty() => bare.ok_or(DurationError::NoUnit)?,
            "M" => return Err(DurationError::MinutesOrMonths),
            _ => unit_to_ms(word).ok_or(DurationError::Malformed)?,
        };
        let part_ms = multiply_decimal(number, unit).ok_or(DurationError::Malformed)?;
        total = Some(part_ms.saturating_add(total.unwrap_or(0)));
        remaining_text = after.trim_start();
    }
    total.ok_or(DurationError::Malformed)
}

/// Reads a [`duration`] that must be within `limits`, in milliseconds.
pub fn duration_within(
    text: &str,
    bare: Option<u64>,
    limits: RangeInclusive<u64>,
) -> Result<u64, DurationError> {
    let out_of_range_error = DurationError::Outside(*limits.start(), *limits.end());
    Some(duration(text, bare)?).filter(|ms| limits.contains(ms)).ok_or(out_of_range_error)
}

/// Returns the reader for an option that counts whole seconds, from `least` to `most`. A bare number is seconds, and a
/// fraction of a second is rounded up.
pub fn seconds(
    least: u64,
    most: u64,
) -> impl Fn(&str) -> Result<u64, DurationError> + Clone + Send + Sync + 'static {
    move |text| {
        let limits = least.saturating_mul(SECOND)..=most.saturating_mul(SECOND);
        duration_within(text, Some(SECOND), limits).map(|ms| ms.div_ceil(SECOND))
    }
}

fn split_while(text: &str, fits: fn(char) -> bool) -> (&str, &str) {
    text.split_at(text.find(|c| !fits(c)).unwrap_or(text.len()))
}

fn unit_to_ms(word: &str) -> Option<u64> {
    Some(match word.to_ascii_lowercase().as_str() {
        "ms" => 1,
        "s" | "sec" | "secs" | "second" | "seconds" => SECOND,
        "m" | "min" | "mins" | "minute" | "minutes" => MINUTE,
        "h" | "hr" | "hrs" | "hour" | "hours" => HOUR,
        "d" | "day" | "days" => DAY,
        "w" | "wk" | "wks" | "week" | "weeks" => 7 * DAY,
        "mo" | "month" | "months" => 30 * DAY,
        "y" | "yr" | "year" | "years" => 365 * DAY,
        _ => return None,
    })
}

/// Multiplies a decimal number by a unit. A number with three decimal places is refused, because
/// `1.000` means a thousand in many countries.
fn multiply_decimal(number: &str, unit: u64) -> Option<u64> {
    let (whole, hundredths) = match number.split_once('.') {
        None => (number, 0),
        Some((whole, decimals)) => {
            let scale = [(1, 10), (2, 1)].iter().find(|(len, _)| *len == decimals.len())?.1;
            (if whole.is_empty() { "0" } else { whole }, decimals.parse::<u64>().ok()? * scale)
        }
    };
    Some(whole.parse::<u64>().ok()?.saturating_mul(unit).saturating_add(hundredths * unit / 100))
}

#[cfg(test)]
mod tests {
    use super::*;
    use alloc::string::ToString as _;

    #[test]
    fn equivalent_duration_forms_parse_to_the_same_value() {
        for typed in ["5400", "5400s", "90m", "90 min", "1h30m", "1h 30m", "1.5h", " 1.50H\r"] {
            assert_eq!(duration(typed, Some(SECOND)), Ok(90 * MINUTE), "{typed:?}");
        }
        assert_eq!(duration("2 weeks", None), Ok(14 * DAY));
        assert_eq!(seconds(1, 600)("1500ms"), Ok(2));
    }

    #[test]
    fn an_ambiguous_form_is_refused_with_its_cause() {
        assert_eq!(duration("7", None), Err(DurationError::NoUnit));
        assert_eq!(duration("1M", None), Err(DurationError::MinutesOrMonths));
        for bad in ["", "s", "-1s", "1h30", "1,5h", "1.000s", "1:30", "1..2s", "soon", "1 2"] {
            assert_eq!(duration(bad, Some(SECOND)), Err(DurationError::Malformed), "{bad}");
        }
        assert_eq!(seconds(1, 600)("1y").unwrap_err().to_string(), "a duration from 1s to 10m");
    }
}
