//! Reads and shows times in the user's zone.

use clap::Args;
use ecconfigd_base::time::{
    DAY, DurationError, TimeError, TimePeriod, local_zone, parse_duration, parse_future,
    parse_past, unix_now,
};
use ecconfigd_policy::schedule::{check_time, countdown};
use jiff::Timestamp;
use jiff::tz::TimeZone;

use crate::Error;

// The options of every command that searches the past.
#[derive(Args, Clone, Copy, Debug, PartialEq, Eq)]
pub struct TimeFilter {
    /// Start at this time, such as 2026-12-01, '2026-12-01 14:00', tuesday, 'last month' or '2h ago'.
    #[arg(long, alias = "after", value_name = "TIME", value_parser = parse_since)]
    pub since: Option<i64>,
    /// End at this time. A day or a month is included to its end.
    #[arg(long, alias = "before", value_name = "TIME", value_parser = parse_until)]
    pub until: Option<i64>,
}

impl TimeFilter {
    pub fn is_set(&self) -> bool {
        self.since.is_some() || self.until.is_some()
    }

    /// Fails if no event can match, so that a mistyped time is not reported as "nothing has happened".
    pub fn ensure_possible(&self) -> Result<(), Error> {
        let Some(since) = self.since else { return Ok(()) };
        let problem = if since > unix_now() {
            "is in the future".to_owned()
        } else if let Some(until) = self.until
            && until < since
        {
            format!("is after --until ({})", exact_time(until))
        } else {
            return Ok(());
        };
        Err(Error::usage(format!("--since ({}) {problem}", exact_time(since)), []))
    }
}

fn parse_since(text: &str) -> Result<i64, TimeError> {
    Ok(past_period(text)?.first)
}

fn parse_until(text: &str) -> Result<i64, TimeError> {
    Ok(past_period(text)?.last)
}

/// Parses the value of `--timeout` into seconds.
pub fn parse_timeout(text: &str) -> Result<u64, DurationError> {
    parse_duration(text, 0..=365 * DAY)
}

/// Parses a time to look back to, as of now and in the user's zone.
pub fn past_period(text: &str) -> Result<TimePeriod, TimeError> {
    parse_past(text, Timestamp::now(), &local_zone()?)
}

/// Converts the value of `--at` to Unix seconds.
///
/// # Errors
/// [`Error::Usage`] unless it names exactly one moment in the near future.
pub fn resolve_time(text: &str) -> Result<i64, Error> {
    let now = Timestamp::now();
    let at = local_zone().and_then(|zone| parse_future(text, now, &zone));
    let at = at.map_err(|problem| invalid_at(text, &problem))?.as_second();
    check_time(at, now.as_second()).map_err(|problem| {
        Error::usage(format!("cannot schedule a change for {}: {problem}", exact_time(at)), [])
    })?;
    Ok(at)
}

fn invalid_at(text: &str, problem: &TimeError) -> Error {
    let message = format!("invalid time {text:?} for --at\n{problem}");
    match problem {
        TimeError::Skipped(_) => Error::usage(message, ["choose an earlier or a later time"]),
        TimeError::Repeated { time, before, after } => Error::usage(
            message,
            [
                &format!("for the first, use --at {time}{before}"),
                &format!("for the second, use --at {time}{after}"),
            ],
        ),
        _ => Error::usage(message, []),
    }
}

/// Such as `2026-12-28 02:00:00 CET`.
pub fn exact_time(seconds: i64) -> String {
    local_time("%F %T %Z", seconds)
}

/// Formats Unix seconds in the user's zone.
pub fn local_time(pattern: &str, seconds: i64) -> String {
    match Timestamp::from_second(seconds) {
        Ok(time) => time.to_zoned_datetime(TimeZone::system()).strftime(pattern).to_string(),
        Err(_) => format!("@{seconds}"),
    }
}

/// Such as `Mon 2026-12-28 02:00 CET (in 5 h 12 min)`.
pub fn due_time(at: i64) -> String {
    let pattern = if at % 60 == 0 { "%a %F %R %Z" } else { "%a %F %T %Z" };
    format!("{} ({})", local_time(pattern, at), countdown(at, Timestamp::now().as_second()))
}
