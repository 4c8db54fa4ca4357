//! Decisions about nodes: which release each one should run ([`rollout`]), what it does about that ([`node`]), and
//! what state it is in ([`node_state`]).
//!
//! Invariant: pure. It does no I/O and reads no clock; the time is an argument. Only [`node_state`]
//! turns a report into a state.

#![cfg_attr(not(test), deny(clippy::print_stdout, clippy::print_stderr))]

pub mod canary;
pub mod change_state;
pub mod node;
mod node_state;
pub mod probation;
pub mod probe;
pub mod rollout;
pub mod traffic;

pub use node_state::{
    MachineClaim, NodeAssignment, NodeVerdict, OFFLINE_AFTER, node_state, resolve_name,
};
