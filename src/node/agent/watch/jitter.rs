//! Random delays that keep a thousand nodes from polling at the same moment: after an error, when a server stops, and
//! between requests to a server that does not support long polls. Updates are never delayed.

use std::time::Duration;

use ecconfigd_base::backoff::Backoff;

/// The maximum delay after the first failure. It doubles with each further failure.
const FIRST_RETRY_DELAY: Duration = Duration::from_secs(5);
/// The maximum delay between attempts.
const MAX_RETRY_DELAY: Duration = Duration::from_secs(60);

/// Exponential backoff with jitter.
#[derive(Default)]
pub(super) struct RetryDelays {
    failures: u32,
}

impl RetryDelays {
    /// The delay after another failure.
    pub(super) fn next(&mut self) -> Duration {
        let limit = Backoff::new(FIRST_RETRY_DELAY, MAX_RETRY_DELAY).delay(self.failures);
        self.failures += 1;
        match self.failures {
            1 => up_to(limit),
            _ => at_least_half(limit),
        }
    }

    /// Returns to the shortest delay after a success.
    pub fn reset(&mut self) {
        self.failures = 0;
    }
}

/// A random duration between zero and `limit`.
pub fn up_to(limit: Duration) -> Duration {
    limit.mul_f64(random_fraction())
}

/// A random duration between `limit / 2` and `limit`.
pub fn at_least_half(limit: Duration) -> Duration {
    limit.mul_f64(0.5 + random_fraction() / 2.0)
}

/// A random number between 0 and 1.
fn random_fraction() -> f64 {
    // Without random numbers, the TLS handshake would already have failed.
    f64::from(getrandom::u32().unwrap_or_default()) / f64::from(u32::MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn delays_grow_to_a_minute_and_reset() {
        let mut delays = RetryDelays::default();
        let mut between = |min: u64, max: u64| {
            let delay = delays.next();
            assert!(delay >= Duration::from_secs(min) && delay <= Duration::from_secs(max));
        };
        for (min, max) in [(0, 5), (5, 10), (10, 20), (20, 40), (30, 60), (30, 60)] {
            between(min, max);
        }
        delays.reset();
        assert!(delays.next() <= FIRST_RETRY_DELAY);
    }

    #[test]
    fn delays_are_spread_out() {
        let mut delays: Vec<Duration> = (0..100).map(|_| up_to(FIRST_RETRY_DELAY)).collect();
        delays.sort();
        delays.dedup();
        assert!(delays.len() > 90);
        assert!(delays[90] - delays[10] > FIRST_RETRY_DELAY / 3);
    }
}
