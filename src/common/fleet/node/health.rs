//! The health of a mail server over time. One failed check proves little, because every restart causes some.

use ecconfigd_api::NodeHealth;
use serde::{Deserialize, Serialize};

/// What the health checks have shown since the last load.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum HealthRecord {
    /// There has been no check since the last load or boot.
    Unknown,
    /// Every check has passed for `seconds`. That stops at the bake time, so that a node at rest writes nothing.
    Passing {
        since: u64,
        seconds: u32,
    },
    /// Every check has failed, but for less than the `confirm` time.
    Failing {
        since: u64,
    },
    Unhealthy,
}

impl HealthRecord {
    pub fn after_passed_check(self, now: u64, bake: u32) -> Self {
        match self {
            Self::Passing { since, seconds } => {
                Self::Passing { since, seconds: seconds.max(seconds_between(since, now).min(bake)) }
            }
            _ => Self::Passing { since: now, seconds: 0 },
        }
    }

    pub fn after_failed_check(self, now: u64, confirm: u32) -> Self {
        let since = match self {
            Self::Unhealthy => return self,
            Self::Failing { since } => since,
            Self::Unknown | Self::Passing { .. } => now,
        };
        if seconds_between(since, now) >= confirm {
            Self::Unhealthy
        } else {
            Self::Failing { since }
        }
    }

    /// For how many seconds the checks have passed. `None` if the last one has not.
    pub fn passing_for(self) -> Option<u32> {
        match self {
            Self::Passing { seconds, .. } => Some(seconds),
            _ => None,
        }
    }

    pub fn is_passing(self) -> bool {
        self.passing_for().is_some()
    }

    pub fn reported(self) -> NodeHealth {
        match self {
            Self::Passing { .. } => NodeHealth::Healthy,
            Self::Unhealthy => NodeHealth::Unhealthy,
            Self::Unknown | Self::Failing { .. } => NodeHealth::Unknown,
        }
    }
}

fn seconds_between(earlier: u64, later: u64) -> u32 {
    u32::try_from(later.saturating_sub(earlier) / 1000).unwrap_or(u32::MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The health after a check every ten seconds, with a `confirm` time of 20 seconds and a bake time of 30.
    fn after(checks: &str) -> HealthRecord {
        let times = (0..).step_by(10_000);
        checks.chars().zip(times).fold(HealthRecord::Unknown, |health, (check, now)| match check {
            '+' => health.after_passed_check(now, 30),
            _ => health.after_failed_check(now, 20),
        })
    }

    #[test]
    fn only_failures_that_last_for_the_confirm_time_are_unhealthy() {
        for (checks, expected) in [
            ("", NodeHealth::Unknown),
            ("+--", NodeHealth::Unknown),
            ("+--+--", NodeHealth::Unknown),
            ("+---", NodeHealth::Unhealthy),
            ("+---+", NodeHealth::Healthy),
        ] {
            assert_eq!(after(checks).reported(), expected, "{checks}");
        }
    }

    #[test]
    fn healthy_time_restarts_after_a_failure_and_stops_at_the_bake_time() {
        for (checks, seconds) in [("+", 0), ("+++", 20), ("+++-++", 10), ("++++++", 30)] {
            assert_eq!(after(checks).passing_for(), Some(seconds), "{checks}");
        }
    }
}
