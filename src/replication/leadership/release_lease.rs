//! Releases voters from the outgoing leader's lease, during which they would not vote for another candidate.

use std::time::Duration;

use openraft::raft::{AppendEntriesRequest, AppendEntriesResponse};
use openraft::{CommittedLeaderId, Vote};
use tokio::task::JoinSet;

use super::leader::Leadership;
use crate::raft::{LogId, Types};
use crate::transport::{APPEND, LinkPurpose};

const REQUEST_TIMEOUT: Duration = Duration::from_millis(500);
/// An index that no log reaches.
const NO_ENTRY: u64 = u64::MAX >> 1;

impl Leadership {
    /// Releases enough voters from this leader's lease to give the successor a majority, counting its own vote and
    /// this member's.
    ///
    /// openraft has no request for this. However, the lease is tied to the vote for this leader, and a member adopts a
    /// later vote from any request before it looks at the entries. So this sends an append request in the successor's
    /// term that follows a nonexistent entry. It elects nobody: a released voter still compares logs before voting.
    pub(super) async fn release_voters(&self, next: u64) {
        let mut others = self.other_voters();
        let voters = others.len() + 1;
        others.remove(&next);
        let mut needed = (voters / 2 + 1).saturating_sub(2);
        if needed == 0 {
            return;
        }
        let term = self.raft.metrics().borrow().current_term;
        let unmatched: AppendEntriesRequest<Types> = AppendEntriesRequest {
            vote: Vote::new(term + 1, next),
            prev_log_id: Some(LogId::new(CommittedLeaderId::new(term, self.id), NO_ENTRY)),
            entries: Vec::new(),
            leader_commit: None,
        };
        let Ok(request) = serde_json::to_vec(&unmatched) else { return };
        let mut requests = JoinSet::new();
        for (id, member) in others {
            let (link, request) = (self.peers.link(&member, LinkPurpose::Control), request.clone());
            requests.spawn(async move {
                link.call(&format!("{APPEND}/{id}"), request, REQUEST_TIMEOUT).await
            });
        }
        while needed > 0 {
            match requests.join_next().await {
                None => break,
                Some(Ok(Ok(response))) => needed -= is_released(&response) as usize,
                Some(Ok(Err(error))) => tracing::debug!("{error}"),
                Some(Err(_)) => {}
            }
        }
        requests.detach_all();
    }
}

fn is_released(response: &[u8]) -> bool {
    type RpcResult = Result<AppendEntriesResponse<u64>, openraft::error::RaftError<u64>>;
    matches!(serde_json::from_slice::<RpcResult>(response), Ok(Ok(AppendEntriesResponse::Conflict)))
}
