//! Decisions about nodes: which revision each one should run.
//!
//! Invariant: pure. It does no I/O and reads no clock; the time is an argument.

#![cfg_attr(not(test), deny(clippy::print_stdout, clippy::print_stderr))]

pub mod rollout;
