//! The process of the mail server, as `/proc` shows it.

use std::fs;
use std::path::Path;
use std::time::Duration;

use nix::time::{ClockId, clock_gettime};
use serde::{Deserialize, Serialize};

/// The name of the process.
const NAME: &str = "ecelerity";

/// The kernel tells the start of a process in hundredths of a second since the machine was booted.
const TICKS_PER_SECOND: u64 = 100;

/// A moment on this machine, which does not depend on how its clock is set.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Moment {
    /// The kernel's id of the time since the machine was booted.
    boot: String,
    /// The ticks since then.
    ticks: u64,
}

impl Moment {
    /// This moment.
    pub fn now() -> Self {
        let time = clock_gettime(ClockId::CLOCK_BOOTTIME).expect("Linux has this clock");
        let time = Duration::from(time);
        let part = u64::from(time.subsec_millis()) * TICKS_PER_SECOND / 1000;
        Self { boot: boot(), ticks: time.as_secs() * TICKS_PER_SECOND + part }
    }
}

/// Whether a mail server runs that was started after this moment, or in the same hundredth of a second. It may start
/// further processes at any time, so the oldest counts.
pub fn was_started_after(moment: &Moment) -> bool {
    let Ok(processes) = fs::read_dir("/proc") else { return false };
    let oldest = processes.flatten().filter_map(|process| start(&process.path())).min();
    oldest.is_some_and(|start| moment.boot != boot() || start >= moment.ticks)
}

/// When a process of the mail server was started; `None` if it is another program.
fn start(process: &Path) -> Option<u64> {
    if fs::read_to_string(process.join("comm")).ok()?.trim_end() != NAME {
        return None;
    }
    let status = fs::read_to_string(process.join("stat")).ok()?;
    // The second field is the name, in brackets. The start is the 22nd.
    let (_, from_third) = status.rsplit_once(") ")?;
    from_third.split(' ').nth(22 - 3)?.parse().ok()
}

fn boot() -> String {
    let id = fs::read_to_string("/proc/sys/kernel/random/boot_id");
    id.unwrap_or_default().trim_end().to_owned()
}
