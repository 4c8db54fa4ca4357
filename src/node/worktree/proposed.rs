//! Takes proposed changes out of the live tree, so that no reload loads them before they are approved.

use std::fs;

use ecconfigd_base::secret_path;

use crate::edit::remove_from_tree;
use crate::tree_files::FileVersion;
use crate::{Checkout, Error, FileEdits, FileStatus, LocalChange, TreeEditor, disk};

impl TreeEditor<'_> {
    /// Resets the files of a checkout that still have the content of `edits` to their checked-out versions. Returns the
    /// tree paths of those that it has reset.
    pub fn reset_proposed(
        &self,
        checkout: &Checkout,
        edits: &FileEdits,
    ) -> Result<Vec<Vec<u8>>, Error> {
        let committed = checkout.files(checkout.head(self.working_copy.generation)?)?;
        // Added files go first, because they may be in the way of deleted ones.
        let mut edits = Vec::from_iter(edits);
        edits.sort_by_key(|(path, _)| committed.contains_key(*path));

        let mut reset = Vec::new();
        for (path, &proposed) in edits {
            let tree_path = checkout.tree_path(path);
            let is_plaintext = self.working_copy.secrets().is_placed(checkout, path)?;
            let tree = &self.working_copy.paths.tree;
            let current = if is_plaintext { None } else { disk::version_at(tree, &tree_path)? };
            if current != proposed {
                continue;
            }
            if let Some(&before) = committed.get(path) {
                let (checkout, path) = self.working_copy.locate_index(&tree_path);
                let status = FileStatus::Modified;
                match self.revert(&LocalChange {
                    status,
                    checkout,
                    path: path.to_vec(),
                    before: Some(before),
                }) {
                    // What is in the way is a later edit.
                    Err(Error::Blocked { .. }) => continue,
                    reverted => reverted?,
                }
            } else {
                self.remove_plaintext(checkout, path, proposed)?;
                self.delete(std::slice::from_ref(&tree_path))?;
            }
            reset.push(tree_path);
        }
        reset.sort();
        Ok(reset)
    }

    /// Removes the unedited plaintext of an added secret, which would otherwise be set aside with a warning.
    fn remove_plaintext(
        &self,
        checkout: &Checkout,
        path: &[u8],
        version: Option<FileVersion>,
    ) -> Result<(), Error> {
        let (Some(plain), Some(version)) = (secret_path::decrypted(path), version) else {
            return Ok(());
        };
        let secrets = self.working_copy.secrets();
        let root = checkout.root_in(&self.working_copy.paths.tree);
        if secrets.is_placed(checkout, plain)?
            && secrets.cached(version.id)? == fs::read(disk::join(&root, plain)).ok()
        {
            remove_from_tree(&root, plain)?;
        }
        Ok(())
    }
}
