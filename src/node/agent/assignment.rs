//! Reads the node's assignment from a server's response. If there is none, the heads are assigned.

use std::collections::BTreeSet;

use ecconfigd_api::{Assignment, AssignmentKind, Release, ReleaseId};
use ecconfigd_client::{Remote, SubclusterHead};
use ecconfigd_fleet::agent::{AgentMemory, NodeFiles};
use ecconfigd_momentum::GLOBAL;
use ecconfigd_settings::SETTINGS_NAME;
use ecconfigd_worktree::{WorkingCopy, difference, revisions};
use git2::Oid;

use super::heads::head_release;
use crate::Error;
use crate::node::changed_options::may_need_restart;

/// A server's response to a poll.
pub struct ServerAssignment {
    pub assignment: Assignment,
    /// Whether the server sent no assignment, so that the counters in `assignment` mean nothing outside this update.
    pub is_derived: bool,
    /// Whether the server confirmed with a majority that it is up to date.
    pub is_confirmed: bool,
}

impl ServerAssignment {
    /// Takes the assignment from `heads`, the server's response. The server sends none for a working copy other than
    /// the node's own, which is then assigned the newest revisions.
    ///
    /// # Errors
    /// If the server reports no revision, or an error, for a subcluster of the working copy.
    pub fn new(
        remote: &Remote,
        working_copy: &WorkingCopy,
        heads: &[SubclusterHead],
        memory: &AgentMemory,
    ) -> Result<Self, Error> {
        let release = head_release(working_copy, remote.address(), heads)?;
        if let Some(assignment) = heads.iter().find_map(|head| head.assignment.clone()) {
            return Ok(Self { assignment, is_derived: false, is_confirmed: false });
        }
        let assignment = derive(release, memory);
        Ok(Self { assignment, is_derived: true, is_confirmed: false })
    }

    /// An assignment that the node has stored, for an update without a server.
    pub fn remembered(assignment: Assignment) -> Self {
        Self { assignment, is_derived: false, is_confirmed: false }
    }

    /// Finds a release among those that the server has named.
    pub fn find(&self, id: ReleaseId) -> Option<Release> {
        let Assignment { release, stable, newest, .. } = self.assignment;
        // A derived assignment only repeats its release as the stable one.
        let stable = if self.is_derived { None } else { Some(stable) };
        [Some(release), newest, stable].into_iter().flatten().find(|named| named.id() == id)
    }

    /// The revision numbers of a release that the node has, ordered by subcluster.
    pub fn heads_at(&self, working_copy: &WorkingCopy, id: ReleaseId) -> Vec<SubclusterHead> {
        let named = self.find(id);
        let head_at = |(index, name): (usize, &str)| {
            // The checkout of the node's own subcluster comes first, and that of `global` second.
            let is_own = index == 0;
            let revision = match named {
                Some(release) if is_own => release.own.revision,
                Some(release) => release.global.revision,
                None => {
                    let commit = Oid::from(if is_own { id.own } else { id.global });
                    revisions(&working_copy.checkouts[index].repository, commit).ok()?.len() as u64
                }
            };
            let name = name.to_owned();
            Some(SubclusterHead { name, revision: Some(revision), ..SubclusterHead::default() })
        };
        let names = working_copy.subclusters().into_iter().enumerate();
        let mut heads: Vec<_> = names.filter_map(head_at).collect();
        heads.sort_by(|one, other| one.name.cmp(&other.name));
        heads
    }
}

/// Builds an assignment of `release` when the server has sent none. Its epoch and generation repeat those that the
/// node has seen, or the run would reject it as older.
fn derive(release: Release, memory: &AgentMemory) -> Assignment {
    let (epoch, generation) =
        memory.seen.as_ref().map_or((0, 0), |seen| (seen.epoch, seen.generation));
    Assignment {
        epoch,
        generation,
        release,
        kind: AssignmentKind::Newest,
        stable: release,
        reverted_at: memory.reverted_at,
        is_stopped: false,
        attempt: 0,
        bake: 0,
        traffic_interval: None,
        newest: None,
        settings: None,
    }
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

/// A working copy and its checked-out release.
pub struct CheckedOutFiles<'a> {
    working_copy: &'a WorkingCopy,
    current: ReleaseId,
}

impl NodeFiles for CheckedOutFiles<'_> {
    fn current(&self) -> ReleaseId {
        self.current
    }

    fn is_newer(&self, release: ReleaseId, other: ReleaseId) -> bool {
        let pairs = [(release.own, other.own), (release.global, other.global)];
        // A copied subcluster shares its history, but a node that switches to it is not ahead.
        !self.working_copy.is_moving()
            && self.working_copy.checkouts.iter().zip(pairs).any(|(checkout, (commit, other))| {
                let repository = &checkout.repository;
                commit != other
                    && repository.graph_descendant_of(commit.into(), other.into()).unwrap_or(false)
            })
    }

    fn has_same_files(&self, release: ReleaseId, other: ReleaseId) -> bool {
        self.changed_paths(release, other).is_ok_and(|paths| paths.is_empty())
    }

    fn may_need_restart(&self, before: ReleaseId, after: ReleaseId) -> bool {
        let before = commits_of(self.working_copy, before);
        let after = commits_of(self.working_copy, after);
        may_need_restart(self.working_copy, &before, &after).unwrap_or(false)
    }

    fn keeps_change(&self, release: ReleaseId, before: ReleaseId, after: ReleaseId) -> bool {
        let Ok(changed) = self.changed_paths(before, after) else { return false };
        let changed_since = self.changed_paths(after, release);
        !changed.is_empty() && changed_since.is_ok_and(|paths| paths.is_disjoint(&changed))
    }
}

impl<'a> CheckedOutFiles<'a> {
    pub fn new(working_copy: &'a WorkingCopy, current: ReleaseId) -> Self {
        Self { working_copy, current }
    }

    /// The tree paths of the files that differ between two releases, apart from the settings.
    ///
    /// # Errors
    /// If the node does not have one of the commits.
    pub fn changed_paths(
        &self,
        one: ReleaseId,
        other: ReleaseId,
    ) -> Result<BTreeSet<Vec<u8>>, git2::Error> {
        let mut paths = BTreeSet::new();
        let pairs = [(one.own, other.own), (one.global, other.global)];
        for (checkout, (old, new)) in self.working_copy.checkouts.iter().zip(pairs) {
            let repository = &checkout.repository;
            let old = repository.find_commit(old.into())?.tree_id();
            let new = repository.find_commit(new.into())?.tree_id();
            let mut changed = difference(repository, [old, new])?;
            if checkout.subcluster == GLOBAL {
                changed.remove(SETTINGS_NAME.as_bytes());
            }
            paths.extend(changed.keys().map(|path| checkout.tree_path(path)));
        }
        Ok(paths)
    }
}
