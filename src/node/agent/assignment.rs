//! Reads the node's assignment from a server's response, and relates releases to the commits of a working copy.

use ecconfigd_api::{Assignment, Release, ReleaseId};
use ecconfigd_base::secret_path;
use ecconfigd_client::{Remote, ServerRejectionKind, SubclusterHead};
use ecconfigd_fleet::node::NodeMemory;
use ecconfigd_worktree::{FileStatus, WorkingCopy, difference};
use git2::Oid;

use super::heads::head_release;
use crate::node::settings::node_settings;
use crate::report::own_name;
use crate::state::AgentState;
use crate::{Context, Error};

/// A server's response to a poll.
pub struct ServerAssignment {
    pub assignment: Assignment,
    /// Whether the server sent no assignment, so that `assignment` only has its newest revisions.
    pub is_derived: bool,
    /// Whether the server confirmed with a majority that it is up to date.
    pub is_confirmed: bool,
}

impl ServerAssignment {
    /// Takes the assignment from `heads`, the server's response. The server sends none for a working copy other than
    /// the node's own, which is then assigned the newest revisions.
    ///
    /// # Errors
    /// If the server reports no revision, or an error, for a subcluster of the working copy, or has no assignment for
    /// the node.
    pub fn new(
        context: Context<'_>,
        remote: &Remote,
        working_copy: &WorkingCopy,
        heads: &[SubclusterHead],
    ) -> Result<Self, Error> {
        let release = head_release(working_copy, remote.address(), heads)?;
        let sent = heads.iter().find_map(|head| head.assignment.clone());
        let is_derived = sent.is_none();
        // The newest revisions may have been stopped, or not have reached this node.
        if is_derived && own_name(context, working_copy)?.is_some() {
            let reason = "it has sent no assignment for this node";
            return Err(ServerRejectionKind::Other.server_error(remote.address(), reason).into());
        }
        let mut assignment = sent.unwrap_or_else(|| NodeMemory::unnumbered_assignment(release));
        assignment.settings.get_or_insert_with(|| node_settings(working_copy));
        Ok(Self { assignment, is_derived, is_confirmed: false })
    }
}

/// Whether the release that is on trial has been stopped or undone since. False unless a server says so quickly.
pub fn is_trial_withdrawn(context: Context<'_>) -> bool {
    let Ok(working_copy) = context.host.open_working_copy() else { return false };
    let Ok(Some(node)) = own_name(context, &working_copy) else { return false };
    let Some(memory) = AgentState::load(&working_copy.paths.state).memory else { return false };
    let news = context.host.try_assignment(&working_copy, node);
    news.is_some_and(|news| memory.is_trial_ended_by(&news))
}

/// The revision numbers of a release, ordered by subcluster.
pub fn heads_at(working_copy: &WorkingCopy, release: Release) -> Vec<SubclusterHead> {
    let head_at = |name: &str| SubclusterHead {
        name: name.to_owned(),
        revision: Some(release.half(name).revision),
        ..SubclusterHead::default()
    };
    let mut heads = Vec::from_iter(working_copy.subclusters().into_iter().map(head_at));
    heads.sort_by(|one, other| one.name.cmp(&other.name));
    heads
}

/// The checked-out release of a working copy that has been opened.
///
/// # Errors
/// If a checkout has no revision.
pub fn checked_out(working_copy: &WorkingCopy) -> Result<ReleaseId, Error> {
    let own = working_copy.head(working_copy.own_checkout())?;
    // A working copy of `global` itself has no second checkout.
    let global = match working_copy.checkouts.get(1) {
        Some(global) => working_copy.head(global)?,
        None => own,
    };
    Ok(ReleaseId { own: own.into(), global: global.into() })
}

/// The commit of each checkout in a release.
pub fn commits_of(working_copy: &WorkingCopy, release: ReleaseId) -> Vec<Oid> {
    let commits = [release.own, release.global].into_iter().map(Oid::from);
    commits.take(working_copy.checkouts.len()).collect()
}

/// The status and tree path of each file that differs between two releases, and of its plaintext if it is a secret.
///
/// # Errors
/// If the node does not have one of the commits.
pub fn changed_files(
    working_copy: &WorkingCopy,
    before: ReleaseId,
    after: ReleaseId,
) -> Result<Vec<(FileStatus, Vec<u8>)>, git2::Error> {
    let mut files = Vec::new();
    let pairs = [(before.own, after.own), (before.global, after.global)];
    for (checkout, (old, new)) in working_copy.checkouts.iter().zip(pairs) {
        let repository = &checkout.repository;
        let old = repository.find_commit(old.into())?.tree_id();
        let new = repository.find_commit(new.into())?.tree_id();
        for (path, file) in difference(repository, [old, new])? {
            let status = match (file.before, file.after) {
                (None, _) => FileStatus::Added,
                (_, None) => FileStatus::Deleted,
                _ => FileStatus::Updated,
            };
            let paths = secret_path::decrypted(&path).into_iter().chain([path.as_slice()]);
            files.extend(paths.map(|path| (status, checkout.tree_path(path))));
        }
    }
    Ok(files)
}
