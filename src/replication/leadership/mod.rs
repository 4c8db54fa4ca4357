//! Elections and leadership transfer.
//!
//! [`Leadership`] knows whether this member is the leader, and `channel` carries requests to the leader.

pub(super) mod channel;
mod leader;

mod transfer;

pub(super) use leader::Leadership;
