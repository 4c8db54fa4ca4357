//! Starts the state of a node whose directory already had files.

use ecconfigd_fleet::node::{HealthCheck, NodeMemory, NodeTree};
use ecconfigd_worktree::{Snapshots, TreeId, WorkingCopy, WorkingCopyLock, committed_files_id};
use git2::Oid;

use crate::assignment::commits_of;
use crate::mail_server::daemons::Daemons;
use crate::mail_server::reload;
use crate::node::moment;
use crate::state::AgentState;
use crate::state::live::ScannedDirectory;
use crate::{Context, Error};

/// Records that the mail server runs the files that a bootstrap or a takeover has found, if it is healthy. Their
/// `snapshot` is then the node's first way back. Otherwise no mail server is known to have run them.
/// `commits` are those that the snapshot has checked out.
///
/// # Errors
/// If the live directory cannot be read, or the state cannot be written.
pub fn first_contact(
    context: Context<'_>,
    working_copy: &mut WorkingCopy,
    lock: &WorkingCopyLock,
    snapshot: Option<TreeId>,
    commits: &[Oid],
) -> Result<(), Error> {
    // The first pull reports an invalid `environment` file.
    let is_running = reload::is_enabled(context).unwrap_or(false)
        && Daemons::of(context)
            .is_ok_and(|daemons| matches!(daemons.check_health(), HealthCheck::Passed));
    let snapshot = snapshot.filter(|_| is_running);
    Snapshots::of(working_copy, lock)?.retain(snapshot.as_slice())?;

    let live = ScannedDirectory::scan(working_copy, None, None)?;
    let subcluster = &working_copy.own_checkout().subcluster;
    let memory = match snapshot {
        Some(TreeId(copy)) => NodeMemory::already_running(
            subcluster,
            found_tree(working_copy, live.tree, commits)?,
            copy,
        ),
        None => NodeMemory::new(subcluster, live.tree),
    };
    let first = working_copy.first_revisions()?;
    let template_files = if working_copy.is_untouched_templates(&first)? {
        Some(committed_files_id(working_copy, &first)?)
    } else {
        None
    };
    AgentState::update(&working_copy.paths.state, |record| {
        // A node that begins with the templates has no configuration of its own that they could replace.
        record.template_files =
            template_files.filter(|files| live.tree.edits.is_some() || live.tree.files != *files);
        record.found_edits = live.edits;
        record.memory = Some(memory);
        record.boot = moment::boot();
        record.installed = Some(live);
        record.has_found_edits = live.tree.is_modified();
    })
}

/// The tree that the mail server runs. If the release has added files to it, `live` is another tree, which needs a
/// trial. The packaged samples do not count, because none is added that the mail server could read.
fn found_tree(
    working_copy: &WorkingCopy,
    live: NodeTree,
    commits: &[Oid],
) -> Result<NodeTree, Error> {
    let files = committed_files_id(working_copy, commits)?;
    if files == live.files
        || working_copy.is_untouched_templates(&commits_of(working_copy, live.release.id()))?
    {
        return Ok(live);
    }
    let mut release = live.release;
    for (half, &commit) in [&mut release.own, &mut release.global].into_iter().zip(commits) {
        half.commit = commit.into();
    }
    Ok(NodeTree { release, files, ..live })
}
