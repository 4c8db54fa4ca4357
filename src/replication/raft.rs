//! The type parameters and configuration of openraft.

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

/// The identity and address of a member.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct MemberInfo {
    /// The host name.
    pub(super) name: String,
    /// The address, as `HOST:PORT`.
    pub(super) address: String,
    /// The [`ecconfigd_tls::KeyId`], as a string.
    pub(super) key: String,
}

/// How long a member refuses to vote for another candidate after a heartbeat, or a leader after its election. A
/// follower starts an election 0.6 to 1 lease after the lease expires, so losing the leader blocks commits for up to
/// two leases. The leader sends five heartbeats per lease.
pub(super) static LEASE: Tunable = Tunable::new("LEADER_LEASE", Duration::from_secs(1));
const ENTRIES_PER_SNAPSHOT: u64 = 1000;
/// Entries retained after a snapshot, so that members can catch up after a brief outage.
const ENTRIES_BEHIND_SNAPSHOT: u64 = 1000;
const MAX_ENTRIES_PER_REQUEST: u64 = 64;
/// Timeout for fetching the objects of a snapshot, in milliseconds. A new member fetches all repositories.
pub(super) const SNAPSHOT_TIMEOUT_MILLIS: u64 = 30 * 60 * 1000;

/// `elect` determines whether this member may start elections right away.
pub(super) fn config(elect: bool) -> openraft::Config {
    let lease = LEASE.get().as_millis() as u64;
    openraft::Config {
        cluster_name: "ecconfigd".into(),
        enable_elect: elect,
        heartbeat_interval: lease / 5,
        election_timeout_min: lease * 3 / 5,
        election_timeout_max: lease,
        install_snapshot_timeout: SNAPSHOT_TIMEOUT_MILLIS,
        snapshot_policy: SnapshotPolicy::LogsSinceLast(ENTRIES_PER_SNAPSHOT),
        max_in_snapshot_log_to_keep: ENTRIES_BEHIND_SNAPSHOT,
        replication_lag_threshold: 2 * ENTRIES_BEHIND_SNAPSHOT,
        max_payload_entries: MAX_ENTRIES_PER_REQUEST,
        ..openraft::Config::default()
    }
}
