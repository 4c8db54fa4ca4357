//! Writes and removes secrets in the current tree, and keeps their plaintexts in step.

use std::collections::BTreeSet;
use std::fs::{self, File};

use ecconfigd_base::secret_path;
use git2::Oid;

use super::{Plaintexts, blob_of, placed, plaintext_path};
use crate::edit::{remove_from_tree, remove_index_entries};
use crate::swap::new_file::create_plaintext;
use crate::{Checkout, Error, FILE, FileVersion, TreeEditor, disk};

impl TreeEditor<'_> {
    /// Writes `PATH.age` and its plaintext, and schedules it for the next commit. If `PATH` is tracked, its deletion is
    /// scheduled. `tree_path` is `PATH`. Without `plaintext`, none is kept on disk.
    ///
    /// # Errors
    /// [`Error::InvalidSecretPath`], [`Error::Blocked`] if another file is in the way, or [`Error::File`] or
    /// [`Error::Git`] if writing fails.
    pub fn write_encrypted(
        &self,
        tree_path: &[u8],
        ciphertext: &[u8],
        plaintext: Option<&[u8]>,
    ) -> Result<(), Error> {
        let (number, path) = self.working_copy.locate_index(tree_path);
        let checkout = &self.working_copy.checkouts[number];
        let name = secret_path::encrypted(path);
        if plaintext_path(checkout, &name).is_none() {
            return Err(Error::InvalidSecretPath(tree_path.to_vec()));
        }
        self.ensure_free(checkout, path)?;
        self.ensure_free(checkout, &name)?;
        let id = checkout.repository.blob(ciphertext)?;
        if let Some(plaintext) = plaintext {
            self.working_copy.secrets().cache().insert(id, plaintext)?;
        }
        // The plaintext is written only once `PATH` has left the index, where it could be committed.
        self.write_version(number, &name, FileVersion { id, mode: FILE })?;
        let generation = self.working_copy.generation;
        checkout.change_index(generation, |index| remove_index_entries(index, path))?;
        self.sync_secrets().map(drop)
    }

    /// Removes a secret and its plaintext, and schedules the deletion. `tree_path` lacks `.age`.
    pub fn remove_secret(&self, tree_path: &[u8]) -> Result<(), Error> {
        self.delete(&[secret_path::encrypted(tree_path)])
    }

    /// Makes the plaintexts match the `.age` files, and returns the tree paths of those that were written or removed.
    /// Content that would be lost is saved outside the tree.
    ///
    /// # Errors
    /// [`Error::Blocked`] if another file is in the way, or [`Error::File`] or [`Error::Git`] if writing fails.
    pub fn sync_secrets(&self) -> Result<Vec<Vec<u8>>, Error> {
        let mut changed = Vec::new();
        for checkout in &self.working_copy.checkouts {
            changed.extend(self.place(checkout, &self.working_copy.secrets().wanted(checkout)?)?);
        }
        Ok(changed)
    }

    /// Deletes the cached plaintexts that neither the tree nor these releases need. A release has one commit per
    /// checkout. `retire` gets the plaintexts first, and they are kept if it fails.
    pub fn prune_secrets<E: From<Error>>(
        &self,
        releases: &[Vec<Oid>],
        retire: impl FnOnce(&[Vec<u8>]) -> Result<(), E>,
    ) -> Result<(), E> {
        let secrets = self.working_copy.secrets();
        let mut needed = BTreeSet::new();
        for (number, checkout) in self.working_copy.checkouts.iter().enumerate() {
            needed.extend(secrets.wanted(checkout)?.into_values().flatten());
            let mut commits = BTreeSet::from([self.working_copy.head(checkout)?]);
            commits.extend(releases.iter().filter_map(|release| release.get(number)));
            for commit in commits.into_iter().filter(|id| checkout.tree(*id).is_ok()) {
                let files = checkout.files(Some(commit))?.into_iter();
                let files = files.filter(|(name, _)| secret_path::decrypted(name).is_some());
                needed.extend(files.map(|(_, version)| version.id));
            }
        }
        retire(&secrets.cache().plaintexts_except(&needed)?)?;
        Ok(secrets.cache().retain(&needed)?)
    }

    /// Deletes the plaintexts of all committed secrets from the tree and the cache, for a working copy that no mail
    /// server reads.
    ///
    /// # Errors
    /// The same as for [`Self::sync_secrets`].
    pub fn discard_committed_secrets(&self) -> Result<(), Error> {
        let secrets = self.working_copy.secrets();
        let mut needed = BTreeSet::new();
        for checkout in &self.working_copy.checkouts {
            let base = checkout.files(Some(self.working_copy.head(checkout)?))?;
            let mut wanted = secrets.wanted(checkout)?;
            wanted.retain(|path, blob| {
                blob.is_some() && *blob != blob_of(base.get(&secret_path::encrypted(path)))
            });
            self.place(checkout, &wanted)?;
            needed.extend(wanted.into_values().flatten());
        }
        secrets.cache().retain(&needed)
    }

    /// Like [`Self::sync_secrets`], if a change to one of these checkout paths can affect a plaintext.
    pub(crate) fn sync_after<'p>(
        &self,
        checkout: &Checkout,
        paths: impl IntoIterator<Item = &'p [u8]>,
    ) -> Result<(), Error> {
        let secrets = self.working_copy.secrets();
        let placed = secrets.placed(checkout)?;
        let is_affected = |path| secret_path::decrypted(path).is_some() || placed.contains(path);
        if paths.into_iter().any(is_affected) {
            self.place(checkout, &secrets.wanted(checkout)?).map(drop)
        } else {
            Ok(())
        }
    }

    /// A path is recorded before its plaintext is written, and until that is removed, in case eccfg is killed.
    fn place(&self, checkout: &Checkout, wanted: &Plaintexts) -> Result<Vec<Vec<u8>>, Error> {
        let secrets = self.working_copy.secrets();
        let paths = &self.working_copy.paths;
        let generation =
            self.working_copy.generation.expect("an opened working copy has a generation");
        let root = checkout.root_in(&paths.tree);
        let cache = secrets.cache();
        let before = secrets.placed(checkout)?;
        let after = wanted.keys().cloned().collect();
        placed::write(checkout, generation, &(&before | &after))?;
        secrets.exclude(checkout, BTreeSet::new())?;

        let mut changed = Vec::new();
        for path in before.difference(&after) {
            if !secrets.is_placed(checkout, path)? || disk::file_at(&root, path)?.is_none() {
                continue;
            }
            let file = disk::join(&root, path);
            let tree_path = checkout.tree_path(path);
            let base = checkout.files(checkout.head(Some(generation))?)?;
            // The cache does not keep a secret that was never committed, and there may be no other copy.
            if base.contains_key(&secret_path::encrypted(path)) {
                cache.save_if_edited(&file, &tree_path)?
            } else {
                cache.save(&file, &tree_path)?
            }
            remove_from_tree(&root, path)?;
            changed.push(tree_path);
        }

        for (path, content) in secrets.outdated(checkout, wanted)? {
            self.ensure_free(checkout, &path)?;
            let file = disk::join(&root, &path);
            let tree_path = checkout.tree_path(&path);
            cache.save_if_edited(&file, &tree_path)?;
            paths.clear_staged_file()?;
            let write = || {
                fs::create_dir_all(file.parent().expect("every file in a tree has a parent"))?;
                create_plaintext(&paths.staged_file, &content)?;
                // Otherwise a power failure after the rename could leave the mail server an empty key.
                File::open(&paths.staged_file)?.sync_all()?;
                fs::rename(&paths.staged_file, &file)
            };
            write().map_err(Error::file(&file))?;
            changed.push(tree_path);
        }

        placed::write(checkout, generation, &after)?;
        secrets.exclude(checkout, BTreeSet::new())?;
        Ok(changed)
    }
}
