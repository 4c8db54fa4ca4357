//! Read replicas (`--read-replica`) serve a remote site and never vote. The leader polls each member for this setting,
//! so it is not in the log.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use ecconfigd_api::SelfReportedStatus;
use ecconfigd_base::tunable::Tunable;
use tokio::task::JoinSet;

use super::plan::MembershipView;
use crate::health::voters::request_status;
use crate::member::Member;

/// Polling is repeated because a member may have been restarted with different options.
static POLL_INTERVAL: Tunable = Tunable::new("READ_REPLICA_POLL_INTERVAL", Duration::from_secs(10));

/// The leader's cache of which members must not vote.
#[derive(Default)]
pub(super) struct ReadReplicaTracker {
    is_non_voting: BTreeMap<u64, bool>,
    silent: BTreeSet<u64>,
    last_polled: Option<Instant>,
}

impl ReadReplicaTracker {
    /// Fills in the view's `non_voting` and `silent` members, polling them first if that is due. A member that has
    /// never responded neither gains nor loses its vote.
    pub(super) async fn add_to(&mut self, view: &mut MembershipView, leader: &Member) {
        self.is_non_voting.retain(|id, _| view.members.contains_key(id));
        // A learner that has caught up is polled at once, because it cannot become a voter until it has responded.
        let is_new = |id: &u64| !view.voters.contains(id) && !self.is_non_voting.contains_key(id);
        if view.caught_up.iter().any(is_new)
            || self.last_polled.is_none_or(|at| at.elapsed() > POLL_INTERVAL.get())
        {
            self.poll(view, leader).await;
        }

        let has_no_vote = |id: &u64| match self.is_non_voting.get(id) {
            Some(is_non_voting) => *is_non_voting,
            None => !view.voters.contains(id),
        };
        view.non_voting =
            view.members.keys().copied().filter(|id| *id != leader.id && has_no_vote(id)).collect();
        view.silent = self.silent.clone();
    }

    /// Requests the status of all other members, and records which must not vote and which do not respond.
    async fn poll(&mut self, view: &MembershipView, leader: &Member) {
        let mut requests = JoinSet::new();
        for (&id, member) in view.members.iter().filter(|(id, _)| **id != leader.id) {
            let request = request_status(leader, member);
            requests.spawn(async move { (id, request.await) });
        }
        let format = leader.machine.state.current().format();
        self.silent.clear();
        for (id, response) in requests.join_all().await {
            if let Some(status) = response {
                self.is_non_voting.insert(id, must_not_vote(&status.public, format));
            } else {
                self.silent.insert(id);
            }
        }
        self.last_polled = Some(Instant::now());
    }
}

/// A member that is too old for the cluster's `format` stops at the entry that raised it. In a quiet cluster it would
/// count as caught up, and get a vote although it can acknowledge nothing.
fn must_not_vote(status: &SelfReportedStatus, format: u32) -> bool {
    status.read_replica || status.newest_format < format
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn older_member_votes_only_until_the_format_is_raised() {
        let status = SelfReportedStatus { newest_format: 1, ..SelfReportedStatus::default() };
        assert!(!must_not_vote(&status, 1));
        assert!(must_not_vote(&status, 2));
    }
}
