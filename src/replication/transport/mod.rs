//! Communication between members: HTTP/2 over mutual TLS, on the same port that clients use.
//!
//! [`Peers`] is the client side, with one link per member and purpose for openraft's messages (`rpc`) and all other
//! requests. The server side (`server`) authorizes each request (`authorize`) and dispatches it to the responsible
//! module. `wire` defines the paths and bodies.

mod authorize;
mod body;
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
    ADMIT, ADMITTED, ANNOUNCE, APPEND, AUDIT, CATCH_UP, COMPARE, FORWARD, IMPORT, LEAD,
    LOG_POSITION, LogPosition, MEMBERS, NODE_KEY, NODE_REPORTS, PROPOSE, Propose, Proposed, READ,
    REMOVE_NODE, REVOKE, ROLLOUTS, ReadIndex, STATUS, TOKENS, TRANSFER_LEADERSHIP, TRY_ADDRESS,
};
