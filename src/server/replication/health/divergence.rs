//! Decides whether members have the same history, and which of them gives way. No I/O.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use crate::raft::LogId;
use crate::state_machine::AppliedState;

/// What a member tells another about the entries that it has applied.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct HistorySample {
    last: Option<LogId>,
    /// The last index that both have applied, and the hash there, unless that is too old.
    hash: Option<(u64, u64)>,
    /// The voters whose histories the sender has found to be the same as its own.
    pub(super) agrees_with: BTreeSet<u64>,
}

impl HistorySample {
    /// The sample for a member that has applied the log up to `asked`.
    pub(crate) fn of(state: &AppliedState, asked: u64, agrees_with: BTreeSet<u64>) -> Self {
        let index = asked.min(state.applied_index());
        let hash = state.history.hash_at(index).map(|hash| (index, hash));
        Self { last: state.applied, hash, agrees_with }
    }

    /// Whether one history is the beginning of the other; `None` if that cannot be told.
    pub(super) fn agrees(&self, own: &AppliedState) -> Option<bool> {
        if let Some((index, hash)) = self.hash
            && let Some(own_hash) = own.history.hash_at(index)
        {
            return Some(hash == own_hash);
        }
        let other = self.last?;
        let own = own.applied?;
        (contradicts(other, own) || contradicts(own, other)).then_some(false)
    }
}

/// Whether `entry` cannot be in the history that has `applied`. Within one, a later leader always has a higher index.
pub(crate) fn contradicts(entry: LogId, applied: LogId) -> bool {
    entry.index <= applied.index && entry.leader_id > applied.leader_id
}

/// How a member's history compares with those of the voters.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Divergence {
    /// No voter differs from it, or a majority agrees with it.
    None,
    /// Some differ, and no history has a majority. Nobody discards anything.
    Undecided,
    /// A majority has another history.
    Outvoted,
}

/// `agreeing` includes this member. `differing` has, for each voter that differs, those that agree with it.
pub(super) fn assess(
    voters: &BTreeSet<u64>,
    agreeing: &BTreeSet<u64>,
    differing: &BTreeMap<u64, BTreeSet<u64>>,
) -> Divergence {
    let is_majority = |members: &BTreeSet<u64>| 2 * (members & voters).len() > voters.len();
    // One that is behind the point where the histories part agrees with both sides, and so counts for neither here.
    let side_of = |(id, allies): (&u64, &BTreeSet<u64>)| {
        allies.iter().chain([id]).copied().filter(|ally| differing.contains_key(ally)).collect()
    };
    if differing.is_empty() || is_majority(agreeing) {
        Divergence::None
    } else if differing.iter().any(|voter| is_majority(&side_of(voter))) {
        Divergence::Outvoted
    } else {
        Divergence::Undecided
    }
}

#[cfg(test)]
mod tests {
    use openraft::vote::leader_id_adv::LeaderId;

    use super::*;

    /// A member that has applied one entry for each of these terms.
    fn applied(terms: impl IntoIterator<Item = u64>) -> AppliedState {
        let mut state = AppliedState::default();
        for (index, term) in (1..).zip(terms) {
            state.applied = Some(LogId::new(LeaderId { term, node_id: 1 }, index));
            state.state.history.record(index, &[term]);
        }
        state
    }

    #[test]
    fn members_agree_only_if_one_history_begins_the_other() {
        let long = || applied([1; 3000]);
        for (left, right, expected) in [
            (applied([1, 1, 2]), applied([1, 1]), Some(true)),
            (applied([1, 1, 2]), applied([1, 1, 1]), Some(false)),
            (applied([1, 2]), applied([1, 1, 1]), Some(false)),
            (applied([1, 2]), long(), Some(false)),
            (applied([1, 1]), long(), None),
            (applied([1]), applied([]), None),
        ] {
            for (own, other) in [(&left, &right), (&right, &left)] {
                let sample = HistorySample::of(other, own.applied_index(), BTreeSet::new());
                assert_eq!(sample.agrees(own), expected, "{:?} {:?}", own.applied, other.applied);
            }
        }
    }

    #[test]
    fn member_gives_way_only_to_a_majority_with_one_history() {
        let voters = BTreeSet::from([1, 2, 3]);
        type Differing = &'static [(u64, &'static [u64])];
        let cases: [(&[u64], Differing, Divergence); 7] = [
            (&[1], &[], Divergence::None),
            (&[1, 2], &[(3, &[])], Divergence::None),
            (&[1], &[(2, &[3]), (3, &[2])], Divergence::Outvoted),
            (&[1], &[(2, &[]), (3, &[])], Divergence::Undecided),
            (&[1], &[(2, &[3])], Divergence::Undecided),
            (&[9, 1], &[(2, &[])], Divergence::Undecided),
            (&[9], &[(2, &[3]), (3, &[])], Divergence::Outvoted),
        ];
        for (agreeing, differing, expected) in cases {
            let set = |ids: &[u64]| BTreeSet::from_iter(ids.iter().copied());
            let differing = differing.iter().map(|(id, allies)| (*id, set(allies))).collect();
            assert_eq!(assess(&voters, &set(agreeing), &differing), expected, "{differing:?}");
        }
    }
}
