//! Reverts one revision while keeping later ones.

use git2::Oid;

use crate::merge::{MergeStrategy, merge, revision};
use crate::tree_files::TreeFiles;
use crate::{Checkout, Error, MergeConflict, TreeEditor, UpdatedFiles, Updater, Validators};

/// The result of reverting a revision.
pub struct ReversedFiles {
    /// The resulting files.
    pub files: TreeFiles,
    /// Conflicts with later revisions that changed the same lines.
    pub conflicts: Vec<MergeConflict>,
}

impl Checkout {
    /// The files of `newest` with the changes of the earlier `commit` reverted.
    ///
    /// # Errors
    /// [`Error::Git`] if the repository cannot be read or written.
    pub fn files_without(&self, commit: Oid, newest: Oid) -> Result<ReversedFiles, Error> {
        let merged = revision::revert(&self.repository, commit, newest)?;
        let prefix = self.prefix.as_bytes();
        let conflicts = merged.conflicts.into_iter().map(|conflict| conflict.with_prefix(prefix));
        Ok(ReversedFiles { conflicts: conflicts.collect(), files: merged.files })
    }
}

impl Updater<'_> {
    /// Reverts an earlier revision on disk, as local changes. Conflicts with later changes get markers. `number` is the
    /// index of the checkout.
    ///
    /// # Errors
    /// [`Error::UntrackedFile`] if an untracked file is in the way, [`Error::File`] or [`Error::Git`] if files cannot
    /// be read or written.
    pub fn reverse(&mut self, number: usize, commit: Oid) -> Result<UpdatedFiles, Error> {
        let repository = &self.working_copy.checkouts[number].repository;
        let [before, after] = revision::trees_of(repository, commit)?;
        self.merge_change(number, [after, before])
    }

    /// Merges the change from one tree to another into the files on disk, like [`Self::reverse`].
    ///
    /// # Errors
    /// Same as [`Self::reverse`].
    pub fn merge_change(
        &mut self,
        number: usize,
        [from, to]: [Oid; 2],
    ) -> Result<UpdatedFiles, Error> {
        let heads: Vec<Oid> = self.working_copy.heads()?.into_iter().flatten().collect();
        let mut plan = self.working_copy.plan(&heads, MergeStrategy::Manual)?;
        let (checkout, part) = (&self.working_copy.checkouts[number], &mut plan.checkouts[number]);
        let trees = [from, part.local_tree, to];
        part.merged = merge(&checkout.repository, trees, MergeStrategy::Manual)?;
        let mut unknown = part.scanned.untracked.keys();
        if let Some(path) = unknown.find(|path| part.merged.files.contains_key(*path)) {
            let tree = self.working_copy.paths.tree.clone();
            return Err(Error::UntrackedFile { tree, path: checkout.tree_path(path) });
        }
        let prefix = checkout.prefix.as_bytes();
        let conflicts = part.merged.conflicts.iter().cloned();
        plan.conflicts = conflicts.map(|conflict| conflict.with_prefix(prefix)).collect();
        let updated = self.apply(plan, Validators::default())?;
        TreeEditor { working_copy: self.working_copy }.schedule(&updated)?;
        Ok(updated)
    }
}
