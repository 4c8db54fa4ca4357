//! Rate-limits the commits of saved files. Each commit rewrites the tree that lists all nodes, so a steady stream of
//! files is batched. Occasional files are never delayed.

use std::collections::VecDeque;
use std::time::{Duration, Instant};

/// The interval between commits under sustained load.
const INTERVAL: Duration = Duration::from_secs(3);
/// The number of commits allowed without delay after an idle period.
const BURST: u32 = 20;
/// This many files within one interval count as a thundering herd, as when cron starts all nodes in the same second.
const HERD: usize = 60;
/// The maximum delay during a herd, so that its last files do not wait long for a batch that will never fill.
const HERD_INTERVAL: Duration = Duration::from_millis(250);

/// Tracks the recent commits and file arrivals of one queue.
pub(super) struct RateLimiter {
    /// A token bucket for commits, represented by the time at which it will be full again.
    full_at: Instant,
    /// The arrival times of the latest files, up to [`HERD`] of them.
    arrivals: VecDeque<Instant>,
}

impl RateLimiter {
    pub(super) fn new(now: Instant) -> Self {
        Self { full_at: now, arrivals: VecDeque::new() }
    }

    /// Records a file's arrival. Returns whether it starts a herd.
    pub(super) fn arrive(&mut self, now: Instant) -> bool {
        let was_herd = self.arrivals.back().is_some_and(|last| self.is_herd(*last));
        if self.arrivals.len() == HERD {
            self.arrivals.pop_front();
        }
        self.arrivals.push_back(now);
        !was_herd && self.is_herd(now)
    }

    /// Records a commit and returns how long to delay it.
    pub(super) fn delay(&mut self, now: Instant) -> Duration {
        self.full_at = self.full_at.clamp(now, now + INTERVAL * BURST) + INTERVAL;
        let delay = (self.full_at - now).saturating_sub(INTERVAL * BURST);
        if self.is_herd(now) { delay.min(HERD_INTERVAL) } else { delay }
    }

    fn is_herd(&self, now: Instant) -> bool {
        self.arrivals.len() == HERD && now - self.arrivals[0] < INTERVAL
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A limiter whose burst allowance is used up.
    fn busy(now: Instant) -> RateLimiter {
        let mut limiter = RateLimiter::new(now);
        assert!((0..BURST).all(|_| limiter.delay(now).is_zero()));
        limiter
    }

    #[test]
    fn steady_stream_is_batched_until_an_idle_period() {
        let now = Instant::now();
        let mut limiter = busy(now);
        assert_eq!([limiter.delay(now), limiter.delay(now)], [INTERVAL; 2]);
        assert!((0..300).all(|tenth| !limiter.arrive(now + Duration::from_millis(100) * tenth)));
        assert!(limiter.delay(now + INTERVAL * BURST).is_zero());
    }

    #[test]
    fn last_files_in_a_burst_are_not_delayed_long() {
        let now = Instant::now();
        let mut limiter = busy(now);
        assert_eq!((0..300).filter(|_| limiter.arrive(now)).count(), 1);
        assert_eq!(limiter.delay(now), HERD_INTERVAL);
        assert_eq!(limiter.delay(now + INTERVAL), INTERVAL);
    }
}
