//! The paths, bodies and size limits of requests between members. `tests/formats` pins them.
//!
//! The paths of requests that add a member or change its log begin with the format that introduced them. They do not
//! follow the cluster's format, because members must reach each other before, during and after a raise.

use std::collections::BTreeSet;
use std::io;

use bytes::Bytes;
use ecconfigd_api::SelfReportedStatus;
use ecconfigd_git::protocol::Id;
use http_body_util::combinators::UnsyncBoxBody;
use openraft::raft::StreamAppendError;
use serde::{Deserialize, Serialize};

use crate::health::divergence::HistorySample;
use crate::proposal::entry::{CommandResult, Proposal};
use crate::raft::{LogId, SnapshotMeta, Types, Vote};
use crate::state_machine::state::SnapshotManifest;

/// Log entries and heartbeats. The target's log ID is appended to this path and the next four.
pub const APPEND: &str = "/v1/append";
/// Whether the member would vote for the sender. It changes nothing.
pub const PRE_VOTE: &str = "/v1/pre-vote";
/// A request for a vote in an election.
pub const VOTE: &str = "/v1/vote";
/// The leader names its successor, which starts an election.
pub const SUCCESSOR: &str = "/v1/successor";
/// A snapshot for a member that is too far behind.
pub const SNAPSHOT: &str = "/v1/snapshot";
/// A change for the leader, as [`Propose`].
pub const PROPOSE: &str = "/v1/propose";
/// The index that must be applied for a linearizable read.
pub const READ: &str = "/read";
/// Makes the member apply every committed entry before it responds.
pub const CATCH_UP: &str = "/catch-up";
/// The [`PeerStatus`] of the responding member, given the index that the sender has applied.
pub const STATUS: &str = "/standing";
/// The [`LogPosition`] of the responding member.
pub const LOG_POSITION: &str = "/promise";
/// Compares a subcluster's repository with the log, and repairs it.
pub const COMPARE: &str = "/compare";
/// A change to a subcluster that is pinned to the responding member, as [`Propose`].
pub const FORWARD: &str = "/v1/forward";
/// Makes the leader transfer leadership to the named member.
pub const TRANSFER_LEADERSHIP: &str = "/hand-over";
/// An admitted server announces its log ID, in decimal. The response lists the members.
pub const ANNOUNCE: &str = "/v1/announce";
/// The query of an [`ANNOUNCE`] request whose log is not empty.
pub const HAS_ENTRIES: &str = "has-entries";
/// A request from a subcommand on the same host.
pub const HOST: &str = "/host";
/// Removes the reports of the named node.
pub const REMOVE_NODE: &str = "/forget-node";
/// The node reports that the member has received.
pub const NODE_REPORTS: &str = "/node-reports";
/// Changed node reports, rollout commands and status requests for the leader.
pub const ROLLOUTS: &str = "/rollouts";
/// A new private key for secrets, which the member stores before it responds.
pub const STORE_SECRET_KEY: &str = "/store-secret-key";
/// The private keys for a list of recipients, as far as the member has them.
pub const FETCH_SECRET_KEYS: &str = "/secret-keys";
/// The beginning of a file of the audit log, given as its name and a length in bytes.
pub const AUDIT_FILE: &str = "/audit-file";
/// A pack with all objects of a deleted subcluster, given as its name and its references.
pub const DELETED_OBJECTS: &str = "/deleted-objects";
/// A pack, to be stored (`PUT`) or fetched (`GET`): `/packs/NAME`.
pub const PACKS: &str = "/packs/";
/// The objects described by a [`MissingObjects`].
pub const OBJECTS: &str = "/objects";

/// The request header that advertises the sender's listening port.
pub const PORT: &str = "ecconfigd-port";

/// Maximum size of a JSON response, in bytes.
pub const MAX_RESPONSE_BYTES: usize = 16 << 20;
/// Maximum size of a JSON request, in bytes. It must accommodate entries, and snapshots with all their references.
pub const MAX_REQUEST_BYTES: usize = 64 << 20;

pub type MemberBody = UnsyncBoxBody<Bytes, io::Error>;

/// The response to [`APPEND`]: the last entry that the member has accepted.
pub type AppendResponse = Result<Option<LogId>, StreamAppendError<Types>>;

/// A snapshot, and the vote of the leader that sends it.
#[derive(Serialize, Deserialize)]
pub struct SnapshotRequest {
    pub vote: Vote,
    pub meta: SnapshotMeta,
    pub manifest: SnapshotManifest,
}

/// The leader's response to a [`Propose`].
#[derive(Serialize, Deserialize)]
pub enum Proposed {
    /// The entry at this index was committed and applied.
    Committed { outcome: CommandResult, index: u64 },
    /// The member is not the leader. Contains the leader's ID, if known.
    NotLeader(Option<u64>),
}

/// What a member reports about itself to the others.
#[derive(Clone, Default, Serialize, Deserialize)]
pub struct PeerStatus {
    /// The part that clients see.
    pub public: SelfReportedStatus,
    /// Whether it has a leader through which it can commit.
    pub has_leader: bool,
    pub is_leader: bool,
    /// Whether it had a quorum as the leader, has lost it, and knows of no later election.
    pub has_lost_quorum: bool,
    /// Whether it is intact, has a complete log, and is not stopping.
    pub may_lead: bool,
    /// The voters to which its requests fail.
    pub unreachable: BTreeSet<u64>,
    pub history: HistorySample,
}

/// The end of a member's log, and its vote.
#[derive(Serialize, Deserialize)]
pub struct LogPosition {
    pub last: Option<LogId>,
    /// The member's vote, either for the leader that it follows or for a candidate.
    pub vote: Vote,
}

/// A change for the leader, or for the member that its subcluster is pinned to.
#[derive(Serialize, Deserialize)]
pub struct Propose {
    pub proposal: Proposal,
}

/// A request for objects, with git's wants and haves.
#[derive(Serialize, Deserialize)]
pub struct MissingObjects {
    pub subcluster: String,
    pub wants: Vec<Id>,
    pub haves: Vec<Id>,
}

/// The response to [`READ`]; `None` from a member that is not the leader.
#[derive(Serialize, Deserialize)]
pub struct ReadIndex(pub Option<u64>);
