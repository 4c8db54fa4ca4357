//! Records the local edits that a mail server has worked with, and sets aside the ones that were made since.

use std::collections::BTreeSet;
use std::fs;
use std::path::PathBuf;
use std::time::SystemTime;

use ecconfigd_base::files::if_present;
use ecconfigd_base::time::unix_now;
use ecconfigd_git::protocol::Id;
use git2::Oid;
use serde::{Deserialize, Serialize};

use crate::merge::merge;
use crate::paths::remove_file;
use crate::recover::set_aside::link_file;
use crate::swap::single_file::create_private_directory;
use crate::{
    Checkout, Error, FILE, FileStatus, FileVersion, LocalChange, MergeStrategy, TreeFiles,
    UpdateOutcome, Updater, Validators, WorkingCopy, disk, read_tree, write_tree,
};

/// The local edits of a working copy at one moment. With the default, which stands for a missing record, all edits of
/// tracked files count as new, and no untracked file does.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct EditSnapshot(Vec<CheckoutSnapshot>);

/// Three trees in the repository of a checkout.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct CheckoutSnapshot {
    committed: Id,
    edited: Id,
    /// Has only the names, because untracked files may be large or secret.
    untracked: Id,
}

/// Edits that have been taken out of the tree.
pub struct SavedEdits {
    /// Holds each edited file under its tree path. It is outside the tree, where no include can match it.
    pub directory: PathBuf,
    /// The tree paths, including those of deleted files.
    pub paths: Vec<Vec<u8>>,
}

impl SavedEdits {
    /// Links the files into a new directory, which is named after the Unix time.
    fn save(working_copy: &WorkingCopy, paths: BTreeSet<Vec<u8>>) -> Result<Self, Error> {
        let parent = working_copy.paths.set_aside();
        let mut time = unix_now();
        while parent.join(time.to_string()).exists() {
            time += 1;
        }
        let directory = parent.join(time.to_string());
        create_private_directory(&directory)?;
        for path in &paths {
            link_file(&working_copy.paths.tree, &directory, path, path)
                .map_err(Error::file(&directory))?;
        }
        Ok(Self { directory, paths: paths.into_iter().collect() })
    }
}

impl EditSnapshot {
    /// The files of a commit with the recorded edits of checkout `number`, as far as they apply to it.
    fn applied_to(
        &self,
        number: usize,
        checkout: &Checkout,
        commit: Oid,
    ) -> Result<TreeFiles, Error> {
        let Some(part) = self.0.get(number).filter(|part| part.edited != part.committed) else {
            return checkout.files(Some(commit));
        };
        let trees = [part.committed.into(), part.edited.into(), checkout.tree(commit)?];
        match merge(&checkout.repository, trees, MergeStrategy::Theirs) {
            Ok(merged) if merged.conflicts.is_empty() => Ok(merged.files),
            // `git gc` may have deleted the recorded tree.
            _ => checkout.files(Some(commit)),
        }
    }
}

impl WorkingCopy {
    /// Records the local edits. `None` if a tracked file has been modified after `time`.
    ///
    /// # Errors
    /// [`Error::File`] or [`Error::Git`] if the tree cannot be read, or a repository cannot be written.
    pub fn snapshot_edits(&self, time: SystemTime) -> Result<Option<EditSnapshot>, Error> {
        let changes = self.changes()?;
        let mut parts = Vec::new();
        for (number, checkout) in self.checkouts.iter().enumerate() {
            let repository = &checkout.repository;
            let mut untracked = TreeFiles::new();
            let mut has_edits = false;
            for change in changes.iter().filter(|change| change.checkout == number) {
                if change.status == FileStatus::Unknown {
                    untracked.insert(
                        change.path.clone(),
                        FileVersion { id: repository.blob(b"")?, mode: FILE },
                    );
                    continue;
                }
                let metadata = disk::file_at(&self.paths.tree, &self.path_of(change))?;
                if metadata.and_then(|metadata| metadata.modified().ok()) > Some(time) {
                    return Ok(None);
                }
                has_edits = true;
            }
            let committed = checkout.tree(self.head(checkout)?)?;
            let edited = if has_edits {
                write_tree(repository, &self.current_files(number)?)?
            } else {
                committed
            };
            parts.push(CheckoutSnapshot {
                committed: committed.into(),
                edited: edited.into(),
                untracked: write_tree(repository, &untracked)?.into(),
            });
        }
        Ok(Some(EditSnapshot(parts)))
    }

    /// The local changes that the snapshot does not have.
    ///
    /// # Errors
    /// [`Error::File`] or [`Error::Git`] if the tree or a repository cannot be read.
    pub fn edits_since(&self, snapshot: &EditSnapshot) -> Result<Vec<LocalChange>, Error> {
        let mut new = Vec::new();
        for changes in self.changes()?.chunk_by(|one, next| one.checkout == next.checkout) {
            let number = changes[0].checkout;
            let checkout = &self.checkouts[number];
            let recorded = snapshot.applied_to(number, checkout, self.head(checkout)?)?;
            let untracked = snapshot
                .0
                .get(number)
                .and_then(|part| read_tree(&checkout.repository, Some(part.untracked.into())).ok());
            for change in changes {
                let was_untracked =
                    untracked.as_ref().map(|files| files.contains_key(&change.path));
                let is_new = match change.status {
                    FileStatus::Unknown => was_untracked == Some(false),
                    FileStatus::Added if was_untracked == Some(true) => false,
                    _ => self.version_on_disk(change)? != recorded.get(&change.path).copied(),
                };
                new.extend(is_new.then(|| change.clone()));
            }
        }
        Ok(new)
    }

    fn version_on_disk(&self, change: &LocalChange) -> Result<Option<FileVersion>, Error> {
        let path = self.path_of(change);
        let Some(metadata) = disk::file_at(&self.paths.tree, &path)? else { return Ok(None) };
        disk::version(&disk::join(&self.paths.tree, &path), &metadata)
    }
}

impl Updater<'_> {
    /// Like [`Updater::update`], but keeps only the local edits that are in `snapshot` and apply to `targets`. The others
    /// are saved and passed to `on_saved` before the tree changes.
    ///
    /// # Errors
    /// The same as for [`Updater::update`].
    pub fn restore(
        &mut self,
        targets: &[Oid],
        snapshot: &EditSnapshot,
        validators: Validators<'_>,
        on_saved: impl FnOnce(SavedEdits),
    ) -> Result<UpdateOutcome, Error> {
        self.ensure_recovered()?;
        let working_copy = &*self.working_copy;
        let edits = working_copy.edits_since(snapshot)?;
        let mut paths: BTreeSet<Vec<u8>> =
            edits.iter().map(|change| working_copy.path_of(change)).collect();
        let mut plan = working_copy.plan(targets, MergeStrategy::Abort)?;
        paths.extend(plan.conflicts.drain(..).map(|conflict| conflict.path().to_vec()));
        for (number, part) in plan.checkouts.iter_mut().enumerate() {
            let recorded =
                snapshot.applied_to(number, &working_copy.checkouts[number], part.target)?;
            part.merged.conflicts.clear();
            let located = paths.iter().map(|path| working_copy.locate_index(path));
            for (_, path) in located.filter(|(checkout, _)| *checkout == number) {
                match recorded.get(path) {
                    Some(version) => part.merged.files.insert(path.to_vec(), *version),
                    None => part.merged.files.remove(path),
                };
            }
        }

        let mut directory = PathBuf::new();
        if !paths.is_empty() {
            let saved = SavedEdits::save(working_copy, paths)?;
            directory.clone_from(&saved.directory);
            on_saved(saved);
        }
        let is_untracked = |change: &&LocalChange| {
            plan.checkouts[change.checkout].scanned.untracked.contains_key(&change.path)
        };
        let untracked: Vec<Vec<u8>> =
            edits.iter().filter(is_untracked).map(|change| working_copy.path_of(change)).collect();
        let outcome = self.apply(plan, validators).map(UpdateOutcome::Updated);
        // Done last, so that a retry after an error still finds something to restore.
        if outcome.is_ok() {
            for path in untracked {
                let file = disk::join(&self.working_copy.paths.tree, &path);
                // An editor may have replaced the file. Otherwise both names are links to it, and the rename does nothing.
                if_present(fs::rename(&file, disk::join(&directory, &path)))
                    .map_err(Error::file(&file))?;
                remove_file(&file)?;
            }
        }
        self.undo_if_rejected(outcome)
    }
}
