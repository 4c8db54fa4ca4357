//! Where a node decides to revert to its previous revision. Nothing here does I/O or reads a clock.
//!
//! | decision | carried out by |
//! |---|---|
//! | [`Probation`]: the mail server fails to reload a new revision, or is not healthy in time | `confirm` |
//! | [`RolloutPosition::course`]: the server has withdrawn the revision that the node runs | `heads` |
//! | [`RejectedRelease::blocks`]: a rejected revision is not installed again | `update` |
//!
//! A failed check (`check`) reverts at once. A mail server that was not healthy before the update gets no probation,
//! because its failure would say nothing about the new files.

use std::time::Duration;

use ecconfigd_base::backoff::Backoff;
use ecconfigd_git::protocol::Id;
use ecconfigd_worktree::TreeRejection;
use serde::{Deserialize, Serialize};

/// The time in which the mail server has to become healthy with a new revision.
pub struct Probation {
    time_limit: Duration,
    pauses: Backoff,
    last_failure: Option<String>,
}

/// What the mail server has done since the files changed. A failure has the command and its output.
pub enum MailServerSignal {
    ReloadFailed(String),
    Unhealthy(String),
    Healthy,
}

#[derive(Debug, PartialEq, Eq)]
pub enum ProbationVerdict {
    Keep,
    /// Check its health again after the pause.
    Wait {
        pause: Duration,
        reason: String,
    },
    Revert {
        reason: String,
    },
}

impl Probation {
    pub fn new(time_limit: Duration) -> Self {
        let pauses = Backoff::new(Duration::from_millis(100), Duration::from_secs(2));
        Self { time_limit, pauses, last_failure: None }
    }

    /// `elapsed` counts from the end of the reload.
    pub fn observe(&mut self, signal: MailServerSignal, elapsed: Duration) -> ProbationVerdict {
        let reason = match signal {
            MailServerSignal::Healthy => return ProbationVerdict::Keep,
            MailServerSignal::ReloadFailed(reason) => return ProbationVerdict::Revert { reason },
            MailServerSignal::Unhealthy(reason) => reason,
        };
        let (pause, earlier) =
            (self.pauses.next_delay(), self.last_failure.replace(reason.clone()));
        if elapsed + pause < self.time_limit {
            return ProbationVerdict::Wait { pause, reason };
        }
        // That the last check was cut short says less than the result before it.
        let reason = earlier.filter(|_| elapsed >= self.time_limit).unwrap_or(reason);
        let seconds = self.time_limit.as_secs();
        ProbationVerdict::Revert {
            reason: format!("it was not healthy within {seconds} s: {reason}"),
        }
    }
}

/// How the revision that a node runs relates to the one that the server assigns to it.
pub struct RolloutPosition {
    /// Its rollout has stopped, and the server asks nodes to leave it.
    pub is_withdrawn: bool,
    /// A person has fetched it before the node's turn, perhaps to correct it.
    pub was_fetched_early: bool,
    /// It is newer than the revision of the node's wave, such as one that was committed here.
    pub is_ahead_of_wave: bool,
}

#[derive(Debug, PartialEq, Eq)]
pub enum RolloutCourse {
    /// Install the assigned revision, provided that it is not older.
    Follow,
    Stay,
    /// Install the assigned revision although it is older.
    Revert,
}

impl RolloutPosition {
    pub fn course(&self) -> RolloutCourse {
        match self {
            Self { is_withdrawn: true, was_fetched_early: false, .. } => RolloutCourse::Revert,
            Self { is_ahead_of_wave: true, .. } => RolloutCourse::Stay,
            _ => RolloutCourse::Follow,
        }
    }
}

/// The last revisions that the check or the mail server has rejected.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RejectedRelease {
    /// One for each checkout.
    pub commits: Vec<Id>,
    /// How often the rollout of each had been retried by then.
    pub attempts: Vec<u32>,
    pub why: TreeRejection,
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
    fn a_failed_reload_reverts_at_once() {
        let verdict = Probation::new(LIMIT).observe(ReloadFailed("line 1".into()), Duration::ZERO);
        assert_eq!(verdict, Revert { reason: "line 1".into() });
    }

    #[test]
    fn a_mail_server_that_becomes_healthy_keeps_the_revision() {
        let mut probation = Probation::new(LIMIT);
        assert!(matches!(probation.observe(Unhealthy("down".into()), Duration::ZERO), Wait { .. }));
        assert_eq!(probation.observe(Healthy, LIMIT), Keep);
    }

    #[test]
    fn an_unhealthy_mail_server_is_checked_with_backoff_and_reverted_within_the_limit() {
        let (mut probation, mut pauses) = (Probation::new(LIMIT), Vec::new());
        let reason = loop {
            match probation.observe(Unhealthy("down".into()), pauses.iter().sum()) {
                Wait { pause, .. } => pauses.push(pause),
                Revert { reason } => break reason,
                Keep => panic!("it was never healthy"),
            }
        };
        assert_eq!(pauses, [100, 200, 400, 800, 1600, 2000, 2000, 2000].map(Duration::from_millis));
        assert_eq!(reason, "it was not healthy within 10 s: down");
    }

    #[test]
    fn a_check_that_the_deadline_cuts_short_does_not_hide_the_real_failure() {
        let mut probation = Probation::new(LIMIT);
        probation.observe(Unhealthy("cannot bind".into()), Duration::ZERO);
        let reason = "it was not healthy within 10 s: cannot bind".into();
        assert_eq!(probation.observe(Unhealthy("timeout".into()), LIMIT), Revert { reason });
    }

    #[test]
    fn a_withdrawn_revision_is_left_unless_a_person_has_fetched_it() {
        for (is_withdrawn, was_fetched_early, is_ahead_of_wave, expected) in [
            (true, false, true, RolloutCourse::Revert),
            (true, false, false, RolloutCourse::Revert),
            (true, true, true, RolloutCourse::Stay),
            (true, true, false, RolloutCourse::Follow),
            (false, false, true, RolloutCourse::Stay),
            (false, false, false, RolloutCourse::Follow),
        ] {
            let position = RolloutPosition { is_withdrawn, was_fetched_early, is_ahead_of_wave };
            assert_eq!(position.course(), expected);
        }
    }

    #[test]
    fn a_rejected_release_is_tried_again_only_after_a_new_revision_or_a_retry() {
        let [a, b, c] = [1, 2, 3].map(|byte| Id::from_bytes([byte; 20]));
        let why = TreeRejection { by: RejectedBy::Check, reason: String::new() };
        let rejected = RejectedRelease { commits: vec![a, b], attempts: vec![1, 0], why };
        assert!(rejected.blocks(&[a, b], &[1, 0]) && rejected.blocks(&[a, b], &[0, 0]));
        assert!(rejected.blocks(&[a, b], &[]));
        assert!(!rejected.blocks(&[a, c], &[1, 0]) && !rejected.blocks(&[a, b], &[1, 1]));
    }
}
