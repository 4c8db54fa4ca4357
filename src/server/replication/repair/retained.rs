//! Keeps this member's copies of the audit log and of the deleted subclusters in step with the state. A snapshot contains
//! neither, and files can be lost or damaged.

use std::io::{self, BufRead};
use std::sync::Arc;
use std::time::Duration;

use ecconfigd_base::backoff::Backoff;
use ecconfigd_base::time::unix_now;
use ecconfigd_repository::{Quarantine, RemovedRepository};
use ecconfigd_state::{DeletedSubcluster, RETENTION_DAYS, State};
use tokio::task;
use tokio::time::timeout;

use crate::audit::read_or_repair;
use crate::member::Member;
use crate::raft::MemberInfo;
use crate::state_machine::AppliedState;
use crate::transport::wire::DELETED_OBJECTS;

/// The first check waits, so that it does not compete with the start.
const FIRST_DELAY: Duration = Duration::from_secs(30);
const CHECK_INTERVAL: Duration = Duration::from_secs(6 * 60 * 60);
const BACKOFF: Backoff = Backoff::new(Duration::from_secs(2), CHECK_INTERVAL);
/// A problem is reported after this many attempts, because the other members may still be starting.
const QUIET_ATTEMPTS: u32 = 4;

/// Fetches from other members whatever `state` refers to and this member lacks. Returns a description of each item that
/// is still missing. Blocks.
pub(crate) fn fetch_missing(local: &Member, state: &State) -> Vec<String> {
    let mut missing = Vec::new();
    for (name, file) in state.audit.files() {
        if read_or_repair(local, name, file).is_err() {
            missing.push(local.layout.audit().join(name).display().to_string());
        }
    }
    for (name, deleted) in state.deleted.iter() {
        if find_or_fetch_deleted(local, name, deleted).is_none() {
            missing
                .push(format!("deleted subcluster {name} in {}", local.layout.removed().display()));
        }
    }
    missing
}

/// The repository with the references that a subcluster had when it was deleted. Blocks.
pub(crate) fn find_or_fetch_deleted(
    local: &Member,
    name: &str,
    deleted: &DeletedSubcluster,
) -> Option<RemovedRepository> {
    let find = || RemovedRepository::find(&local.machine.store, name, &deleted.ref_list());
    if let Some(found) = find() {
        return Some(found);
    }
    for member in local.others() {
        if let Err(error) = fetch_deleted(local, &member, name, deleted) {
            tracing::debug!("cannot fetch a deleted subcluster: {error}");
        } else if let Some(found) = find() {
            return Some(found);
        }
    }
    None
}

/// Copies the repository of a deleted subcluster from a member. Blocks.
fn fetch_deleted(
    local: &Member,
    member: &MemberInfo,
    name: &str,
    deleted: &DeletedSubcluster,
) -> io::Result<()> {
    let request = (name, deleted.ref_list());
    let store = local.machine.store.clone();
    let name = name.to_owned();
    let deleted = deleted.clone();
    let import = move |pack: &mut dyn BufRead| {
        let objects = Quarantine::receive_standalone(store.dir(), pack)?;
        RemovedRepository::create(&store, &name, &deleted.ref_list(), &deleted.overrides, &objects)
    };
    let fetched = local.machine.peers.get_objects(member, DELETED_OBJECTS, &request, import);
    local.runtime.block_on(fetched)
}

/// Deletes the audit files and the repositories of deleted subclusters that have expired. A repository must have
/// expired by both the state and this host's clock, so a wrong clock can only delay its deletion. Blocks.
fn remove_expired(local: &Member, state: &AppliedState) {
    // A member that has lost its log does not know what is still needed.
    if state.applied.is_none() {
        return;
    }
    if let Err(error) = local.machine.audit.remove_expired(&state.audit) {
        tracing::warn!(
            "cannot remove expired files from {}: {error}",
            local.layout.audit().display()
        );
    }
    let store = &local.machine.store;
    let keep_since = unix_now()
        .min(state.expired_until())
        .saturating_sub_unsigned(RETENTION_DAYS * 24 * 60 * 60);
    for removed in RemovedRepository::all(store.dir()) {
        if removed.since >= keep_since || may_be_needed(local, &removed) {
            continue;
        }
        if let Err(error) = removed.delete() {
            tracing::warn!(
                "cannot remove the expired repository {}: {error}",
                removed.path.display()
            );
        }
    }
}

/// Whether the subcluster can still be undeleted, and no other repository has its references. Blocks.
fn may_be_needed(local: &Member, removed: &RemovedRepository) -> bool {
    let name = removed.name.as_str();
    let state = local.machine.state.current();
    let Some(deleted) = state.deleted.get(name) else { return false };
    let needed = RemovedRepository::find(&local.machine.store, name, &deleted.ref_list());
    needed.is_none_or(|needed| needed == *removed)
}

/// Deletes expired data and fetches missing data, periodically and after each snapshot. An item that stays missing is
/// retried with backoff, and reported once.
pub(crate) async fn check_loop(local: Arc<Member>) {
    let mut delay = FIRST_DELAY;
    let mut failures = 0;
    let mut reported = Vec::new();
    loop {
        let _ = timeout(delay, local.snapshot_installed.notified()).await;
        let member = local.clone();
        let check = move || {
            let state = member.machine.state.current();
            remove_expired(&member, &state);
            fetch_missing(&member, &state)
        };
        let missing = task::spawn_blocking(check).await.unwrap_or_default();
        reported.retain(|item| missing.contains(item));
        failures = if missing.is_empty() { 0 } else { failures + 1 };
        if failures >= QUIET_ATTEMPTS {
            for item in missing.iter().filter(|item| !reported.contains(*item)) {
                tracing::error!(
                    "{item} is missing or damaged, and no reachable member has a copy; extract it \
                     from a backup"
                );
            }
            reported = missing;
        }
        delay = if failures == 0 { CHECK_INTERVAL } else { BACKOFF.delay(failures - 1) };
    }
}
