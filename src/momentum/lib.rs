//! The vendor's files: the configuration syntax, cluster.boot, environment, and the files of the
//! messaging bus, and what a working copy can hold.
//!
//! Invariant: it only turns text into values. It changes no file, and knows nothing of servers or
//! repositories, so that the server and eccfg read a configuration in the same way.

#![cfg_attr(not(test), deny(clippy::print_stdout, clippy::print_stderr))]

mod address;
mod checkout;
mod cluster_boot;
pub mod config;
mod effective;
mod environment;
pub mod include_path;
mod line_endings;
mod node_name;
pub mod peers;
mod subversion;
#[cfg(test)]
mod tests;

pub use address::{Address, AddressError};
pub use checkout::{GLOBAL, checkout_obstacle};
pub use cluster_boot::{AutoUpdate, ClusterBoot, ClusterBootError, DEFAULT_PORT, RepoSource};
pub use effective::{EffectiveOptions, IncludeTarget};
pub use environment::{BadLine, Environment};
pub use line_endings::LineEnding;
pub use node_name::{is_node_name, is_same_node};
pub use subversion::{
    LiveDirectory, is_subversion_metadata, is_subversion_repository, subversion_repositories,
};
