//! The server's use cases. The API and the console call the same functions.
//!
//! | module | use case |
//! |---|---|
//! | [`login`] | check a password or a token, and throttle guessing |
//! | [`credentials`] | create, list and end accounts and tokens |
//! | [`push`] | receive, authorize, validate and commit a change |
//! | [`approval`] | show, approve or reject a proposal |
//! | [`scheduled`] | list or cancel scheduled changes, and deploy them when they are due |
//! | [`rollouts`] | roll out a revision in waves |
//! | [`subclusters`] | create, copy, delete or lock a subcluster; revert or cherry-pick a revision |
//! | [`saved_files`] | commit the files that nodes save |
//! | [`secrets`] | create or destroy a key for secrets, decrypt them, and audit their readers |
//! | [`node_keys`] | register a node, or revoke its key |
//! | [`node_identity`] | authenticate and authorize a node by its key |
//! | [`node_reports`], [`fleet`] | collect node reports from all members |
//! | [`members`] | admit or remove a member |
//! | `notifications` | detect events, and send webhooks and mail |
//!
//! Invariant: every change goes through the replicated log, and every change to a subcluster's files also goes through
//! [`push::Push`], so that no interface can bypass a rule. Nothing here parses a request.

#![cfg_attr(not(test), deny(clippy::print_stdout, clippy::print_stderr))]

mod app;
pub mod approval;
mod blocking_work;
mod caller;
pub mod changes;
pub mod credentials;
mod error;
mod expiry;
pub mod fleet;
pub mod included;
pub mod limits;
pub mod login;
pub mod members;
pub mod node_identity;
pub mod node_keys;
pub mod node_reports;
mod notifications;
pub mod push;
pub mod rollouts;
pub mod saved_files;
pub mod scheduled;
pub mod secrets;
pub mod subclusters;

pub use ecconfigd_replication::AuditLog;

pub use self::app::{App, Pools, Quotas};
pub use self::caller::Caller;
pub use self::error::{Error, unreadable};
