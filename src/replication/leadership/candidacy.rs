//! Whether this member stands for election, and whether it sends heartbeats when it leads.

use openraft::error::Fatal;
use parking_lot::Mutex;

use crate::raft::Raft;

/// What keeps this member from being the leader.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct LeadershipObstacles {
    /// A committed entry cannot be applied on this host: a leader that cannot apply holds up everybody.
    pub is_stuck: bool,
    /// The log may lack entries that this server has acknowledged.
    pub has_stale_log: bool,
    /// Another member is taking over.
    pub hands_over: bool,
}

impl LeadershipObstacles {
    /// Whether this member stands for election when it hears of no leader.
    fn allow_election(self) -> bool {
        self == Self::default()
    }

    /// Whether this member, if it leads, tells the others so. Followers of a silent leader elect another.
    fn allow_heartbeats(self) -> bool {
        !self.hands_over
    }
}

/// Sets openraft's switches for elections and heartbeats, and begins elections. Nobody else does.
pub struct Candidacy {
    raft: Raft,
    obstacles: Mutex<LeadershipObstacles>,
}

impl Candidacy {
    /// The candidacy of a member that has just been started.
    pub fn new(raft: Raft, has_stale_log: bool) -> Self {
        let obstacles = LeadershipObstacles { has_stale_log, ..LeadershipObstacles::default() };
        Self { raft, obstacles: obstacles.into() }
    }

    /// Stands for election without waiting for a leader to fall silent.
    ///
    /// # Errors
    /// If the log has been closed.
    pub async fn stand_now(&self) -> Result<(), Fatal<u64>> {
        self.raft.trigger().elect().await
    }

    /// Whether nothing keeps this member from standing for election, if it has a vote.
    pub fn is_allowed(&self) -> bool {
        self.obstacles.lock().allow_election()
    }

    /// Changes what is known and sets the switches by it.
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
    fn a_member_stands_for_election_without_obstacles_only_and_is_silent_while_it_hands_over() {
        let expected = [
            // stuck, stale log, hands over: elections, heartbeats
            ([false, false, false], [true, true]),
            ([false, false, true], [false, false]),
            ([false, true, false], [false, true]),
            ([false, true, true], [false, false]),
            ([true, false, false], [false, true]),
            ([true, false, true], [false, false]),
            ([true, true, false], [false, true]),
            ([true, true, true], [false, false]),
        ];
        for ([is_stuck, has_stale_log, hands_over], switches) in expected {
            let obstacles = LeadershipObstacles { is_stuck, has_stale_log, hands_over };
            let allowed = [obstacles.allow_election(), obstacles.allow_heartbeats()];
            assert_eq!(allowed, switches, "{obstacles:?}");
        }
    }
}
