//! Reads the time of `--at`, and shows times in the user's zone.

use ecconfigd_policy::schedule::{check_time, countdown};
use jiff::civil::{DateTime, Time};
use jiff::tz::{AmbiguousOffset, TimeZone};
use jiff::{SignedDuration, Timestamp};

use crate::Error;

const FORMS: &str =
    "use 02:00, 'tomorrow 02:00', 'YYYY-MM-DD 02:00', '02:00 Europe/Berlin' or +90m";

/// Converts the value of `--at` to Unix seconds.
///
/// # Errors
/// [`Error::Usage`] unless it names exactly one moment in the near future.
pub fn resolve_time(text: &str) -> Result<i64, Error> {
    // Like the C library, use UTC on a host without a zone. A mistyped TZ must not shift the change, though.
    let local = TimeZone::try_system().ok();
    let local = local.or_else(|| std::env::var_os("TZ").is_none().then_some(TimeZone::UTC));
    let now = Timestamp::now();
    let at = parse(text, now, local).map_err(|problem| {
        Error::usage(format!("invalid time {text:?} for --at\n{problem}"), [])
    })?;
    check_time(at.as_second(), now.as_second()).map_err(|problem| {
        let at = local_time("%F %T %Z", at.as_second());
        Error::usage(format!("cannot schedule a change for {at}: {problem}"), [FORMS])
    })?;
    Ok(at.as_second())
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

fn parse(text: &str, now: Timestamp, local: Option<TimeZone>) -> Result<Timestamp, String> {
    let (text, malformed) = (text.trim(), || format!("hint: {FORMS}"));
    if let Some(delay) = text.strip_prefix('+').or(text.strip_prefix("in ")) {
        let delay: SignedDuration = delay.parse().map_err(|_| malformed())?;
        return now.checked_add(delay).map_err(|_| malformed());
    }
    if let Ok(exact) = text.parse() {
        return Ok(exact);
    }
    let (text, zone) = match text.rsplit_once(' ') {
        Some((rest, name)) if name.starts_with(char::is_alphabetic) && name.len() > 2 => {
            (rest, TimeZone::get(name).map_err(|_| malformed())?)
        }
        _ => {
            (text, local.ok_or_else(|| format!("TZ names an unknown time zone\n{}", malformed()))?)
        }
    };
    let today = now.to_zoned_datetime(zone.clone()).datetime();
    let tomorrow = today.date().tomorrow().map_err(|_| malformed())?;
    let (day, clock) = text.split_once([' ', 'T']).unwrap_or(("", text));
    let clock = parse_clock(clock.trim()).ok_or_else(malformed)?;
    let date = match day {
        // When the clocks go back, a time that has passed once may come again today.
        "" => match zone.to_ambiguous_timestamp(today.date().to_datetime(clock)).later() {
            Ok(time) if time > now => today.date(),
            _ => tomorrow,
        },
        "today" => today.date(),
        "tomorrow" => tomorrow,
        date => date.parse().map_err(|_| malformed())?,
    };
    unambiguous(date.to_datetime(clock), &zone)
}

/// Accepts `H:MM` and `H:MM:SS` only. jiff would also accept an offset, and ignore it.
fn parse_clock(text: &str) -> Option<Time> {
    let numbers = text.split(':').map(|part| part.parse().ok()).collect::<Option<Vec<i8>>>()?;
    match numbers[..] {
        [hour, minute] => Time::new(hour, minute, 0, 0).ok(),
        [hour, minute, second] => Time::new(hour, minute, second, 0).ok(),
        _ => None,
    }
}

fn unambiguous(time: DateTime, zone: &TimeZone) -> Result<Timestamp, String> {
    let (found, shown) = (zone.to_ambiguous_timestamp(time), time.strftime("%F %R"));
    match found.offset() {
        AmbiguousOffset::Unambiguous { .. } => {
            found.unambiguous().map_err(|_| format!("hint: {FORMS}"))
        }
        AmbiguousOffset::Gap { .. } => Err(format!(
            "{shown} does not exist, because the clocks go forward then\nhint: choose an earlier or a later time"
        )),
        AmbiguousOffset::Fold { before, after } => Err(format!(
            "{shown} occurs twice, because the clocks go back then\n\
             hint: for the first, use --at {time}{before}\n\
             hint: for the second, use --at {time}{after}"
        )),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn in_berlin(text: &str, now: &str) -> Result<String, String> {
        let zone = TimeZone::posix("CET-1CEST,M3.5.0,M10.5.0/3").ok();
        parse(text, now.parse().unwrap(), zone).map(|time| time.to_string())
    }

    #[test]
    fn time_of_day_is_the_next_one_in_the_local_zone() {
        for (text, expected) in [
            ("02:00", "2027-01-11T01:00:00Z"),
            ("2:00", "2027-01-11T01:00:00Z"),
            ("21:00", "2027-01-11T20:00:00Z"),
            ("21:00:01", "2027-01-10T20:00:01Z"),
            ("21:00 UTC", "2027-01-10T21:00:00Z"),
            ("tomorrow 23:00", "2027-01-11T22:00:00Z"),
            ("2027-04-01 02:00", "2027-04-01T00:00:00Z"),
            ("2027-02-01T02:00", "2027-02-01T01:00:00Z"),
            ("2027-02-01 02:00-05:00", "2027-02-01T07:00:00Z"),
            ("+1h30m", "2027-01-10T21:30:00Z"),
        ] {
            assert_eq!(in_berlin(text, "2027-01-10T20:00:00Z").as_deref(), Ok(expected), "{text}");
        }
        for text in ["", "2", "25:00", "02:00+05:00", "2:00 pm", "2027-02-01", "02:00 Mars/Base"] {
            assert!(in_berlin(text, "2027-01-10T20:00:00Z").is_err(), "{text}");
        }
        assert!(parse("02:00", Timestamp::UNIX_EPOCH, None).unwrap_err().contains("TZ"));
    }

    #[test]
    fn skipped_and_repeated_times_are_errors() {
        let skipped = in_berlin("02:00", "2027-03-27T20:00:00Z").unwrap_err();
        assert!(skipped.starts_with("2027-03-28 02:00 does not exist"), "{skipped}");
        // The second is between the two.
        for now in ["2027-10-30T20:00:00Z", "2027-10-31T00:45:00Z"] {
            let repeated = in_berlin("02:30", now).unwrap_err();
            let second = repeated.rsplit_once("--at ").unwrap().1;
            assert_eq!(in_berlin(second, now).unwrap(), "2027-10-31T01:30:00Z");
        }
    }
}
