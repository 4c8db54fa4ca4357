//! Decides when a node reverts to its previous revision. Nothing here does I/O or reads a clock.
//!
//! | decision | carried out by |
//! |---|---|
//! | [`Probation`]: the mail server fails to reload a new revision, or is not healthy in time | `confirm` |
//! | [`RolloutPosition::decide`]: the server has withdrawn the revision that the node runs | `heads` |
//! | [`RejectedRelease::blocks`]: a rejected revision is not installed again | `update` |
//!
//! A failed check (`check`) reverts immediately. A mail server that was unhealthy before the update gets no probation,
//! because its failure would prove nothing about the new files.

use std::time::Duration;

use ecconfigd_base::backoff::Backoff;
use ecconfigd_git::protocol::Id;
use ecconfigd_worktree::TreeRejection;
use serde::{Deserialize, Serialize};

/// Tracks the grace period for the mail server to become healthy on a new revision. `F` describes a failure.
pub struct Probation<F> {
    time_limit: Duration,
    backoff: Backoff,
    last_failure: Option<F>,
}

/// The result of the reload or of a health check.
pub enum MailServerSignal<F> {
    ReloadFailed(F),
    Unhealthy(F),
    Healthy,
}

#[derive(Debug, PartialEq, Eq)]
pub enum ProbationVerdict<F> {
    Keep,
    /// Repeat the health check after the pause.
    Wait {
        pause: Duration,
    },
    Revert {
        reason: F,
    },
}

impl<F> Probation<F> {
    pub fn new(time_limit: Duration) -> Self {
        let backoff = Backoff::new(Duration::from_millis(100), Duration::from_secs(2));
        Self { time_limit, backoff, last_failure: None }
    }

    /// `elapsed` is measured from the end of the reload.
    pub fn observe(
        &mut self,
        signal: MailServerSignal<F>,
        elapsed: Duration,
    ) -> ProbationVerdict<F> {
        let reason = match signal {
            MailServerSignal::Healthy => return ProbationVerdict::Keep,
            MailServerSignal::ReloadFailed(reason) => return ProbationVerdict::Revert { reason },
            MailServerSignal::Unhealthy(reason) => reason,
        };
        let pause = self.backoff.next_delay();
        if elapsed + pause < self.time_limit {
            self.last_failure = Some(reason);
            return ProbationVerdict::Wait { pause };
        }
        // A check that the deadline interrupted is less informative than the one before it.
        let earlier = self.last_failure.take().filter(|_| elapsed >= self.time_limit);
        ProbationVerdict::Revert { reason: earlier.unwrap_or(reason) }
    }
}

/// How a node's current revision relates to its assigned revision.
pub struct RolloutPosition {
    /// The current revision's rollout has stopped, and nodes must revert it.
    pub is_withdrawn: bool,
    /// A user pulled the current revision ahead of the node's wave, perhaps to fix it.
    pub was_fetched_early: bool,
    /// The current revision is newer than the one assigned to the node's wave, for example after a local commit.
    pub is_ahead_of_wave: bool,
}

#[derive(Debug, PartialEq, Eq)]
pub enum RolloutDecision {
    /// Install the assigned revision, provided that it is not older.
    Follow,
    Stay,
    /// Install the assigned revision even though it is older.
    Revert,
}

impl RolloutPosition {
    pub fn decide(&self) -> RolloutDecision {
        match self {
            Self { is_withdrawn: true, was_fetched_early: false, .. } => RolloutDecision::Revert,
            Self { is_ahead_of_wave: true, .. } => RolloutDecision::Stay,
            _ => RolloutDecision::Follow,
        }
    }
}

/// The last release that failed on this node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RejectedRelease {
    /// One commit per checkout.
    pub commits: Vec<Id>,
    /// The retry count of each commit's rollout at the time of the rejection.
    pub attempts: Vec<u32>,
    #[serde(rename = "why")]
    pub cause: TreeRejection,
}

impl RejectedRelease {
    /// Whether these commits are the rejected ones, and no administrator has retried their rollout since.
    pub fn blocks(&self, commits: &[Id], attempts: &[u32]) -> bool {
        self.commits == commits && attempts.iter().zip(&self.attempts).all(|(new, old)| new <= old)
    }
}

#[cfg(test)]
mod tests {
    use ecconfigd_worktree::RejectedBy;

    use super::MailServerSignal::{Healthy, ReloadFailed, Unhealthy};
    use super::ProbationVerdict::{Keep, Revert, Wait};
    use super::*;

    const LIMIT: Duration = Duration::from_secs(10);

    #[test]
    fn failed_reload_reverts_immediately() {
        let verdict = Probation::new(LIMIT).observe(ReloadFailed("line 1"), Duration::ZERO);
        assert_eq!(verdict, Revert { reason: "line 1" });
    }

    #[test]
    fn a_mail_server_that_becomes_healthy_keeps_the_revision() {
        let mut probation = Probation::new(LIMIT);
        assert!(matches!(probation.observe(Unhealthy("down"), Duration::ZERO), Wait { .. }));
        assert_eq!(probation.observe(Healthy, LIMIT), Keep);
    }

    #[test]
    fn an_unhealthy_mail_server_is_checked_with_backoff_and_reverted_within_the_limit() {
        let (mut probation, mut pauses) = (Probation::new(LIMIT), Vec::new());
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

    #[test]
    fn withdrawn_revision_is_reverted_unless_it_was_pulled_early() {
        for (is_withdrawn, was_fetched_early, is_ahead_of_wave, expected) in [
            (true, false, true, RolloutDecision::Revert),
            (true, false, false, RolloutDecision::Revert),
            (true, true, true, RolloutDecision::Stay),
            (true, true, false, RolloutDecision::Follow),
            (false, false, true, RolloutDecision::Stay),
            (false, false, false, RolloutDecision::Follow),
        ] {
            let position = RolloutPosition { is_withdrawn, was_fetched_early, is_ahead_of_wave };
            assert_eq!(position.decide(), expected);
        }
    }

    #[test]
    fn rejected_release_is_blocked_until_a_new_revision_or_a_retry() {
        let [a, b, c] = [1, 2, 3].map(|byte| Id::from_bytes([byte; 20]));
        let cause = TreeRejection { by: RejectedBy::Check, reason: String::new(), failure: None };
        let rejected = RejectedRelease { commits: vec![a, b], attempts: vec![1, 0], cause };
        assert!(rejected.blocks(&[a, b], &[1, 0]) && rejected.blocks(&[a, b], &[0, 0]));
        assert!(rejected.blocks(&[a, b], &[]));
        assert!(!rejected.blocks(&[a, c], &[1, 0]) && !rejected.blocks(&[a, b], &[1, 1]));
    }
}
