//! Detects steps of the system clock.

use std::time::{Instant, SystemTime};

use ecconfigd_api::Timestamp;

/// The smallest step detected, in milliseconds. Smaller differences are due to slewing or the delay between readings.
const MIN_STEP: i64 = 5000;

/// The current time on this server's clock.
pub fn now() -> Timestamp {
    SystemTime::now().into()
}

/// The last reading of the monotonic clock and the system clock.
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
    /// The size of the clock step since the last call, in milliseconds. Negative if the clock was set back.
    pub(super) fn step(&mut self) -> i64 {
        let last = std::mem::take(self);
        let passed = self.read.saturating_duration_since(last.read).as_millis();
        let passed = i64::try_from(passed).unwrap_or(i64::MAX);
        let step = self.time.offset_from(last.time).saturating_sub(passed);
        if step.abs() < MIN_STEP { 0 } else { step }
    }

    /// A clock that has just been stepped by `milliseconds`.
    #[cfg(test)]
    pub(super) fn stepped_by(milliseconds: i64) -> Self {
        Self { read: Instant::now(), time: now().shifted(-milliseconds) }
    }
}
