//! How often saved files are committed. Each commit writes the directory of all nodes anew, so a fleet whose files come
//! one after the other has them gathered. A few files never wait.

use std::time::{Duration, Instant};

/// Time between two commits in the long run.
const INTERVAL: Duration = Duration::from_secs(3);
/// Number of commits that are made without a pause after a quiet time.
const BURST: u32 = 20;

/// A token bucket, as the time at which it is full again.
pub(super) struct Pace(pub(super) Instant);

impl Pace {
    /// Counts a commit, and returns how long it has to wait.
    pub(super) fn delay(&mut self, now: Instant) -> Duration {
        self.0 = self.0.clamp(now, now + INTERVAL * BURST) + INTERVAL;
        (self.0 - now).saturating_sub(INTERVAL * BURST)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_burst_goes_at_once_and_what_follows_at_intervals() {
        let now = Instant::now();
        let mut pace = Pace(now);
        assert!((0..BURST).all(|_| pace.delay(now).is_zero()));
        assert!((0..5).all(|turn| pace.delay(now + INTERVAL * turn) == INTERVAL));
        assert!(pace.delay(now + INTERVAL * 6).is_zero());
    }
}
