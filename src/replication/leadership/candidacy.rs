//! Controls whether this member starts elections, and whether it sends heartbeats as the leader.

use openraft::error::Fatal;
use parking_lot::Mutex;

use crate::raft::Raft;

/// Conditions that keep this member from being the leader.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct LeadershipObstacles {
    /// A committed entry cannot be applied on this host. A stuck leader blocks the whole cluster.
    pub is_stuck: bool,
    /// The log may be missing entries that this server has acknowledged.
    pub has_stale_log: bool,
    /// Leadership is being transferred to another member.
    pub is_transferring: bool,
}

impl LeadershipObstacles {
    fn allow_election(self) -> bool {
        self == Self::default()
    }

    /// Without heartbeats, the followers elect another leader.
    fn allow_heartbeats(self) -> bool {
        !self.is_transferring
    }
}

/// The only code that enables or disables openraft's elections and heartbeats, or triggers an election.
pub struct Candidacy {
    raft: Raft,
    obstacles: Mutex<LeadershipObstacles>,
}

impl Candidacy {
    pub fn new(raft: Raft, has_stale_log: bool) -> Self {
        let obstacles = LeadershipObstacles { has_stale_log, ..LeadershipObstacles::default() };
        Self { raft, obstacles: obstacles.into() }
    }

    /// Starts an election without waiting for the election timeout.
    ///
    /// # Errors
    /// If the log has been closed.
    pub async fn start_election(&self) -> Result<(), Fatal<u64>> {
        self.raft.trigger().elect().await
    }

    /// Whether this member may start elections, provided that it is a voter.
    pub fn is_allowed(&self) -> bool {
        self.obstacles.lock().allow_election()
    }

    /// Changes the conditions and reconfigures openraft to match.
    pub fn update(&self, change: impl FnOnce(&mut LeadershipObstacles)) {
        let mut obstacles = self.obstacles.lock();
        change(&mut obstacles);
        self.raft.runtime_config().elect(obstacles.allow_election());
        self.raft.runtime_config().heartbeat(obstacles.allow_heartbeats());
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn any_obstacle_disables_elections_and_a_transfer_disables_heartbeats() {
        let expected = [
            // stuck, stale log, transferring: elections, heartbeats
            ([false, false, false], [true, true]),
            ([false, false, true], [false, false]),
            ([false, true, false], [false, true]),
            ([false, true, true], [false, false]),
            ([true, false, false], [false, true]),
            ([true, false, true], [false, false]),
            ([true, true, false], [false, true]),
            ([true, true, true], [false, false]),
        ];
        for ([is_stuck, has_stale_log, is_transferring], switches) in expected {
            let obstacles = LeadershipObstacles { is_stuck, has_stale_log, is_transferring };
            let allowed = [obstacles.allow_election(), obstacles.allow_heartbeats()];
            assert_eq!(allowed, switches, "{obstacles:?}");
        }
    }
}
