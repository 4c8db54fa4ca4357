//! The steps of a run that fetch, repair and prune the plaintexts of secrets.

use ecconfigd_api::ReleaseId;
use ecconfigd_worktree::SecretCache;
use git2::Oid;

use super::{Execution, RunEnd, RunEvents, needs_server};
use crate::assignment::commits_of;
use crate::secrets::{fetch, needed_for, needed_now};
use crate::{AgentEvent, Error, redaction};

impl RunEvents {
    /// Why the checked-out release lacks a plaintext, if it does.
    pub(super) fn take_secret_failure(&mut self, current: ReleaseId) -> Option<Error> {
        let (release, error) = self.secret_failure.take()?;
        (release == current).then_some(error)
    }
}

/// Caches the plaintexts for these commits. Returns false if the update is blocked.
pub(super) fn fetch_secrets(run: &mut Execution<'_>, commits: &[Oid]) -> Result<bool, Error> {
    let context = run.update.context;
    let working_copy = &*run.working_copy;
    let lock = run.lock.as_ref().expect("files change only under the lock");
    let needed = needed_for(context, working_copy, commits)?;
    let Some(remote) = run.remote.as_deref_mut() else {
        return if needed.is_empty() { Ok(true) } else { Err(needs_server()) };
    };
    match fetch(context, remote, lock, working_copy, &needed) {
        Err(Error::Refused(message)) => {
            let message = message.note("no files were changed");
            run.events.obstacle = Some(Error::Refused(message));
            Ok(false)
        }
        fetched => fetched.map(|()| true),
    }
}

/// Restores the plaintexts of the checked-out secrets. A failure does not end the run, because the assigned
/// release may not need them. Returns the end of the run if the lock is not available.
pub(super) fn repair_secrets(run: &mut Execution<'_>) -> Result<Option<RunEnd>, Error> {
    let context = run.update.context;
    if !run.is_node || run.working_copy.is_moving() || run.remote.is_none() {
        return Ok(None);
    }
    if needed_now(context, run.working_copy)?.is_empty()
        && !run.working_copy.secrets().need_repair()?
    {
        return Ok(None);
    }
    if let Some(end) = run.ensure_locked()? {
        return Ok(Some(end));
    }
    if let Err(error) = fetch_and_rewrite_plaintexts(run) {
        run.events.secret_failure = Some((run.current, error));
    }
    Ok(None)
}

/// Fetches the missing plaintexts of the checked-out secrets, and rewrites the files that do not match them. If any
/// file changes, a reload and the hook become due.
fn fetch_and_rewrite_plaintexts(run: &mut Execution<'_>) -> Result<(), Error> {
    let context = run.update.context;
    let working_copy = &*run.working_copy;
    let lock = run.lock.as_ref().expect("files change only under the lock");
    let remote = run.remote.as_deref_mut().ok_or_else(needs_server)?;

    // A failure is returned last, because the plaintexts that are cached can still be repaired.
    let fetched = fetch(context, remote, lock, working_copy, &needed_now(context, working_copy)?);
    if !working_copy.secrets().need_repair()? {
        return fetched;
    }
    // Stored first, so that the mail server reloads even after a crash.
    let was_pending = run.state.memory.reload_pending;
    run.state.memory.reload_pending |= run.update.reloads();
    run.store()?;
    let lock = run.lock.as_ref().expect("files change only under the lock");
    let repaired = run.working_copy.editor(lock).sync_secrets();
    let has_repaired = repaired.as_ref().is_ok_and(|paths| !paths.is_empty());
    if !has_repaired {
        // A lasting failure must not reload the mail server at every pull.
        run.state.memory.reload_pending = was_pending;
    }
    let repaired = repaired?;
    if repaired.is_empty() {
        return fetched;
    }

    context.emit(AgentEvent::PlaintextsRepaired(&repaired));
    if run.commands.hook.is_some() {
        for path in &repaired {
            run.state.hook_paths.push(String::from_utf8_lossy(path).into_owned());
        }
    }
    run.events.has_acted = true;
    fetched
}

/// Deletes the plaintexts that no revert can need. Their hashes stay, for redaction.
pub(super) fn prune_secrets(run: &Execution<'_>) {
    let Some(lock) = run.lock.as_ref() else { return };
    let memory = &run.state.memory;
    let assignment = &run.response.assignment;

    // Until it has reloaded, the mail server may run a release that is not listed below.
    let may_be_loaded = memory.reload_pending && run.commands.mail_server.is_some();
    if may_be_loaded || !SecretCache::of(&run.working_copy.paths).exists() {
        return;
    }

    let assigned = [assignment.release.id(), assignment.stable.id()];
    let releases = [memory.installed, memory.last_stable].into_iter().flatten().chain(assigned);
    let commits = |release: ReleaseId| commits_of(run.working_copy, release);
    let editor = run.working_copy.editor(lock);
    let pruned = if run.is_node {
        let retire = |unused: &[Vec<u8>]| redaction::retire(&run.working_copy.paths, unused);
        editor.prune_secrets(&Vec::from_iter(releases.map(commits)), retire)
    } else {
        editor.discard_committed_secrets().map_err(Error::from)
    };
    if let Err(error) = pruned {
        tracing::debug!("cannot delete unused plaintexts: {error}");
    }
}
