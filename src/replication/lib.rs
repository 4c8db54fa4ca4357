//! The log through which every change goes, on one server or on all of a cluster.
//!
//! Every server has one: a server that stands alone is its only member (`standalone`), and admitting a
//! second server is a change of the membership. openraft replicates the log. Each wing knows one thing:
//!
//! - `log`: the entries and the vote on this disk, and the thread on which a leader's disk gets entries
//!   while the others do.
//! - `proposal`: what an entry says, its way to the leader, and who waits for its outcome.
//! - `state_machine`: what an entry does to repositories, accounts and members here, and the snapshot
//!   for a member that is too far behind.
//! - `membership`: who has been admitted, who is a member and votes, where members are, and what a key
//!   may request.
//! - `leadership`: who leads, who may be elected, and how a leader hands over.
//! - `transport`: requests between members, HTTP/2 over mutual TLS.
//! - `repair`: repositories that differ from the log, because somebody changed them by hand or the disk
//!   is damaged.
//!
//! `member` puts the wings together, `start` makes them from what is on the disk, and [`Log`] is the
//! door for the rest of the program. Small and apart are `account_sync` (the file of accounts follows the
//! log), `node_keys` (by which the server knows nodes), `audit_log` (who changed what), `notifications` (who is to be told),
//! `node_reports` (what nodes have told the members), `stale_log` (a restored or damaged log does not vote), `impairment`
//! (why a server cannot do what it should) and `status`, `shutdown`, `control` (commands on the same
//! machine), `import` (a history from Subversion) and `recover` (one survivor goes on alone).
//!
//! The life of a change:
//!
//! 1. [`Log::propose`] puts a small pack into the entry, and first has a majority sync a large one to its disks.
//! 2. The entry goes to the leader, which appends it and sends it to the others at the same time.
//! 3. A majority has it on disk: it is committed.
//! 4. Every member applies it in the order of the log, without waiting for its disk again, and readers
//!    there see it. A checkpoint syncs the repositories from time to time (`state_machine/checkpoint`).
//! 5. Whoever waits at the member that proposed it is told the outcome.

#![cfg_attr(not(test), deny(clippy::print_stdout, clippy::print_stderr))]

mod control;
mod facade;
#[doc(hidden)]
pub mod fuzzing;
mod impairment;
mod leadership;
mod log;
mod member;
mod membership;
mod node_reports;
mod proposal;
mod raft;
mod raft_runtime;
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

pub use control::{
    ask_admitted, ask_audit, ask_members, change_node_key, import, put_out, try_address,
};
pub use ecconfigd_state::{
    ANY_KEY, MAX_PUSHERS, NodeKey, NodeKeyChange, Notification, Observation, Outbox, OutboxChange,
    PUSHER_BYTES,
};
pub use facade::Log;
pub use membership::Introduction;
pub use node_reports::{NodeReportAnswers, NodeReportSource};
pub use recover::recover;
pub use start::{LogFormatError, Setting, known_members, put_aside, restore_membership};
pub use status::LogStatus;
pub use transport::MAX_ANSWER;
