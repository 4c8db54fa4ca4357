//! Plans an update: merges the local changes with the new revision before any file is changed.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use ecconfigd_base::time::timed;
use git2::Oid;

use crate::merge::{MergeConflict, MergeResult, MergeStrategy, MergeTrees, merge};
use crate::recover::intent::ScannedFiles;
use crate::scan::{FileStat, ScannedFile, ScannedTree};
use crate::secrets::Plaintexts;
use crate::tree_files::{
    TreeFiles, blocking_file, is_git_internal, parent_directories, split_name, write_tree,
};
use crate::{Checkout, Error, FileStatus, WorkingCopy, disk};

/// The changes that an update will make.
pub struct UpdatePlan {
    /// The plan for each checkout.
    pub(crate) checkouts: Vec<CheckoutPlan>,
    /// Conflicts between local changes and the new revision.
    pub conflicts: Vec<MergeConflict>,
}

/// The changes that an update will make to one checkout.
pub(crate) struct CheckoutPlan {
    /// The commit to check out.
    pub target: Oid,
    /// The files in the checked-out commit.
    pub base: TreeFiles,
    /// The files in `target`.
    pub upstream: TreeFiles,
    /// The files on disk.
    pub scanned: ScannedTree,
    /// The local side of the merge, as a tree in the repository.
    pub local_tree: Oid,
    /// The local side, as a flat list.
    pub local_files: TreeFiles,
    /// The files to put into the tree, and the conflicts.
    pub merged: MergeResult,
    /// The plaintexts for the secrets in `merged`.
    pub plaintexts: Plaintexts,
}

impl WorkingCopy {
    /// Plans an update to `targets`, one commit per checkout. Writes git objects but changes nothing else.
    ///
    /// # Errors
    /// If something in the tree is in the way, or [`Error::File`] or [`Error::Git`] if the tree cannot be read.
    pub fn plan(&self, targets: &[Oid], strategy: MergeStrategy) -> Result<UpdatePlan, Error> {
        let mut plans = Vec::new();
        let mut conflicts = Vec::new();
        for (checkout, &target) in self.checkouts.iter().zip(targets) {
            let plan = self.plan_checkout(checkout, target, strategy)?;
            for conflict in &plan.merged.conflicts {
                conflicts.push(conflict.clone().with_prefix(checkout.prefix.as_bytes()));
            }
            plans.push(plan);
        }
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
        ensure_safe_paths(checkout, &upstream)?;

        let index = checkout.index(self.generation)?;
        let mut scanned = timed(format_args!("scan the files of {}", checkout.subcluster), || {
            checkout.scan(&self.paths.tree, self.generation, &base, &index)
        })?;
        drop(index);

        // This comes first, because `local_files` would store those plaintexts in the repository.
        self.secrets().withhold_edits(checkout, &base, &upstream, &mut scanned);
        let local_files = local_files(self, checkout, &base, &upstream, &mut scanned)?;

        let tree = |files: &TreeFiles| write_tree(&checkout.repository, files);
        let base_tree = match head {
            Some(head) => checkout.tree(head)?,
            None => tree(&TreeFiles::new())?,
        };
        let local_tree = if local_files == base { base_tree } else { tree(&local_files)? };
        let trees =
            MergeTrees { base: base_tree, local: local_tree, upstream: checkout.tree(target)? };
        let merged = timed(format_args!("merge into {target}"), || {
            if local_tree == base_tree {
                Ok(MergeResult { files: upstream.clone(), conflicts: Vec::new() })
            } else {
                merge(&checkout.repository, trees, strategy).map_err(Error::from)
            }
        })?;

        let plaintexts = Plaintexts::new();
        let mut plan = CheckoutPlan {
            target,
            base,
            upstream,
            scanned,
            local_tree,
            local_files,
            merged,
            plaintexts,
        };

        // An update that aborts reports its conflicts, which an error from here would hide.
        if strategy != MergeStrategy::Abort || plan.merged.conflicts.is_empty() {
            ensure_no_file_directory_conflict(
                &self.paths.tree,
                checkout,
                &plan.merged,
                &plan.scanned,
            )?;
            plan.plaintexts = self.secrets().plan(checkout, &plan)?;
        }
        Ok(plan)
    }
}

impl UpdatePlan {
    /// The commits to check out, one per checkout.
    pub fn targets(&self) -> Vec<Oid> {
        self.checkouts.iter().map(|plan| plan.target).collect()
    }

    /// The status and tree path of each file that the update changes.
    pub fn file_statuses(&self, working_copy: &WorkingCopy) -> Vec<(FileStatus, Vec<u8>)> {
        let checkouts = working_copy.checkouts.iter().zip(&self.checkouts);
        checkouts.flat_map(|(checkout, plan)| plan.file_statuses(checkout)).collect()
    }
}

impl CheckoutPlan {
    /// Validates the merged files that come neither from the target nor from the disk, such as those of a revision
    /// that is being reverted.
    pub fn ensure_safe(&self, checkout: &Checkout) -> Result<(), Error> {
        for (path, &version) in &self.merged.files {
            if !self.upstream.contains_key(path) && !self.local_files.contains_key(path) {
                checkout.ensure_safe(path, version)?;
            }
        }
        Ok(())
    }

    /// What later edits to the old tree are detected against.
    pub fn scanned_files(&self) -> ScannedFiles {
        ScannedFiles { tracked: self.local_tree, untracked: self.untracked_files() }
    }

    /// The paths of the files on disk that the new tree does not have.
    pub fn removed_paths(&self) -> impl Iterator<Item = &Vec<u8>> {
        let on_disk = self.scanned.tracked.keys().chain(&self.scanned.plaintexts);
        on_disk.filter(|path| {
            !self.merged.files.contains_key(*path) && !self.plaintexts.contains_key(*path)
        })
    }

    /// The untracked files that the new tree takes over or replaces with a tracked file.
    pub fn untracked_files(&self) -> BTreeMap<Vec<u8>, FileStat> {
        let mut untracked = self.scanned.untracked.clone();
        untracked.retain(|path, _| !self.plaintexts.contains_key(path));
        untracked
    }

    /// The status and tree path of each file that the update changes.
    pub fn file_statuses(&self, checkout: &Checkout) -> Vec<(FileStatus, Vec<u8>)> {
        let mut statuses = BTreeMap::new();
        let local = &self.local_files;
        let merged = &self.merged.files;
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
            statuses.insert(&path[..], status);
        }
        self.add_plaintext_statuses(&mut statuses);
        statuses.into_iter().map(|(path, status)| (status, checkout.tree_path(path))).collect()
    }
}

/// Fails if one side has a file where the other has a directory, because the tree cannot hold both.
fn ensure_no_file_directory_conflict(
    tree: &Path,
    checkout: &Checkout,
    merged: &MergeResult,
    scanned: &ScannedTree,
) -> Result<(), Error> {
    let mut paths: Vec<_> = merged.files.keys().chain(scanned.untracked.keys()).collect();
    // Checking one file per directory is enough.
    paths.dedup_by_key(|path| split_name(path).0);
    for path in paths {
        if let Some(file) = parent_directories(path).find(|path| merged.files.contains_key(*path)) {
            return Err(Error::FileOrDirectory {
                tree: tree.to_owned(),
                path: checkout.tree_path(file),
            });
        }
    }
    Ok(())
}

/// Rejects a revision with a file that must not be written, before anything is merged with it.
fn ensure_safe_paths(checkout: &Checkout, upstream: &TreeFiles) -> Result<(), Error> {
    for (path, &version) in upstream {
        if let Some(reason) = checkout.obstacle(path, version)? {
            return Err(Error::UnsafePath {
                subcluster: checkout.subcluster.clone(),
                path: path.clone(),
                reason,
            });
        }
    }
    Ok(())
}

/// Stores every changed file in the repository and returns the local side of the merge: the tracked files on disk,
/// plus untracked files that collide with `upstream`. The colliding files are also marked as tracked in `scanned`.
fn local_files(
    working_copy: &WorkingCopy,
    checkout: &Checkout,
    base: &TreeFiles,
    upstream: &TreeFiles,
    scanned: &mut ScannedTree,
) -> Result<TreeFiles, Error> {
    let root = checkout.root_in(&working_copy.paths.tree);
    for (path, file) in &mut scanned.tracked {
        if base.get(path) != Some(&file.version) {
            let on_disk = disk::join(&root, path);
            file.version = disk::store_blob(&checkout.repository, &on_disk, file.version.mode)?;
        }
    }

    let untracked = std::mem::take(&mut scanned.untracked).into_iter();
    let (overlapping, others): (BTreeMap<_, _>, _) =
        untracked.partition(|(path, _)| !is_git_internal(path) && overlaps(path, upstream));
    scanned.untracked = others;
    for path in overlapping.into_keys() {
        let file = disk::join(&root, &path);
        let mode = disk::metadata(&file)?.and_then(|metadata| disk::git_mode(&metadata));
        let mode = mode.ok_or_else(|| Error::SpecialFile {
            tree: working_copy.paths.tree.clone(),
            path: checkout.tree_path(&path),
        })?;
        let version = disk::store_blob(&checkout.repository, &file, mode)?;
        scanned.tracked.insert(path, ScannedFile::new(version));
    }
    Ok(scanned.tracked_files())
}

/// Whether `upstream` has a file at this path, or one that cannot coexist with it.
fn overlaps(path: &[u8], upstream: &TreeFiles) -> bool {
    upstream.contains_key(path) || blocking_file(upstream, path).is_some()
}
