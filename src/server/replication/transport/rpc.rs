//! openraft's messages to the other members.

use std::sync::Arc;
use std::time::{Duration, Instant};

use ecconfigd_base::metrics::METRICS;
use openraft::OptionalSend;
use openraft::errors::{RPCError, ReplicationClosed, StreamingError, Unreachable};
use openraft::network::v2::RaftNetworkV2;
use openraft::network::{RPCOption, RaftNetworkFactory};
use openraft::raft::{
    AppendEntriesRequest, AppendResult, SnapshotResponse, TransferLeaderRequest,
    TransferLeaderResponse, VoteRequest, VoteResponse,
};
use serde::Serialize;
use serde::de::DeserializeOwned;

use super::peers::{LinkPurpose, Peers};
use super::wire::{APPEND, AppendResponse, PRE_VOTE, SNAPSHOT, SUCCESSOR, SnapshotRequest, VOTE};
use crate::raft::{MemberInfo, RaftSnapshot, SNAPSHOT_TIMEOUT_MILLIS, Types, Vote};
use crate::state_machine::state::SnapshotManifest;

/// openraft suggests one heartbeat interval, which is less than the round trip between continents. The timeout must be
/// shorter than the time after which a silent connection is replaced, because one late response does not mean that the
/// connection is broken.
pub(super) const RPC_TIMEOUT: Duration = Duration::from_millis(800);

/// Creates openraft's connections to members.
pub struct NetworkFactory {
    pub peers: Arc<Peers>,
}

/// openraft's connection to one member.
pub struct PeerNetwork {
    peers: Arc<Peers>,
    id: u64,
    member: MemberInfo,
}

impl RaftNetworkFactory<Types> for NetworkFactory {
    type Network = PeerNetwork;

    async fn new_client(&mut self, id: u64, member: &MemberInfo) -> PeerNetwork {
        PeerNetwork { peers: self.peers.clone(), id, member: member.clone() }
    }
}

type RpcResult<T> = Result<T, RPCError<Types>>;

impl PeerNetwork {
    async fn call<T: DeserializeOwned>(
        &self,
        path: &str,
        request: &impl Serialize,
    ) -> RpcResult<T> {
        Ok(self.call_over(LinkPurpose::Control, path, request, RPC_TIMEOUT).await?)
    }

    /// Sends a JSON request over the link for this purpose, and parses the response. Every failure counts as
    /// unreachable, so that openraft backs off before it retries.
    async fn call_over<T: DeserializeOwned>(
        &self,
        purpose: LinkPurpose,
        path: &str,
        request: &impl Serialize,
        limit: Duration,
    ) -> Result<T, Unreachable<Types>> {
        let request = serde_json::to_vec(request).map_err(|error| Unreachable::new(&error))?;
        // The path names the target's log, because the server may have started a new one.
        let path = format!("{path}/{}", self.id);
        let response = self.peers.link(&self.member, purpose).call(&path, request, limit).await;
        let response = response.map_err(|error| Unreachable::new(&error))?;
        serde_json::from_slice(&response).map_err(|error| Unreachable::new(&error))
    }
}

impl RaftNetworkV2<Types> for PeerNetwork {
    type SnapshotData = SnapshotManifest;

    async fn append_entries(
        &mut self,
        request: AppendEntriesRequest<Types>,
        _option: RPCOption,
    ) -> RpcResult<AppendResult<Types>> {
        let started = Instant::now();
        let response: AppendResponse = self.call(APPEND, &request).await?;
        // With entries, the time would include the peer's disk write.
        if request.entries.is_empty() {
            let peer = [("peer", self.member.name.escape_default().to_string())];
            METRICS.peer_round_trip.get_or_create(&peer).observe(started.elapsed().as_secs_f64());
        }
        Ok(response.map_err(Into::into))
    }

    async fn pre_vote(
        &mut self,
        request: VoteRequest<Types>,
        _option: RPCOption,
    ) -> RpcResult<VoteResponse<Types>> {
        self.call(PRE_VOTE, &request).await
    }

    async fn vote(
        &mut self,
        request: VoteRequest<Types>,
        _option: RPCOption,
    ) -> RpcResult<VoteResponse<Types>> {
        self.call(VOTE, &request).await
    }

    async fn transfer_leader(
        &mut self,
        request: TransferLeaderRequest<Types>,
        _option: RPCOption,
    ) -> RpcResult<TransferLeaderResponse<Types>> {
        self.call(SUCCESSOR, &request).await
    }

    async fn full_snapshot(
        &mut self,
        vote: Vote,
        snapshot: RaftSnapshot,
        cancel: impl Future<Output = ReplicationClosed> + OptionalSend + 'static,
        _option: RPCOption,
    ) -> Result<SnapshotResponse<Types>, StreamingError<Types>> {
        let request = SnapshotRequest { vote, meta: snapshot.meta, manifest: snapshot.snapshot };
        // The member responds only after fetching all objects. Heartbeats use another connection.
        let limit = Duration::from_millis(SNAPSHOT_TIMEOUT_MILLIS);
        let response = self.call_over(LinkPurpose::Bulk, SNAPSHOT, &request, limit);
        METRICS.snapshots_sent.inc();
        let vote: Result<Vote, String> = tokio::select! {
            closed = cancel => return Err(StreamingError::Closed(closed)),
            response = response => response?,
        };
        Ok(SnapshotResponse::new(vote.map_err(Unreachable::from_string)?))
    }
}
