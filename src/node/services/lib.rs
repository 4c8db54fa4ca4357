//! Installs a node's files for its services, such as Postfix, and runs their commands as root.
//!
//! | module | purpose |
//! |---|---|
//! | `service` | root's description of a service, and its commands |
//! | `sources` | reads the node's files from the working copy, without privileges |
//! | `helper` | carries out one request as root |
//! | `plan`, `permissions` | decide what the host should have |
//! | `stage` | runs the commands that prepare and check files, before those are installed |
//! | `install`, `files` | write to the host |
//! | `copies` | keeps what recent installations have written, for a revert |
//! | `adopt` | turns the host's files into those of a working copy |
//!
//! Invariant: root never reads the working copy. It gets names and contents in a [`HelperRequest`], and writes only to the
//! places that a description names, and to its own state.

#![cfg_attr(not(test), deny(clippy::print_stdout, clippy::print_stderr))]

mod adopt;
mod copies;
mod files;
mod helper;
mod install;
mod permissions;
mod plan;
mod service;
mod sources;
mod stage;

pub use adopt::host_sources;
pub use helper::{HelperRequest, MAX_REQUEST, serve};
pub use service::{ManagedService, Step};
pub use sources::{ServiceFile, ServiceFiles, read_sources};
