//! Creating a log, and turning a standalone server into a cluster.

use std::collections::BTreeMap;
use std::io;
use std::time::Duration;

use ecconfigd_momentum::DEFAULT_PORT;
use ecconfigd_state::Command;
use openraft::ChangeMembers;
use openraft::rt::WatchReceiver;
use tokio::task;
use tokio::time::timeout;

use super::introduction::Introduction;
use super::listed::{address_of, listed_peers};
use crate::member::Member;
use crate::proposal::submit::{submit, wait_applied_to};
use crate::raft::MemberInfo;
use crate::start::{lost_log, may_create_log};
use crate::sync::initial_state;
use crate::{Error, Submission};

/// Timeout for the first member to elect itself.
const ELECTION_TIMEOUT: Duration = Duration::from_secs(30);
/// How long startup waits for the log to be replayed.
const REPLAY_TIMEOUT: Duration = Duration::from_secs(5);

/// Creates the log of a standalone server, or replays the entries since its last checkpoint.
pub async fn start_standalone(local: &Member) -> io::Result<()> {
    if !local.raft.is_initialized().await.map_err(io::Error::other)? {
        return initialize(local).await;
    }
    let caught_up = async {
        wait_applied_to(local, local.machine.state.last_index_at_start).await;
        // With nothing to replay, the election may still be running, and only a leader can append.
        let _ = local.raft.wait(None).current_leader(local.id, "the start").await;
    };
    // After the timeout, the replay continues while clients are served.
    let _ = timeout(REPLAY_TIMEOUT, caught_up).await;
    Ok(())
}

async fn initialize(local: &Member) -> io::Result<()> {
    if !may_create_log(&local.layout) {
        return Err(lost_log(&local.layout, "is empty"));
    }
    let state = initial_state::load(&local.layout, &local.machine.store)?;
    local.machine.store.set_deleted(&state);
    // The state goes first, because a log that is initialized never loads it again.
    local.machine.state.put(state.into())?;
    let members = BTreeMap::from([(local.id, own_info(local).await)]);
    local.raft.initialize(members).await.map_err(io::Error::other)?;
    let wait = local.raft.wait(Some(ELECTION_TIMEOUT));
    wait.current_leader(local.id, "the first start").await.map(drop).map_err(io::Error::other)
}

async fn own_info(local: &Member) -> MemberInfo {
    let address = own_address(local).await;
    MemberInfo { name: local.name.clone(), address, key: local.key.clone() }
}

/// Turns a standalone server into the first member of a cluster.
pub async fn convert_to_cluster(local: &Member) -> Result<(), Error> {
    let introduction =
        Introduction { name: local.name.clone(), members: vec![own_info(local).await] };
    task::block_in_place(|| local.membership.introduction.write(&introduction))?;

    // The membership still has the name, address and key from the first start, and others are about to rely on them.
    let own = BTreeMap::from([(local.id, own_info(local).await)]);
    let keep_demoted_as_learners = true;
    let renamed =
        local.raft.change_membership(ChangeMembers::SetNodes(own), keep_demoted_as_learners).await;
    renamed.map_err(io::Error::other)?;

    // The leader keeps only members that are admitted and announced, and that includes itself.
    let admit = Command::AdmitMember { name: local.name.clone(), key: local.key.clone() };
    submit(local, Submission::by_server(), admit).await?;
    let announce = Command::AnnounceMember { key: local.key.clone(), id: local.id };
    submit(local, Submission::by_server(), announce).await?;

    purge_bootstrap_entries(local).await?;
    local.membership.set_clustered();
    Ok(())
}

/// Replaces the entries so far with a snapshot, so that every new member starts from a snapshot. The entries would not
/// be enough, because none of them contains the initial state.
async fn purge_bootstrap_entries(local: &Member) -> io::Result<()> {
    let applied = local.raft.metrics().borrow_watched().last_applied.map_or(0, |id| id.index);
    // Purged entries cannot be replayed.
    local.machine.checkpoint().await?;
    local.raft.trigger().snapshot().await.map_err(io::Error::other)?;
    let mut metrics = local.raft.metrics();
    let taken = metrics.wait_until(|latest| latest.snapshot.is_some_and(|id| id.index >= applied));
    taken.await.map_err(io::Error::other)?;
    local.raft.trigger().purge_log(applied).await.map_err(io::Error::other)?;
    let purged = metrics.wait_until(|latest| latest.purged.is_some_and(|id| id.index >= applied));
    purged.await.map_err(io::Error::other)?;
    Ok(())
}

async fn own_address(local: &Member) -> String {
    let store = local.machine.store.clone();
    let name = local.name.clone();
    let own = move || address_of(&listed_peers(&store).unwrap_or_default(), &name);
    let found = task::spawn_blocking(own).await.ok().flatten();
    found.unwrap_or_else(|| format!("{}:{DEFAULT_PORT}", local.name))
}
