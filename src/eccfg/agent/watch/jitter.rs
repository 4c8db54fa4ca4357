//! Random delays, so that a thousand nodes do not ask the server at the same moment: after an error, when a server
//! stops, and between requests to one that does not keep them open. An update begins without delay.

use std::time::Duration;

use ecconfigd_base::backoff::Backoff;

/// The delay after the first failure is at most this long. It doubles with each further failure.
const FIRST_RETRY_DELAY: Duration = Duration::from_secs(5);
/// The delay between attempts does not grow beyond this.
const MAX_RETRY_DELAY: Duration = Duration::from_secs(60);

/// The growing delays between attempts that fail.
#[derive(Default)]
pub struct RetryDelays {
    failures: u32,
}

impl RetryDelays {
    /// The delay after another failure.
    pub fn next(&mut self) -> Duration {
        let limit = Backoff::new(FIRST_RETRY_DELAY, MAX_RETRY_DELAY).delay(self.failures);
        self.failures += 1;
        match self.failures {
            1 => up_to(limit),
            _ => at_least_half(limit),
        }
    }

    /// Starts again with the shortest delay, because an attempt has succeeded.
    pub fn reset(&mut self) {
        self.failures = 0;
    }
}

/// A random time between zero and `limit`.
pub fn up_to(limit: Duration) -> Duration {
    limit.mul_f64(random_fraction())
}

/// A random time between half of `limit` and all of it.
pub fn at_least_half(limit: Duration) -> Duration {
    limit.mul_f64(0.5 + random_fraction() / 2.0)
}

/// A random number between 0 and 1.
fn random_fraction() -> f64 {
    // If the system had no random numbers, the connection over TLS would have failed before.
    f64::from(getrandom::u32().unwrap_or_default()) / f64::from(u32::MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pauses_grow_to_a_minute_and_begin_anew() {
        let mut delays = RetryDelays::default();
        let mut between = |least: u64, most: u64| {
            let delay = delays.next();
            assert!(delay >= Duration::from_secs(least) && delay <= Duration::from_secs(most));
        };
        for (least, most) in [(0, 5), (5, 10), (10, 20), (20, 40), (30, 60), (30, 60)] {
            between(least, most);
        }
        delays.reset();
        assert!(delays.next() <= FIRST_RETRY_DELAY);
    }

    #[test]
    fn no_two_nodes_come_back_together() {
        let mut delays: Vec<Duration> = (0..100).map(|_| up_to(FIRST_RETRY_DELAY)).collect();
        delays.sort();
        delays.dedup();
        assert!(delays.len() > 90);
        assert!(delays[90] - delays[10] > FIRST_RETRY_DELAY / 3);
    }
}
