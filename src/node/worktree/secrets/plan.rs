//! Decides which plaintexts a new tree gets.
//!
//! Whatever else was at the path of a plaintext stays in the replaced tree. It is saved with the concurrent edits once
//! the update is final, so a rejected update leaves it in place.

use std::collections::{BTreeMap, BTreeSet};

use ecconfigd_base::secret_path;

use super::placed::PlacedPaths;
use super::{
    Plaintexts, TreeSecrets, blob_of, blob_on_disk, choose, is_in_index, is_intact, plaintext_path,
};
use crate::scan::ScannedTree;
use crate::swap::plan::CheckoutPlan;
use crate::tree_files::{TreeFiles, blocking_file};
use crate::{Checkout, Error, FileStatus};

impl TreeSecrets<'_> {
    /// Takes edited files that become secrets out of the merge, which would store them and report a conflict.
    pub(crate) fn withhold_edits(
        &self,
        checkout: &Checkout,
        base: &TreeFiles,
        upstream: &TreeFiles,
        scanned: &mut ScannedTree,
    ) {
        for (name, version) in upstream {
            if let Some(path) = plaintext_path(checkout, name)
                && !base.contains_key(name)
                && !upstream.contains_key(path)
                && scanned
                    .tracked
                    .get(path)
                    .is_some_and(|file| Some(&file.version) != base.get(path))
                && blob_of(Some(version)).is_some_and(|blob| self.cache().has(blob))
            {
                scanned.tracked.remove(path);
                scanned.plaintexts.insert(path.to_vec());
            }
        }
    }

    /// The plaintexts for the merged files of a plan. Those that are already right are linked from the old tree.
    pub(crate) fn plan(
        &self,
        checkout: &Checkout,
        plan: &CheckoutPlan,
    ) -> Result<Plaintexts, Error> {
        let merged = &plan.merged.files;
        let scanned = &plan.scanned;
        let mut planned = Plaintexts::new();
        let names = merged.keys().chain(plan.upstream.keys());
        let paths = names.filter_map(|name| plaintext_path(checkout, name));
        let paths: BTreeSet<&[u8]> =
            paths.chain(scanned.plaintexts.iter().map(Vec::as_slice)).collect();
        if paths.is_empty() {
            return Ok(planned);
        }

        let tree = &self.working_copy.paths.tree;
        let placed = self.placed(checkout)?;
        let root = checkout.root_in(tree);
        let index = checkout.index(self.working_copy.generation)?;
        for path in paths.into_iter().filter(|path| !merged.contains_key(*path)) {
            let name = secret_path::encrypted(path);
            let on_disk = match merged.get(&name) {
                None if scanned.untracked.contains_key(&name) => blob_on_disk(&root, &name)?,
                version => blob_of(version),
            };
            // A file that is missing, but not scheduled for deletion, is still a secret.
            let is_missing = is_in_index(&index, &name) && !plan.local_files.contains_key(&name);
            let committed =
                blob_of(plan.upstream.get(&name)).filter(|_| on_disk.is_some() || is_missing);
            let is_placed = placed.contains(path) && scanned.plaintexts.contains(path);
            let Some(blob) = choose(&self.cache(), [on_disk, committed], is_placed) else {
                continue;
            };
            let inside = [path, b"/"].concat();
            let untracked = scanned.untracked.range(inside.clone()..).next();
            if blocking_file(merged, path).is_some()
                || untracked.is_some_and(|(other, _)| other.starts_with(&inside))
            {
                let tree = tree.clone();
                let path = checkout.tree_path(path);
                return Err(Error::FileOrDirectory { tree, path });
            }
            let content = blob.map(|blob| self.cached(blob)).transpose()?.flatten();
            let is_right = match content.filter(|_| is_placed) {
                Some(content) => is_intact(&root, path, &content)?,
                None => false,
            };
            planned.insert(path.to_vec(), blob.filter(|_| !is_right));
        }
        Ok(planned)
    }
}

impl CheckoutPlan {
    /// Whether the old or the new tree has anything to do with secrets.
    pub(crate) fn involves_secrets(&self) -> bool {
        let mut names = self.base.keys().chain(self.merged.files.keys());
        !self.scanned.plaintexts.is_empty()
            || names.any(|name| secret_path::decrypted(name).is_some())
    }

    /// The paths of the plaintexts in the new tree.
    pub(crate) fn plaintext_paths(&self) -> PlacedPaths {
        self.plaintexts.keys().cloned().collect()
    }

    /// Adds the plaintexts that the update changes to `statuses`, which has checkout paths.
    pub(crate) fn add_plaintext_statuses<'a>(
        &'a self,
        statuses: &mut BTreeMap<&'a [u8], FileStatus>,
    ) {
        for (path, _) in self.plaintexts.iter().filter(|(_, blob)| blob.is_some()) {
            let existed = self.local_files.contains_key(path)
                || self.scanned.plaintexts.contains(path)
                || self.scanned.untracked.contains_key(path);
            statuses.insert(path, if existed { FileStatus::Updated } else { FileStatus::Added });
        }
        for path in &self.scanned.plaintexts {
            if !self.plaintexts.contains_key(path) {
                statuses.entry(path).or_insert(FileStatus::Deleted);
            }
        }
    }
}
