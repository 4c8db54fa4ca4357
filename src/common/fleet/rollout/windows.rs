//! Whether a maintenance window is open, and when that changes.
//!
//! A window is open whenever the wall clock of its time zone shows a time inside it. So the part of a window that
//! daylight saving skips does not occur, and the part that it repeats occurs twice.

use std::collections::BTreeMap;

use ecconfigd_api::{Timestamp, WindowStatus};
use ecconfigd_settings::{MaintenanceWindow, RolloutSettings, Settings};
use jiff::SignedDuration;
use jiff::tz::TimeZone;

use super::planner::PlannerInput;

/// How far ahead a change is searched. Daylight saving can skip a weekly window once.
const HORIZON: SignedDuration = SignedDuration::from_hours(15 * 24);

/// The zones of the settings that can be read, by name. The windows of any other zone stay closed.
pub type TimeZones = BTreeMap<String, TimeZone>;

/// Whether a rollout, or its next wave, may start now.
pub(super) fn is_open(input: &PlannerInput<'_>, subcluster: &str) -> bool {
    let rollout = input.settings.rollout.of(subcluster);
    // Without the time zone it is closed, because guessing the local time could start a rollout outside the window.
    rollout.windows.is_empty()
        || zone_and_time(rollout, input.zones, input.now)
            .is_some_and(|(zone, now)| includes(&rollout.windows, minute_of_week(zone, now)))
}

/// The windows of a subcluster. `None` if it has none.
pub fn window_status(
    settings: &Settings,
    zones: &TimeZones,
    subcluster: &str,
    now: Timestamp,
) -> Option<WindowStatus> {
    let rollout =
        Some(settings.rollout.of(subcluster)).filter(|rollout| !rollout.windows.is_empty())?;
    let mut status = WindowStatus {
        times: rollout.windows.iter().map(ToString::to_string).collect(),
        time_zone: rollout.time_zone.clone().unwrap_or_default(),
        ..WindowStatus::default()
    };
    let Some((zone, now)) = zone_and_time(rollout, zones, now) else { return Some(status) };
    status.is_open = includes(&rollout.windows, minute_of_week(zone, now));
    if let Some(time) = next_change(&rollout.windows, zone, now) {
        let field = if status.is_open { &mut status.closes } else { &mut status.opens };
        *field = u64::try_from(time.as_second()).ok();
        status.local_time =
            Some(time.to_zoned_datetime(zone.clone()).strftime("%a %F %R %Z").to_string());
    }
    Some(status)
}

fn zone_and_time<'a>(
    rollout: &RolloutSettings,
    zones: &'a TimeZones,
    now: Timestamp,
) -> Option<(&'a TimeZone, jiff::Timestamp)> {
    let now = jiff::Timestamp::from_second(i64::try_from(now.seconds()).ok()?).ok()?;
    Some((zones.get(rollout.time_zone.as_ref()?)?, now))
}

fn includes(windows: &[MaintenanceWindow], minute: u32) -> bool {
    windows.iter().any(|window| window.contains(minute))
}

/// The wall clock, in minutes after Monday 00:00.
fn minute_of_week(zone: &TimeZone, time: jiff::Timestamp) -> u32 {
    let local = zone.to_datetime(time);
    let day = u32::from(local.weekday().to_monday_zero_offset().unsigned_abs());
    let hour = u32::from(local.hour().unsigned_abs());
    let minute = u32::from(local.minute().unsigned_abs());
    (day * 24 + hour) * 60 + minute
}

/// When the windows open if they are closed, or close if they are open. `None` if that is not within [`HORIZON`].
///
/// It can happen only at an edge (the start or end of a window) or when the wall clock jumps, so this tries those times
/// in order. Not every edge is a change, because windows can adjoin or overlap.
fn next_change(
    windows: &[MaintenanceWindow],
    zone: &TimeZone,
    now: jiff::Timestamp,
) -> Option<jiff::Timestamp> {
    let was_open = includes(windows, minute_of_week(zone, now));
    let mut time = now;
    while time.duration_since(now) < HORIZON {
        let minute = minute_of_week(zone, time);
        let minutes_to_edge = windows.iter().flat_map(|window| window.edges_after(minute)).min()?;
        let seconds = i64::from(minutes_to_edge) * 60 - i64::from(zone.to_datetime(time).second());
        let edge = time.checked_add(SignedDuration::from_secs(seconds)).ok()?;
        // If daylight saving moves the clock before that edge, the search continues from the jump instead.
        time = zone.following(time).next().map_or(edge, |jump| jump.timestamp().min(edge));
        if includes(windows, minute_of_week(zone, time)) != was_open {
            return Some(time);
        }
    }
    None
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    /// Berlin's clocks jump from 02:00 to 03:00 on Sunday 2027-03-28, and from 03:00 to 02:00 on Sunday 2027-10-31.
    fn summary(windows: &str, now: &str) -> String {
        let file = format!("rollout {{ windows = ( {windows} ) time_zone = \"Europe/Berlin\" }}");
        let berlin = TimeZone::posix("CET-1CEST,M3.5.0,M10.5.0/3").unwrap();
        let zones = TimeZones::from([("Europe/Berlin".to_owned(), berlin)]);
        let seconds = now.parse::<jiff::Timestamp>().unwrap().as_second().unsigned_abs();
        let now = Timestamp::default().plus(Duration::from_secs(seconds));
        let settings = Settings::parse(file.as_bytes()).unwrap();
        window_status(&settings, &zones, "west", now).unwrap().summary()
    }

    #[test]
    fn windows_follow_the_wall_clock() {
        let short = r#""Sun 02:00-02:30""#;
        let long = r#""Sun 02:30-04:00""#;
        let adjoining = r#""Sat 22:00-02:00" "Sun 02:00-05:00""#;
        for (windows, now, expected) in [
            (short, "2027-03-21T02:30:00+01", "opens Sun 2027-04-04 02:00 CEST"),
            (long, "2027-03-28T01:59:59+01", "opens Sun 2027-03-28 03:00 CEST"),
            (short, "2027-10-31T02:29:59+02", "is open until Sun 2027-10-31 02:30 CEST"),
            (short, "2027-10-31T02:30:00+02", "opens Sun 2027-10-31 02:00 CET"),
            (long, "2027-10-31T02:45:00+02", "is open until Sun 2027-10-31 02:00 CET"),
            (adjoining, "2027-10-30T22:00:00+02", "is open until Sun 2027-10-31 05:00 CET"),
            (r#""00:00-24:00""#, "2027-03-27T12:00:00+01", "is always open"),
        ] {
            assert_eq!(summary(windows, now), expected, "{windows} at {now}");
        }
    }
}
