//! Points in time that stay comparable when the clock is set, and the start time of the mail server.

use std::fs;
use std::path::Path;
use std::time::Duration;

use ecconfigd_momentum::assumptions::{MAIL_SERVER_PROCESS, MANAGER_PROCESS};
use nix::time::{ClockId, clock_gettime};
use serde::{Deserialize, Serialize};

/// The kernel reports process start times in hundredths of a second since boot.
const TICKS_PER_SECOND: u64 = 100;

/// A point in time on this machine that does not depend on the wall clock.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Moment {
    /// The kernel's boot ID.
    boot: String,
    /// The ticks since boot.
    ticks: u64,
}

impl Moment {
    pub fn now() -> Self {
        Self { boot: boot(), ticks: since_boot() * TICKS_PER_SECOND / 1000 }
    }
}

/// The milliseconds since the machine has booted.
pub fn since_boot() -> u64 {
    let time =
        Duration::from(clock_gettime(ClockId::CLOCK_BOOTTIME).expect("Linux has this clock"));
    time.as_secs() * 1000 + u64::from(time.subsec_millis())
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
