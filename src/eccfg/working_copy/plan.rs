//! Plans an update: merges the local changes with the new revision before any file is changed.

use std::collections::BTreeSet;

use ecconfigd_momentum::checkout_obstacle;
use git2::{Blob, Oid};

use super::local_files::local_files;
use super::merge::{MergeConflict, MergeResult, MergeStrategy, merge};
use super::scan::ScannedTree;
use super::tree_files::{TreeFiles, parent_directories, split_name, write_tree};
use super::{Checkout, FileStatus, WorkingCopy};
use crate::Error;
use crate::logging::timed;
use crate::printable::printable;

/// What an update will do.
pub struct UpdatePlan {
    /// One for each checkout.
    pub(super) checkouts: Vec<CheckoutPlan>,
    /// Where local and new changes overlap.
    pub conflicts: Vec<MergeConflict>,
}

/// What an update will do to the files of one checkout.
pub(super) struct CheckoutPlan {
    /// The commit to check out.
    pub target: Oid,
    /// The files of the commit that is checked out.
    pub base: TreeFiles,
    /// The files of the commit to check out.
    pub upstream: TreeFiles,
    /// The files on disk.
    pub scanned: ScannedTree,
    /// The local side of the merge, as a tree in the repository.
    pub local_tree: Oid,
    /// The same, as a list.
    pub local_files: TreeFiles,
    /// The files to put into the tree, and the conflicts.
    pub merged: MergeResult,
}

impl WorkingCopy {
    /// Plans an update to `targets`, one commit for each checkout. Writes objects into the
    /// repositories and changes nothing else.
    ///
    /// # Errors
    /// [`Error::Refused`] if something in the tree must be moved away first, [`Error::File`] or
    /// [`Error::Git`] if the tree or a repository cannot be read.
    pub fn plan(&self, targets: &[Oid], strategy: MergeStrategy) -> Result<UpdatePlan, Error> {
        let plans: Vec<CheckoutPlan> = (self.checkouts.iter().zip(targets))
            .map(|(checkout, &target)| self.plan_checkout(checkout, target, strategy))
            .collect::<Result<_, _>>()?;
        let conflicts_of = |(checkout, plan): (&Checkout, &CheckoutPlan)| {
            let prefix = checkout.prefix.as_bytes();
            let conflicts = plan.merged.conflicts.iter().cloned();
            conflicts.map(|conflict| conflict.with_prefix(prefix)).collect::<Vec<_>>()
        };
        let conflicts = self.checkouts.iter().zip(&plans).flat_map(conflicts_of).collect();
        Ok(UpdatePlan { checkouts: plans, conflicts })
    }

    fn plan_checkout(
        &self,
        checkout: &Checkout,
        target: Oid,
        strategy: MergeStrategy,
    ) -> Result<CheckoutPlan, Error> {
        let head = checkout.head(self.generation)?;
        let base = checkout.files(head)?;
        let upstream = checkout.files(Some(target))?;
        refuse_obstacles(checkout, &upstream)?;
        let index = checkout.index(self.generation)?;
        let mut scanned =
            timed(format_args!("look at the files of {}", checkout.subcluster), || {
                checkout.scan(&self.paths.tree, &base, &index)
            })?;
        let local_files = local_files(self, checkout, &base, &upstream, &mut scanned)?;
        let tree = |files: &TreeFiles| write_tree(&checkout.repository, files);
        let base_tree =
            head.map_or_else(|| Ok(tree(&TreeFiles::new())?), |id| checkout.tree(id))?;
        let local_tree = if local_files == base { base_tree } else { tree(&local_files)? };
        let trees = [base_tree, local_tree, checkout.tree(target)?];
        let merged =
            timed(format_args!("merge into {target}"), || match local_tree == base_tree {
                true => Ok(MergeResult { files: upstream.clone(), conflicts: Vec::new() }),
                false => merge(&checkout.repository, trees, strategy),
            })?;
        if strategy != MergeStrategy::Refuse || merged.conflicts.is_empty() {
            refuse_file_in_place_of_directory(checkout, &merged, &scanned)?;
        }
        Ok(CheckoutPlan { target, base, upstream, scanned, local_tree, local_files, merged })
    }
}

impl UpdatePlan {
    /// What the update does to each file on disk, as paths of the whole tree.
    pub fn file_statuses(&self, working_copy: &WorkingCopy) -> Vec<(FileStatus, Vec<u8>)> {
        let checkouts = working_copy.checkouts.iter().zip(&self.checkouts);
        checkouts.flat_map(|(checkout, plan)| plan.file_statuses(checkout)).collect()
    }
}

impl CheckoutPlan {
    /// What the update does to each file on disk, as paths of the whole tree.
    pub fn file_statuses(&self, checkout: &Checkout) -> Vec<(FileStatus, Vec<u8>)> {
        let mut statuses = Vec::new();
        let (local, merged) = (&self.local_files, &self.merged.files);
        let conflicting: BTreeSet<&[u8]> = self.merged.conflicting_paths();
        let all: BTreeSet<&Vec<u8>> = local.keys().chain(merged.keys()).collect();
        for path in all {
            let status = match (local.get(path), merged.get(path)) {
                _ if conflicting.contains(&path[..]) => FileStatus::Conflict,
                (before, after) if before == after => continue,
                (None, _) => FileStatus::Added,
                (_, None) => FileStatus::Deleted,
                (_, after) if after == self.upstream.get(path) => FileStatus::Updated,
                _ => FileStatus::Merged,
            };
            statuses.push((status, checkout.tree_path(path)));
        }
        statuses
    }
}

/// Where one side has a file and the other a directory, only one of them can be in the tree.
fn refuse_file_in_place_of_directory(
    checkout: &Checkout,
    merged: &MergeResult,
    scanned: &ScannedTree,
) -> Result<(), Error> {
    let mut paths: Vec<_> = merged.files.keys().chain(scanned.untracked.keys()).collect();
    // One file of a directory tells as much as all of them.
    paths.dedup_by_key(|path| split_name(path).0);
    for path in paths {
        if let Some(file) = parent_directories(path).find(|path| merged.files.contains_key(*path)) {
            return Err(Error::Refused(format!(
                "{} is a directory on one side and a file on the other: move it away, pull, and put \
                 back what you need",
                String::from_utf8_lossy(&checkout.tree_path(file))
            )));
        }
    }
    Ok(())
}

/// Refuses a revision that came to the server before it refused such a push.
fn refuse_obstacles(checkout: &Checkout, upstream: &TreeFiles) -> Result<(), Error> {
    for (path, version) in upstream {
        let link = match version.is_link() {
            true => Some(checkout.repository.find_blob(version.id)?),
            false => None,
        };
        let target = link.as_ref().map(Blob::content);
        if let Some(why) = checkout_obstacle(&checkout.subcluster, path, target) {
            return Err(Error::Refused(format!(
                "the newest revision of {} cannot be checked out, for {} {why}; delete it there with git",
                checkout.subcluster,
                printable(path)
            )));
        }
    }
    Ok(())
}
