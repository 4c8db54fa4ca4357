//! `eccfg pull --dry-run`: previews the changes that a pull would make.

use ecconfigd_api::AssignmentKind;
use ecconfigd_worktree::{
    BOOT, FileStatus, MergeStrategy, UpdatePlan, UpdatedFiles, WorkingCopy, WorkingCopyLock,
};
use git2::Oid;

use super::assignment::commits_of;
use super::heads::{fetch_commit, head_release, request_heads};
use super::report::{node_name, own_name};
use super::secrets;
use super::update::follow_cluster_boot;
use crate::mail_server::check::TreeCheck;
use crate::mail_server::restart;
use crate::node::moment::Moment;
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
    let targets = fetch_targets(context, &lock, &working_copy)?;

    let plan = working_copy.plan(&targets, strategy)?;
    let files = plan.file_statuses(&working_copy);
    let changes_files = !files.is_empty();
    let new_directory = added_node_directory(context, &working_copy, &files)?;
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
    let before: Vec<Oid> = working_copy.heads()?.into_iter().flatten().collect();
    let change =
        restart::FileChange { before, after: targets, new_directory, moment: Moment::now() };
    restart::preview(context, &working_copy, &change);
    Ok(true)
}

/// This node's own directory, if the changes to `files` would create it. The mail server finds it only at a restart.
fn added_node_directory(
    context: Context<'_>,
    working_copy: &WorkingCopy,
    files: &[(FileStatus, Vec<u8>)],
) -> Result<Option<String>, Error> {
    // A node without a valid name gets the empty path, which is the root of the working copy.
    let node = node_name(context)?.unwrap_or_default();
    let is_in_node_directory = |path: &[u8]| {
        node.is_empty() || path.split(|&byte| byte == b'/').next() == Some(node.as_bytes())
    };
    let adds_directory = !working_copy.exists(node.as_bytes())
        && files.iter().any(|(_, path)| is_in_node_directory(path));
    Ok(adds_directory.then_some(node))
}

/// Fetches the newest revisions, or those of a hold, with their secrets, and returns one commit for each checkout.
fn fetch_targets(
    context: Context<'_>,
    lock: &WorkingCopyLock,
    working_copy: &WorkingCopy,
) -> Result<Vec<Oid>, Error> {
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
    let heads = if assignment.is_some_and(|assignment| assignment.kind == AssignmentKind::Held) {
        context.emit(AgentEvent::NodeHeld);
        assigned
    } else {
        request_heads(&mut remote, &names)?
    };
    let release = head_release(working_copy, remote.address(), &heads)?;

    let targets = commits_of(working_copy, release.id());
    for (checkout, &commit) in working_copy.checkouts.iter().zip(&targets) {
        fetch_commit(context, &mut remote, checkout, commit)?;
    }
    let needed = secrets::needed_for(context, working_copy, &targets)?;
    secrets::fetch(context, &mut remote, lock, working_copy, &needed)?;
    Ok(targets)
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
