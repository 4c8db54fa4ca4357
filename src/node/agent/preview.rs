//! `eccfg pull --dry-run`: previews the changes that a pull would make.

use ecconfigd_api::ReleaseId;
use ecconfigd_worktree::{
    BOOT, MergeStrategy, UpdatePlan, UpdatedFiles, WorkingCopy, WorkingCopyLock,
};

use super::assignment::{checked_out, commits_of};
use super::heads::{fetch_commit, head_release, request_heads};
use super::report::own_name;
use super::secrets;
use super::update::follow_cluster_boot;
use crate::mail_server::check::TreeCheck;
use crate::mail_server::restart;
use crate::{AgentEvent, Context, Error, Login, lock};

/// Reports the files that a pull would change, the result of the configuration check, and any changes that would need
/// a restart. Fetches new commits but leaves the files alone. Returns whether any file would change.
///
/// # Errors
/// [`Error::Refused`] if local edits conflict with the new revision; [`Error::WouldBeRejected`] if the new files fail
/// the check.
pub fn preview_pull(context: Context<'_>, strategy: MergeStrategy) -> Result<bool, Error> {
    let (lock, mut working_copy) = lock::acquire(context)?;
    working_copy.ensure_no_conflicts()?;
    follow_cluster_boot(context, context.cluster_boot()?.as_ref(), &mut working_copy)?;
    let release = fetch_target(context, &lock, &working_copy)?;

    let plan = working_copy.plan(&commits_of(&working_copy, release), strategy)?;
    let files = plan.file_statuses(&working_copy);
    let changes_files = !files.is_empty();
    let files = &UpdatedFiles { files, ..Default::default() };
    context.emit(AgentEvent::WouldUpdate { files, conflicts: &plan.conflicts });
    if !plan.conflicts.is_empty() {
        return Err(Error::refused(
            "a pull would conflict with local edits",
            [
                "to see the local edits, run `eccfg diff`",
                "to see the incoming changes, run `eccfg diff --server`",
            ],
        ));
    }
    if !changes_files {
        return Ok(false);
    }

    check(context, &lock, &mut working_copy, &plan)?;
    restart::preview(context, &working_copy, release)?;
    Ok(true)
}

/// Fetches the newest release with its secrets. A held node keeps its own.
fn fetch_target(
    context: Context<'_>,
    lock: &WorkingCopyLock,
    working_copy: &WorkingCopy,
) -> Result<ReleaseId, Error> {
    let servers = context.host.servers(working_copy)?;
    // The request only selects a server that responds and has the subcluster.
    let mut remote = context.host.with_failover(&servers, Login::Reader, &mut |remote| {
        remote.branch(&working_copy.own_checkout().subcluster, BOOT)?;
        Ok(())
    })?;
    let names = working_copy.subclusters();
    let assigned = match own_name(context, working_copy)? {
        Some(node) => remote.subclusters_for(&names, &node)?,
        None => Vec::new(),
    };
    let assignment = assigned.iter().find_map(|head| head.assignment.as_ref());
    if assignment.is_some_and(|assignment| assignment.is_held) {
        context.emit(AgentEvent::NodeHeld);
        return checked_out(working_copy);
    }
    let heads = request_heads(&mut remote, &names)?;
    let release = head_release(working_copy, remote.address(), &heads)?.id();

    let targets = commits_of(working_copy, release);
    for (checkout, &commit) in working_copy.checkouts.iter().zip(&targets) {
        fetch_commit(context, &mut remote, checkout, commit)?;
    }
    let needed = secrets::needed_for(context, working_copy, &targets)?;
    secrets::fetch(context, &mut remote, lock, working_copy, &needed)?;
    Ok(release)
}

/// Runs the configuration check, if it can work on files that are not installed.
fn check(
    context: Context<'_>,
    lock: &WorkingCopyLock,
    working_copy: &mut WorkingCopy,
    plan: &UpdatePlan,
) -> Result<(), Error> {
    let Some(check) = TreeCheck::of(context, working_copy)? else { return Ok(()) };
    if check.is_live {
        context.emit(AgentEvent::CheckNeedsInstalledFiles);
        return Ok(());
    }
    working_copy.updater(lock).validate_plan(plan, &check).map_err(|error| match error {
        ecconfigd_worktree::Error::Rejected(rejection) => Error::WouldBeRejected(rejection),
        error => error.into(),
    })?;
    context.emit(AgentEvent::WouldPassCheck);
    Ok(())
}
