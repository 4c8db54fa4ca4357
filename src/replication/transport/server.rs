//! Dispatches the requests of other members.

use std::convert::Infallible;
use std::fmt::Display;
use std::net::IpAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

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
    ANNOUNCE, APPEND, AUDIT_FILE, AppendResponse, COMPARE, DELETED_OBJECTS, FORWARD, HOST,
    LOG_POSITION, MemberBody, NODE_REPORTS, OBJECTS, PACKS, PORT, PRE_VOTE, PROPOSE, Propose, READ,
    REMOVE_NODE, ROLLOUTS, ReadIndex, SNAPSHOT, STATUS, SUCCESSOR, SnapshotRequest,
    TRANSFER_LEADERSHIP, VOTE,
};
use super::wire::{FETCH_SECRET_KEYS, STORE_SECRET_KEY};
use super::{body, transfer};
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
        // A member that is starting sends requests before it knows its port.
        if right == KeyRight::Member
            && let Some(port) = port_of(&request)
            && !is_address_noted.swap(true, Ordering::Relaxed)
        {
            log.member.machine.peers.addresses.announced(&key.to_string(), from, port);
        }
        let log = log.clone();
        async move { Ok::<_, Infallible>(respond(&log, request, key).await.unwrap_or_else(plain)) }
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

async fn respond(
    log: &Arc<Log>,
    request: Request<Incoming>,
    key: KeyId,
) -> Result<Response<MemberBody>, ErrorResponse> {
    let local = &log.member;
    let access = &local.membership.access;
    let authorized = AuthorizedRequest::new(access, local.id, key, &request)?;
    let path = authorized.path();
    tracing::trace!("{} {path} from the member with key {key}", request.method());
    let StateMachine { inbox, store, peers, .. } = &local.machine;
    match (request.method().clone(), path) {
        (Method::POST, APPEND) => append_entries(local, authorized.json(request).await?).await,
        (Method::POST, VOTE) => {
            let vote: VoteRequest<Types> = authorized.json(request).await?;
            require_complete_log(stale_log::may_vote(local, &vote).await)?;
            json(&local.raft.vote(vote).await.map_err(unavailable)?)
        }
        (Method::POST, PRE_VOTE) => {
            let vote: VoteRequest<Types> = authorized.json(request).await?;
            require_complete_log(stale_log::may_vote(local, &vote).await)?;
            json(&local.raft.pre_vote(vote).await.map_err(unavailable)?)
        }
        (Method::POST, SUCCESSOR) => {
            let transfer: TransferLeaderRequest<Types> = authorized.json(request).await?;
            require_complete_log(!local.stale_log.is_suspect())?;
            json(&local.raft.handle_transfer_leader(transfer).await.map_err(unavailable)?)
        }
        (Method::POST, LOG_POSITION) => {
            json(&stale_log::own_position(local).await.map_err(unavailable)?)
        }
        (Method::POST, SNAPSHOT) => {
            let sent: SnapshotRequest = authorized.json(request).await?;
            require_complete_log(stale_log::may_follow(local, &sent.vote).await)?;
            json(&snapshot::receive_snapshot(local, sent).await)
        }
        (Method::POST, PROPOSE) => {
            let Propose { proposal } = authorized.json(request).await?;
            json(&submit::append(local, proposal).await.map_err(unavailable)?)
        }
        (Method::POST, READ) if local.is_leader() => json(&ReadIndex(local.read_index().await)),
        (Method::POST, READ) => json(&ReadIndex(None)),
        (Method::POST, super::CATCH_UP) => json(&local.catch_up().await.map_err(unavailable)?),
        (Method::POST, HOST) => {
            let (operator, request) = authorized.json(request).await?;
            let response = host::execute(log, operator, request).await;
            Ok(Response::new(body::bytes(response.map_err(unavailable)?)))
        }
        (Method::POST, AUDIT_FILE) => {
            let (name, length): (String, u64) = authorized.json(request).await?;
            let audit = local.machine.audit.clone();
            let content = tokio::task::spawn_blocking(move || audit.read(&name, length)).await;
            Ok(Response::new(body::bytes(content.map_err(unavailable)?)))
        }
        (Method::POST, STORE_SECRET_KEY) => {
            let key: String = authorized.json(request).await?;
            let key = key.parse().map_err(unavailable)?;
            json(&secret_keys::add_to_key_file(local, vec![key]).await.map_err(unavailable)?)
        }
        (Method::POST, FETCH_SECRET_KEYS) => {
            let recipients = authorized.json(request).await?;
            json(&secret_keys::export(local, recipients).await)
        }
        (Method::POST, STATUS) => json(&local.own_status()),
        (Method::POST, REMOVE_NODE) => {
            let node: String = authorized.json(request).await?;
            // No receiver exists until the server is serving.
            let _ = local.removed_nodes.send(node);
            json(&())
        }
        (Method::POST, NODE_REPORTS) => {
            let query = authorized.json(request).await?;
            node_reports::own_node_reports(local, query)
                .await
                .map(|reports| Response::new(body::bytes(reports)))
        }
        (Method::POST, ROLLOUTS) => {
            let request = authorized.json(request).await?;
            let response = channel::respond(local, key.to_string(), request).await?;
            Ok(Response::new(body::bytes(response)))
        }
        (Method::POST, COMPARE) => {
            let name: String = authorized.json(request).await?;
            json(&local.repairer.compare(&name).await.map_err(|error| error.to_string()))
        }
        (Method::POST, FORWARD) => {
            let Propose { proposal } = authorized.json(request).await?;
            // The leader attributes a forwarded change to this member. So this member must know the latest membership
            // before it accepts the change.
            local.catch_up().await.map_err(unavailable)?;
            authorized.check()?;
            json(&submit::submit_forwarded(local, proposal).await.map_err(unavailable)?)
        }
        (Method::POST, TRANSFER_LEADERSHIP) => {
            let name: String = authorized.json(request).await?;
            leadership::transfer::to_named(local, &name).await;
            json(&())
        }
        (Method::POST, ANNOUNCE) => {
            let id: u64 = authorized.json(request).await?;
            announce::accept_announcement(local, key.to_string(), id).await.map_err(unavailable)?;
            let members = local.member_infos();
            json(&members.collect::<Vec<_>>())
        }
        (Method::POST, DELETED_OBJECTS) => {
            let (name, refs) = authorized.json(request).await?;
            transfer::send_deleted(store.clone(), &peers.spool_dir, name, refs).await
        }
        (Method::POST, OBJECTS) => {
            let wanted = authorized.json(request).await?;
            transfer::send_objects(store, &peers.spool_dir, wanted).await
        }
        (Method::PUT, _) if path.starts_with(PACKS) => {
            transfer::receive_pack(inbox, &peers.spool_dir, &path[PACKS.len()..], request).await
        }
        (Method::GET, _) if path.starts_with(PACKS) => {
            transfer::send_pack(inbox, &path[PACKS.len()..])
        }
        _ => Err((
            StatusCode::NOT_FOUND,
            "unsupported request; the members may be running different versions of ecconfigd"
                .into(),
        )),
    }
}

async fn append_entries(
    local: &Member,
    request: AppendEntriesRequest<Types>,
) -> Result<Response<MemberBody>, ErrorResponse> {
    require_complete_log(stale_log::may_follow(local, &request.vote).await)?;
    // openraft would acknowledge heartbeats, so this member would count toward a quorum that cannot commit.
    if local.machine.state.database.write_time() > MAX_APPEND_TIME {
        return Err(unavailable("this server cannot write to its replication log"));
    }
    let response = local.raft.append_entries(request).await.map_err(unavailable)?;
    let response: AppendResponse = response.map_err(Into::into);
    json(&response)
}

/// The port that the requesting member advertises.
fn port_of(request: &Request<Incoming>) -> Option<u16> {
    let port = request.headers().get(PORT)?.to_str().ok()?.parse().ok()?;
    Some(port).filter(|port| *port != 0)
}

fn require_complete_log(is_allowed: bool) -> Result<(), ErrorResponse> {
    if is_allowed { Ok(()) } else { Err(unavailable(STALE_LOG)) }
}

fn json(response: &impl Serialize) -> Result<Response<MemberBody>, ErrorResponse> {
    let content = serde_json::to_vec(response).map_err(unavailable)?;
    Ok(Response::new(body::bytes(content)))
}

/// The response to a temporary failure.
pub fn unavailable(error: impl Display) -> ErrorResponse {
    (StatusCode::SERVICE_UNAVAILABLE, error.to_string())
}

fn plain(error: ErrorResponse) -> Response<MemberBody> {
    let (status, text) = error;
    let mut response = Response::new(body::bytes(text.into_bytes()));
    *response.status_mut() = status;
    response
}
