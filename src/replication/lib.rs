//! The log through which every change goes, on one server or on all of a cluster.
//!
//! Every server has one: a standalone server is its only member, and admitting a second server is a change of the
//! membership. openraft replicates the log, and `ecconfigd_state` decides what each command does.
//!
//! | module | content |
//! |---|---|
//! | `facade` | [`Log`], the API for the rest of the program |
//! | `member`, `start`, `shutdown` | a running member, made from what is on disk; `start` checks the format of the log |
//! | `log` | the entries, the vote and the rows of the state on this disk, with their write-ahead log |
//! | `proposal` | an entry, its way to the leader, and who waits for its result; `v1` reads those of version 4.2 |
//! | `state_machine` | carries out the effects of commands in the repositories; checkpoints and snapshots |
//! | `sync` | files beside the log: accounts, audit notes, node keys, and repositories changed by hand |
//! | `membership`, `leadership` | who is a member and where, what a key may request, and who leads |
//! | `transport`, `control` | requests between members, and from commands on this host: HTTP/2 over mutual TLS |
//! | `repair`, `stale_log`, `recover` | repositories that differ from the log; a log that may be old; one survivor goes on alone |
//! | `status`, `impairment`, `node_reports` | how the members are, and what nodes have reported to them |
//!
//! The life of a change:
//!
//! 1. [`Log::propose`] puts a small pack into the entry, and first has a majority sync a large one to its disks.
//! 2. The entry goes to the leader, which appends it and sends it to the others at the same time.
//! 3. A majority has it on disk: it is committed.
//! 4. Every member applies it in the order of the log, without waiting for its disk again, and readers
//!    there see it. A checkpoint syncs the repositories from time to time.
//! 5. Whoever waits at the member that proposed it gets the result.
//!
//! Invariant: an acknowledged command is on the disks of a majority, and every member carries out all of its effects,
//! after a restart if need be. A member's own disk never decides what comes of a command, unless it is the only one.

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
pub use membership::{ClusterMembers, Introduction};
pub use node_reports::{NodeReportAnswers, NodeReportSource};
pub use recover::recover;
pub use start::{LogFormatError, Setting, known_members, put_aside, restore_membership};
pub use status::LogStatus;
pub use transport::MAX_ANSWER;
