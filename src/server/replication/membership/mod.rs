//! Cluster membership: admission, member addresses, and membership changes.
//!
//! Administrators admit servers ([`ecconfigd_state::Admissions`], part of the replicated state), and
//! `global/msgc_server.conf` lists them. From these two the leader derives the desired membership, confirms its
//! addresses, and moves toward it one step at a time (`reconcile`, `plan`). [`LocalMembership`] is the state that each
//! server holds outside the log: key rights, the saved member list, and whether the server was removed. A server joins
//! by announcing itself to the members that it was introduced to (`announce`).

mod access;
mod addresses;
pub(crate) mod admit;
pub(crate) mod announce;
pub(crate) mod bootstrap;
pub(crate) mod clocks;
mod cluster_members;
mod confirm_address;
pub(crate) mod eviction;
pub(crate) mod format;
mod introduction;
mod listed;
mod local;
mod log_directory;
mod plan;
mod read_replica;
pub(crate) mod reconcile;

pub(super) use access::{KeyRight, KeyRights};
pub(super) use addresses::Addresses;
pub use cluster_members::ClusterMembers;
pub use introduction::Introduction;
pub(super) use local::LocalMembership;
pub(super) use log_directory::LogDirectory;
pub(super) use plan::MembershipView;
