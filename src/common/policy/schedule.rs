//! Decides when a scheduled change is deployed, and when it is cancelled instead.
//!
//! A scheduled change is a proposal with a time. It needs only the approvals that the rules require, and no
//! approval deploys it. Times are in Unix seconds.

use std::collections::BTreeMap;

/// How late a change may still be deployed, in seconds. Covers a restart or an election, but not an outage after which
/// nobody expects the change any more.
pub const GRACE_PERIOD: i64 = 15 * 60;
/// How far ahead a change can be scheduled, in days.
const MAX_DAYS: i64 = 90;
const DAY: i64 = 24 * 60 * 60;
/// How long a cancelled change is kept, in seconds.
const CANCELLED_RETENTION: i64 = 30 * DAY;
/// Maximum number of cancelled changes that are kept for each account in a subcluster.
pub const MAX_CANCELLED: usize = 100;

/// Why a change cannot be scheduled for a time.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[expect(missing_docs, reason = "the message of each variant documents it")]
pub enum ScheduleTimeError {
    #[error("that time is in the past")]
    Past,
    #[error("that time is more than {MAX_DAYS} days away")]
    TooFar,
}

/// Checks the time of a new schedule.
///
/// # Errors
/// If the time has passed, or is so far away that it is probably a typing error.
pub fn check_time(at: i64, now: i64) -> Result<(), ScheduleTimeError> {
    match at.saturating_sub(now) {
        ..=0 => Err(ScheduleTimeError::Past),
        ahead if ahead > MAX_DAYS * DAY => Err(ScheduleTimeError::TooFar),
        _ => Ok(()),
    }
}

/// The current state of a scheduled change.
#[derive(Clone, Debug)]
pub struct ScheduleFacts {
    /// When the change is due.
    pub at: i64,
    /// Whether the servers have lost part of their history since it was scheduled.
    pub is_from_before_loss: bool,
    /// Whether the author's credential is still valid, and may still commit to the subclusters.
    pub is_authorized: bool,
    /// Whether a change that it builds on is still pending.
    pub has_pending_predecessor: bool,
    /// Why the change cannot be merged, on one line.
    pub conflict: Option<String>,
    /// Whether the live files have all of its changes.
    pub is_deployed: bool,
    /// The number of approvals that count.
    pub approvals: usize,
    /// The number of approvals that the rules require now.
    pub required: usize,
}

/// What to do with a scheduled change.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ScheduleDecision {
    /// It is not due yet, or must follow another change.
    Wait,
    /// Push it as its author. That can still be rejected, like any push.
    Deploy,
    /// It must never be deployed.
    Cancel(CancelReason),
}

/// Why a scheduled change is cancelled.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[expect(missing_docs, reason = "the message of each variant documents it")]
pub enum CancelReason {
    #[error("the servers could not deploy it within {} minutes of its time", GRACE_PERIOD / 60)]
    Missed,
    #[error("the servers were restored or reverted, and may have lost its cancellation")]
    HistoryLost,
    #[error("the password or token that scheduled it is no longer valid for this change")]
    Unauthorized,
    #[error("{0}")]
    Conflict(String),
    #[error("its changes are already deployed")]
    Empty,
    #[error("it has {given} of {required} required approvals")]
    Unapproved { given: usize, required: usize },
    #[error("it was rejected: {0}")]
    Rejected(String),
}

impl ScheduleFacts {
    /// Only a loss cancels a change early, because a conflict can be reverted and an approval can still arrive.
    pub fn decide(&self, now: i64) -> ScheduleDecision {
        use ScheduleDecision::{Cancel, Deploy, Wait};

        if self.is_from_before_loss {
            return Cancel(CancelReason::HistoryLost);
        }
        if now < self.at {
            return Wait;
        }
        if now.saturating_sub(self.at) > GRACE_PERIOD {
            return Cancel(CancelReason::Missed);
        }
        if !self.is_authorized {
            return Cancel(CancelReason::Unauthorized);
        }
        // This precedes the conflict, which may disappear once the predecessor is deployed.
        if self.has_pending_predecessor {
            return Wait;
        }
        if let Some(conflict) = &self.conflict {
            return Cancel(CancelReason::Conflict(conflict.clone()));
        }
        if self.is_deployed {
            return Cancel(CancelReason::Empty);
        }
        if self.approvals < self.required {
            return Cancel(CancelReason::Unapproved {
                given: self.approvals,
                required: self.required,
            });
        }
        Deploy
    }
}

/// A change that is kept only to show why it was cancelled.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct CancelledChange<'a> {
    /// When it was cancelled.
    pub time: i64,
    /// Its name.
    pub name: &'a str,
    /// The account that scheduled it.
    pub account: &'a str,
}

/// When each of a subcluster's cancelled changes is removed, by name. An account's excess goes at once, oldest first.
pub fn expiry_times(mut cancelled: Vec<CancelledChange<'_>>) -> BTreeMap<&str, i64> {
    let mut counts = BTreeMap::new();
    let mut times = BTreeMap::new();
    cancelled.sort_unstable();
    for change in cancelled.into_iter().rev() {
        let newer = counts.entry(change.account).or_insert(0);
        let retention = if *newer < MAX_CANCELLED { CANCELLED_RETENTION } else { 0 };
        times.insert(change.name, change.time.saturating_add(retention));
        *newer += 1;
    }
    times
}

/// The time until `at`, such as `in 5 h 12 min`.
pub fn countdown(at: i64, now: i64) -> String {
    let seconds = at.saturating_sub(now);
    if seconds <= 0 {
        return "due now".to_owned();
    }
    if seconds < 60 {
        return format!("in {seconds} s");
    }

    let rounded_minutes = seconds.saturating_add(30) / 60;
    let days = rounded_minutes / (24 * 60);
    let hours = rounded_minutes / 60 % 24;
    let minutes = rounded_minutes % 60;
    if days > 0 {
        format!("in {days} d {hours} h")
    } else if hours > 0 {
        format!("in {hours} h {minutes} min")
    } else {
        format!("in {minutes} min")
    }
}

#[cfg(test)]
mod tests {
    use super::ScheduleDecision::{Cancel, Deploy, Wait};
    use super::*;

    const AT: i64 = 1_000_000;

    fn ready() -> ScheduleFacts {
        ScheduleFacts {
            at: AT,
            is_from_before_loss: false,
            is_authorized: true,
            has_pending_predecessor: false,
            conflict: None,
            is_deployed: false,
            approvals: 1,
            required: 1,
        }
    }

    #[test]
    fn change_is_deployed_only_within_its_grace_period() {
        assert_eq!(ready().decide(AT - 1), Wait);
        assert_eq!(ready().decide(AT), Deploy);
        assert_eq!(ready().decide(AT + GRACE_PERIOD), Deploy);
        assert_eq!(ready().decide(AT + GRACE_PERIOD + 1), Cancel(CancelReason::Missed));
    }

    #[test]
    fn obstacles_cancel_a_change_only_when_it_is_due() {
        for (facts, reason) in [
            (ScheduleFacts { is_authorized: false, ..ready() }, CancelReason::Unauthorized),
            (
                ScheduleFacts { conflict: Some("a".into()), ..ready() },
                CancelReason::Conflict("a".into()),
            ),
            (ScheduleFacts { is_deployed: true, ..ready() }, CancelReason::Empty),
            (
                ScheduleFacts { required: 2, ..ready() },
                CancelReason::Unapproved { given: 1, required: 2 },
            ),
        ] {
            assert_eq!((facts.decide(AT - 1), facts.decide(AT)), (Wait, Cancel(reason)));
        }
    }

    #[test]
    fn change_waits_for_the_one_that_it_builds_on() {
        let facts =
            ScheduleFacts { has_pending_predecessor: true, conflict: Some("a".into()), ..ready() };
        assert_eq!(facts.decide(AT), Wait);
        assert_eq!(facts.decide(AT + GRACE_PERIOD + 1), Cancel(CancelReason::Missed));
    }

    #[test]
    fn time_must_be_in_the_near_future() {
        assert_eq!(check_time(AT, AT), Err(ScheduleTimeError::Past));
        assert_eq!(check_time(i64::MIN, AT), Err(ScheduleTimeError::Past));
        assert_eq!(check_time(AT + 90 * DAY, AT), Ok(()));
        assert_eq!(check_time(AT + 90 * DAY + 1, AT), Err(ScheduleTimeError::TooFar));
    }

    #[test]
    fn cancelled_changes_displace_only_older_ones_of_their_account() {
        let names = Vec::from_iter((0..=MAX_CANCELLED).map(|number| number.to_string()));
        let flood =
            (1..).zip(&names).map(|(time, name)| CancelledChange { time, name, account: "ci" });
        let other = CancelledChange { time: 0, name: "relay", account: "postmaster" };
        let times = expiry_times(flood.chain([other]).collect());
        assert_eq!(
            [times["0"], times["1"], times["relay"]],
            [1, 2 + CANCELLED_RETENTION, CANCELLED_RETENTION]
        );
    }

    #[test]
    fn countdown_has_at_most_two_units() {
        let all = [0, 59, 60, 3599, 18_720, 2 * DAY + 7200].map(|ahead| countdown(AT + ahead, AT));
        assert_eq!(
            all,
            ["due now", "in 59 s", "in 1 min", "in 1 h 0 min", "in 5 h 12 min", "in 2 d 2 h"]
        );
    }
}
