//! Requests from `ecconfigd` subcommands to the server on the same host. They authenticate with the server's own key.

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use ecconfigd_api::{Admitted, MemberStatus};
use ecconfigd_base::audit::AuditRecord;
use ecconfigd_base::layout::Layout;
use ecconfigd_changes::ImportedHistory;
use ecconfigd_state::{NodeKeyChange, NodeKeys};
use ecconfigd_tls::{KeyId, Pair, ServerTls};
use serde::de::DeserializeOwned;

use super::raft::MemberInfo;
use super::transport::{
    ADMIT, ADMITTED, AUDIT, IMPORT, MEMBERS, NODE_KEY, PeerError, PeerLink, REVOKE, TOKENS,
    TRY_ADDRESS,
};

/// Includes the time that the server needs to query the other members.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);
const CHANGE_TIMEOUT: Duration = Duration::from_secs(60);
/// An import indexes an entire history and sends it to the other members.
const IMPORT_TIMEOUT: Duration = Duration::from_secs(3600);

/// Fetches the status of all members from the local server at `address`.
///
/// # Errors
/// If the server does not respond.
pub fn fetch_members(layout: &Layout, address: SocketAddr) -> io::Result<Vec<MemberStatus>> {
    call(layout, address, MEMBERS, Vec::new(), REQUEST_TIMEOUT)
}

/// Fetches the servers that have been admitted but are not members.
///
/// # Errors
/// If the server does not respond.
pub fn fetch_admitted(layout: &Layout, address: SocketAddr) -> io::Result<Vec<Admitted>> {
    call(layout, address, ADMITTED, Vec::new(), REQUEST_TIMEOUT)
}

/// Fetches the audit records, oldest first.
///
/// # Errors
/// If the server does not respond.
pub fn fetch_audit(layout: &Layout, address: SocketAddr) -> io::Result<Vec<AuditRecord>> {
    call(layout, address, AUDIT, Vec::new(), REQUEST_TIMEOUT)
}

/// Admits a server to the cluster. The inner error is the server's rejection.
///
/// # Errors
/// If the server does not respond.
pub fn admit_member(
    layout: &Layout,
    address: SocketAddr,
    name: &str,
    key: KeyId,
) -> io::Result<Result<(), String>> {
    call(layout, address, ADMIT, serde_json::to_vec(&(name, key.to_string()))?, CHANGE_TIMEOUT)
}

/// Revokes a server's admission and removes it from the cluster. The inner error is the server's rejection.
///
/// # Errors
/// If the server does not respond.
pub fn remove_member(
    layout: &Layout,
    address: SocketAddr,
    name: &str,
) -> io::Result<Result<(), String>> {
    call(layout, address, REVOKE, serde_json::to_vec(name)?, CHANGE_TIMEOUT)
}

/// Fetches the node keys and join tokens, and the names of the subclusters. The inner error is the server's rejection.
///
/// # Errors
/// If the server does not respond.
pub fn fetch_tokens(
    layout: &Layout,
    address: SocketAddr,
) -> io::Result<Result<(NodeKeys, Vec<String>), String>> {
    call(layout, address, TOKENS, Vec::new(), CHANGE_TIMEOUT)
}

/// Changes the node keys. The inner error is the server's rejection.
///
/// # Errors
/// If the server does not respond.
pub fn change_node_key(
    layout: &Layout,
    address: SocketAddr,
    change: NodeKeyChange,
) -> io::Result<Result<(), String>> {
    call(layout, address, NODE_KEY, serde_json::to_vec(&change)?, CHANGE_TIMEOUT)
}

/// Makes the server try to reach a member at another address. The inner error is the server's rejection.
///
/// # Errors
/// If the server does not respond.
pub fn try_address(
    layout: &Layout,
    address: SocketAddr,
    name: &str,
    at: &str,
) -> io::Result<Result<(), String>> {
    call(layout, address, TRY_ADDRESS, serde_json::to_vec(&(name, at))?, CHANGE_TIMEOUT)
}

/// Makes the server import a history. The inner error is the server's rejection.
///
/// # Errors
/// If the server does not respond.
pub fn import(
    layout: &Layout,
    address: SocketAddr,
    history: &ImportedHistory,
) -> io::Result<Result<(), String>> {
    call(layout, address, IMPORT, serde_json::to_vec(history)?, IMPORT_TIMEOUT)
}

fn call<T: DeserializeOwned>(
    layout: &Layout,
    address: SocketAddr,
    path: &str,
    request: Vec<u8>,
    limit: Duration,
) -> io::Result<T> {
    let pair = Pair::load(&layout.certificates()).map_err(io::Error::other)?;
    let tls = Arc::new(ServerTls::new(pair).map_err(io::Error::other)?);
    let key = tls.key().map_err(io::Error::other)?.to_string();
    let name = format!("ecconfigd on {address}");
    let member = MemberInfo { name, address: address.to_string(), key };
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    let link = PeerLink::new(member, Arc::default(), tls);
    match runtime.block_on(link.call(path, request, limit)) {
        Ok(response) => Ok(serde_json::from_slice(&response)?),
        Err(PeerError::Unreachable(_, cause)) => Err(cause),
        Err(other) => Err(io::Error::other(other)),
    }
}
