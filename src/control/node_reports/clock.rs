//! Notices that the clock of the machine was set.

use std::time::{Instant, SystemTime};

use ecconfigd_api::Timestamp;

/// Smaller steps are corrections, and the moment between two readings. In milliseconds.
const SMALLEST_STEP: i64 = 5000;

/// The time by the clock of this server.
pub fn now() -> Timestamp {
    SystemTime::now().into()
}

/// What the clock showed when it was read last.
#[derive(Debug)]
pub(super) struct Clock {
    read: Instant,
    time: Timestamp,
}

impl Default for Clock {
    fn default() -> Self {
        Self { read: Instant::now(), time: now() }
    }
}

impl Clock {
    /// By how many milliseconds the clock has been set since this was last asked. Negative if it was set back.
    pub(super) fn step(&mut self) -> i64 {
        let last = std::mem::take(self);
        let passed = self.read.saturating_duration_since(last.read).as_millis();
        let passed = i64::try_from(passed).unwrap_or(i64::MAX);
        let step = self.time.offset_from(last.time).saturating_sub(passed);
        if step.abs() < SMALLEST_STEP { 0 } else { step }
    }

    /// A clock that was set by so many milliseconds just now.
    #[cfg(test)]
    pub(super) fn set_by(milliseconds: i64) -> Self {
        Self { read: Instant::now(), time: now().shifted(-milliseconds) }
    }
}
