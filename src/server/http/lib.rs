//! HTTP over TLS: connections, admission control, quotas, long-poll parking and draining.
//!
//! [`Acceptor`] accepts a connection if `admission` has a slot for it. `connection` performs the handshake, serves
//! HTTP/1.1, and passes each request to a [`Handler`]. [`Quota`] allocates memory, [`WorkPool`] allocates
//! threads for blocking work, and [`limits`] defines the limits.
//!
//! Invariant: this crate knows nothing about routes, accounts or repositories, and every resource that a client can tie
//! up (connections, bytes, queue entries, time) is bounded, in total and per address.

#![cfg_attr(not(test), deny(clippy::print_stdout, clippy::print_stderr))]

mod accept;
mod admission;
mod connection;
mod drain;
mod in_flight;
pub mod limits;
mod quota;
mod request_body;
pub mod response;
mod response_body;
mod response_quota;
mod work_pool;

use std::net::IpAddr;
use std::sync::Arc;

use ecconfigd_tls::KeyId;
use hyper::{Request, Response};
use rustls::ServerConfig;
use tokio::io::{AsyncRead, AsyncWrite};

use self::response::Body;

pub use self::accept::{Acceptor, Listener, Ping};
pub use self::admission::{ConnectedClient, ConnectionSlot, ConnectionSlots};
pub use self::drain::Drain;
pub use self::quota::{Quota, QuotaShare, Requester, network};
pub use self::request_body::{RequestBody, request_bytes};
pub use self::response_quota::{Reserved, ResponseQuota};
pub use self::work_pool::{WorkPermit, WorkPool};

/// Why this layer rejects a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Error {
    /// A quota is exhausted, or no thread became available in time.
    Busy,
    /// Blocking work panicked.
    Panicked,
}

/// The application that serves requests. Its futures are not boxed, so their full size adds to the memory used by every
/// waiting node.
pub trait Handler: Send + Sync + 'static {
    /// Responds to a request. The handler calls [`ConnectionSlot::authenticated`] once it knows who the client is.
    fn serve(
        &self,
        client: IpAddr,
        slot: &ConnectionSlot,
        request: Box<Request<RequestBody>>,
    ) -> impl Future<Output = Response<Body>> + Send;

    /// The TLS configuration for members of the cluster. It must accept no other client.
    fn member_tls(&self) -> Arc<ServerConfig>;

    /// Serves the connection of the member that authenticated with this key, until it closes.
    fn serve_member(
        &self,
        stream: impl AsyncRead + AsyncWrite + Unpin + Send + 'static,
        key: KeyId,
        from: IpAddr,
    ) -> impl Future<Output = ()> + Send;
}
