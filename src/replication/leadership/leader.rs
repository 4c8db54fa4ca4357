//! Whether this member leads, and when it leaves that to another one.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use openraft::ServerState;
use tokio::sync::RwLock;
use tokio::time::sleep;

use super::candidacy::Candidacy;
use crate::membership::MembershipView;
use crate::raft::{MemberInfo, Raft};
use crate::state_machine::StateStore;
use crate::transport::Peers;

/// Time between two checks whether this member should lead.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// This member as a leader, or as one that may become the leader.
pub struct Leadership {
    /// This member's number in the log.
    pub(super) id: u64,
    pub(super) raft: Raft,
    pub(super) peers: Arc<Peers>,
    /// Whether this member stands for election.
    pub candidacy: Candidacy,
    /// Held for reading by whoever appends to the log, and for writing while another member takes over.
    pub append_gate: RwLock<()>,
    /// Whether this server serves no clients.
    pub only_votes: bool,
    /// Whether this server is to have no vote.
    pub only_follows: bool,
}

impl Leadership {
    pub fn new(
        id: u64,
        raft: Raft,
        peers: Arc<Peers>,
        has_stale_log: bool,
        only_votes: bool,
        only_follows: bool,
    ) -> Self {
        let candidacy = Candidacy::new(raft.clone(), has_stale_log);
        Self {
            id,
            raft,
            peers,
            candidacy,
            append_gate: RwLock::default(),
            only_votes,
            only_follows,
        }
    }

    /// The leader and its number, as far as this member knows.
    pub fn leader(&self) -> Option<(u64, MemberInfo)> {
        let metrics = self.raft.metrics().borrow().clone();
        let id = metrics.current_leader?;
        Some((id, metrics.membership_config.membership().get_node(&id)?.clone()))
    }

    /// Whether this member leads.
    pub fn is_leader(&self) -> bool {
        self.raft.metrics().borrow().state == ServerState::Leader
    }

    /// Whether this member begins an election when it hears no leader.
    pub fn begins_elections(&self) -> bool {
        let membership = self.raft.metrics().borrow().membership_config.clone();
        membership.voter_ids().any(|id| id == self.id) && self.candidacy.is_allowed()
    }

    /// The members with a vote, except this one.
    pub(super) fn other_voters(&self) -> BTreeMap<u64, MemberInfo> {
        let view = MembershipView::of(&self.raft.metrics().borrow(), self.id);
        let mut others = view.members;
        others.retain(|id, _| *id != self.id && view.voters.contains(id));
        others
    }

    /// This server's log has been found to lack nothing: it may be elected.
    pub fn log_is_complete(&self) {
        self.candidacy.update(|obstacles| obstacles.has_stale_log = false);
    }

    /// Keeps this member from leading while it cannot apply a committed entry, for as long as it runs.
    pub async fn yield_while_stuck_loop(&self, state: &StateStore) {
        loop {
            sleep(CHECK_INTERVAL).await;
            let is_stuck = state.is_stuck();
            self.candidacy.update(|obstacles| obstacles.is_stuck = is_stuck);
            if is_stuck && self.is_leader() {
                tracing::warn!(
                    "this server hands the leadership of the cluster over, because it cannot apply a committed entry",
                );
                self.transfer_before_stop().await;
                // Without a successor this member goes on leading.
                self.candidacy.update(|obstacles| obstacles.hands_over = false);
            }
        }
    }

    /// Keeps a member that serves no clients, or is to lose its vote, from leading while another one can, for as
    /// long as it runs. It may have been elected because it alone had the newest entries.
    pub async fn yield_to_serving_members_loop(&self) {
        if !self.only_votes && !self.only_follows {
            return;
        }
        loop {
            sleep(CHECK_INTERVAL).await;
            let view = MembershipView::of(&self.raft.metrics().borrow(), self.id);
            self.transfer_to_any(|id, _| view.current.contains(&id)).await;
        }
    }

    /// Returns when this member cannot apply a committed entry and does not lead: then the new leader
    /// knows the outcome of what was proposed here.
    pub async fn cannot_apply_and_follows(&self, state: &StateStore) {
        while self.is_leader() || !state.is_stuck() {
            sleep(CHECK_INTERVAL).await;
        }
    }
}
