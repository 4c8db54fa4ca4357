//! Leadership transfer.

use std::collections::BTreeMap;
use std::time::Duration;

use ecconfigd_momentum::is_same_node;
use openraft::RaftMetrics;
use tokio::sync::watch;
use tokio::time::{sleep_until, timeout};

use super::leader::Leadership;
use crate::raft::{LEASE, MemberInfo};
use crate::transport::{LEAD, LinkPurpose, TRANSFER_LEADERSHIP};

/// Timeout for the successor to catch up, and for each of its responses.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(1);
/// Timeout for one election, which takes a few disk writes. When it expires, another election is requested.
const ELECTION_TIMEOUT: Duration = Duration::from_millis(500);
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
            self.candidacy.update(|obstacles| obstacles.is_transferring = false);
        }
    }

    /// Transfers leadership to any other voter. This member starts no elections afterwards.
    pub async fn transfer_before_stop(&self) {
        let successors = self.other_voters();
        if successors.is_empty() {
            return;
        }
        match self.transfer(successors).await {
            Some(leader) => tracing::info!("transferred leadership to {}", leader.name),
            None => tracing::warn!(
                "cannot transfer leadership; the other members will elect a leader if a majority of the cluster \
                 is up"
            ),
        }
    }

    /// Transfers leadership to one of these members, and returns the new leader.
    ///
    /// openraft has no request for this, so the leader stops its heartbeats and the successor starts an election.
    /// This member votes for it immediately, and the others do so once they are released from the lease. No entry is
    /// appended in the meantime: no member votes for a successor that is missing an entry, and a leader steps down
    /// when it learns of an election, whatever the result.
    async fn transfer(&self, mut successors: BTreeMap<u64, MemberInfo>) -> Option<MemberInfo> {
        let transferred = async {
            self.wait_out_own_lease().await;
            let _closed = self.append_gate.write().await;
            while !successors.is_empty() {
                let id =
                    timeout(REQUEST_TIMEOUT, self.caught_up_voter(&successors)).await.ok()??;
                self.candidacy.update(|obstacles| obstacles.is_transferring = true);
                self.release_voters(id).await;
                let leader = self.request_election(&successors.remove(&id)?).await;
                if leader.is_some() {
                    return leader;
                }
            }
            None
        };
        timeout(TRANSFER_TIMEOUT, transferred).await.ok().flatten()
    }

    /// Waits until this member may vote for another candidate. Entries can still be appended meanwhile.
    async fn wait_out_own_lease(&self) {
        let elected = self.raft.with_raft_state(|state| state.vote_last_modified()).await;
        if let Ok(Some(elected)) = elected {
            sleep_until(elected + LEASE.get()).await;
        }
    }

    /// Makes a member start elections until another leader emerges. Returns `None` if the member does not respond.
    async fn request_election(&self, next: &MemberInfo) -> Option<MemberInfo> {
        loop {
            let link = self.peers.link(next, LinkPurpose::Control);
            let response = link.call(LEAD, Vec::new(), REQUEST_TIMEOUT).await;
            response.inspect_err(|error| tracing::debug!("{error}")).ok()?;
            if let Ok(leader) = timeout(ELECTION_TIMEOUT, self.other_leader()).await {
                return leader;
            }
        }
    }

    /// Waits until one of these members has the entire log, and returns its ID.
    async fn caught_up_voter(&self, next: &BTreeMap<u64, MemberInfo>) -> Option<u64> {
        let is_caught_up = |id: &&u64, latest: &RaftMetrics<u64, MemberInfo>| {
            let matched = latest.replication.as_ref().and_then(|all| *all.get(*id)?);
            matched.map(|matched| matched.index) == latest.last_log_index
        };
        let find_caught_up = |latest: &RaftMetrics<u64, MemberInfo>| {
            next.keys().find(|id| is_caught_up(id, latest)).copied()
        };
        let mut metrics = self.newest_metrics().await?;
        let latest = metrics.wait_for(|latest| find_caught_up(latest).is_some()).await.ok()?;
        find_caught_up(&latest)
    }

    /// Waits until openraft's metrics, which lag slightly, include every entry appended so far.
    pub(crate) async fn newest_metrics(
        &self,
    ) -> Option<watch::Receiver<RaftMetrics<u64, MemberInfo>>> {
        self.raft.with_raft_state(|_| ()).await.ok()?;
        let mut metrics = self.raft.metrics();
        metrics.mark_unchanged();
        // openraft publishes its metrics after each request.
        self.raft.external_request(|_| ());
        metrics.changed().await.ok()?;
        Some(metrics)
    }

    async fn other_leader(&self) -> Option<MemberInfo> {
        let mut metrics = self.raft.metrics();
        let is_other = |id: u64| id != self.id;
        metrics.wait_for(|latest| latest.current_leader.is_some_and(is_other)).await.ok()?;
        self.leader().map(|(_, leader)| leader)
    }
}
