//! Who may be a member of the cluster, who is one, and where members are reached.
//!
//! Administrators admit servers ([`ecconfigd_state::Admissions`], part of the replicated state), and
//! `global/msgc_server.conf` lists them. From both the leader derives the membership that it wants and
//! takes one step after the other towards it (`reconcile`, `plan`), once an address has been confirmed.
//! [`LocalMembership`] is what one server keeps beside the log: which keys have which rights, the
//! members' names for the next start, and whether the others have removed it. A server joins by
//! announcing itself to the members that it was introduced to (`announce`).

mod access;
mod addresses;
pub(crate) mod admit;
pub(crate) mod announce;
pub(crate) mod bootstrap;
mod cluster_members;
mod confirm_address;
mod follow_only;
mod introduction;
mod listed;
mod local;
mod plan;
pub(crate) mod reconcile;

pub(super) use access::{KeyRight, KeyRights};
pub(super) use addresses::Addresses;
pub use cluster_members::ClusterMembers;
pub use introduction::Introduction;
pub(super) use local::LocalMembership;
pub(super) use plan::MembershipView;
