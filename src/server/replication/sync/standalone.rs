//! A standalone server is the only member of its log. It commits like a cluster member, but its administrator may also
//! change repositories manually, and the log adopts whatever is on disk. Once another server is admitted,
//! the log is authoritative and the disk follows it.

use std::io;
use std::time::Duration;

use ecconfigd_changes::Findings;
use ecconfigd_git::protocol::Id;
use ecconfigd_git::refs::BOOT;
use ecconfigd_repository::Store;
use ecconfigd_state::{Command, Operation, Refs, State, SubclusterChange};
use tokio::task;
use tokio::time::timeout;

use crate::member::Member;
use crate::membership::{bootstrap, clocks};
use crate::proposal::entry::Proposal;
use crate::proposal::submit::{new_proposal, wait_applied_to};
use crate::{Error, Submission};

/// How long startup waits for the log to be replayed.
const STARTUP_TIMEOUT: Duration = Duration::from_secs(5);

/// Initializes the log, or replays the changes lost in a crash or power failure and then adopts the manual changes
/// made while the server was down.
pub(crate) async fn start(local: &Member) -> io::Result<()> {
    if !local.raft.is_initialized().await.map_err(io::Error::other)? {
        return bootstrap::initialize(local).await;
    }
    let caught_up = async {
        wait_applied_to(local, local.machine.state.last_index_at_start).await;
        // With nothing to replay, the election may still be running, and only a leader can append.
        let _ = local.raft.wait(None).current_leader(local.id, "the start").await;
        adopt_differences(local).await;
    };
    // After the timeout, the replay continues while clients are served.
    let _ = timeout(STARTUP_TIMEOUT, caught_up).await;
    Ok(())
}

/// Checks before a change whether its references were moved manually, or the repository was repaired. If so, the log
/// adopts the state on disk first, so that a change based on an older revision is rejected as stale. Blocks.
pub(crate) fn adopt_if_changed_manually(
    local: &Member,
    change: &SubclusterChange,
) -> Result<(), Error> {
    let updates = match &change.change {
        Operation::Move(transaction) => &transaction.updates[..],
        // It moves no reference, but the log must still know the subcluster.
        Operation::SetRollout(_) => &[],
        _ => return Ok(()),
    };
    let subcluster = local.machine.store.get(&change.subcluster)?;
    let is_in_log = local.machine.state.current().has_subcluster(&change.subcluster);
    if !is_in_log || subcluster.is_changed_manually(updates)? {
        adopt_blocking(local);
    }
    Ok(())
}

/// Like [`adopt_manual_changes`], with a timeout. Blocks.
pub(crate) fn adopt_blocking(local: &Member) {
    local.runtime.block_on(async {
        let _ = timeout(STARTUP_TIMEOUT, adopt_manual_changes(local)).await;
    });
}

/// Rescans the repositories and adopts manual changes into the log.
pub(crate) async fn adopt_manual_changes(local: &Member) {
    let store = local.machine.store.clone();
    let read = task::spawn_blocking(move || store.rescan()).await;
    if let Ok(Err(error)) = read {
        tracing::error!("cannot check the repositories for manual changes: {error}");
    }
    adopt_differences(local).await;
}

/// Appends an entry for each repository that differs from the state, so that the state matches the disk again.
async fn adopt_differences(local: &Member) {
    // Block new proposals, and wait until all earlier ones are applied. An entry that has reached a repository but not
    // yet the state would look like a manual change.
    let _closed = local.leadership.append_gate.write().await;
    let last = local.raft.with_raft_state(|state| state.log_ids.last().copied());
    let Ok(last) = last.await else { return };
    wait_applied_to(local, last.map_or(0, |id| id.index)).await;
    let store = local.machine.store.clone();
    let state = local.machine.state.current();
    let found = task::spawn_blocking(move || differences(&store, &state));
    for change in found.await.unwrap_or_default() {
        log_adopted(&change);
        warn_if_invalid(local, &change).await;
        if let Err(error) = append_past_gate(local, change).await {
            return tracing::error!(
                "cannot record a manual repository change in the replication log: {error}"
            );
        }
    }
}

/// Appends a command for a caller that holds `append_gate`. The usual `submit` would wait for that lock forever.
async fn append_past_gate(local: &Member, command: Command) -> io::Result<()> {
    let proposal = new_proposal(local, Submission::by_server(), command)?;
    let time = clocks::cluster_time(local);
    let written = local.raft.client_write(Proposal { time, ..proposal }).await;
    written.map(drop).map_err(io::Error::other)
}

/// Logs validation problems in files that went live through a manual change.
async fn warn_if_invalid(local: &Member, change: &Command) {
    let Command::AdoptRepository { subcluster, refs, .. } = change else { return };
    let before = local.machine.state.current().refs_of(subcluster).unwrap_or_default();
    let old = before.get(BOOT).copied().unwrap_or(Id::ZERO);
    let new = refs.get(BOOT).copied().unwrap_or(Id::ZERO);
    if old == new || new.is_zero() {
        return;
    }
    let store = local.machine.store.clone();
    let name = subcluster.clone();
    let checked =
        task::spawn_blocking(move || ecconfigd_changes::check_applied(&store, &name, old, new))
            .await;
    if let Ok(Ok(Findings { summary: found, .. })) = checked
        && !found.is_empty()
    {
        tracing::warn!(
            subcluster,
            found,
            "validation found problems in files added manually to subcluster {subcluster}: {found}",
        );
    }
}

/// The commands that make the state match the repositories. Blocks.
pub(crate) fn differences(store: &Store, state: &State) -> Vec<Command> {
    let mut commands = Vec::new();
    for (name, snapshot) in store.snapshots() {
        let subcluster = name.to_string();
        let overrides = snapshot.overrides.clone();
        let refs: Refs =
            snapshot.refs().iter().map(|value| (value.name.clone(), value.target)).collect();
        let is_same = state.refs_of(&subcluster).as_ref() == Some(&refs);
        if !is_same || state.overrides_of(&subcluster) != overrides {
            commands.push(Command::AdoptRepository { subcluster, refs, overrides });
        }
    }

    // A repository that exists but cannot be read has no snapshot, and must not count as removed.
    let existing = store.names();
    for name in state.subcluster_names() {
        if !existing.iter().any(|other| other.as_str() == name) {
            commands
                .push(Command::DeleteSubcluster { subcluster: name.clone(), is_retained: false });
        }
    }
    commands
}

fn log_adopted(command: &Command) {
    match command {
        Command::AdoptRepository { subcluster, .. } => tracing::info!(
            subcluster,
            "repository of subcluster {subcluster} was changed manually; adopting its current state",
        ),
        Command::DeleteSubcluster { subcluster, .. } => {
            tracing::info!(subcluster, "repository of subcluster {subcluster} was removed manually",)
        }
        _ => {}
    }
}
