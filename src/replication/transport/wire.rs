//! The requests of members: paths, bodies, and their limits. Names and forms are those of the wire:
//! other versions read them, and `tests/formats` pins them.
//!
//! The paths of requests that make a member or change its log begin with the format of the log. A server that has
//! another format does not know them, and so takes no part.

use std::io;

use bytes::Bytes;
use ecconfigd_git::protocol::Id;
use http_body_util::combinators::UnsyncBoxBody;
use openraft::{SnapshotMeta, Vote};
use serde::{Deserialize, Serialize};

use crate::proposal::entry::{CommandResult, Proposal};
use crate::raft::{LogId, MemberInfo};
use crate::state_machine::state::SnapshotManifest;

/// Entries for the log, and heartbeats. The number of the log that is meant follows this path and the
/// next two.
pub const APPEND: &str = "/v2/append";
/// A request for a vote in an election.
pub const VOTE: &str = "/v2/vote";
/// A snapshot for a member that is too far behind.
pub const SNAPSHOT: &str = "/v2/snapshot";
/// A change for the leader, as [`Propose`].
pub const PROPOSE: &str = "/v2/propose";
/// The index up to which a reader must have applied the log to see all that has been acknowledged.
pub const READ: &str = "/read";
/// The members and their status.
pub const MEMBERS: &str = "/members";
/// The status of the member that answers.
pub const STATUS: &str = "/standing";
/// The [`LogPosition`] of the member that answers.
pub const LOG_POSITION: &str = "/promise";
/// Has the member compare the repository of a subcluster with the log, and repair it.
pub const COMPARE: &str = "/compare";
/// A change that must go through the member that answers, as [`Propose`].
pub const FORWARD: &str = "/v2/forward";
/// Has the leader hand over to the member of this name.
pub const HAND_OVER: &str = "/hand-over";
/// Has the member stand for election: the leader hands over to it.
pub const LEAD: &str = "/lead";
/// An admitted server announces itself with the number of its log, in digits. The answer names the
/// members.
pub const ANNOUNCE: &str = "/v2/announce";
/// The servers that have been admitted and are no members.
pub const ADMITTED: &str = "/admitted";
/// Who changed what, the oldest first.
pub const AUDIT: &str = "/audit";
/// Revokes the admission of the server of this name.
pub const REVOKE: &str = "/put-out";
/// A change of the nodes' keys, from a command on this host.
pub const NODE_KEY: &str = "/node-key";
/// A history from Subversion, from a command on this host.
pub const IMPORT: &str = "/import";
/// Has the member look for another one, by name, at another address.
pub const TRY_ADDRESS: &str = "/look-at";
/// Has the member forget what the node of this name has said.
pub const FORGET_NODE: &str = "/forget-node";
/// What nodes have reported to the member.
pub const NODE_REPORTS: &str = "/node-reports";
/// A pack, to be stored (`PUT`) or fetched (`GET`): `/packs/NAME`.
pub const PACKS: &str = "/packs/";
/// Objects of a repository, as [`MissingObjects`] asks for them.
pub const OBJECTS: &str = "/objects";

/// The first segments of the paths with which versions up to 4.2 make those requests.
pub const OF_FORMAT_1: [&str; 6] = ["append", "vote", "snapshot", "propose", "bring", "came"];

/// The header of each request with the port on which the requesting member listens.
pub const PORT: &str = "ecconfigd-port";

/// Maximum size of an answer in JSON, in bytes.
pub const MAX_ANSWER: usize = 16 << 20;
/// Maximum size of a request in JSON, in bytes: entries, and snapshots with all references.
pub const MAX_QUESTION: usize = 64 << 20;

/// A body of any kind.
pub type MemberBody = UnsyncBoxBody<Bytes, io::Error>;

/// A snapshot, and the vote of the leader that sends it.
#[derive(Serialize, Deserialize)]
pub struct SnapshotSent {
    pub vote: Vote<u64>,
    pub meta: SnapshotMeta<u64, MemberInfo>,
    pub manifest: SnapshotManifest,
}

/// The leader's answer to a [`Propose`].
#[derive(Serialize, Deserialize)]
pub enum Proposed {
    /// The entry of this index was committed and applied.
    Decided { outcome: CommandResult, index: u64 },
    /// The member does not lead; the number of the leader, if it knows one.
    NotLeader(Option<u64>),
}

/// What a member has in its log and has promised.
#[derive(Serialize, Deserialize)]
pub struct LogPosition {
    /// The last entry of its log.
    pub last: Option<LogId>,
    /// Its vote: for the leader that it follows, or for a candidate.
    pub vote: Vote<u64>,
}

/// A change for the leader, or for the member through which it must go.
#[derive(Serialize, Deserialize)]
pub struct Propose {
    pub proposal: Proposal,
}

/// Which objects of a repository the requesting member needs, and from which commits it has all.
#[derive(Serialize, Deserialize)]
pub struct MissingObjects {
    pub subcluster: String,
    pub wants: Vec<Id>,
    pub haves: Vec<Id>,
}

/// The answer to [`READ`]; none from a member that does not lead.
#[derive(Serialize, Deserialize)]
pub struct ReadIndex(pub Option<u64>);
