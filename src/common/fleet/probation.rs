//! Decides whether a release passes its trial: the mail server must reload it and become healthy in time.

use std::time::Duration;

use ecconfigd_base::backoff::Backoff;

/// The first delay between health checks. It is short, because the update lasts until one passes.
const FIRST_DELAY: Duration = Duration::from_millis(100);
/// The longest delay, and so the longest that a recovery can go unnoticed.
const MAX_DELAY: Duration = Duration::from_secs(2);

/// Tracks the grace period for the mail server to become healthy on a new revision. `F` describes a failure.
pub struct Probation<F> {
    time_limit: Duration,
    backoff: Backoff,
    last_failure: Option<F>,
}

/// The result of a health check.
pub enum MailServerSignal<F> {
    /// A health check failed.
    Unhealthy(F),
    /// A health check passed.
    Healthy,
}

/// What to do after a [`MailServerSignal`].
#[derive(Debug, PartialEq, Eq)]
pub enum ProbationVerdict<F> {
    /// The release has passed.
    Keep,
    /// Repeat the health check after the pause.
    Wait {
        /// The time until the next health check.
        pause: Duration,
    },
    /// The release has failed.
    Revert {
        /// The most informative failure.
        reason: F,
    },
}

impl<F> Probation<F> {
    /// Starts a probation that ends after `time_limit`.
    pub fn new(time_limit: Duration) -> Self {
        let backoff = Backoff::new(FIRST_DELAY, MAX_DELAY);
        Self { time_limit, backoff, last_failure: None }
    }

    /// Keeps the release if the health check has passed. Otherwise waits for another check if that can start within
    /// the time limit, or else reverts. `elapsed` is measured from the end of the reload.
    pub fn observe(
        &mut self,
        signal: MailServerSignal<F>,
        elapsed: Duration,
    ) -> ProbationVerdict<F> {
        let reason = match signal {
            MailServerSignal::Healthy => return ProbationVerdict::Keep,
            MailServerSignal::Unhealthy(reason) => reason,
        };
        let pause = self.backoff.next_delay();
        if elapsed + pause < self.time_limit {
            self.last_failure = Some(reason);
            return ProbationVerdict::Wait { pause };
        }
        // A check that the deadline interrupted is less informative than the one before it.
        let was_interrupted = elapsed >= self.time_limit;
        let reason = match self.last_failure.take() {
            Some(earlier) if was_interrupted => earlier,
            _ => reason,
        };
        ProbationVerdict::Revert { reason }
    }
}

#[cfg(test)]
mod tests {
    use super::MailServerSignal::{Healthy, Unhealthy};
    use super::ProbationVerdict::{Keep, Revert, Wait};
    use super::*;

    const LIMIT: Duration = Duration::from_secs(10);

    #[test]
    fn a_mail_server_that_becomes_healthy_keeps_the_revision() {
        let mut probation = Probation::new(LIMIT);
        assert!(matches!(probation.observe(Unhealthy("down"), Duration::ZERO), Wait { .. }));
        assert_eq!(probation.observe(Healthy, LIMIT), Keep);
    }

    #[test]
    fn an_unhealthy_mail_server_is_checked_with_backoff_and_reverted_within_the_limit() {
        let mut probation = Probation::new(LIMIT);
        let mut pauses = Vec::new();
        let reason = loop {
            match probation.observe(Unhealthy("down"), pauses.iter().sum()) {
                Wait { pause } => pauses.push(pause),
                Revert { reason } => break reason,
                Keep => panic!("the mail server was never healthy"),
            }
        };
        assert_eq!(pauses, [100, 200, 400, 800, 1600, 2000, 2000, 2000].map(Duration::from_millis));
        assert_eq!(reason, "down");
    }

    #[test]
    fn check_interrupted_by_the_deadline_does_not_hide_the_real_failure() {
        let mut probation = Probation::new(LIMIT);
        probation.observe(Unhealthy("cannot bind"), Duration::ZERO);
        assert_eq!(
            probation.observe(Unhealthy("timeout"), LIMIT),
            Revert { reason: "cannot bind" }
        );
    }
}
