//! What the rollout planner needs from the cluster: mainly requests to the leader that are not log entries. The layer
//! that sends them defines their format.

use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use ecconfigd_fleet::rollout::TrafficSeries;
use ecconfigd_state::Command;
use hyper::StatusCode;
use openraft::rt::WatchReceiver;
use serde::Serialize;
use serde_json::Value;
use tokio::time::timeout;

use crate::member::Member;
use crate::proposal::submit::{submit, wait_applied_to};
use crate::transport::{ErrorResponse, LinkPurpose, PeerError, ROLLOUTS, unavailable};
use crate::{Error, Log, Submission};

/// Handles a request on the leader. It receives the key of the member that sent the request, and returns `None` for
/// an unsupported request.
pub type LeaderHandler = Box<
    dyn Fn(String, Value) -> Pin<Box<dyn Future<Output = Option<Vec<u8>>> + Send>> + Send + Sync,
>;

/// One member's time as the leader.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LeaderTerm {
    leader: u64,
    term: u64,
    /// Whether this server is the leader.
    pub is_local: bool,
}

/// Why the leader did not respond.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LeaderCallError {
    /// No leader has handled the request.
    NotHandled,
    /// The leader may or may not have handled the request.
    NoResponse,
    /// The leader runs a version that does not know the request.
    Unsupported,
}

/// This member's connection to whichever member is the leader.
#[derive(Clone)]
pub struct LeaderChannel {
    local: Arc<Member>,
}

impl LeaderChannel {
    /// The channel of the server that has this log.
    pub fn new(log: &Log) -> Self {
        Self { local: log.member.clone() }
    }

    /// Starts handling the requests of other members. Only the first call has an effect.
    pub fn serve(&self, handler: LeaderHandler) {
        let _ = self.local.leader_handler.set(handler);
    }

    /// The key that identifies this member.
    pub fn own_key(&self) -> &str {
        &self.local.key
    }

    /// The keys of all members, including this one and the read replicas.
    pub fn member_keys(&self) -> Vec<String> {
        let mut keys: Vec<String> =
            self.local.members_except_self().map(|member| member.info.key).collect();
        keys.push(self.local.key.clone());
        keys
    }

    /// The current leader, as far as this member knows.
    pub fn term(&self) -> Option<LeaderTerm> {
        let metrics = self.local.raft.server_metrics();
        let metrics = metrics.borrow_watched();
        let leader = metrics.current_leader?;
        let term = metrics.vote.leader_id.term;
        Some(LeaderTerm { leader, term, is_local: leader == self.local.id })
    }

    /// Returns when [`Self::term`] differs from `known`.
    pub async fn term_changed(&self, known: Option<LeaderTerm>) {
        let mut metrics = self.local.raft.server_metrics();
        while self.term() == known {
            if metrics.changed().await.is_err() {
                // The log is closed, so there will be no other leader.
                std::future::pending::<()>().await;
            }
        }
    }

    /// Whether a quorum still follows the leader. If so, this member has applied every acknowledged change.
    pub async fn confirm(&self, limit: Duration) -> bool {
        let confirmed = async {
            let Some(index) = self.local.read_index().await else { return false };
            wait_applied_to(&self.local, index).await
        };
        timeout(limit, confirmed).await.unwrap_or(false)
    }

    /// Runs requests from a thread that may block.
    ///
    /// # Errors
    /// If the server stops first.
    pub fn block_on<T>(&self, work: impl Future<Output = Result<T, Error>>) -> Result<T, Error> {
        self.local.block_on(work)
    }

    /// Appends a rollout's time series to the log.
    ///
    /// # Errors
    /// If there is no quorum, or the subcluster no longer exists.
    pub async fn record_traffic(&self, series: TrafficSeries) -> Result<(), Error> {
        let command = Command::RecordTraffic(series.into());
        self.local.until_stopped(submit(&self.local, Submission::by_server(), command)).await
    }

    /// Sends a request to another member that is the leader in `term`.
    ///
    /// # Errors
    /// If it does not respond within `limit`, or the term ends first.
    pub async fn call(
        &self,
        term: LeaderTerm,
        request: &impl Serialize,
        limit: Duration,
    ) -> Result<Bytes, LeaderCallError> {
        let leader = self.local.leader().filter(|(id, _)| *id == term.leader);
        let (_, leader) = leader.ok_or(LeaderCallError::NotHandled)?;
        let request = serde_json::to_vec(request).map_err(|_| LeaderCallError::Unsupported)?;
        let link = self.local.machine.peers.link(&leader, LinkPurpose::Rollouts);
        // A separate task reads the response even if the caller has given up, because repeatedly canceling requests
        // would close the connection.
        let response = tokio::spawn(async move { link.call(ROLLOUTS, request, limit).await });
        let response = tokio::select! {
            response = response => response.map_err(|_| LeaderCallError::NoResponse)?,
            () = self.term_changed(Some(term)) => return Err(LeaderCallError::NoResponse),
        };
        response.map_err(|error| {
            tracing::debug!("{error}");
            match error {
                PeerError::Rejected {
                    status: StatusCode::NOT_FOUND | StatusCode::BAD_REQUEST,
                    ..
                } => LeaderCallError::Unsupported,
                PeerError::Rejected { .. } => LeaderCallError::NotHandled,
                _ => LeaderCallError::NoResponse,
            }
        })
    }
}

/// Handles the request of the member with this key.
pub(crate) async fn respond(
    local: &Member,
    key: String,
    request: Value,
) -> Result<Vec<u8>, ErrorResponse> {
    let handler = local.leader_handler.get();
    let handler = handler.ok_or_else(|| unavailable("this server is still starting"))?;
    let response = handler(key, request).await;
    response.ok_or_else(|| (StatusCode::BAD_REQUEST, "unsupported request format".into()))
}
