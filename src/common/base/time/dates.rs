//! Dates and times as users write them: `[DAY] [HH:MM[:SS]] [ZONE]`, or a duration from now.
//!
//! Whether `tuesday`, `02:00` or `2h` lies before or after now depends on what is asked, so the caller says which.

use jiff::civil::{Date, DateTime, Time, Weekday};
use jiff::fmt::temporal::DateTimeParser;
use jiff::tz::{AmbiguousOffset, Offset, TimeZone};
use jiff::{Span, Timestamp, ToSpan};

use super::durations::parse_span;

const WEEKDAYS: [(&str, Weekday); 7] = [
    ("monday", Weekday::Monday),
    ("tuesday", Weekday::Tuesday),
    ("wednesday", Weekday::Wednesday),
    ("thursday", Weekday::Thursday),
    ("friday", Weekday::Friday),
    ("saturday", Weekday::Saturday),
    ("sunday", Weekday::Sunday),
];

/// All the time that a text names: a second, a minute, a day, a week or a month.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct TimePeriod {
    /// The first second, in Unix seconds.
    pub first: i64,
    /// The last second, which is included.
    pub last: i64,
}

impl TimePeriod {
    fn second(time: Timestamp) -> Self {
        Self { first: time.as_second(), last: time.as_second() }
    }
}

/// Why a text names no time.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub enum TimeError {
    /// [`parse_past`] does not know the form.
    #[error(
        "expected a time such as 2026-12-31, '2026-12-31 14:00', tuesday, 'last month' or '2h ago'"
    )]
    MalformedPast,
    /// [`parse_future`] does not know the form.
    #[error(
        "expected a time such as 02:00, 'saturday 02:00', 'YYYY-MM-DD 02:00', '02:00 Europe/Berlin' or +90m"
    )]
    MalformedFuture,
    /// Daylight saving time skips it.
    #[error("{} does not exist, because the clocks go forward then", .0.strftime("%F %R"))]
    Skipped(DateTime),
    /// Daylight saving time repeats it.
    #[error("{} occurs twice, because the clocks go back then", .time.strftime("%F %R"))]
    Repeated {
        /// The time on the clock.
        time: DateTime,
        /// The offset of its first occurrence.
        before: Offset,
        /// The offset of its second occurrence.
        after: Offset,
    },
    /// The environment variable is mistyped.
    #[error("TZ names an unknown time zone")]
    UnknownLocalZone,
}

/// Parses a time to look back to. A weekday or a time of day is the most recent one, and a duration counts backward.
/// Reads the system's database if the text names a zone other than `zone`.
pub fn parse_past(text: &str, now: Timestamp, zone: &TimeZone) -> Result<TimePeriod, TimeError> {
    past_period(text.trim(), now, zone).ok_or(TimeError::MalformedPast)
}

fn past_period(text: &str, now: Timestamp, zone: &TimeZone) -> Option<TimePeriod> {
    if text == "now" {
        return Some(TimePeriod::second(now));
    }
    if let Some(exact) = parse_exact(text) {
        return Some(TimePeriod::second(exact));
    }
    if let Some(age) = parse_age(text) {
        let time = now.to_zoned_datetime(zone.clone()).checked_sub(age).ok()?;
        return Some(TimePeriod::second(time.timestamp()));
    }
    latest_occurrence(&WrittenTime::parse(text, zone)?, now)
}

fn latest_occurrence(written: &WrittenTime, now: Timestamp) -> Option<TimePeriod> {
    let current = written.zone.to_datetime(now);
    let days = match &written.clock {
        Some(clock) if written.day.is_empty() => {
            let day = if clock.time <= current.time() { "today" } else { "yesterday" };
            past_days(day, current.date())?
        }
        _ => past_days(&written.day, current.date())?,
    };
    let in_zone = |time: DateTime| written.zone.to_ambiguous_timestamp(time);
    let Some(clock) = written.clock else {
        let first = in_zone(days.first.into()).compatible().ok()?;
        let end = in_zone(days.last.tomorrow().ok()?.into()).compatible().ok()?;
        return Some(TimePeriod { first: first.as_second(), last: end.as_second() - 1 });
    };
    if days.first != days.last {
        return None;
    }
    // A time that occurs twice covers both occurrences, so that a search misses nothing.
    let time = days.first.to_datetime(clock.time);
    let first = in_zone(time).earlier().ok()?.as_second();
    let last = in_zone(time).later().ok()?.as_second();
    Some(TimePeriod { first, last: if clock.has_seconds { last } else { last + 59 } })
}

/// Parses `2h`, `2 weeks ago`, and git's `2.weeks`.
fn parse_age(text: &str) -> Option<Span> {
    let text = text.trim_end_matches("ago").trim_end_matches([' ', '.']);
    parse_span(text).or_else(|| parse_span(&text.replace('.', " ")))
}

/// Parses a time to wait for. A weekday or a time of day is the next one, and a duration counts forward.
///
/// # Errors
/// Unless the text names exactly one moment. A day needs a time of day.
pub fn parse_future(text: &str, now: Timestamp, zone: &TimeZone) -> Result<Timestamp, TimeError> {
    let text = text.trim();
    if let Some(exact) = parse_exact(text) {
        return Ok(exact);
    }
    // Without the prefix, `2h` could be two o'clock.
    if let Some(delay) = text.strip_prefix('+').or(text.strip_prefix("in ")) {
        let delay = parse_span(delay).ok_or(TimeError::MalformedFuture)?;
        let time = now.to_zoned_datetime(zone.clone()).checked_add(delay);
        return time.map(|time| time.timestamp()).map_err(|_| TimeError::MalformedFuture);
    }
    let written = WrittenTime::parse(text, zone).ok_or(TimeError::MalformedFuture)?;
    let time = next_occurrence(&written, now).ok_or(TimeError::MalformedFuture)?;
    match written.zone.to_ambiguous_timestamp(time).offset() {
        AmbiguousOffset::Unambiguous { offset } => {
            offset.to_timestamp(time).map_err(|_| TimeError::MalformedFuture)
        }
        AmbiguousOffset::Gap { .. } => Err(TimeError::Skipped(time)),
        AmbiguousOffset::Fold { before, after } => Err(TimeError::Repeated { time, before, after }),
    }
}

fn next_occurrence(written: &WrittenTime, now: Timestamp) -> Option<DateTime> {
    let clock = written.clock?.time;
    let today = written.zone.to_datetime(now).date();
    // When the clocks go back, a time that has passed once may come again today.
    let last_today = written.zone.to_ambiguous_timestamp(today.to_datetime(clock)).later().ok()?;
    let earliest = if last_today > now { today } else { today.tomorrow().ok()? };
    let date = if written.day.is_empty() {
        earliest
    } else if let Some(weekday) = parse_weekday(&written.day) {
        earliest.yesterday().ok()?.nth_weekday(1, weekday).ok()?
    } else {
        parse_day(&written.day, today)?
    };
    Some(date.to_datetime(clock))
}

/// Parses a time that is the same everywhere: RFC 3339 with its offset, or `@` and Unix seconds.
pub fn parse_exact(text: &str) -> Option<Timestamp> {
    match text.strip_prefix('@') {
        Some(seconds) => Timestamp::from_second(seconds.parse().ok()?).ok(),
        None => text.parse().ok(),
    }
}

/// The parts of `[DAY] [HH:MM[:SS]] [ZONE]`.
struct WrittenTime {
    /// In lower case. Empty if it was left out.
    day: String,
    clock: Option<TimeOfDay>,
    zone: TimeZone,
}

impl WrittenTime {
    fn parse(text: &str, default_zone: &TimeZone) -> Option<Self> {
        let mut words: Vec<&str> = text.split_whitespace().collect();
        let mut zone = default_zone.clone();
        if let [_, .., last] = words[..]
            && let Some(named) = parse_zone(last)
        {
            zone = named;
            words.pop();
        }
        // ISO 8601 joins the day and the time with a `T`.
        if let [only] = words[..]
            && only.starts_with(|first: char| first.is_ascii_digit())
        {
            words = only.split('T').collect();
        }
        let clock = match words.pop_if(|last| last.contains(':')) {
            Some(last) => Some(TimeOfDay::parse(last)?),
            None => None,
        };
        Some(Self { day: words.join(" ").to_lowercase(), clock, zone })
    }
}

/// Parses an offset such as `+0100`, or the name of a zone.
fn parse_zone(word: &str) -> Option<TimeZone> {
    if word.starts_with(['+', '-']) {
        return DateTimeParser::new().parse_time_zone(word).ok();
    }
    if word.starts_with(char::is_alphabetic) { super::time_zone(word) } else { None }
}

#[derive(Clone, Copy)]
struct TimeOfDay {
    time: Time,
    has_seconds: bool,
}

impl TimeOfDay {
    /// Accepts `H:MM` and `H:MM:SS` only. jiff would also accept an offset, and ignore it.
    fn parse(text: &str) -> Option<Self> {
        let numbers: Vec<i8> =
            text.split(':').map(|part| part.parse().ok()).collect::<Option<_>>()?;
        let time = match numbers[..] {
            [hour, minute] => Time::new(hour, minute, 0, 0),
            [hour, minute, second] => Time::new(hour, minute, second, 0),
            _ => return None,
        };
        Some(Self { time: time.ok()?, has_seconds: numbers.len() == 3 })
    }
}

/// Consecutive days, including the last.
struct Days {
    first: Date,
    last: Date,
}

impl Days {
    fn only(day: Date) -> Self {
        Self { first: day, last: day }
    }

    fn week_of(day: Date) -> Option<Self> {
        let first = latest_weekday(Weekday::Monday, day)?;
        Some(Self { first, last: first.checked_add(6.days()).ok()? })
    }

    fn month_of(day: Date) -> Self {
        Self { first: day.first_of_month(), last: day.last_of_month() }
    }
}

fn past_days(text: &str, today: Date) -> Option<Days> {
    if let Some(weekday) = parse_weekday(text) {
        return latest_weekday(weekday, today).map(Days::only);
    }
    if let Some(weekday) = text.strip_prefix("last ").and_then(parse_weekday) {
        return latest_weekday(weekday, today.yesterday().ok()?).map(Days::only);
    }
    if let Some(day) = parse_day(text, today) {
        return Some(Days::only(day));
    }
    match text {
        "this week" => Days::week_of(today),
        "last week" => Days::week_of(today.checked_sub(1.week()).ok()?),
        "this month" => Some(Days::month_of(today)),
        "last month" => Some(Days::month_of(today.checked_sub(1.month()).ok()?)),
        month => parse_day(&format!("{month}-01"), today).map(Days::month_of),
    }
}

/// The latest such weekday up to and including `day`.
fn latest_weekday(weekday: Weekday, day: Date) -> Option<Date> {
    day.tomorrow().ok()?.nth_weekday(-1, weekday).ok()
}

fn parse_weekday(text: &str) -> Option<Weekday> {
    WEEKDAYS.iter().find(|(name, _)| *name == text).map(|(_, weekday)| *weekday)
}

fn parse_day(text: &str, today: Date) -> Option<Date> {
    match text {
        "yesterday" => today.yesterday().ok(),
        "today" => Some(today),
        "tomorrow" => today.tomorrow().ok(),
        // jiff would also accept a time after the date, and ignore it.
        date if date.len() == "YYYY-MM-DD".len() => date.parse().ok(),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A Sunday, 21:00 in Berlin.
    const NOW: &str = "2027-01-10T20:00:00Z";

    fn berlin() -> TimeZone {
        TimeZone::posix("CET-1CEST,M3.5.0,M10.5.0/3").unwrap()
    }

    fn future(text: &str, now: &str) -> Result<String, TimeError> {
        parse_future(text, now.parse().unwrap(), &berlin()).map(|time| time.to_string())
    }

    fn past(text: &str) -> Result<TimePeriod, TimeError> {
        parse_past(text, NOW.parse().unwrap(), &berlin())
    }

    #[test]
    fn past_time_is_the_most_recent_one_and_covers_all_that_it_names() {
        const HOUR: i64 = 3600;
        const DAY: i64 = 24 * HOUR;
        for (text, first, length) in [
            ("now", NOW, 1),
            ("tuesday", "2027-01-04T23:00:00Z", DAY),
            ("Last Tuesday", "2027-01-04T23:00:00Z", DAY),
            ("sunday", "2027-01-09T23:00:00Z", DAY),
            ("last sunday", "2027-01-02T23:00:00Z", DAY),
            ("today", "2027-01-09T23:00:00Z", DAY),
            ("yesterday 14:00", "2027-01-09T13:00:00Z", 60),
            ("20:00", "2027-01-10T19:00:00Z", 60),
            ("22:00", "2027-01-09T21:00:00Z", 60),
            ("last week", "2026-12-27T23:00:00Z", 7 * DAY),
            ("last month", "2026-11-30T23:00:00Z", 31 * DAY),
            ("2026-11", "2026-10-31T23:00:00Z", 30 * DAY),
            ("2026-12-01 UTC", "2026-12-01T00:00:00Z", DAY),
            ("2026-12-01T03:00", "2026-12-01T02:00:00Z", 60),
            ("2026-12-01 03:00:05 -0500", "2026-12-01T08:00:05Z", 1),
            ("2026-10-25", "2026-10-24T22:00:00Z", DAY + HOUR),
            ("2026-10-25 02:30", "2026-10-25T00:30:00Z", HOUR + 60),
            ("@0", "1970-01-01T00:00:00Z", 1),
            ("90m", "2027-01-10T18:30:00Z", 1),
            ("1.5h", "2027-01-10T18:30:00Z", 1),
            ("7d", "2027-01-03T20:00:00Z", 1),
            ("1.week", "2027-01-03T20:00:00Z", 1),
            ("2 months ago", "2026-11-10T20:00:00Z", 1),
        ] {
            let first = first.parse::<Timestamp>().unwrap().as_second();
            assert_eq!(past(text), Ok(TimePeriod { first, last: first + length - 1 }), "{text}");
        }
        for text in
            ["", "7", "nonsense", "2026-02-30", "2026-12-01 14", "last month 02:00", "12/01"]
        {
            assert_eq!(past(text), Err(TimeError::MalformedPast), "{text}");
        }
    }

    #[test]
    fn future_time_is_the_next_one_in_the_local_zone() {
        for (text, expected) in [
            ("02:00", "2027-01-11T01:00:00Z"),
            ("2:00", "2027-01-11T01:00:00Z"),
            ("21:00", "2027-01-11T20:00:00Z"),
            ("21:00:01", "2027-01-10T20:00:01Z"),
            ("21:00 UTC", "2027-01-10T21:00:00Z"),
            ("tomorrow 23:00", "2027-01-11T22:00:00Z"),
            ("Tuesday 02:00", "2027-01-12T01:00:00Z"),
            ("sunday 22:00", "2027-01-10T21:00:00Z"),
            ("sunday 02:00", "2027-01-17T01:00:00Z"),
            ("2027-04-01 02:00", "2027-04-01T00:00:00Z"),
            ("2027-02-01T02:00", "2027-02-01T01:00:00Z"),
            ("2027-02-01 02:00-05:00", "2027-02-01T07:00:00Z"),
            ("+1h30m", "2027-01-10T21:30:00Z"),
            ("+2d", "2027-01-12T20:00:00Z"),
        ] {
            assert_eq!(future(text, NOW).as_deref(), Ok(expected), "{text}");
        }
        for text in ["", "2", "25:00", "02:00+05:00", "2:00 pm", "2027-02-01", "02:00 Mars/Base"] {
            assert_eq!(future(text, NOW), Err(TimeError::MalformedFuture), "{text}");
        }
    }

    #[test]
    fn skipped_and_repeated_future_times_are_errors() {
        let skipped = future("02:00", "2027-03-27T20:00:00Z").unwrap_err().to_string();
        assert!(skipped.starts_with("2027-03-28 02:00 does not exist"), "{skipped}");
        // The second is between the two.
        for now in ["2027-10-30T20:00:00Z", "2027-10-31T00:45:00Z"] {
            let Err(TimeError::Repeated { time, after, .. }) = future("02:30", now) else {
                panic!("02:30 is not ambiguous at {now}");
            };
            assert_eq!(future(&format!("{time}{after}"), now).unwrap(), "2027-10-31T01:30:00Z");
        }
    }
}
