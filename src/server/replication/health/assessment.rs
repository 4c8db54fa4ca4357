//! Decides whether a member is healthy. No I/O.

use std::time::Duration;

use ecconfigd_api::Impairment;

/// A leader counts for this long after it has last shown that it works. An ordinary election takes less, so it does not
/// send clients to other members.
const LEADER_TIMEOUT: Duration = Duration::from_secs(3);
/// How long a healthy member may lack a change that another one serves.
const MAX_LAG: Duration = Duration::from_secs(5);
/// A write that takes longer means that the disk has failed or hangs.
const MAX_WRITE_TIME: Duration = Duration::from_secs(5);

/// What a member knows about the leader, which may be the member itself.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct LeaderContact {
    /// The time since a leader's last request, or since a quorum last responded to this member as the leader.
    pub(super) silence: Option<Duration>,
    /// Whether requests to the leader fail, even if its own requests arrive.
    pub(super) is_unreachable: bool,
    /// Whether the leader reports that it has no quorum.
    pub(super) has_lost_quorum: bool,
}

impl LeaderContact {
    /// Whether a change can be committed through this leader.
    pub(super) fn is_working(self) -> bool {
        let is_recent = self.silence.is_some_and(|silence| silence < LEADER_TIMEOUT);
        is_recent && !self.is_unreachable && !self.has_lost_quorum
    }
}

/// Everything on which a member's health depends.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Symptoms {
    pub(super) has_unknown_key: bool,
    pub(super) is_removed: bool,
    pub(super) is_joining: bool,
    /// Whether other members have another history, and no majority has this member's.
    pub(super) has_diverged: bool,
    pub(super) is_disk_full: bool,
    pub(super) cannot_apply: bool,
    /// Whether the disk rejects writes although it has space.
    pub(super) has_disk_error: bool,
    /// How long the oldest pending write, to the log or by the disk check, has taken so far.
    pub(super) write_time: Duration,
    /// Whether `global` is offline, or all other subclusters are, so that no node can get its files.
    pub(super) has_no_release: bool,
    pub(super) leader: LeaderContact,
    /// Whether another member reports a working leader.
    pub(super) peer_has_leader: bool,
    /// Whether requests to half of the voters or more fail. A large push must reach a majority directly.
    pub(super) lacks_majority: bool,
    /// For how long this member has known that it lacks a change that another has applied.
    pub(super) lag: Option<Duration>,
    /// Whether a crash may have left only one half of a joint commit.
    pub(super) may_have_half_a_commit: bool,
}

/// A server's health. Every view shows it, and it decides whether the server leads and responds to polls.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct MemberHealth {
    /// The most serious problem; `None` if the server is healthy.
    pub impairment: Option<Impairment>,
    /// Whether the server has a leader through which it can commit. A standalone server is its own leader.
    pub has_leader: bool,
    /// Whether the server knows that it lacks changes. If so, it always has an impairment.
    pub is_behind: bool,
}

impl MemberHealth {
    pub(super) const STARTING: Self =
        Self { impairment: Some(Impairment::NoLeader), has_leader: false, is_behind: false };

    /// Assesses the symptoms. `self` is the previous assessment, which decides how much lag is tolerated.
    pub(super) fn next(self, symptoms: &Symptoms) -> Self {
        // Only a healthy member can expect the missing changes in a moment.
        let allowed_lag = if self.impairment.is_none() { MAX_LAG } else { Duration::ZERO };
        let is_behind = symptoms.may_have_half_a_commit
            || symptoms.has_diverged
            || symptoms.lag.is_some_and(|lag| lag >= allowed_lag);
        let has_leader = symptoms.leader.is_working();
        // The first condition that holds is reported, so a cause is listed before its consequences.
        let conditions = [
            (symptoms.has_unknown_key, Impairment::UnknownKey),
            (symptoms.is_removed, Impairment::Removed),
            (symptoms.is_joining, Impairment::Joining),
            (symptoms.has_diverged, Impairment::Diverged),
            (symptoms.is_disk_full, Impairment::DiskFull),
            (symptoms.cannot_apply, Impairment::Stuck),
            (symptoms.has_disk_error, Impairment::Stuck),
            (symptoms.write_time > MAX_WRITE_TIME, Impairment::Stuck),
            (symptoms.has_no_release, Impairment::Unreadable),
            (!has_leader && symptoms.peer_has_leader, Impairment::CutOff),
            (!has_leader, Impairment::NoLeader),
            (symptoms.lacks_majority, Impairment::CutOff),
            (is_behind, Impairment::Behind),
        ];
        let impairment =
            conditions.into_iter().find_map(|(holds, impairment)| holds.then_some(impairment));
        Self { impairment, has_leader, is_behind }
    }

    /// Whether nothing is wrong, except perhaps that there is no leader.
    pub(crate) fn is_intact(self) -> bool {
        !self.is_behind
            && matches!(self.impairment, None | Some(Impairment::NoLeader | Impairment::CutOff))
    }

    /// Why the server rejects a poll. With `can_fail_over`, the client would rather use a healthy server.
    pub(super) fn poll_rejection(self, can_fail_over: bool) -> Option<Impairment> {
        if can_fail_over { self.impairment } else { self.is_behind.then_some(Impairment::Behind) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const HEALTHY: MemberHealth =
        MemberHealth { impairment: None, has_leader: true, is_behind: false };

    fn with(change: impl FnOnce(&mut Symptoms)) -> Symptoms {
        let mut symptoms = Symptoms::default();
        symptoms.leader.silence = Some(Duration::ZERO);
        change(&mut symptoms);
        symptoms
    }

    #[test]
    fn election_and_brief_lag_are_not_impairments() {
        let symptoms = with(|symptoms| {
            symptoms.leader.silence = Some(Duration::from_secs(2));
            symptoms.lag = Some(Duration::from_secs(2));
        });
        assert_eq!(HEALTHY.next(&symptoms), HEALTHY);
    }

    #[test]
    fn leader_must_be_recent_and_reachable_and_have_a_quorum() {
        for mut symptoms in [
            with(|symptoms| symptoms.leader.silence = None),
            with(|symptoms| symptoms.leader.silence = Some(LEADER_TIMEOUT)),
            with(|symptoms| symptoms.leader.is_unreachable = true),
            with(|symptoms| symptoms.leader.has_lost_quorum = true),
        ] {
            let health = HEALTHY.next(&symptoms);
            assert_eq!(health.poll_rejection(true), Some(Impairment::NoLeader));
            assert_eq!(health.poll_rejection(false), None);
            symptoms.peer_has_leader = true;
            assert_eq!(health.next(&symptoms).impairment, Some(Impairment::CutOff));
        }
    }

    #[test]
    fn impaired_member_rejects_all_polls_from_its_first_missing_change_until_it_catches_up() {
        let mut symptoms = with(|symptoms| symptoms.is_disk_full = true);
        let health = HEALTHY.next(&symptoms);
        assert_eq!(health.poll_rejection(false), None);
        symptoms.lag = Some(Duration::ZERO);
        symptoms.cannot_apply = true;
        let health = health.next(&symptoms);
        assert_eq!(health.impairment, Some(Impairment::DiskFull));
        assert_eq!(health.poll_rejection(false), Some(Impairment::Behind));
        let health = health.next(&with(|symptoms| symptoms.lag = Some(Duration::ZERO)));
        assert_eq!(health.poll_rejection(false), Some(Impairment::Behind));
        assert_eq!(health.next(&with(|_| ())), HEALTHY);
    }

    #[test]
    fn member_that_reaches_only_the_leader_sends_clients_elsewhere() {
        let health = HEALTHY.next(&with(|symptoms| symptoms.lacks_majority = true));
        assert_eq!(health.poll_rejection(true), Some(Impairment::CutOff));
        assert!(health.has_leader);
    }

    #[test]
    fn hanging_write_or_long_lag_is_an_impairment() {
        let hanging = with(|symptoms| symptoms.write_time = 2 * MAX_WRITE_TIME);
        assert_eq!(HEALTHY.next(&hanging).impairment, Some(Impairment::Stuck));
        let lagging = with(|symptoms| symptoms.lag = Some(MAX_LAG));
        assert_eq!(HEALTHY.next(&lagging).impairment, Some(Impairment::Behind));
    }
}
