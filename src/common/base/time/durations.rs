//! Durations as users write them in options, push options and settings: `90s`, `10m`, `1h30m`, `7d`.

use std::ops::RangeInclusive;

use jiff::Span;

const MINUTE: u64 = 60;
const HOUR: u64 = 60 * MINUTE;
/// Seconds in a day of a duration, which ignores daylight saving time.
pub const DAY: u64 = 24 * HOUR;

/// Why a text is not an acceptable duration.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub enum DurationError {
    /// It is not a duration at all.
    #[error("expected a duration such as 90s, 10m, 12h or 7d")]
    Malformed,
    /// It is outside these limits, in seconds.
    #[error("must be between {} and {}", format_duration(*.0.start()), format_duration(*.0.end()))]
    OutOfRange(RangeInclusive<u64>),
}

/// Parses a duration into seconds. A number without a unit counts seconds, as in the mail server's configuration.
///
/// # Errors
/// If the text is malformed, or the result is outside `limits`.
pub fn parse_duration(text: &str, limits: RangeInclusive<u64>) -> Result<u64, DurationError> {
    let seconds = text.parse().ok().or_else(|| seconds_in(parse_span(text)?));
    let seconds = seconds.ok_or(DurationError::Malformed)?;
    if !limits.contains(&seconds) {
        return Err(DurationError::OutOfRange(limits));
    }
    Ok(seconds)
}

/// Parses the value of `--expires` into seconds.
///
/// # Errors
/// Like [`parse_duration`], but the unit is required: nobody who writes `--expires 30` means seconds.
pub fn parse_lifetime(text: &str, max_days: u64) -> Result<u64, DurationError> {
    parse_span(text).ok_or(DurationError::Malformed)?;
    parse_duration(text, 1..=max_days * DAY)
}

/// Formats seconds exactly, in the largest unit that fits, so that [`parse_duration`] reads them back.
pub fn format_duration(seconds: u64) -> String {
    for (length, unit) in [(DAY, 'd'), (HOUR, 'h'), (MINUTE, 'm')] {
        if seconds > 0 && seconds.is_multiple_of(length) {
            return format!("{}{unit}", seconds / length);
        }
    }
    format!("{seconds}s")
}

/// Parses numbers with units, such as `1h30m` or `2 weeks`.
pub(super) fn parse_span(text: &str) -> Option<Span> {
    // jiff would read a time of day as a duration.
    if !text.starts_with(|first: char| first.is_ascii_digit()) || text.contains(':') {
        return None;
    }
    text.parse().ok().filter(|span: &Span| !span.is_negative())
}

/// `None` if the span has months, whose length varies, or a fraction of a second.
fn seconds_in(span: Span) -> Option<u64> {
    let days = i64::from(span.get_years()) * 365
        + i64::from(span.get_weeks()) * 7
        + i64::from(span.get_days());
    let rest = jiff::SignedDuration::try_from(span.years(0).weeks(0).days(0)).ok()?;
    let seconds = days.unsigned_abs() * DAY + rest.as_secs().unsigned_abs();
    (rest.subsec_nanos() == 0).then_some(seconds)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn durations_are_parsed_and_can_be_read_back() {
        for (text, seconds) in [
            ("0", 0),
            ("600", 600),
            ("90s", 90),
            ("10m", 600),
            ("10 min", 600),
            ("1h30m", 5400),
            ("7d", 7 * DAY),
            ("2w", 14 * DAY),
            ("1y", 365 * DAY),
        ] {
            assert_eq!(parse_duration(text, 0..=u64::MAX), Ok(seconds), "{text}");
            assert_eq!(parse_duration(&format_duration(seconds), 0..=u64::MAX), Ok(seconds));
        }
        for text in ["", "h", "-1h", "1h ago", "1M", "1 month", "500ms", "02:00:00", "1é"] {
            assert_eq!(parse_duration(text, 0..=u64::MAX), Err(DurationError::Malformed), "{text}");
        }
    }

    #[test]
    fn lifetime_needs_a_unit_and_is_limited() {
        assert_eq!(parse_lifetime("30d", 30), Ok(30 * DAY));
        for invalid in ["1", "1y", "0m", "31d", "99999999999d"] {
            assert!(parse_lifetime(invalid, 30).is_err(), "{invalid}");
        }
        let error = parse_lifetime("31d", 30).unwrap_err();
        assert_eq!(error.to_string(), "must be between 1s and 30d");
    }
}
