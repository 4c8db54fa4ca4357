//! openraft's messages to the other members.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use ecconfigd_base::metrics::METRICS;
use openraft::error::{
    Fatal, NetworkError, RPCError, RaftError, RemoteError, ReplicationClosed, StreamingError,
    Unreachable,
};
use openraft::network::{RPCOption, RaftNetwork, RaftNetworkFactory};
use openraft::raft::{
    AppendEntriesRequest, AppendEntriesResponse, SnapshotResponse, VoteRequest, VoteResponse,
};
use openraft::{OptionalSend, Snapshot, Vote};
use serde::Serialize;
use serde::de::DeserializeOwned;

use super::link::PeerError;
use super::peers::{LinkPurpose, Peers};
use super::wire::{APPEND, SNAPSHOT, SnapshotRequest, VOTE};
use crate::log::LeaderAppend;
use crate::raft::{MemberInfo, SNAPSHOT_TIMEOUT_MILLIS, Types};
use crate::raft_runtime::RPC_TIMEOUT;

/// Creates openraft's connections to members.
pub struct NetworkFactory {
    pub peers: Arc<Peers>,
    pub leader_append: Arc<LeaderAppend>,
}

/// openraft's connection to one member.
pub struct PeerNetwork {
    peers: Arc<Peers>,
    leader_append: Arc<LeaderAppend>,
    id: u64,
    member: MemberInfo,
}

impl RaftNetworkFactory<Types> for NetworkFactory {
    type Network = PeerNetwork;

    async fn new_client(&mut self, id: u64, member: &MemberInfo) -> PeerNetwork {
        let Self { peers, leader_append } = self;
        let (peers, leader_append) = (peers.clone(), leader_append.clone());
        PeerNetwork { peers, leader_append, id, member: member.clone() }
    }
}

type RpcResult<T> = Result<T, RPCError<u64, MemberInfo, RaftError<u64>>>;

impl PeerNetwork {
    /// Appends the target's log ID, because the server may have started a new log.
    fn path_of(&self, path: &str) -> String {
        format!("{path}/{}", self.id)
    }

    async fn call<T: DeserializeOwned>(
        &self,
        path: &str,
        request: &impl Serialize,
        limit: Duration,
    ) -> RpcResult<T> {
        let request =
            serde_json::to_vec(request).map_err(|e| RPCError::Network(NetworkError::new(&e)))?;
        let link = self.peers.link(&self.member, LinkPurpose::Control);
        let response = link.call(&self.path_of(path), request, limit).await.map_err(rpc_error)?;
        let response: Result<T, RaftError<u64>> = serde_json::from_slice(&response)
            .map_err(|e| RPCError::Network(NetworkError::new(&e)))?;
        response.map_err(|e| RPCError::RemoteError(RemoteError::new(self.id, e)))
    }
}

/// openraft backs off from an unreachable member, but retries other errors immediately. So a rejection is reported as
/// unreachable.
fn rpc_error<E: std::error::Error>(error: PeerError) -> RPCError<u64, MemberInfo, E> {
    match error {
        PeerError::Timeout(_) => RPCError::Network(NetworkError::new(&error)),
        _ => RPCError::Unreachable(Unreachable::new(&error)),
    }
}

impl RaftNetwork<Types> for PeerNetwork {
    async fn append_entries(
        &mut self,
        request: AppendEntriesRequest<Types>,
        option: RPCOption,
    ) -> RpcResult<AppendEntriesResponse<u64>> {
        if let Some(committed) = request.leader_commit {
            // An entry must be on the leader's own disk before the leader reports it as committed.
            self.leader_append.written(committed.index).await;
        }
        let started = std::time::Instant::now();
        let response = self.call(APPEND, &request, option.hard_ttl().max(RPC_TIMEOUT)).await?;
        // With entries, the time would include the peer's disk write.
        if request.entries.is_empty() {
            let peer = [("peer", self.member.name.escape_default().to_string())];
            METRICS.peer_round_trip.get_or_create(&peer).observe(started.elapsed().as_secs_f64());
        }
        Ok(response)
    }

    async fn vote(
        &mut self,
        request: VoteRequest<u64>,
        option: RPCOption,
    ) -> RpcResult<VoteResponse<u64>> {
        self.call(VOTE, &request, option.hard_ttl().max(RPC_TIMEOUT)).await
    }

    async fn full_snapshot(
        &mut self,
        vote: Vote<u64>,
        snapshot: Snapshot<Types>,
        cancel: impl Future<Output = ReplicationClosed> + OptionalSend + 'static,
        _option: RPCOption,
    ) -> Result<SnapshotResponse<u64>, StreamingError<Types, Fatal<u64>>> {
        let Snapshot { meta, snapshot } = snapshot;
        let sent = SnapshotRequest { vote, meta, manifest: *snapshot };
        let request = serde_json::to_vec(&sent)
            .map_err(|e| StreamingError::Network(NetworkError::new(&e)))?;
        // The member responds only after fetching all objects. Heartbeats use another connection.
        let link = self.peers.link(&self.member, LinkPurpose::Bulk);
        let (path, limit) =
            (self.path_of(SNAPSHOT), Duration::from_millis(SNAPSHOT_TIMEOUT_MILLIS));
        METRICS.snapshots_sent.inc();
        let response = tokio::select! {
            closed = cancel => return Err(StreamingError::Closed(closed)),
            response = link.call(&path, request, limit) => response,
        };
        let response = response.map_err(|error| match error {
            PeerError::Timeout(_) => StreamingError::Network(NetworkError::new(&error)),
            _ => StreamingError::Unreachable(Unreachable::new(&error)),
        })?;
        let vote: Result<Vote<u64>, String> = serde_json::from_slice(&response)
            .map_err(|e| StreamingError::Network(NetworkError::new(&e)))?;
        let failed = |text| StreamingError::Network(NetworkError::new(&io::Error::other(text)));
        Ok(SnapshotResponse::new(vote.map_err(failed)?))
    }
}
