//! Which clock a cluster believes. Expiry and schedules depend on it.

use ecconfigd_api::MAX_CLOCK_SKEW;
use serde::{Deserialize, Serialize};

/// A reading of another member's clock is only accurate to this many seconds.
const PRECISION: u64 = 2;

/// The clocks that one member knows, in Unix seconds, all at the same moment.
#[derive(Clone, Debug, Default)]
pub struct ClockReadings {
    /// This member's clock.
    pub own: i64,
    /// The leader's clock, if it is known.
    pub leader: Option<i64>,
    /// One element for each voter, including the leader and this member; `None` if its clock is unknown.
    pub voters: Vec<Option<i64>>,
    /// The last confirmed time, advanced with the monotonic clock; `None` if there has been none since the start.
    pub remembered: Option<i64>,
    /// The time of the newest audit record. A clock that is behind it is wrong.
    pub recorded: i64,
}

/// The time on which the members agree.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ClusterTime {
    /// Unix seconds.
    pub now: i64,
    /// The time by which credentials expire. It is later than `now` only while nothing shows which clock is right.
    pub latest: i64,
    /// Whether a majority of the voters has this time. Otherwise nothing may be deleted or deployed because of it.
    pub is_confirmed: bool,
}

impl ClusterTime {
    /// Whether a clock that shows this Unix time is known to be right.
    pub fn confirms(self, time: i64) -> bool {
        self.is_confirmed && self.now.abs_diff(time) <= MAX_CLOCK_SKEW
    }
}

/// The time by which data expires. It follows the cluster's time at no more than twice the speed of the monotonic clock,
/// so a clock that is years ahead for a minute deletes nothing more than a minute early.
#[derive(Clone, Copy, Debug, Default)]
pub struct ExpiryClock(i64);

impl ExpiryClock {
    /// The time for [`crate::Command::Expire`], `elapsed` monotonic seconds after the last call. `stored` is
    /// [`crate::State::expired_until`], and `now` a confirmed time.
    pub fn advance(&mut self, stored: i64, elapsed: i64, now: i64) -> i64 {
        let reached = self.0.max(stored);
        self.0 = now.clamp(reached, reached + 2 * elapsed);
        self.0.min(now)
    }
}

impl ClockReadings {
    /// Whether a wrong clock on this member would show. Until then, it must not date a log entry.
    pub fn are_sufficient(&self) -> bool {
        self.remembered.is_some() || 2 * self.voters.iter().flatten().count() > self.voters.len()
    }

    /// The leader's time, unless a majority agrees on another. Without a majority, no clock may move the time
    /// backward, or further ahead than another one.
    pub fn decide(&self) -> ClusterTime {
        let known = || self.voters.iter().flatten().copied();
        let has_majority = |time: &i64| {
            2 * known().filter(|other| other.abs_diff(*time) <= MAX_CLOCK_SKEW).count()
                > self.voters.len()
        };
        let confirmed = self.leader.filter(has_majority).or_else(|| known().find(has_majority));
        let trusted = confirmed.or(self.remembered);
        let earliest_plausible = known().filter(|time| *time >= self.recorded).min();
        let chosen = trusted.or(earliest_plausible).or(self.leader).unwrap_or(self.own);
        // If the two agree, this member's clock is more exact than a reading of another.
        let now = if chosen.abs_diff(self.own) <= PRECISION { self.own } else { chosen };

        // While any clock could be the right one, a slow one must not revive expired credentials.
        let mut latest = now;
        if trusted.is_none() {
            for time in known().filter(|time| time.abs_diff(now) > MAX_CLOCK_SKEW) {
                latest = latest.max(time);
            }
        }
        ClusterTime { now, latest, is_confirmed: confirmed.is_some() }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The first voter leads.
    fn decide(own: i64, voters: &[Option<i64>]) -> (i64, bool) {
        let time = ClockReadings {
            own,
            leader: voters[0],
            voters: voters.to_vec(),
            ..ClockReadings::default()
        }
        .decide();
        (time.now, time.is_confirmed)
    }

    #[test]
    fn follower_uses_the_time_of_the_leader() {
        assert_eq!(decide(9_000, &[Some(100), Some(130), Some(9_000)]), (100, true));
        assert_eq!(decide(101, &[Some(100), Some(101), None]), (101, true));
    }

    #[test]
    fn majority_overrules_the_leader() {
        assert_eq!(decide(9_000, &[Some(9_000), Some(100), Some(110)]), (100, true));
    }

    #[test]
    fn wrong_leader_does_not_prevail_when_a_follower_is_down() {
        for wrong in [1_000, 9_000] {
            let voters = vec![Some(wrong), Some(5_000), None];
            let readings = ClockReadings {
                own: wrong,
                leader: Some(wrong),
                voters,
                ..ClockReadings::default()
            };
            assert_eq!(
                ClockReadings { remembered: Some(5_000), ..readings.clone() }.decide().now,
                5_000
            );
            assert_eq!(ClockReadings { recorded: 4_000, ..readings }.decide().now, 5_000);
        }
    }

    #[test]
    fn expiry_catches_up_gradually_and_does_not_follow_a_jump() {
        let mut clock = ExpiryClock::default();
        let times =
            [1_000, 1_060, 9_000_000, 1_180, 5, 1_300].map(|now| clock.advance(820, 60, now));
        assert_eq!(times, [940, 1_060, 1_180, 1_180, 5, 1_300]);
    }

    #[test]
    fn credentials_expire_by_the_latest_clock_only_while_it_may_be_right() {
        let readings = ClockReadings {
            own: 100,
            voters: vec![Some(9_000), Some(100), None],
            ..ClockReadings::default()
        };
        assert_eq!(readings.decide().latest, 9_000);
        assert_eq!(ClockReadings { remembered: Some(100), ..readings }.decide().latest, 100);
    }

    #[test]
    fn own_clock_is_sufficient_only_for_the_only_voter() {
        let readings = |voters| ClockReadings { voters, ..ClockReadings::default() };
        assert!(readings(vec![Some(100)]).are_sufficient());
        assert!(!readings(vec![Some(100), None]).are_sufficient());
        assert!(readings(vec![Some(100), Some(9_000), None]).are_sufficient());
    }

    #[test]
    fn time_is_unconfirmed_without_a_majority() {
        assert_eq!(decide(100, &[Some(131), Some(100)]), (100, false));
        assert_eq!(decide(100, &[Some(100), None, None]), (100, false));
        assert_eq!(decide(100, &[Some(100)]), (100, true));
    }
}
