//! Whether this member is the leader, and when it steps down.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use openraft::ServerState;
use openraft::rt::WatchReceiver;
use tokio::sync::RwLock;
use tokio::time::sleep;

use crate::membership::MembershipView;
use crate::raft::{MemberInfo, Raft};
use crate::state_machine::StateStore;
use crate::transport::Peers;

const CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// This member's state as a leader or potential leader.
pub struct Leadership {
    pub(super) id: u64,
    pub(super) raft: Raft,
    pub(super) peers: Arc<Peers>,

    /// Read-locked to append to the log, and write-locked while manual changes are adopted.
    pub append_gate: RwLock<()>,
    pub is_witness: bool,
    pub is_read_replica: bool,
}

impl Leadership {
    pub fn new(
        id: u64,
        raft: Raft,
        peers: Arc<Peers>,

        is_witness: bool,
        is_read_replica: bool,
    ) -> Self {
        Self { id, raft, peers, append_gate: RwLock::default(), is_witness, is_read_replica }
    }

    /// The leader's ID and address, as far as this member knows.
    pub fn leader(&self) -> Option<(u64, MemberInfo)> {
        let metrics = self.raft.metrics().borrow_watched().clone();
        let id = metrics.current_leader?;
        Some((id, metrics.membership_config.membership().get_node(&id)?.clone()))
    }

    pub fn is_leader(&self) -> bool {
        self.raft.metrics().borrow_watched().state == ServerState::Leader
    }

    pub(super) fn other_voters(&self) -> BTreeMap<u64, MemberInfo> {
        let view = MembershipView::of(&self.raft.metrics().borrow_watched(), self.id);
        let mut others = view.members;
        others.retain(|id, _| *id != self.id && view.voters.contains(id));
        others
    }

    /// Allows this member to be elected, now that its log is known to be complete.
    pub fn mark_log_complete(&self) {
        self.raft.runtime_config().elect(true);
    }

    /// Keeps this member from leading while it cannot apply a committed entry.
    pub async fn yield_while_stuck_loop(&self, state: &StateStore) {
        loop {
            sleep(CHECK_INTERVAL).await;
            let is_stuck = state.is_stuck();

            if is_stuck && self.is_leader() {
                tracing::warn!(
                    "transferring leadership because this server cannot apply a committed change",
                );
                self.transfer_to_any(|_, _| true).await;
            }
        }
    }

    /// Transfers leadership away from a witness or read replica whenever possible. Such a member may have been elected
    /// because no other member had the newest entries.
    pub async fn yield_to_serving_members_loop(&self) {
        if !self.is_witness && !self.is_read_replica {
            return;
        }
        loop {
            sleep(CHECK_INTERVAL).await;
            let view = MembershipView::of(&self.raft.metrics().borrow_watched(), self.id);
            self.transfer_to_any(|id, _| view.current.contains(&id)).await;
        }
    }

    /// Returns when this member is stuck and no longer the leader. The new leader then knows the outcome of the
    /// proposals that were made here.
    pub async fn wait_until_stuck_follower(&self, state: &StateStore) {
        while self.is_leader() || !state.is_stuck() {
            sleep(CHECK_INTERVAL).await;
        }
    }
}
