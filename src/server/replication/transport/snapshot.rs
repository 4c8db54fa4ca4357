//! Receives snapshots from the leader, for a member that needs entries that the leader has purged.

use std::sync::Arc;

use ecconfigd_repository::Error;
use ecconfigd_state::SubclusterState;
use openraft::Snapshot;
use tokio::task;

use super::wire::SnapshotRequest;
use crate::member::Member;
use crate::raft::{MemberInfo, Vote};
use crate::repair::retained;

/// Fetches a snapshot's objects from the leader that sent it, and passes the snapshot to openraft. Returns this
/// member's vote.
///
/// No reference moves here: only openraft knows whether the snapshot is newer than this member's state, and the
/// leader may have been deposed during the fetch.
pub(super) async fn receive_snapshot(
    local: &Arc<Member>,
    sent: SnapshotRequest,
) -> Result<Vote, String> {
    let SnapshotRequest { vote, meta, manifest } = sent;
    let own_vote = local.raft.with_raft_state(|state| *state.vote_ref()).await;
    let own_vote = own_vote.map_err(|error| error.to_string())?;
    // The sender has been deposed, so openraft would reject the snapshot after the whole fetch.
    if vote < own_vote {
        return Ok(own_vote);
    }

    let leader = meta.last_membership.membership().get_node(&vote.leader_id().node_id);
    let leader = leader
        .cloned()
        .ok_or("internal error: the leader is missing from the member list that it sent")?;
    for subcluster in &manifest.state.subcluster_states() {
        fetch_snapshot_objects(local, &leader, subcluster).await.map_err(|error| {
            let text = format!(
                "cannot fetch the objects of subcluster {} from {}; retrying: {error}",
                subcluster.name, leader.name,
            );
            tracing::warn!(subcluster = subcluster.name, "{text}");
            text
        })?;
    }
    // Fetch the audit files and deleted subclusters too. If no member has one of them, this member must still catch up,
    // so that is retried and reported later.
    let member = local.clone();
    let state = manifest.state.clone();
    let _ = task::spawn_blocking(move || retained::fetch_missing(&member, &state)).await;

    let snapshot = Snapshot { meta, snapshot: manifest };
    let installed = local.raft.install_full_snapshot(vote, snapshot).await;
    // The repositories may have been damaged before the snapshot arrived.
    local.repairer.request_check();
    local.snapshot_installed.notify_one();
    installed.map(|response| response.vote).map_err(|error| error.to_string())
}

/// Fetches the git objects that a subcluster needs for a snapshot. If that fails, repairs the repository's files with
/// objects from any member.
async fn fetch_snapshot_objects(
    local: &Member,
    leader: &MemberInfo,
    subcluster: &SubclusterState,
) -> Result<(), Error> {
    let machine = &local.machine;
    if machine.peers.fetch_objects(leader, &machine.store, subcluster).await.is_ok() {
        return Ok(());
    }
    // The repository may be damaged.
    let _lock = machine.apply_lock.lock().await;
    let SubclusterState { name, refs, overrides } = subcluster;
    machine.restore_objects_for(name, refs, overrides).await
}
