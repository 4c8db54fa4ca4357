//! Parsers for the vendor's files: the configuration syntax, `cluster.boot`, `environment` and the messaging bus
//! files. Also defines which files a working copy can contain, and masks the keys and passwords in them.
//! `assumptions` lists what is assumed about a running mail server, and `answers` interprets its output.
//!
//! Invariant: the crate only turns text into values. It modifies no files and knows nothing about servers or
//! repositories, so the server and eccfg interpret a configuration identically.

#![cfg_attr(not(test), deny(clippy::print_stdout, clippy::print_stderr))]

mod address;
pub mod answers;
pub mod assumptions;
mod checkout;
mod cluster_boot;
pub mod config;
mod environment;
pub mod include_path;
mod line_endings;
pub mod masking;
mod node_name;
pub mod peers;
pub mod samples;
mod subversion;
#[cfg(test)]
mod tests;

pub use address::{Address, AddressError};
pub use checkout::{
    GLOBAL, MAX_DEPTH, MAX_PATH, STATE_DIRECTORY, checkout_obstacle, name_obstacle, path_obstacle,
};
pub use cluster_boot::{AutoUpdate, ClusterBoot, ClusterBootError, DEFAULT_PORT, RepoSource};
pub use environment::{BadLine, Environment};
pub use line_endings::LineEnding;
pub use node_name::{is_node_name, is_same_node};
pub use subversion::{
    LiveDirectory, is_subversion_metadata, is_subversion_repository, subversion_repositories,
};
