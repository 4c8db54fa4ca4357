//! Communication between members: HTTP/2 over mutual TLS, on the same port that clients use.
//!
//! [`Peers`] is the client side, with one link per member and purpose for openraft's messages (`rpc`) and all other
//! requests. The server side (`server`) authorizes each request (`authorize`) and dispatches it to the responsible
//! module. `wire` defines the paths and bodies.

mod authorize;
pub(crate) mod body;
mod link;
mod peers;
mod rpc;
pub(crate) mod server;
pub(crate) mod snapshot;
#[cfg(test)]
mod tests;
mod transfer;
pub(super) mod wire;

pub(super) use link::{PeerError, PeerLink};
pub(super) use peers::{LinkPurpose, Peers};
pub(super) use rpc::NetworkFactory;
pub(super) use server::{ErrorResponse, unavailable};
pub use wire::MAX_RESPONSE_BYTES;
pub(super) use wire::{
    ANNOUNCE, CATCH_UP, COMPARE, FORWARD, HAS_ENTRIES, LOG_POSITION, LogPosition, NODE_REPORTS,
    PROPOSE, PeerStatus, Propose, Proposed, READ, REMOVE_NODE, ROLLOUTS, ReadIndex, STATUS,
    TRANSFER_LEADERSHIP,
};
