//! Points in time that stay comparable when the clock is set, and the start time of the mail server.

use std::fs;
use std::path::Path;
use std::time::Duration;

use ecconfigd_base::time::unix_now;
use ecconfigd_momentum::assumptions::{MAIL_SERVER_PROCESS, MANAGER_PROCESS};
use nix::time::{ClockId, clock_gettime};
use serde::{Deserialize, Serialize};

/// The kernel reports process start times in hundredths of a second since boot.
const TICKS_PER_SECOND: u64 = 100;

/// A point in time on this machine that does not depend on the wall clock until the next reboot.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Moment {
    /// The kernel's boot ID.
    boot: String,
    /// The ticks since boot.
    ticks: u64,
    /// The wall clock in Unix seconds, which is all that survives a reboot.
    #[serde(skip_serializing_if = "Option::is_none")]
    time: Option<i64>,
}

impl Moment {
    pub fn now() -> Self {
        let time = clock_gettime(ClockId::CLOCK_BOOTTIME).expect("Linux has this clock");
        let time = Duration::from(time);
        let part = u64::from(time.subsec_millis()) * TICKS_PER_SECOND / 1000;
        Self {
            boot: boot(),
            ticks: time.as_secs() * TICKS_PER_SECOND + part,
            time: Some(unix_now()),
        }
    }

    pub fn in_seconds(seconds: u32) -> Self {
        let now = Self::now();
        Self {
            ticks: now.ticks + u64::from(seconds) * TICKS_PER_SECOND,
            time: now.time.map(|time| time + i64::from(seconds)),
            ..now
        }
    }

    pub fn has_passed(&self) -> bool {
        let now = Self::now();
        if now.boot == self.boot { now.ticks >= self.ticks } else { now.time >= self.time }
    }
}

/// Whether the running mail server, or else the cluster manager, started at or after `moment`.
pub fn was_started_after(moment: &Moment) -> bool {
    let start = oldest_start(MAIL_SERVER_PROCESS).or_else(|| oldest_start(MANAGER_PROCESS));
    start.is_some_and(|start| moment.boot != boot() || start >= moment.ticks)
}

/// The start time of the program with this name. Uses its oldest process, because it can fork at any time.
pub fn oldest_start(name: &str) -> Option<u64> {
    let processes = fs::read_dir("/proc").ok()?;
    processes.flatten().filter_map(|process| start_ticks(&process.path(), name)).min()
}

/// When the process with this directory in `/proc` started, in ticks since boot. `None` if it has another name.
fn start_ticks(process: &Path, name: &str) -> Option<u64> {
    if fs::read_to_string(process.join("comm")).ok()?.trim_end() != name {
        return None;
    }
    let status = fs::read_to_string(process.join("stat")).ok()?;
    // The second field is the name, in parentheses. The start time is the 22nd.
    let (_, from_third) = status.rsplit_once(") ")?;
    from_third.split(' ').nth(22 - 3)?.parse().ok()
}

/// The kernel's boot ID.
pub fn boot() -> String {
    let id = fs::read_to_string("/proc/sys/kernel/random/boot_id");
    id.unwrap_or_default().trim_end().to_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn deadline_survives_a_reboot() {
        let before_reboot =
            |seconds| Moment { boot: "earlier".into(), ..Moment::in_seconds(seconds) };
        assert!(!before_reboot(600).has_passed());
        assert!(before_reboot(0).has_passed());
    }
}
