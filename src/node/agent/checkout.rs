//! Fetches a release and checks it out. That is all there is to the update of a working copy that no mail server reads.

use std::env;

use ecconfigd_api::{Release, ReleaseId};
use ecconfigd_base::message::Message;
use ecconfigd_base::print::printable_truncated_list;
use ecconfigd_client::{Remote, combine_small_packs};
use ecconfigd_momentum::AutoUpdate;
use ecconfigd_worktree::{
    Checkout, GLOBAL, MergeConflict, TreeRejection, TreeValidator, UpdateOutcome, UpdatedFiles,
    Validators, WorkingCopy, WorkingCopyLock, keep_replaced_tree,
};
use git2::Oid;

use crate::assignment::{checked_out, commits_of, heads_at};
use crate::error::rejection::{IncomingRevisions, UpdateRejection};
use crate::heads::fetch_commit;
use crate::mail_server::check::TreeCheck;
use crate::update::{Update, UpdateResult};
use crate::{AgentEvent, Context, Error};

/// Maximum number of conflicting files that an error names.
const MAX_LISTED: usize = 3;

/// Which revisions other than newer ones a server may send.
#[derive(Clone, Copy)]
pub struct AllowedHistory {
    /// Earlier revisions of the same history, to which a stopped rollout returns.
    pub ancestors: bool,
    /// Those of a server that has lost history, as after a restore from backup. Only a person can allow that.
    pub lost: bool,
}

/// Updates a working copy other than the node's own to `release`.
pub fn update_checkout(
    update: &Update<'_>,
    remote: &mut Remote,
    working_copy: &mut WorkingCopy,
    lock: &WorkingCopyLock,
    release: Release,
    allowed: AllowedHistory,
) -> Result<UpdateResult, Error> {
    let context = update.context;
    let directory = env::current_dir().ok();
    let before = checked_out(working_copy)?;
    ensure_updatable(update, working_copy)?;
    fetch_release(update, remote, working_copy, release.id(), allowed)?;
    let check = TreeCheck::of(context, working_copy)?;
    let updated = match check_out(update, working_copy, lock, release.id(), check.as_ref())? {
        Ok(updated) => updated,
        Err(cause) => {
            let incoming = IncomingRevisions::between(working_copy, before, release.id());
            let rejection = Box::new(UpdateRejection::new(*cause.0, incoming));
            return Err(Error::Rejected { rejection, is_repeat: false });
        }
    };
    show_update(context, working_copy, &updated, before, release);
    if let Some(directory) = directory.as_ref().filter(|_| updated.is_new_tree) {
        context.emit(AgentEvent::TreeReplaced { working_copy, directory });
    }
    if let Err(error) = working_copy.editor(lock).discard_committed_secrets() {
        tracing::debug!("cannot delete unused plaintexts: {error}");
    }
    combine_packs(working_copy);
    ensure_no_markers(context, &updated)?;
    Ok(UpdateResult::Updated)
}

/// Fails if unresolved conflicts, or `autoupdate=ifunchanged`, rule out an update.
pub fn ensure_updatable(update: &Update<'_>, working_copy: &WorkingCopy) -> Result<(), Error> {
    working_copy.ensure_no_conflicts()?;
    if update.mode.is_automatic
        && update.autoupdate() == AutoUpdate::IfUnchanged
        && !working_copy.tracked_changes()?.is_empty()
    {
        return Err(Error::Postponed);
    }
    Ok(())
}

/// Fetches the commits of `release`.
///
/// # Errors
/// [`Error::Older`] if they do not follow those of the working copy, and that is not `allowed`.
pub fn fetch_release(
    update: &Update<'_>,
    remote: &mut Remote,
    working_copy: &WorkingCopy,
    release: ReleaseId,
    allowed: AllowedHistory,
) -> Result<(), Error> {
    let commits = commits_of(working_copy, release);
    for (checkout, &commit) in working_copy.checkouts.iter().zip(&commits) {
        fetch_commit(update.context, remote, checkout, commit)?;
    }
    let server = remote.address();
    for (checkout, &commit) in working_copy.checkouts.iter().zip(&commits) {
        let is_unrelated = is_unrelated(working_copy, checkout, commit)?;
        let is_known = working_copy.is_fast_forward(checkout, commit)?
            || (allowed.ancestors && is_ancestor(working_copy, checkout, commit)?);
        if is_known && !is_unrelated {
            continue;
        }
        let subcluster = &checkout.subcluster;
        if !allowed.lost {
            return Err(Error::Older { server: server.clone(), subcluster: subcluster.clone() });
        }
        // The node may hold the only copy of the revision that it leaves.
        let copy = &keep_replaced_tree(working_copy)?;
        update.context.emit(AgentEvent::SwitchingToOlder { subcluster, server, copy });
    }
    Ok(())
}

/// Updates the files to `release`. The inner error is that of `check`, and the old files are then still in place.
///
/// # Errors
/// [`Error::Refused`] if local edits conflict with the release.
pub fn check_out(
    update: &Update<'_>,
    working_copy: &mut WorkingCopy,
    lock: &WorkingCopyLock,
    release: ReleaseId,
    check: Option<&TreeCheck<'_>>,
) -> Result<Result<UpdatedFiles, TreeRejection>, Error> {
    let staged = check.filter(|check| !check.is_live).map(|check| check as &dyn TreeValidator);
    let live = check.filter(|check| check.is_live).map(|check| check as &dyn TreeValidator);
    let validators = Validators { staged, live: live.as_slice() };
    let commits = commits_of(working_copy, release);
    let was_moving = working_copy.is_moving();
    let outcome = working_copy.updater(lock).update(&commits, update.mode.strategy, validators)?;

    // After a failed switch of subcluster, the commits are those of the other subcluster.
    if !was_moving || matches!(outcome, UpdateOutcome::Updated(_)) {
        for (checkout, commit) in working_copy.checkouts.iter().zip(commits) {
            if let Err(error) = checkout.set_upstream(commit) {
                tracing::debug!("cannot record the server's revision: {error}");
            }
        }
    }
    match outcome {
        UpdateOutcome::Updated(updated) => Ok(Ok(updated)),
        UpdateOutcome::Conflicted(conflicts) => {
            Err(conflict_error(update.context, working_copy, release, &conflicts))
        }
        UpdateOutcome::Rejected { cause, set_aside } => {
            update.context.emit(AgentEvent::EditsSetAside(&set_aside));
            // Reverting a switch to another subcluster reopens the working copy, which forgets the switch.
            update.follow_cluster_boot(working_copy)?;
            Ok(Err(cause))
        }
    }
}

/// Shows the local edits that conflict with `release`, and returns the error for them.
pub fn conflict_error(
    context: Context<'_>,
    working_copy: &WorkingCopy,
    release: ReleaseId,
    conflicts: &[MergeConflict],
) -> Error {
    context.emit(AgentEvent::Conflicts(conflicts));
    let before = checked_out(working_copy).unwrap_or(release);
    let message = Message::new(format!(
        "pull aborted: local edits to {} conflict with {}",
        conflicting_paths(conflicts),
        IncomingRevisions::between(working_copy, before, release).describe()
    ))
    .note("no files were changed");
    Error::refused(
        message,
        [
            "to resolve the conflicts by hand, run `eccfg pull --manual`",
            "to keep one side of each conflict, run `eccfg pull --mine` or `eccfg pull --theirs`",
        ],
    )
}

/// Shows the files that an update from `before` to `release` has changed.
pub fn show_update(
    context: Context<'_>,
    working_copy: &WorkingCopy,
    updated: &UpdatedFiles,
    before: ReleaseId,
    release: Release,
) {
    context.emit(AgentEvent::FilesUpdated { updated, is_new_release: before != release.id() });
    if updated.conflicts.is_empty() {
        context.emit(AgentEvent::AtRevisions(&heads_at(working_copy, release)));
    }
}

/// Fails if `eccfg pull --manual` has left conflict markers in the files.
pub fn ensure_no_markers(context: Context<'_>, updated: &UpdatedFiles) -> Result<(), Error> {
    if updated.conflicts.is_empty() {
        return Ok(());
    }
    context.emit(AgentEvent::Conflicts(&updated.conflicts));
    let note = context.is_node().then_some("the mail server was not reloaded");
    Err(Error::refused(
        Message::new(format!("merge conflict in {}", conflicting_paths(&updated.conflicts)))
            .notes(note),
        [
            "after fixing the conflicts in an editor, run `eccfg resolve`",
            "to keep one side, run `eccfg resolve --mine` or `eccfg resolve --theirs`",
        ],
    ))
}

/// Combines the small packs of each repository. Fetches add packs, and libgit2 gets slower with each one.
pub fn combine_packs(working_copy: &WorkingCopy) {
    for checkout in &working_copy.checkouts {
        if let Err(error) = combine_small_packs(&checkout.repository) {
            tracing::debug!("cannot combine the packs of {}: {error}", checkout.subcluster);
        }
    }
}

fn conflicting_paths(conflicts: &[MergeConflict]) -> String {
    let paths: Vec<Vec<u8>> = conflicts.iter().map(|conflict| conflict.path().to_vec()).collect();
    printable_truncated_list(&paths, MAX_LISTED)
}

/// Whether `commit` precedes the checked-out commit or the last one from a server.
fn is_ancestor(
    working_copy: &WorkingCopy,
    checkout: &Checkout,
    commit: Oid,
) -> Result<bool, Error> {
    let mut known = [checkout.upstream(), Some(working_copy.head(checkout)?)].into_iter().flatten();
    Ok(known.any(|known| checkout.repository.graph_descendant_of(known, commit).unwrap_or(false)))
}

/// Whether a commit has no history in common with the checked-out one, as on a server that was reinstalled and not
/// restored. The upstream commit proves nothing, because a commit to such a server sets it.
fn is_unrelated(
    working_copy: &WorkingCopy,
    checkout: &Checkout,
    commit: Oid,
) -> Result<bool, Error> {
    if working_copy.is_moving() && checkout.subcluster != GLOBAL {
        return Ok(false);
    }
    Ok(checkout.repository.merge_base(commit, working_copy.head(checkout)?).is_err())
}
