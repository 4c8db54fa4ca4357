//! Decides how well each voter is suited to lead. No I/O.

use std::collections::{BTreeMap, BTreeSet};

use crate::transport::PeerStatus;

/// From worst to best. A leader hands over only to a better voter, so leadership never goes back and forth.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Fitness {
    /// It is impaired or stopping, or has connections in both directions with fewer than a majority.
    Unfit,
    /// A witness or a read replica, which is elected if no other member has the newest entries.
    Interim,
    Fit,
}

/// The voters, and the statuses of those that respond, including this member.
pub(super) struct Electorate {
    pub(super) voters: BTreeSet<u64>,
    pub(super) statuses: BTreeMap<u64, PeerStatus>,
}

impl Electorate {
    /// How well a voter is suited to lead. It needs connections in both directions with a majority, counting itself.
    pub(super) fn fitness(&self, id: u64) -> Fitness {
        let Some(status) = self.statuses.get(&id) else { return Fitness::Unfit };
        let is_connected = |other: &&u64| self.reaches(id, **other) && self.reaches(**other, id);
        let connected = self.voters.iter().filter(is_connected).count();
        if !status.may_lead || 2 * connected <= self.voters.len() {
            Fitness::Unfit
        } else if status.public.witness || status.public.read_replica {
            Fitness::Interim
        } else {
            Fitness::Fit
        }
    }

    /// The fitness of the best voter.
    pub(super) fn best(&self) -> Fitness {
        self.voters.iter().map(|id| self.fitness(*id)).max().unwrap_or(Fitness::Unfit)
    }

    fn reaches(&self, from: u64, to: u64) -> bool {
        self.statuses.get(&from).is_none_or(|status| !status.unreachable.contains(&to))
    }
}

#[cfg(test)]
mod tests {
    use super::Fitness::{Fit, Interim, Unfit};
    use super::*;

    /// Healthy voters, numbered from 0, each with those that it cannot reach.
    fn electorate(unreachable: &[&[u64]]) -> Electorate {
        let status = |ids: &&[u64]| PeerStatus {
            may_lead: true,
            unreachable: ids.iter().copied().collect(),
            ..PeerStatus::default()
        };
        let statuses: BTreeMap<_, _> = (0..).zip(unreachable.iter().map(status)).collect();
        Electorate { voters: statuses.keys().copied().collect(), statuses }
    }

    fn ranks(electorate: &Electorate) -> Vec<Fitness> {
        electorate.voters.iter().map(|id| electorate.fitness(*id)).collect()
    }

    #[test]
    fn leader_needs_connections_in_both_directions_with_a_majority() {
        assert_eq!(ranks(&electorate(&[&[], &[0], &[0]])), [Unfit, Fit, Fit]);
        assert_eq!(ranks(&electorate(&[&[1], &[], &[0]])), [Unfit, Fit, Fit]);
        assert_eq!(ranks(&electorate(&[&[1], &[0], &[]])), [Fit, Fit, Fit]);
        assert_eq!(electorate(&[&[], &[0]]).best(), Unfit);
    }

    #[test]
    fn witness_is_better_than_an_impaired_or_silent_member() {
        let mut electorate = electorate(&[&[], &[], &[]]);
        electorate.statuses.get_mut(&0).unwrap().may_lead = false;
        electorate.statuses.get_mut(&1).unwrap().public.witness = true;
        electorate.statuses.remove(&2);
        assert_eq!(ranks(&electorate), [Unfit, Interim, Unfit]);
    }
}
