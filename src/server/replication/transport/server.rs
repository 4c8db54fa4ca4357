//! Dispatches the requests of other members.

use std::convert::Infallible;
use std::fmt::Display;
use std::net::IpAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use ecconfigd_api::Impairment;
use ecconfigd_tls::KeyId;
use hyper::body::Incoming;
use hyper::server::conn::http2;
use hyper::service::service_fn;
use hyper::{Method, Request, Response, StatusCode};
use hyper_util::rt::{TokioExecutor, TokioIo, TokioTimer};
use openraft::raft::{AppendEntriesRequest, TransferLeaderRequest, VoteRequest};
use serde::Serialize;
use tokio::io::{AsyncRead, AsyncWrite};

use super::authorize::AuthorizedRequest;
use super::wire::{
    ANNOUNCE, APPEND, AUDIT_FILE, AppendResponse, CATCH_UP, COMPARE, DELETED_OBJECTS,
    FETCH_SECRET_KEYS, FORWARD, HAS_ENTRIES, HOST, LOG_POSITION, MemberBody, NODE_REPORTS, OBJECTS,
    PACKS, PORT, PRE_VOTE, PROPOSE, Propose, READ, REMOVE_NODE, ROLLOUTS, ReadIndex, SNAPSHOT,
    STATUS, STORE_SECRET_KEY, SUCCESSOR, SnapshotRequest, TRANSFER_LEADERSHIP, VOTE,
};
use super::{body, transfer};
use crate::health::divergence::contradicts;
use crate::leadership::{self, channel};
use crate::member::Member;
use crate::membership::KeyRight;
use crate::membership::announce;
use crate::node_reports;
use crate::proposal::submit;
use crate::raft::Types;
use crate::stale_log;
use crate::state_machine::machine::StateMachine;
use crate::sync::secret_keys;
use crate::transport::snapshot;
use crate::{Log, host};

/// Long enough for a slow disk, and short enough to leave time for an election within ten seconds.
const MAX_APPEND_TIME: Duration = Duration::from_secs(3);
const STALE_LOG: &str = "this server's replication log may be an outdated copy";

/// The status and body of an error response.
pub type ErrorResponse = (StatusCode, String);

type HandlerResult = Result<Response<MemberBody>, ErrorResponse>;

/// Serves a connection until it closes or its key loses its right.
pub async fn serve(
    log: Arc<Log>,
    stream: impl AsyncRead + AsyncWrite + Unpin + Send + 'static,
    key: KeyId,
    from: IpAddr,
) {
    let access = log.member.membership.access.clone();
    let right = access.right(&key);
    let is_address_noted = AtomicBool::new(false);
    let service = service_fn(move |request: Request<Incoming>| {
        // Note the member's address once per connection, in case it has moved. The first request may not do, because a
        // member that is starting does not know its port yet.
        if right == KeyRight::Member
            && let Some(port) = port_of(&request)
            && !is_address_noted.swap(true, Ordering::Relaxed)
        {
            log.member.machine.peers.addresses.record_source(&key.to_string(), from, port);
        }
        let log = log.clone();
        async move {
            Ok::<_, Infallible>(respond(&log, request, key).await.unwrap_or_else(error_response))
        }
    });
    let connection = http2::Builder::new(TokioExecutor::new())
        .timer(TokioTimer::new())
        .serve_connection(TokioIo::new(stream), service);
    tokio::select! {
        ended = connection => if let Err(error) = ended {
            tracing::debug!("connection from a member was closed: {error}");
        },
        () = access.wait_until_less_than(&key, right) => tracing::debug!(
            "closing a connection because key {key} no longer belongs to a member",
        ),
    }
}

/// Authorizes and handles one request from the peer with this key. Everything except a pack transfer is a `POST`.
async fn respond(log: &Arc<Log>, request: Request<Incoming>, key: KeyId) -> HandlerResult {
    let local = &log.member;
    let access = &local.membership.access;
    let authorized = AuthorizedRequest::new(access, local.id, key, &request)?;
    let path = authorized.path();
    tracing::trace!("{} {path} from the member with key {key}", request.method());
    let StateMachine { inbox, peers, .. } = &local.machine;
    match (request.method().clone(), path.strip_prefix(PACKS)) {
        (Method::PUT, Some(pack)) => {
            transfer::receive_pack(inbox, &peers.spool_dir, pack, request).await
        }
        (Method::GET, Some(pack)) => transfer::send_pack(inbox, pack),
        (Method::POST, None) => respond_to_post(log, &authorized, request, key).await,
        _ => Err(unsupported_request()),
    }
}

/// Passes the JSON body of a request to the handler for its path. [`super::wire`] describes each path.
async fn respond_to_post(
    log: &Arc<Log>,
    authorized: &AuthorizedRequest<'_>,
    request: Request<Incoming>,
    key: KeyId,
) -> HandlerResult {
    let local = &log.member;
    let StateMachine { store, peers, .. } = &local.machine;
    match authorized.path() {
        // Until it is known which history stays, none may grow or be overwritten.
        APPEND | VOTE | PRE_VOTE | SUCCESSOR | SNAPSHOT | PROPOSE | FORWARD
            if local.has_diverged() =>
        {
            Err(unavailable(Impairment::Diverged))
        }

        // openraft's messages.
        APPEND => append_entries(local, authorized.json(request).await?).await,
        VOTE => vote(local, authorized.json(request).await?).await,
        PRE_VOTE => pre_vote(local, authorized.json(request).await?).await,
        SUCCESSOR => accept_successor(local, authorized.json(request).await?).await,
        SNAPSHOT => install_snapshot(local, authorized.json(request).await?).await,

        // Changes and consistent reads.
        PROPOSE => append_proposal(local, authorized.json(request).await?).await,
        FORWARD => submit_forwarded(local, authorized, authorized.json(request).await?).await,
        READ => read_index(local).await,
        CATCH_UP => json(&local.catch_up().await.map_err(unavailable)?),

        // Membership and leadership.
        STATUS => json(&local.status_for(authorized.json(request).await?)),
        LOG_POSITION => json(&stale_log::own_position(local).await.map_err(unavailable)?),
        ANNOUNCE => {
            let has_entries = request.uri().query() == Some(HAS_ENTRIES);
            accept_announcement(local, key, authorized.json(request).await?, has_entries).await
        }
        TRANSFER_LEADERSHIP => transfer_leadership(local, authorized.json(request).await?).await,

        // Data that is stored outside the log.
        STORE_SECRET_KEY => store_secret_key(local, authorized.json(request).await?).await,
        FETCH_SECRET_KEYS => {
            json(&secret_keys::export(local, authorized.json(request).await?).await)
        }
        COMPARE => compare_repository(local, authorized.json(request).await?).await,
        AUDIT_FILE => {
            let (name, length) = authorized.json(request).await?;
            send_audit_file(local, name, length).await
        }
        OBJECTS => {
            transfer::send_objects(store, &peers.spool_dir, authorized.json(request).await?).await
        }
        DELETED_OBJECTS => {
            let (name, refs) = authorized.json(request).await?;
            transfer::send_deleted(store.clone(), &peers.spool_dir, name, refs).await
        }

        // Nodes and rollouts.
        REMOVE_NODE => remove_node(local, authorized.json(request).await?),
        NODE_REPORTS => {
            let query = authorized.json(request).await?;
            node_reports::own_node_reports(local, query).await.map(ok_response)
        }
        ROLLOUTS => {
            let request = authorized.json(request).await?;
            channel::respond(local, key.to_string(), request).await.map(ok_response)
        }

        // Subcommands on this host.
        HOST => {
            let (operator, request) = authorized.json(request).await?;
            host::execute(log, operator, request).await.map(ok_response).map_err(unavailable)
        }
        _ => Err(unsupported_request()),
    }
}

/// Passes the leader's entries or heartbeat to openraft, unless this member must not acknowledge them.
async fn append_entries(local: &Member, request: AppendEntriesRequest<Types>) -> HandlerResult {
    require_complete_log(stale_log::may_follow(local, &request.vote).await)?;
    // openraft would acknowledge heartbeats, so this member would count toward a quorum that cannot commit.
    if local.machine.state.database.write_time() > MAX_APPEND_TIME {
        return Err(unavailable("this server cannot write to its replication log"));
    }
    // Until the members have compared their histories, openraft would put the leader's entries on top of this one.
    let mut entries =
        request.prev_log_id.iter().chain(request.entries.iter().map(|entry| &entry.log_id));
    if let Some(applied) = local.machine.state.current().applied
        && entries.any(|entry| contradicts(*entry, applied))
    {
        return Err(unavailable(Impairment::Diverged));
    }
    let response = local.raft.append_entries(request).await.map_err(unavailable)?;
    let response: AppendResponse = response.map_err(Into::into);
    json(&response)
}

async fn vote(local: &Member, request: VoteRequest<Types>) -> HandlerResult {
    require_complete_log(stale_log::may_vote(local, &request).await)?;
    json(&local.raft.vote(request).await.map_err(unavailable)?)
}

async fn pre_vote(local: &Member, request: VoteRequest<Types>) -> HandlerResult {
    require_complete_log(stale_log::may_vote(local, &request).await)?;
    json(&local.raft.pre_vote(request).await.map_err(unavailable)?)
}

async fn accept_successor(local: &Member, request: TransferLeaderRequest<Types>) -> HandlerResult {
    require_complete_log(!local.stale_log.is_suspect())?;
    json(&local.raft.handle_transfer_leader(request).await.map_err(unavailable)?)
}

async fn install_snapshot(local: &Arc<Member>, sent: SnapshotRequest) -> HandlerResult {
    require_complete_log(stale_log::may_follow(local, &sent.vote).await)?;
    json(&snapshot::receive_snapshot(local, sent).await)
}

async fn append_proposal(local: &Member, request: Propose) -> HandlerResult {
    json(&submit::append(local, request.proposal).await.map_err(unavailable)?)
}

/// Submits another member's commit to a subcluster that is pinned to this member.
async fn submit_forwarded(
    local: &Member,
    authorized: &AuthorizedRequest<'_>,
    request: Propose,
) -> HandlerResult {
    // The leader attributes the change to this member, and cannot tell whether its sender has been removed. So the
    // sender is authorized again here, under the latest membership.
    local.catch_up().await.map_err(unavailable)?;
    authorized.check()?;
    json(&submit::submit_forwarded(local, request.proposal).await.map_err(unavailable)?)
}

async fn read_index(local: &Member) -> HandlerResult {
    let index = if local.is_leader() { local.read_index().await } else { None };
    json(&ReadIndex(index))
}

async fn accept_announcement(
    local: &Member,
    key: KeyId,
    log_id: u64,
    has_entries: bool,
) -> HandlerResult {
    announce::accept_announcement(local, key.to_string(), log_id, has_entries)
        .await
        .map_err(unavailable)?;
    json(&local.member_infos().collect::<Vec<_>>())
}

async fn transfer_leadership(local: &Member, successor: String) -> HandlerResult {
    leadership::transfer::to_named(local, &successor).await;
    json(&())
}

async fn store_secret_key(local: &Arc<Member>, private_key: String) -> HandlerResult {
    let key = private_key.parse().map_err(unavailable)?;
    json(&secret_keys::add_to_key_file(local, vec![key]).await.map_err(unavailable)?)
}

async fn compare_repository(local: &Member, subcluster: String) -> HandlerResult {
    json(&local.repairer.compare(&subcluster).await.map_err(|error| error.to_string()))
}

async fn send_audit_file(local: &Member, name: String, length: u64) -> HandlerResult {
    let audit = local.machine.audit.clone();
    let content = tokio::task::spawn_blocking(move || audit.read(&name, length)).await;
    content.map(ok_response).map_err(unavailable)
}

fn remove_node(local: &Member, node: String) -> HandlerResult {
    // No receiver exists until the server is serving.
    let _ = local.removed_nodes.send(node);
    json(&())
}

/// The port that the requesting member advertises.
fn port_of(request: &Request<Incoming>) -> Option<u16> {
    let port = request.headers().get(PORT)?.to_str().ok()?.parse().ok()?;
    Some(port).filter(|port| *port != 0)
}

fn require_complete_log(is_allowed: bool) -> Result<(), ErrorResponse> {
    if is_allowed { Ok(()) } else { Err(unavailable(STALE_LOG)) }
}

fn json(response: &impl Serialize) -> HandlerResult {
    let content = serde_json::to_vec(response).map_err(unavailable)?;
    Ok(ok_response(content))
}

fn ok_response(content: Vec<u8>) -> Response<MemberBody> {
    Response::new(body::bytes(content))
}

fn unsupported_request() -> ErrorResponse {
    let text = "unsupported request; the members may be running different versions of ecconfigd";
    (StatusCode::NOT_FOUND, text.into())
}

/// The response to a temporary failure.
pub fn unavailable(error: impl Display) -> ErrorResponse {
    (StatusCode::SERVICE_UNAVAILABLE, error.to_string())
}

fn error_response(error: ErrorResponse) -> Response<MemberBody> {
    let (status, text) = error;
    let mut response = Response::new(body::bytes(text.into_bytes()));
    *response.status_mut() = status;
    response
}
