//! Leadership transfer.

use std::collections::BTreeMap;
use std::time::Duration;

use ecconfigd_momentum::is_same_node;
use openraft::rt::WatchReceiver;

use super::leader::Leadership;
use crate::raft::MemberInfo;
use crate::transport::{LinkPurpose, TRANSFER_LEADERSHIP};

const TRANSFER_TIMEOUT: Duration = Duration::from_secs(3);

impl Leadership {
    /// Transfers leadership to the member with this name, if it is a voter.
    pub async fn transfer_to(&self, name: &str) {
        let Some((id, leader)) = self.leader() else { return };
        if id == self.id {
            return self.transfer_to_any(|_, member| is_same_node(&member.name, name)).await;
        }
        let Ok(request) = serde_json::to_vec(name) else { return };
        let link = self.peers.link(&leader, LinkPurpose::Control);
        if let Err(error) = link.call(TRANSFER_LEADERSHIP, request, 2 * TRANSFER_TIMEOUT).await {
            tracing::debug!("{error}");
        }
    }

    /// If this member is the leader, transfers leadership to a voter that `may_lead` accepts.
    pub async fn transfer_to_any(&self, may_lead: impl Fn(u64, &MemberInfo) -> bool) {
        let mut successors = self.other_voters();
        successors.retain(|id, member| may_lead(*id, member));
        if self.is_leader() && !successors.is_empty() {
            self.transfer(successors).await;
        }
    }

    /// Transfers leadership to any other voter. This member starts no elections afterwards.
    pub async fn transfer_before_stop(&self) {
        let successors = self.other_voters();
        if successors.is_empty() {
            return;
        }
        self.raft.runtime_config().elect(false);
        match self.transfer(successors).await {
            Some(leader) => tracing::info!("transferred leadership to {}", leader.name),
            None => tracing::warn!(
                "cannot transfer leadership; the other members will elect a leader if a majority of the cluster \
                 is up"
            ),
        }
    }

    /// Transfers leadership to one of these members, and returns the new leader.
    async fn transfer(&self, successors: BTreeMap<u64, MemberInfo>) -> Option<MemberInfo> {
        let metrics = self.raft.metrics().borrow_watched().clone();
        let matched = metrics.replication?;
        let acknowledged = metrics.heartbeat?;
        let next = successors
            .into_keys()
            .max_by_key(|id| (matched.get(id).copied(), acknowledged.get(id).copied()))?;
        self.raft.trigger().transfer_leader(next).await.ok()?;
        let wait = self.raft.wait(Some(TRANSFER_TIMEOUT));
        wait.current_leader(next, "a leadership transfer").await.ok()?;
        self.leader().map(|(_, leader)| leader)
    }
}
