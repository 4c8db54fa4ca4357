//! Wall-clock time in Unix seconds, its formatting, and the only parsers of the dates and durations that users write.

mod dates;
mod durations;
mod work_timer;

use std::fmt::Display;
use std::time::Instant;

use jiff::Timestamp;
pub use jiff::tz::TimeZone;

pub use self::dates::{TimeError, TimePeriod, parse_exact, parse_future, parse_past};
pub use self::durations::{DAY, DurationError, format_duration, parse_duration, parse_lifetime};
pub use self::work_timer::WorkTimer;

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

/// The zone of the user who runs this process. Like the C library, it is UTC on a host without one.
///
/// # Errors
/// If TZ is mistyped, which would otherwise shift every time that the user enters.
pub fn local_zone() -> Result<TimeZone, TimeError> {
    match TimeZone::try_system() {
        Ok(zone) => Ok(zone),
        Err(_) if std::env::var_os("TZ").is_none() => Ok(TimeZone::UTC),
        Err(_) => Err(TimeError::UnknownLocalZone),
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

/// Formats seconds in one unit, such as `90 s` or `5 min`.
pub fn duration(seconds: u64) -> String {
    match seconds {
        0..120 => format!("{seconds} s"),
        120..7200 => format!("{} min", seconds / 60),
        7200..172_800 => format!("{} h", seconds / 3600),
        _ => format!("{} days", seconds / 86400),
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
    fn any_number_of_seconds_can_be_formatted() {
        assert_eq!(utc(1_795_370_582), "2026-11-22 18:03:02 UTC");
        assert_eq!(format_utc("%F", -1), "1969-12-31");
        assert_eq!(utc(i64::MAX), "@9223372036854775807");
    }
}
