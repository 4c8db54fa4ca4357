//! Merges a revert or a cherry-pick into the files on disk, so that the user can resolve its conflicts.

use git2::Oid;

use crate::merge::{MergeStrategy, MergeTrees, merge};
use crate::{Error, TreeEditor, UpdatedFiles, Updater, Validators};

/// The change from one tree to another.
#[derive(Clone, Copy)]
pub struct TreeChange {
    /// The index of the checkout.
    pub checkout: usize,
    /// The tree before the change.
    pub from: Oid,
    /// The tree after it.
    pub to: Oid,
}

impl Updater<'_> {
    /// Merges at most one change for each checkout into the files on disk, as local changes. Conflicts get markers.
    ///
    /// # Errors
    /// [`Error::UntrackedFile`] if an untracked file is in the way, [`Error::File`] or [`Error::Git`] if files cannot
    /// be read or written.
    pub fn merge_changes(&mut self, changes: &[TreeChange]) -> Result<UpdatedFiles, Error> {
        let heads: Vec<Oid> = self.working_copy.heads()?.into_iter().flatten().collect();
        let mut plan = self.working_copy.plan(&heads, MergeStrategy::Manual)?;
        for change in changes {
            let checkout = &self.working_copy.checkouts[change.checkout];
            let part = &mut plan.checkouts[change.checkout];
            let trees =
                MergeTrees { base: change.from, local: part.local_tree, upstream: change.to };
            part.merged = merge(&checkout.repository, trees, MergeStrategy::Manual)?;
            let mut unknown = part.scanned.untracked.keys();
            if let Some(path) = unknown.find(|path| part.merged.files.contains_key(*path)) {
                let tree = self.working_copy.paths.tree.clone();
                return Err(Error::UntrackedFile { tree, path: checkout.tree_path(path) });
            }
            let prefix = checkout.prefix.as_bytes();
            let conflicts = part.merged.conflicts.iter().cloned();
            plan.conflicts.extend(conflicts.map(|conflict| conflict.with_prefix(prefix)));
        }
        let updated = self.apply(plan, Validators::default())?;
        TreeEditor { working_copy: self.working_copy }.schedule(&updated)?;
        Ok(updated)
    }
}
