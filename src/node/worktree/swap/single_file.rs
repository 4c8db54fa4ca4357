//! The fast path for the most common update, which changes only one file's content or mode.
//!
//! The new file is swapped with the old one atomically, so readers see one revision or the other, just as with a full
//! swap. The replaced file ends up where a replaced tree would, and is checked for concurrent edits in the same way. If
//! the file has local changes or anything is in the way, the entire tree is swapped instead.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::{DirBuilder, File, Metadata, OpenOptions};
use std::io::ErrorKind;
use std::os::unix::fs::{MetadataExt, OpenOptionsExt};
use std::path::{Path, PathBuf};

use ecconfigd_base::secret_path;
use ecconfigd_base::time::timed;
use git2::Oid;
use nix::errno::Errno;
use nix::fcntl::{OFlag, openat};
use nix::sys::stat::Mode;
use rustix::fs::{CWD, RenameFlags, renameat_with};

use super::builder::duplicate;
use super::new_file::NewFile;
use crate::generation::Generation;
use crate::recover::concurrent_edits;
use crate::recover::intent::{SingleFileChange, UpdateIntent};
use crate::recover::remove_tree::discard_other_tree;
use crate::scan::walk;
use crate::tree_files::{
    FileDifference, TreeFiles, difference, index_entry, is_git_internal, parent_directories,
};
use crate::{
    Checkout, Error, FileStatus, TreeValidator, UpdatedFiles, Validators, WorkingCopy,
    WorkingCopyPaths, disk,
};

#[derive(PartialEq, Eq)]
enum TrialSwap {
    Start,
    Restore,
}

/// Swaps one file in a locked working copy.
pub struct FileSwap<'a> {
    working_copy: &'a WorkingCopy,
    paths: &'a WorkingCopyPaths,
    checkout: &'a Checkout,
    change: SingleFileChange,
}

impl<'a> FileSwap<'a> {
    pub fn new(working_copy: &'a WorkingCopy, change: SingleFileChange) -> Self {
        let paths = &working_copy.paths;
        let checkout = &working_copy.checkouts[change.checkout];
        Self { working_copy, paths, checkout, change }
    }

    /// Checks out `targets` if they change exactly one file and that file has no local changes. Returns `None` without
    /// changing anything if a full swap is needed. Validators see the complete tree, including the new file.
    ///
    /// # Errors
    /// The same as for [`crate::Updater::apply`].
    pub fn update(
        working_copy: &'a WorkingCopy,
        targets: &[Oid],
        validators: Validators<'_>,
    ) -> Result<Option<UpdatedFiles>, Error> {
        let Some(change) = single_change(working_copy, targets)? else { return Ok(None) };
        Self::new(working_copy, change).apply(validators)
    }

    fn apply(&self, validators: Validators<'_>) -> Result<Option<UpdatedFiles>, Error> {
        if let Some(validator) = validators.staged
            && !self.validate_copy(validator)?
        {
            return Ok(None);
        }

        let is_trial = !validators.live.is_empty();
        let exchanged = timed("swap one file", || self.exchange_file(is_trial));
        let Ok(Some(directory)) = exchanged else {
            // Fall back to a full swap, which reports the problem if it is also affected.
            if let Err(error) = exchanged {
                tracing::debug!("cannot swap the single file: {error}");
            }
            UpdateIntent::clear(self.paths)?;
            discard_other_tree(self.paths)?;
            return Ok(None);
        };

        let (generation, repository) = self.git_state();
        // The swap must be durable before anything on disk records it as done.
        directory.sync_all().map_err(Error::file(&self.paths.tree))?;
        if is_trial {
            validators.validate_live(&self.paths.tree)?;
            // From here on, a recovery finishes the update instead of undoing it.
            UpdateIntent::SingleFile(generation, self.change.clone()).write(self.paths)?;
        }

        // Git's metadata changes only now, because undoing a trial restores nothing but the file.
        generation.install_index(repository)?;
        generation.install_head(repository)?;
        let set_aside = timed("check for a concurrent edit", || self.carry_over_edit())?;
        UpdateIntent::clear(self.paths)?;
        discard_other_tree(self.paths)?;
        let path = self.checkout.tree_path(&self.change.path);
        let files = vec![(FileStatus::Updated, path)];
        Ok(Some(UpdatedFiles { files, set_aside, ..UpdatedFiles::default() }))
    }

    /// Swaps the old and new files and returns their directory. `None` or an error means that nothing was swapped.
    fn exchange_file(&self, is_trial: bool) -> Result<Option<File>, Error> {
        if self.open_directory()?.is_none() {
            return Ok(None);
        }
        let Some(metadata) = self.unchanged_file()? else { return Ok(None) };

        // The index and the head are written before the swap, so that a full disk fails while nothing has changed.
        let new = self.write_new_file(metadata)?;
        let (generation, repository) = self.git_state();
        self.prepare_index()?;
        generation.prepare_head(repository, self.change.target)?;
        if is_trial {
            self.write_trial(TrialSwap::Start)?;
        } else {
            UpdateIntent::SingleFile(generation, self.change.clone()).write(self.paths)?;
        }

        // The directory may have been moved while waiting for the disk.
        let Some(directory) = self.open_directory()? else { return Ok(None) };
        let name = disk::as_path(&self.change.path);
        let name = name.file_name().expect("a file path ends with a name");
        renameat_with(CWD, &new, &directory, name, RenameFlags::EXCHANGE)
            .map_err(|errno| Error::file(&new)(errno.into()))?;
        Ok(Some(directory))
    }

    fn file_on_disk(&self) -> PathBuf {
        disk::join(&self.paths.tree, &self.checkout.tree_path(&self.change.path))
    }

    /// The file's metadata, if it has no local or scheduled changes.
    fn unchanged_file(&self) -> Result<Option<Metadata>, Error> {
        let path = self.checkout.tree_path(&self.change.path);
        if is_git_internal(&path) {
            return Ok(None);
        }
        let Some(metadata) = disk::file_at(&self.paths.tree, &path)? else { return Ok(None) };
        if disk::git_mode(&metadata) != Some(self.change.before.mode) || !self.is_in_index()? {
            return Ok(None);
        }
        let id = disk::blob_id(&self.file_on_disk(), self.change.before.mode)?;
        Ok((id == self.change.before.id).then_some(metadata))
    }

    fn is_in_index(&self) -> Result<bool, Error> {
        let generation = self.working_copy.generation;
        let path = &self.change.path;
        if let Some(index) = self.checkout.plain_index(generation) {
            return Ok(index.contains(path));
        }
        Ok(self.checkout.index(generation)?.get_path(disk::as_path(path), 0).is_some())
    }

    /// Opens the file's directory without following links, so that concurrent changes cannot redirect the swap.
    fn open_directory(&self) -> Result<Option<File>, Error> {
        let tree = &self.paths.tree;
        let flags = OFlag::O_DIRECTORY | OFlag::O_NOFOLLOW | OFlag::O_CLOEXEC;
        let mut directory = OpenOptions::new()
            .read(true)
            .custom_flags(flags.bits())
            .open(tree)
            .map_err(Error::file(tree))?;
        let path = self.checkout.tree_path(&self.change.path);
        for parent in parent_directories(&path) {
            let parent = disk::join(tree, parent);
            let name = parent.file_name().expect("a directory path ends with a name");
            match openat(&directory, name, flags, Mode::empty()) {
                Ok(next) => directory = next.into(),
                Err(Errno::ENOENT | Errno::ENOTDIR | Errno::ELOOP) => return Ok(None),
                Err(errno) => return Err(Error::file(&parent)(errno.into())),
            }
        }
        Ok(Some(directory))
    }

    /// Writes the new file durably, outside the tree.
    fn write_new_file(&self, metadata: Metadata) -> Result<PathBuf, Error> {
        discard_other_tree(self.paths)?;
        let file = self.spare_file();
        let directory = file.parent().expect("every file in a tree has a parent");
        disk::create_private_directory(directory)?;
        let content = self.checkout.repository.find_blob(self.change.after.id)?.content().to_vec();
        let replaces = Some((self.file_on_disk(), metadata));
        NewFile { file: file.clone(), version: self.change.after, content, replaces }.write()?;
        disk::sync(&file)?;
        Ok(file)
    }

    /// The file outside the tree: the new one before the swap, and the old one after it.
    fn spare_file(&self) -> PathBuf {
        let root = self.checkout.root_in(&self.paths.other_tree);
        disk::join(&root, &self.change.path)
    }

    /// The tree's generation and its repository's path.
    fn git_state(&self) -> (Generation, &Path) {
        let generation =
            self.working_copy.generation.expect("an opened working copy has a generation");
        (generation, self.checkout.repository.path())
    }

    pub fn carry_over_edit(&self) -> Result<Vec<Vec<u8>>, Error> {
        let SingleFileChange { path, before, .. } = &self.change;
        let tracked = TreeFiles::from([(path.clone(), *before)]);
        let untracked = BTreeMap::new();
        let plaintexts = BTreeSet::new();
        concurrent_edits::carry_over(self.paths, self.checkout, &tracked, &untracked, &plaintexts)
    }

    /// Omits the file's timestamps from the index: they are too recent for git to detect another change.
    fn prepare_index(&self) -> Result<(), Error> {
        let SingleFileChange { path, after, .. } = &self.change;
        let (generation, repository) = self.git_state();
        if let Some(mut index) = self.checkout.plain_index(Some(generation))
            && let Some(content) = index.set_version(path, *after)
        {
            return generation.prepare_index_file(repository, content);
        }
        let entry = index_entry(path.clone(), *after, 0);
        generation.prepare_index(repository, |index| Ok(index.add(&entry)?))
    }

    /// Finishes an update that was killed after the swap. Does nothing if the swap had not happened yet.
    pub fn recover(&self) -> Result<Vec<Vec<u8>>, Error> {
        let replaced = self.spare_file();
        let is_exchanged = match disk::metadata(&replaced)? {
            None => false,
            // If someone edited the old file to match the new version, the next update will notice.
            Some(metadata) => disk::version(&replaced, &metadata)? != Some(self.change.after),
        };
        if !is_exchanged {
            return Ok(Vec::new());
        }
        let (generation, repository) = self.git_state();
        self.prepare_index()?;
        generation.install_index(repository)?;
        generation.set_head(repository, self.change.target)?;
        self.carry_over_edit()
    }

    /// Validates a hard-linked copy of the tree with this change applied. Returns false without validating if the file
    /// has local changes.
    ///
    /// # Errors
    /// [`Error::Rejected`] if validation fails, [`Error::File`] or [`Error::Git`] if the copy cannot be written.
    fn validate_copy(&self, validator: &dyn TreeValidator) -> Result<bool, Error> {
        let Some(metadata) = self.unchanged_file()? else { return Ok(false) };
        self.write_new_file(metadata)?;
        let result =
            self.link_other_files().and_then(|()| Ok(validator.validate(&self.paths.other_tree)?));
        discard_other_tree(self.paths)?;
        result.map(|()| true)
    }

    fn link_other_files(&self) -> Result<(), Error> {
        let tree = &self.paths.tree;
        let copy = &self.paths.other_tree;
        let found = walk(tree, None)?;
        for path in &found.directories {
            let directory = disk::join(copy, path);
            let created = DirBuilder::new().recursive(true).create(&directory);
            created.map_err(Error::file(&directory))?;
        }
        for (path, _) in &found.files {
            let file = disk::join(tree, path);
            match duplicate(&file, &disk::join(copy, path)) {
                // Either the path holds the new file, or the file was deleted concurrently.
                Err(error)
                    if error.kind() == ErrorKind::AlreadyExists || disk::is_absent(&error) => {}
                done => done.map_err(Error::file(&file))?,
            }
        }
        Ok(())
    }

    /// Records the intent to swap the spare file into the tree, either to start a trial or to undo one.
    fn write_trial(&self, swap: TrialSwap) -> Result<(), Error> {
        let is_restore = swap == TrialSwap::Restore;
        let (generation, _) = self.git_state();
        let spare_inode = self.spare_inode()?.unwrap_or_default();
        let change = self.change.clone();
        UpdateIntent::SingleTrial { generation, change, spare_inode, is_restore }.write(self.paths)
    }

    /// Restores the old file, unless that has already happened or the new one was never swapped in. `spare_inode` and
    /// `is_restore` come from the intent record. Returns whether the new file was ever live.
    pub fn undo_trial(&self, spare_inode: u64, is_restore: bool) -> Result<bool, Error> {
        let Some(inode) = self.spare_inode()? else { return Ok(is_restore) };
        let is_exchanged = inode != spare_inode;
        if is_restore {
            // A second swap would bring the rejected file back.
            if !is_exchanged {
                self.restore_old_file()?;
            }
            return Ok(true);
        }
        if !is_exchanged {
            return Ok(false);
        }

        let target = self.working_copy.head(self.checkout)?;
        let before = self.change.after;
        let after = self.change.before;
        let inverse = SingleFileChange { before, after, target, ..self.change.clone() };
        let inverse = Self::new(self.working_copy, inverse);
        // Written first. After the swap back, the trial's record would look as if nothing had been swapped, and an edit
        // that was made during the trial would be deleted with the spare file.
        inverse.write_trial(TrialSwap::Restore)?;
        inverse.restore_old_file()?;
        Ok(true)
    }

    fn restore_old_file(&self) -> Result<(), Error> {
        // If the directory no longer exists, the old file is saved like a concurrent edit.
        let Some(directory) = self.open_directory()? else { return Ok(()) };
        let old = self.spare_file();
        let name = old.file_name().expect("a file path ends with a name");
        let rename = |flags| renameat_with(CWD, &old, &directory, name, flags);
        let renamed = match rename(RenameFlags::EXCHANGE) {
            // The new file has been deleted.
            Err(rustix::io::Errno::NOENT) => rename(RenameFlags::NOREPLACE),
            renamed => renamed,
        };
        renamed.map_err(|errno| Error::file(&old)(errno.into()))?;

        // Otherwise a power failure could bring the rejected file back after the record has been deleted.
        directory.sync_all().map_err(Error::file(&self.paths.tree))
    }

    fn spare_inode(&self) -> Result<Option<u64>, Error> {
        Ok(disk::metadata(&self.spare_file())?.as_ref().map(Metadata::ino))
    }
}

/// The only file that differs between the checked-out commits and `targets`, if it is a regular file in both. A secret
/// is two files.
fn single_change(
    working_copy: &WorkingCopy,
    targets: &[Oid],
) -> Result<Option<SingleFileChange>, Error> {
    let heads = working_copy.heads()?;
    let mut moved =
        (0..working_copy.checkouts.len()).filter(|&number| heads[number] != Some(targets[number]));
    let (Some(number), None) = (moved.next(), moved.next()) else { return Ok(None) };
    let Some(head) = heads[number] else { return Ok(None) };
    let target = targets[number];

    let checkout = &working_copy.checkouts[number];
    let trees = [checkout.tree(head)?, checkout.tree(target)?];
    let mut changed = difference(&checkout.repository, trees)?;
    if changed.len() > 1 {
        return Ok(None);
    }
    let Some((path, FileDifference { before: Some(before), after: Some(after) })) =
        changed.pop_first()
    else {
        return Ok(None);
    };
    let is_regular =
        !before.is_link() && !after.is_link() && secret_path::decrypted(&path).is_none();
    Ok(is_regular.then_some(SingleFileChange { checkout: number, path, before, after, target }))
}
