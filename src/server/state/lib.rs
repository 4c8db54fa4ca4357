//! The replicated state, the commands that change it, and the function that applies them.
//!
//! Every member of a cluster calls [`apply`] with the same requests in the same order. It returns the next
//! [`State`], an [`Outcome`] for the client, and the [`Effect`]s that `replication` performs in the repositories.
//!
//! | file | content |
//! |---|---|
//! | `request`, `authority` | a request's ID and stored outcome, and what authorized it |
//! | `credentials` | passwords, tokens and node keys, and whether one is valid |
//! | `command` | the commands in the log, and the reasons for rejecting one |
//! | `subcluster_change` | the operations on one subcluster, and its overrides |
//! | `changes` | the record of each change |
//! | `waiting` | proposals and scheduled changes, and what can happen to them |
//! | `apply` | what each command does |
//! | `format` | when the cluster's format is raised |
//! | `state`, `table` | the state, and the rows in which it is stored |
//! | the other files | parts of the state with their own rules |
//!
//! Invariant: pure. It does no I/O and reads no clock; each entry carries the leader's time. A rejected request changes
//! nothing, and no request takes effect twice. The serialized forms are on disk and on the wire, and
//! `replication/tests/formats` pins them.

#![cfg_attr(not(test), deny(clippy::print_stdout, clippy::print_stderr))]

mod admissions;
mod apply;
mod audit;
mod authority;
mod changes;
mod clock;
mod command;
mod credentials;
mod deleted;
mod format;
mod history;
mod outbox;
mod pushers;
mod request;
mod secret_keys;
mod state;
mod subcluster_change;
mod table;
#[cfg(test)]
mod tests;
mod traffic;
mod waiting;

pub use admissions::{Admission, Admissions};
pub use apply::{Effect, apply, apply_command, has_effect};
pub use audit::{AuditAppend, AuditEvent, AuditFile, AuditIndex, describe};
pub use authority::{Authority, Grant};
pub use changes::{Cancellation, Change, ChangeStatus, Changes, MAX_COMMITTED_CHANGES};
pub use clock::{ClockReadings, ClusterTime, ExpiryClock};
pub use command::{Command, Outcome, Rejection};
pub use credentials::api_tokens::{ApiToken, ApiTokenChange, ApiTokenRejection, ApiTokens};
pub use credentials::join_tokens::{JoinToken, JoinTokenChange, JoinTokens};
pub use credentials::node_keys::{
    NodeKey, NodeKeyChange, NodeKeyRejection, NodeKeys, NodeRegistration,
};
pub use credentials::{Creator, Credential};
pub use deleted::{DeletedSubcluster, RETENTION_DAYS};
pub use ecconfigd_fleet::rollout::{ChangeOptions, ChangePart};
pub use format::{FormatSupport, format_rejection, next_format};
pub use history::LogHistory;
pub use outbox::{Notification, Observation, Outbox, OutboxChange};
pub use pushers::{MAX_PUSHERS, PUSHER_BYTES, Pushers};
pub use request::{LogRequest, Outcomes, RequestId};
pub use secret_keys::{SecretKeyChange, SecretKeyOperation, SecretKeyRecord, SecretKeyTable};
pub use state::{Refs, State, SubclusterState};
pub use subcluster_change::{Operation, Origin, Overrides, RefTransaction, SubclusterChange};
pub use table::{StateRow, StateTable};
pub use traffic::TrafficTable;
pub use waiting::{
    CANCELLED, ChangeTransition, Conditions, Contribution, Predecessor, ProposalPush,
    TransitionStep, WaitingChange, is_proposal_name,
};
