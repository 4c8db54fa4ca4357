//! The replicated log, which carries every change.
//!
//! Every server has a log. A standalone server is its only member, and admitting a second server is a membership
//! change. openraft replicates the log, and `ecconfigd_state` decides what each command does.
//!
//! | module | content |
//! |---|---|
//! | `facade` | [`Log`], the API for the rest of the program |
//! | `member`, `start`, `shutdown` | starting and stopping a member |
//! | `log` | local storage of the entries, the vote and the state, with a write-ahead log |
//! | `proposal` | entries, their submission to the leader, and pending requests |
//! | `state_machine` | performs the effects of commands in the repositories; checkpoints and snapshots |
//! | `audit` | the files of the audit log, and queries |
//! | `sync` | files outside the log: accounts, node keys and keys for secrets |
//! | `membership`, `leadership` | members, their addresses and rights, elections and leadership transfer |
//! | `transport`, `host` | requests from members and from local subcommands: HTTP/2 over mutual TLS |
//! | `repair`, `stale_log`, `recover` | damaged repositories, outdated logs, and permanent loss of quorum |
//! | `health`, `status`, `node_reports` | member health, and the exchange of node reports |
//!
//! The lifecycle of a change:
//!
//! 1. [`Log::propose`] embeds a small pack in the entry. A large pack is first synced to disk on a quorum.
//! 2. The entry goes to the leader, which appends and replicates it in parallel.
//! 3. Once a quorum has it on disk, it is committed.
//! 4. Every member applies it in log order, without another fsync, and local readers see it. Periodic checkpoints
//!    sync the repositories.
//! 5. The request waiting on the proposing member receives the result.
//!
//! Invariant: an acknowledged command is on disk on a quorum, and every member performs all of its effects, after a
//! restart if necessary. The log is the only authority, also on a standalone server: a repository that differs from it
//! is repaired or unavailable. Only the first start and `recover` build a state from the files.

#![cfg_attr(not(test), deny(clippy::print_stdout, clippy::print_stderr))]

mod audit;
mod facade;
#[doc(hidden)]
pub mod fuzzing;
mod health;
mod host;
mod leadership;
mod log;
mod member;
mod membership;
mod node_reports;
mod proposal;
mod raft;

mod recover;
mod repair;
mod shutdown;
mod stale_log;
mod start;
mod state_machine;
mod status;
mod sync;
#[cfg(test)]
mod tests;
mod transport;

pub use audit::AuditLog;
pub use ecconfigd_state::{
    MAX_PUSHERS, NodeKey, NodeKeyChange, NodeKeys, Notification, Observation, Outbox, OutboxChange,
    PUSHER_BYTES,
};
pub use facade::Log;
pub use health::absence::describe_presence;
pub use health::{Freshness, MemberHealth, ServerHealth};
pub use host::{Cut, HostClient, HostError};
pub use leadership::channel::{LeaderCallError, LeaderChannel, LeaderHandler, LeaderTerm};
pub use log::newer::{NewerLog, check_log_is_readable};
pub use membership::{ClusterMembers, Introduction};
pub use node_reports::{NodeReportResponses, NodeReportSource};
pub use proposal::entry::Submission;
pub use proposal::error::Error;
pub use recover::{Recovered, RecoveryError, describe_recovery, recover};
pub use start::{
    LogConfig, is_clustered, is_new_installation, known_members, lost_log, move_repositories_aside,
    restore_membership,
};
pub use status::{LogStatus, certificate_dates};
pub use sync::credentials::CredentialLog;
pub use sync::initial_state::read_state_file;
pub use sync::key_file::{check_key_file, stored_secret_keys};
pub use sync::secret_keys::Keyring;
pub use transport::MAX_RESPONSE_BYTES;
