//! Host facilities shared by all crates: paths, atomic files, process setup, messages, metrics and message IDs.
//!
//! Invariant: this crate does not depend on any other workspace crate, an async runtime or libgit2, so that the pure
//! crates can use it.

#![cfg_attr(not(test), deny(clippy::print_stdout, clippy::print_stderr))]

pub mod audit;
pub mod backoff;
pub mod bounded_cache;
pub mod events;
pub mod files;
pub mod glob;
pub mod help;
pub mod json;
pub mod layout;
pub mod message;
pub mod metrics;
pub mod package_switch;
pub mod print;
pub mod process;
pub mod secret_path;
pub mod service_files;
pub mod skip;
pub mod state_format;
pub mod supervisor;
pub mod system_error;
pub mod time;
pub mod tunable;
pub mod version;
