//! The type parameters and configuration of openraft.

use std::time::Duration;

use ecconfigd_base::tunable::Tunable;
use openraft::SnapshotPolicy;
use openraft::type_config::alias;
use serde::{Deserialize, Serialize};

use super::proposal::entry::{CommandResult, Proposal};
use super::state_machine::StateMachine;
use super::state_machine::state::SnapshotManifest;

openraft::declare_raft_types!(
    /// Entries, their outcomes, and members.
    pub(super) Types:
        D = Proposal,
        R = CommandResult,
        NodeId = u64,
        Node = MemberInfo,
);

pub(super) type Raft = openraft::Raft<Types, StateMachine>;
pub(super) type RaftEntry = alias::EntryOf<Types>;
pub(super) type LogId = alias::LogIdOf<Types>;
pub(super) type Membership = alias::StoredMembershipOf<Types>;
pub(super) type RaftMetrics = openraft::RaftMetrics<Types>;
pub(super) type RaftSnapshot = alias::SnapshotOf<Types, SnapshotManifest>;
pub(super) type SnapshotMeta = alias::SnapshotMetaOf<Types>;
pub(super) type Vote = alias::VoteOf<Types>;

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

/// How long a member refuses to vote for another candidate after a heartbeat, and how long a leader continues without
/// responses from a quorum. A follower starts an election 0.6 to 1 lease after the lease expires, so losing the leader
/// blocks commits for up to two leases. The leader sends five heartbeats per lease.
pub(super) static LEASE: Tunable = Tunable::new("LEADER_LEASE", Duration::from_secs(1));
const ENTRIES_PER_SNAPSHOT: u64 = 1000;
/// Entries retained after a snapshot, so that members can catch up after a brief outage.
const ENTRIES_BEHIND_SNAPSHOT: u64 = 1000;
const MAX_ENTRIES_PER_REQUEST: u64 = 64;
const MAX_QUEUED_REQUESTS: u64 = 1024;
/// Timeout for fetching the objects of a snapshot, in milliseconds. A new member fetches all repositories.
pub(super) const SNAPSHOT_TIMEOUT_MILLIS: u64 = 30 * 60 * 1000;

/// `elect` determines whether this member may start elections right away.
pub(super) fn config(elect: bool) -> openraft::Config {
    let lease = LEASE.get().as_millis() as u64;
    openraft::Config {
        cluster_name: "ecconfigd".into(),
        enable_elect: elect,
        // A member that cannot win an election must not depose a working leader.
        enable_pre_vote: Some(true),
        // A leader without a quorum falls silent, so that the followers that it still reaches can vote for another.
        quorum_loss_probe_interval: Some(2 * lease),
        // This would start an election even with a log that may be outdated.
        enable_leader_restore: Some(false),
        // A member that was restored from an old disk must not crash the leader.
        allow_log_reversion: Some(true),
        // A constant delay, so that a member that returns catches up promptly.
        backoff: Some("200ms 200ms 200ms".into()),
        api_channel_size: Some(MAX_QUEUED_REQUESTS),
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
