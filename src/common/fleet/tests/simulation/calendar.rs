//! The time zone and the maintenance windows of the scenarios, and a naive calendar for the oracle.
//!
//! A scenario starts on a Thursday at 23:56:45 local time. At 00:01 the clocks jump to 00:06, and at 00:12 back to
//! 00:07, so that midnight, the gap and the repeated time all come within a quarter of an hour.

use ecconfigd_fleet::rollout::TimeZones;
use jiff::tz::TimeZone;

use super::{Millis, SECOND};

pub const ZONE: &str = "Test/Hurried";
/// A zone that the servers cannot read.
pub const MISSING_ZONE: &str = "Test/Missing";
const MINUTE: Millis = 60 * SECOND;
const DAY: u64 = 24 * 60;
/// Day 0 of the clock is a Thursday.
const DAYS: [&str; 7] = ["Thu", "Fri", "Sat", "Sun", "Mon", "Tue", "Wed"];

/// The day, and the minutes after midnight at which a window opens and closes.
pub type WindowTimes = (u64, u64, u64);

pub const ACROSS_MIDNIGHT: WindowTimes = (0, DAY - 2, 2);
pub const IN_THE_GAP: WindowTimes = (1, 2, 4);
pub const REPEATED: WindowTimes = (1, 8, 10);
/// Lets every rollout finish.
pub const FINAL: WindowTimes = (1, 15, 720);

pub const WINDOWS: [&[WindowTimes]; 7] = [
    &[],
    &[ACROSS_MIDNIGHT, FINAL],
    &[IN_THE_GAP, REPEATED, FINAL],
    &[(0, 22 * 60, DAY - 3), (0, DAY - 1, 0), (1, 4, 7), FINAL],
    &[(0, 22 * 60, DAY - 2), (1, 11, 13), FINAL],
    // The first is open at these times of another day.
    &[(2, 0, 10), (0, DAY - 3, DAY - 2), (1, 0, 8), FINAL],
    &[FINAL],
];

pub fn zones() -> TimeZones {
    let zone = TimeZone::posix("STD-21:10DST-21:15,J2/0:01,J2/0:12").unwrap();
    [(ZONE.to_owned(), zone)].into()
}

/// The option `windows`.
pub fn option(windows: &[WindowTimes]) -> String {
    let time = |minute: u64| format!("{:02}:{:02}", minute / 60, minute % 60);
    let text = |&(day, from, to): &WindowTimes| {
        format!("\"{} {}-{}\" ", DAYS[day as usize], time(from), time(to))
    };
    format!("windows = ( {})", windows.iter().map(text).collect::<String>())
}

pub fn is_open(windows: &[WindowTimes], time: Millis) -> bool {
    let utc = time / MINUTE;
    let is_summer = (2 * 60 + 51..2 * 60 + 57).contains(&utc);
    let local = utc + 21 * 60 + if is_summer { 15 } else { 10 };
    let today = local / DAY;
    let minute = local % DAY;
    windows.iter().any(|&(day, from, to)| {
        if from < to {
            today == day && from <= minute && minute < to
        } else {
            today == day && from <= minute || today == day + 1 && minute < to
        }
    })
}

/// The next full minute at which a window is open, if that is within an hour.
pub fn next_opening(windows: &[WindowTimes], time: Millis) -> Option<Millis> {
    (1..=60).map(|later| (time / MINUTE + later) * MINUTE).find(|time| is_open(windows, *time))
}
