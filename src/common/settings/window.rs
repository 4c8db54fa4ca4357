//! A maintenance window: the days and the times at which rollouts may reach more nodes.

use std::fmt;

/// In minutes.
const DAY: u32 = 24 * 60;
const WEEK: u32 = 7 * DAY;
const DAYS: [&str; 7] =
    ["monday", "tuesday", "wednesday", "thursday", "friday", "saturday", "sunday"];
/// Maximum length of a window, in bytes. The status repeats the text.
const MAX_TEXT: usize = 100;
/// Maximum length of the name of a time zone, in bytes.
const MAX_ZONE_NAME: usize = 64;

/// A weekly period on a wall clock, such as `Mon-Fri 22:00-02:00`. `Display` prints it as it was written.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MaintenanceWindow {
    text: String,
    /// The days on which it opens, starting with Monday.
    days: [bool; 7],
    /// In minutes after midnight.
    start: u32,
    /// In minutes, from 1 to a day.
    length: u32,
}

impl MaintenanceWindow {
    /// Parses `[DAYS] HH:MM-HH:MM`. `DAYS` is a comma-separated list of days and ranges of days, and defaults to all.
    /// An end before the start is on the next day.
    pub fn parse(text: &str) -> Option<Self> {
        let text = text.trim();
        if text.len() > MAX_TEXT {
            return None;
        }
        let (days, times) = text.rsplit_once(' ').unwrap_or(("Mon-Sun", text));
        let (start, end) = times.split_once('-')?;
        let start = minute(start).filter(|start| *start < DAY)?;
        let end = minute(end)?;
        // Equal times could mean a whole day or nothing.
        if start == end {
            return None;
        }
        let length = if end > start { end - start } else { end + DAY - start };

        let mut window = Self { text: text.to_owned(), days: [false; 7], start, length };
        for range in days.split(',') {
            let (first, last) = range.split_once('-').unwrap_or((range, range));
            let first = day(first)?;
            let last = day(last)?;
            // A range such as `Fri-Mon` continues into the next week.
            let last = if last < first { last + DAYS.len() } else { last };
            for index in first..=last {
                window.days[index % DAYS.len()] = true;
            }
        }
        Some(window)
    }

    /// Whether the window includes a time, in minutes after Monday 00:00.
    pub fn contains(&self, minute: u32) -> bool {
        self.starts().any(|start| minutes_between(start, minute) < self.length)
    }

    /// The minutes from a time to each later opening and closing, which are at most a week away.
    pub fn edges_after(&self, minute: u32) -> impl Iterator<Item = u32> {
        let edges = self.starts().flat_map(|start| [start, start + self.length]);
        edges.map(move |edge| match minutes_between(minute, edge) {
            0 => WEEK,
            minutes => minutes,
        })
    }

    fn starts(&self) -> impl Iterator<Item = u32> {
        (0..).zip(self.days).filter(|(_, opens)| *opens).map(|(day, _)| day * DAY + self.start)
    }
}

impl fmt::Display for MaintenanceWindow {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(&self.text)
    }
}

/// The minutes from one time of the week until it is next the other, which is less than a week.
fn minutes_between(from: u32, to: u32) -> u32 {
    (to % WEEK + WEEK - from % WEEK) % WEEK
}

fn day(name: &str) -> Option<usize> {
    let name = name.trim_matches(' ').to_ascii_lowercase();
    DAYS.iter().position(|day| *day == name || day[..3] == name)
}

/// Parses a time from `0:00` to `24:00`.
fn minute(time: &str) -> Option<u32> {
    let (hours, minutes) = time.split_once(':').filter(|(_, minutes)| minutes.len() == 2)?;
    let number = |text: &str| text.parse::<u8>().ok().filter(|_| !text.starts_with('+'));
    let hours = u32::from(number(hours)?);
    let minutes = u32::from(number(minutes)?);
    let total = hours * 60 + minutes;
    (minutes < 60 && total <= DAY).then_some(total)
}

/// Whether a name can be that of an IANA time zone. This excludes paths, and `localtime`, which differs between servers.
pub(crate) fn is_zone_name(name: &str) -> bool {
    name.len() <= MAX_ZONE_NAME
        && name.starts_with(|c: char| c.is_ascii_uppercase())
        && !name.eq_ignore_ascii_case("localtime")
        && name.chars().all(|c| c.is_ascii_alphanumeric() || "/_+-".contains(c))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Settings;

    /// The first letters of the days on which the window includes a time.
    fn days_at(window: &str, hour: u32, minute: u32) -> String {
        let window = MaintenanceWindow::parse(window).unwrap();
        let is_open = |day: u32| window.contains(day * DAY + hour * 60 + minute);
        (0..)
            .zip("MTWTFSS".chars())
            .map(|(day, letter)| if is_open(day) { letter } else { '-' })
            .collect()
    }

    #[test]
    fn window_belongs_to_the_day_on_which_it_opens() {
        for (window, hour, minute, expected) in [
            ("Mon-Fri 22:00-02:00", 21, 59, "-------"),
            ("Mon-Fri 22:00-02:00", 22, 0, "MTWTF--"),
            ("Mon-Fri 22:00-02:00", 1, 59, "-TWTFS-"),
            ("Mon-Fri 22:00-02:00", 2, 0, "-------"),
            ("sunday 23:00-1:00", 0, 30, "M------"),
            ("Sat-Mon, Wed 00:00-24:00", 23, 59, "M-W--SS"),
            ("Tue 22:00-00:00", 0, 0, "-------"),
            ("02:00-04:00", 3, 0, "MTWTFSS"),
        ] {
            assert_eq!(days_at(window, hour, minute), expected, "{window} at {hour}:{minute}");
        }
    }

    #[test]
    fn malformed_windows_are_rejected() {
        let times = ["", "Mon", "2-4", "02:00-02:00", "24:00-01:00", "01:60-03:00", "01:00-24:01"];
        let days = ["Mo 01:00-02:00", "Mon Tue 01:00-02:00", "Mon, 01:00-02:00", "Mön 1:00-2:00"];
        for text in times.into_iter().chain(days) {
            assert_eq!(MaintenanceWindow::parse(text), None, "{text}");
        }
    }

    #[test]
    fn windows_need_a_time_zone() {
        let parse =
            |text: &str| Settings::parse(text.as_bytes()).map_err(|error| error.to_string());
        let west = r#"rollout "west" { windows = ( "01:00-02:00" ) }"#;
        assert!(parse(west).unwrap_err().contains("windows require a time_zone"));
        parse(&format!("rollout {{ time_zone = \"UTC\" }} {west}")).unwrap();
        for zone in ["localtime", "Localtime", "/etc/localtime", "Europe/../x", "+02:00"] {
            let error = parse(&format!("rollout {{ time_zone = \"{zone}\" }}")).unwrap_err();
            assert!(error.contains("IANA"), "{error}");
        }
    }
}
