//! Wall-clock time in Unix seconds, and its formatting.

use std::fmt::Display;
use std::time::Instant;

use jiff::Timestamp;
pub use jiff::tz::TimeZone;

/// The current time in Unix seconds.
pub fn unix_now() -> i64 {
    Timestamp::now().as_second()
}

/// Reads a zone such as `Europe/Berlin` from the system's database, which is cached for a few minutes. `UTC` needs no
/// database. Blocks.
pub fn time_zone(name: &str) -> Option<TimeZone> {
    match name {
        "UTC" => Some(TimeZone::UTC),
        _ => TimeZone::get(name).ok().filter(|zone| !zone.is_unknown()),
    }
}

/// Formats Unix seconds as `2026-11-22 18:03:02 UTC`.
pub fn utc(seconds: i64) -> String {
    format_utc("%F %T UTC", seconds)
}

/// Formats Unix seconds with a [`strftime`](jiff::fmt::strtime) pattern.
///
/// Timestamps from commits and other hosts may be out of range. Outside the years -9999 to 9999, the raw number is
/// shown.
pub fn format_utc(pattern: &str, seconds: i64) -> String {
    match Timestamp::from_second(seconds) {
        Ok(time) => time.strftime(pattern).to_string(),
        Err(_) => format!("@{seconds}"),
    }
}

/// The first second of a UTC date such as `2026-12-31`.
pub fn start_of_day(date: &str) -> Option<i64> {
    let start: Timestamp = format!("{date}T00:00:00Z").parse().ok()?;
    Some(start.as_second())
}

/// Formats seconds in one unit, such as `90 s` or `5 min`.
pub fn duration(seconds: u64) -> String {
    match seconds {
        0..120 => format!("{seconds} s"),
        120..7200 => format!("{} min", seconds / 60),
        7200..172_800 => format!("{} h", seconds / 3600),
        _ => format!("{} days", seconds / 86400),
    }
}

/// Parses a lifetime such as `30m`, `12h`, `90d` or `1y` into seconds.
///
/// # Errors
/// A message for the user, if the text is malformed or the lifetime is zero or longer than `max_days`.
pub fn parse_lifetime(text: &str, max_days: u64) -> Result<u64, String> {
    const DAY: u64 = 24 * 60 * 60;
    let usage = || "expected a number followed by s, m, h or d, such as 30m or 1h".to_owned();
    let (number, unit) = text.split_at_checked(text.len().saturating_sub(1)).ok_or_else(usage)?;
    let unit = match unit {
        "s" => 1,
        "m" => 60,
        "h" => 60 * 60,
        "d" => DAY,
        "y" => 365 * DAY,
        _ => return Err(usage()),
    };
    let seconds = u64::from(number.parse::<u32>().map_err(|_| usage())?) * unit;
    match (1..=max_days * DAY).contains(&seconds) {
        true => Ok(seconds),
        false => Err(format!("must be between 1s and {max_days}d")),
    }
}

/// Runs `work` and logs its duration.
pub fn timed<T>(what: impl Display, work: impl FnOnce() -> T) -> T {
    let start = Instant::now();
    let result = work();
    tracing::debug!("{what}: {:.1} ms", start.elapsed().as_secs_f64() * 1e3);
    result
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lifetime_needs_a_unit_and_is_limited() {
        assert_eq!(parse_lifetime("90s", 30), Ok(90));
        assert_eq!(parse_lifetime("1h", 30), Ok(3600));
        assert_eq!(parse_lifetime("30d", 30), Ok(30 * 86400));
        for invalid in ["", "h", "1", "1w", "1y", "-1h", "0m", "31d", "1é", "99999999999d"] {
            assert!(parse_lifetime(invalid, 30).is_err(), "{invalid}");
        }
    }

    #[test]
    fn any_number_of_seconds_can_be_formatted() {
        assert_eq!(utc(1_795_370_582), "2026-11-22 18:03:02 UTC");
        assert_eq!(format_utc("%F", -1), "1969-12-31");
        assert_eq!(utc(i64::MAX), "@9223372036854775807");
    }
}
