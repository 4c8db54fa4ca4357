//! The types and the configuration with which this cluster uses openraft.

use std::time::Duration;

use ecconfigd_base::tunable::Tunable;
use openraft::SnapshotPolicy;
use serde::{Deserialize, Serialize};

use super::proposal::entry::{CommandResult, Proposal};
use super::raft_runtime::RaftRuntime;
use super::state_machine::state::SnapshotManifest;

openraft::declare_raft_types!(
    /// Entries, their outcomes, members and snapshots.
    pub(super) Types:
        D = Proposal,
        R = CommandResult,
        NodeId = u64,
        Node = MemberInfo,
        SnapshotData = SnapshotManifest,
        AsyncRuntime = RaftRuntime,
);

pub(super) type Raft = openraft::Raft<Types>;
pub(super) type LogId = openraft::LogId<u64>;
pub(super) type Membership = openraft::StoredMembership<u64, MemberInfo>;
pub(super) type StorageError = openraft::StorageError<u64>;

/// A server of the cluster, as the others reach it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct MemberInfo {
    /// Its host name.
    pub(super) name: String,
    /// `HOST:PORT`.
    pub(super) address: String,
    /// The text of its [`ecconfigd_tls::KeyId`].
    pub(super) key: String,
}

/// How long a member votes for nobody else after a heartbeat of the leader, and a leader after its
/// election. A follower stands for election between 0.6 and 1 lease after the lease has expired, so commits
/// stop for up to two leases when a leader is lost. The leader sends five heartbeats per lease.
pub(super) static LEASE: Tunable = Tunable::new("LEADER_LEASE", Duration::from_secs(1));
/// Number of entries between two snapshots.
const ENTRIES_PER_SNAPSHOT: u64 = 1000;
/// Number of entries that stay in the log behind a snapshot, for members that were away for a moment.
const ENTRIES_BEHIND_SNAPSHOT: u64 = 1000;
/// Maximum number of entries in a request.
const MAX_ENTRIES_PER_REQUEST: u64 = 64;
/// Time limit for a member to fetch the objects that a snapshot names, in milliseconds: a new member
/// fetches all repositories.
pub(super) const SNAPSHOT_TIME: u64 = 30 * 60 * 1000;

/// The configuration of openraft. `elect` tells whether this member stands for election from the start.
pub(super) fn config(elect: bool) -> openraft::Config {
    let lease = LEASE.get().as_millis() as u64;
    openraft::Config {
        cluster_name: "ecconfigd".into(),
        enable_elect: elect,
        heartbeat_interval: lease / 5,
        election_timeout_min: lease * 3 / 5,
        election_timeout_max: lease,
        install_snapshot_timeout: SNAPSHOT_TIME,
        snapshot_policy: SnapshotPolicy::LogsSinceLast(ENTRIES_PER_SNAPSHOT),
        max_in_snapshot_log_to_keep: ENTRIES_BEHIND_SNAPSHOT,
        replication_lag_threshold: 2 * ENTRIES_BEHIND_SNAPSHOT,
        max_payload_entries: MAX_ENTRIES_PER_REQUEST,
        ..openraft::Config::default()
    }
}
