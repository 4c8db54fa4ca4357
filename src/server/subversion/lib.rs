//! Migration from the original server: import and export of Subversion dumps, and takeover of a host.
//!
//! Invariant: the original's repositories are only read, and every step of a takeover can be undone.

#![cfg_attr(not(test), deny(clippy::print_stdout, clippy::print_stderr))]

pub mod import;
pub mod takeover;
