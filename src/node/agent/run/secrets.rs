//! The steps of a run that fetch, repair and prune the plaintexts of secrets.

use ecconfigd_fleet::node::NodeMemory;
use ecconfigd_worktree::SecretCache;
use git2::Oid;

use super::Run;
use crate::assignment::commits_of;
use crate::secrets::{fetch, keep_renewed_keys, needed_for, needed_now};
use crate::{AgentEvent, Error, redaction};

/// Caches the plaintexts for these commits.
pub(super) fn fetch_for(run: &mut Run<'_>, commits: &[Oid]) -> Result<(), Error> {
    let context = run.update.context;
    let Some(remote) = run.remote.as_deref_mut() else { return Ok(()) };
    let needed = needed_for(context, run.working_copy, commits)?;
    fetch(context, remote, run.lock, run.working_copy, &needed).map_err(|error| match error {
        Error::Refused(message) => Error::Refused(message.note("no files were changed")),
        error => error,
    })
}

/// Fetches the missing plaintexts of the checked-out secrets, and rewrites the files that do not match them. If any
/// file changes, it sets `has_written`, and the hook becomes due.
pub(super) fn repair(run: &mut Run<'_>, has_written: &mut bool) -> Result<(), Error> {
    let context = run.update.context;
    let Some(remote) = run.remote.as_deref_mut().filter(|_| !run.working_copy.is_moving()) else {
        return Ok(());
    };
    // A failure is returned last, because the plaintexts that are cached can still be repaired.
    let needed = needed_now(context, run.working_copy)?;
    let fetched = fetch(context, remote, run.lock, run.working_copy, &needed);
    if !run.working_copy.secrets().need_repair()? {
        return fetched;
    }
    keep_renewed_keys(remote, run.lock, run.working_copy)?;
    let repaired = run.working_copy.editor(run.lock).sync_secrets()?;
    if !repaired.is_empty() {
        context.emit(AgentEvent::PlaintextsRepaired(&repaired));
        *has_written = true;
        if run.commands.hook.is_some() {
            run.state.queue_for_hook(repaired.iter());
        }
    }
    fetched
}

/// Deletes the plaintexts that the node can no longer need. Their hashes stay, for redaction.
pub(super) fn prune(run: &Run<'_>, memory: &NodeMemory) {
    let paths = &run.working_copy.paths;
    if !SecretCache::of(paths).exists() {
        return;
    }
    let known = memory.known_trees().map(|tree| tree.release);
    let releases = known.chain([memory.assignment().stable]);
    let commits =
        Vec::from_iter(releases.map(|release| commits_of(run.working_copy, release.id())));
    let retire = |unused: &[Vec<u8>]| redaction::retire(paths, unused);
    if let Err(error) = run.working_copy.editor(run.lock).prune_secrets(&commits, retire) {
        tracing::debug!("cannot delete unused plaintexts: {error}");
    }
}
