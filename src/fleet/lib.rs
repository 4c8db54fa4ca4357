//! Decisions about nodes: which revision each one should run, and what state it is in.
//!
//! Invariant: pure. It does no I/O and reads no clock; the time is an argument. Only [`node_state`]
//! turns a report into a state.

#![cfg_attr(not(test), deny(clippy::print_stdout, clippy::print_stderr))]

mod node_state;
pub mod rollout;

pub use node_state::{
    MailServerState, NodeAssessment, NodeAssignment, OFFLINE_AFTER, WaitState, node_state, runs,
};
