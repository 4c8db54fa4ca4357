//! Chooses the voters, and the next step toward the desired membership. No I/O.
//!
//! A *learner* is a member that receives the log but does not vote. Members are identified by the IDs of their logs.

use std::collections::{BTreeMap, BTreeSet};

use crate::raft::{MemberInfo, RaftMetrics};

/// Seven voters tolerate three failures, and more would slow down every commit.
const MAX_VOTERS: usize = 7;

/// A learner that is at most this many entries behind may become a voter.
const MAX_LAG: u64 = 64;

/// The membership, as the leader sees it.
#[derive(Clone, Debug, Default)]
pub struct MembershipView {
    pub members: BTreeMap<u64, MemberInfo>,
    pub voters: BTreeSet<u64>,
    /// Whether a change of voters is half done, so that commits need a majority of both the old and the new ones.
    pub is_joint: bool,
    /// The members that have nearly caught up.
    pub caught_up: BTreeSet<u64>,
    /// The members that must not vote.
    pub non_voting: BTreeSet<u64>,
    /// The members that did not respond to the last status request.
    pub silent: BTreeSet<u64>,
    pub leader: u64,
}

impl MembershipView {
    /// Builds the view from the metrics of the member `own_id`.
    pub fn of(metrics: &RaftMetrics, own_id: u64) -> Self {
        let membership = metrics.membership_config.membership();
        let last = metrics.last_log_index.unwrap_or_default();
        let replication = metrics.replication.iter().flatten();
        let caught_up = replication
            .filter(|(_, log_id)| log_id.is_some_and(|log_id| log_id.index + MAX_LAG >= last));
        Self {
            members: membership.nodes().map(|(id, node)| (*id, node.clone())).collect(),
            voters: membership.voter_ids().collect(),
            is_joint: membership.get_joint_config().len() > 1,
            caught_up: caught_up.map(|(id, _)| *id).chain([own_id]).collect(),
            non_voting: BTreeSet::new(),
            silent: BTreeSet::new(),
            leader: own_id,
        }
    }
}

#[derive(Debug, PartialEq, Eq)]
pub enum MembershipStep {
    /// Add a non-voting member, which starts receiving the log.
    AddLearner(u64, MemberInfo),
    /// Change a member's name or address.
    UpdateMember(u64, MemberInfo),
    /// Replace the set of voters.
    SetVoters(BTreeSet<u64>),
    /// Remove these learners.
    Remove(BTreeSet<u64>),
}

/// The next step from the membership in `view` toward `wanted`, if one is needed and possible.
pub fn next_step(
    wanted: &BTreeMap<u64, MemberInfo>,
    view: &MembershipView,
) -> Option<MembershipStep> {
    // A list without any admitted server is wrong, and must not dissolve the cluster.
    if wanted.is_empty() {
        return None;
    }

    // A new member starts as a learner, so that no commit has to wait while it catches up.
    for (&id, member) in wanted {
        match view.members.get(&id) {
            None => return Some(MembershipStep::AddLearner(id, member.clone())),
            Some(known) if known != member => {
                return Some(MembershipStep::UpdateMember(id, member.clone()));
            }
            Some(_) => {}
        }
    }

    let voters = desired_voters(wanted, view);
    if !voters.is_empty() && (voters != view.voters || view.is_joint) {
        return Some(MembershipStep::SetVoters(voters));
    }

    // An unwanted voter is removed only after an earlier step has made it a learner.
    let is_unwanted = |id: &&u64| !wanted.contains_key(id) && !view.voters.contains(id);
    let unwanted: BTreeSet<u64> = view.members.keys().filter(is_unwanted).copied().collect();
    (!unwanted.is_empty()).then_some(MembershipStep::Remove(unwanted))
}

/// The desired voters: an odd number, because one more would tolerate no additional failure. If there are only two
/// members, both vote, since losing one could otherwise lose entries. A voter keeps its vote while it is unreachable.
fn desired_voters(wanted: &BTreeMap<u64, MemberInfo>, view: &MembershipView) -> BTreeSet<u64> {
    let ids = wanted.keys().copied().filter(|id| !view.non_voting.contains(id));
    let (mut old, others): (Vec<u64>, Vec<u64>) = ids.partition(|id| view.voters.contains(id));
    // If some must be demoted, prefer to keep the leader and the responsive voters.
    old.sort_by_key(|id| {
        let is_follower = *id != view.leader;
        let is_lagging = view.silent.contains(id) || !view.caught_up.contains(id);
        (is_follower, is_lagging)
    });
    let ready = others.into_iter().filter(|id| view.caught_up.contains(id));
    let candidates: Vec<u64> = old.into_iter().chain(ready).collect();

    let mut count = candidates.len().min(MAX_VOTERS);
    if count > 2 && count.is_multiple_of(2) {
        count -= 1;
    }
    candidates.into_iter().take(count).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn member(id: u64) -> MemberInfo {
        MemberInfo {
            name: format!("m{id}"),
            address: format!("m{id}:2027"),
            key: format!("key {id}"),
        }
    }

    fn members(ids: impl IntoIterator<Item = u64>) -> BTreeMap<u64, MemberInfo> {
        ids.into_iter().map(|id| (id, member(id))).collect()
    }

    fn view(all: &[u64], voters: &[u64]) -> MembershipView {
        let voters = voters.iter().copied().collect();
        MembershipView {
            members: members(all.to_vec()),
            voters,
            caught_up: all.iter().copied().collect(),
            ..MembershipView::default()
        }
    }

    #[test]
    fn demotion_keeps_the_leader_and_responsive_voters() {
        let all = [1, 2, 3, 4, 5];
        let view = MembershipView {
            non_voting: [5].into(),
            silent: [1].into(),
            leader: 4,
            ..view(&all, &all)
        };
        assert_eq!(
            next_step(&members(all), &view),
            Some(MembershipStep::SetVoters([2, 3, 4].into()))
        );
    }

    #[test]
    fn new_member_is_a_learner_until_it_has_caught_up() {
        let wanted = members([1, 2]);
        let single = view(&[1], &[1]);
        assert_eq!(next_step(&wanted, &single), Some(MembershipStep::AddLearner(2, member(2))));
        let mut learning = view(&[1, 2], &[1]);
        learning.caught_up.remove(&2);
        assert_eq!(next_step(&wanted, &learning), None);
        learning.caught_up.insert(2);
        assert_eq!(next_step(&wanted, &learning), Some(MembershipStep::SetVoters([1, 2].into())));
        assert_eq!(next_step(&wanted, &view(&[1, 2], &[1, 2])), None);
    }

    #[test]
    fn voter_count_is_odd_and_at_most_seven() {
        for (count, voters) in [(1, 1), (2, 2), (3, 3), (4, 3), (5, 5), (6, 5), (7, 7), (9, 7)] {
            let ids: Vec<u64> = (1..=count).collect();
            let expected: BTreeSet<u64> = (1..=voters).collect();
            let step = next_step(&members(ids.clone()), &view(&ids, &[1]));
            assert_eq!(
                step,
                (voters != 1).then_some(MembershipStep::SetVoters(expected)),
                "{count}"
            );
        }
    }

    #[test]
    fn unreachable_voter_keeps_its_vote_until_it_is_removed() {
        let mut view = view(&[1, 2, 3, 4], &[1, 2, 3]);
        view.caught_up.remove(&3);
        assert_eq!(next_step(&members([1, 2, 3, 4]), &view), None);
        assert_eq!(
            next_step(&members([1, 2, 4]), &view),
            Some(MembershipStep::SetVoters([1, 2, 4].into()))
        );
    }

    #[test]
    fn voter_is_demoted_before_it_is_removed() {
        let wanted = members([1, 2, 3]);
        assert_eq!(
            next_step(&wanted, &view(&[1, 2, 3, 4], &[1, 2, 4])),
            Some(MembershipStep::SetVoters([1, 2, 3].into()))
        );
        assert_eq!(
            next_step(&wanted, &view(&[1, 2, 3, 4], &[1, 2, 3])),
            Some(MembershipStep::Remove([4].into()))
        );
        assert_eq!(next_step(&members([]), &view(&[1], &[1])), None, "an empty list is ignored");
    }

    #[test]
    fn interrupted_change_of_voters_is_resolved() {
        let all = [1, 2, 3];
        let view = MembershipView { is_joint: true, ..view(&all, &all) };
        assert_eq!(next_step(&members(all), &view), Some(MembershipStep::SetVoters(all.into())));
    }

    #[test]
    fn changed_address_is_applied() {
        let mut wanted = members([1, 2]);
        wanted.get_mut(&2).unwrap().address = "elsewhere:2027".into();
        let step = next_step(&wanted, &view(&[1, 2], &[1, 2]));
        assert_eq!(step, Some(MembershipStep::UpdateMember(2, wanted[&2].clone())));
    }
}
