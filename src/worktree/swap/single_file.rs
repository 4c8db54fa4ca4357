//! An update that changes the content or the mode of one file and nothing else, as most updates do.
//!
//! The new file is exchanged with the old one in one system call, so that readers see one revision
//! or the other, as if the whole tree had been exchanged. The replaced file gets the place that a
//! replaced tree gets, and is searched for concurrent edits in the same way. If the file is not as
//! it was checked out, or anything stands in the way, the whole tree is exchanged instead.

use std::collections::BTreeMap;
use std::fs::{DirBuilder, File, Metadata, OpenOptions};
use std::io::ErrorKind;
use std::os::unix::fs::{DirBuilderExt, MetadataExt, OpenOptionsExt};
use std::path::{Path, PathBuf};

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
use crate::recover::intent::{SingleFileChange, UpdateJournal};
use crate::recover::remove_tree::discard_other_tree;
use crate::scan::{FileStat, walk};
use crate::tree_files::{
    Difference, TreeFiles, difference, is_git_internal, parent_directories, read_directory,
};
use crate::{
    Checkout, Error, FileStatus, Judges, TreeJudge, UpdatedFiles, WorkingCopy, WorkingCopyPaths,
    disk,
};

/// The exchange of one file of a locked working copy.
pub struct FileSwap<'a> {
    working_copy: &'a WorkingCopy,
    paths: &'a WorkingCopyPaths,
    checkout: &'a Checkout,
    change: SingleFileChange,
}

impl<'a> FileSwap<'a> {
    pub fn new(working_copy: &'a WorkingCopy, change: SingleFileChange) -> Self {
        let (paths, checkout) = (&working_copy.paths, &working_copy.checkouts[change.checkout]);
        Self { working_copy, paths, checkout, change }
    }

    /// Checks `targets` out if that changes a single file, which is on disk as it was checked out.
    /// Returns `None`, with nothing changed, if the whole tree must be exchanged. Judges see
    /// all files, with the new one among them.
    ///
    /// # Errors
    /// As [`crate::Updater::apply`].
    pub fn update(
        working_copy: &'a WorkingCopy,
        targets: &[Oid],
        judges: Judges<'_>,
    ) -> Result<Option<UpdatedFiles>, Error> {
        let change = single_change(working_copy, targets)?;
        change.map_or(Ok(None), |change| Self::new(working_copy, change).apply(judges))
    }

    fn apply(&self, judges: Judges<'_>) -> Result<Option<UpdatedFiles>, Error> {
        if let Some(judge) = judges.hidden
            && !self.judge_copy(judge)?
        {
            return Ok(None);
        }
        let is_trial = !judges.live.is_empty();
        let exchanged = timed("exchange one file", || self.exchange_file(is_trial));
        let Ok(Some(directory)) = exchanged else {
            // If the obstacle also prevents the exchange of the tree, that reports it.
            exchanged
                .inspect_err(|error| tracing::debug!("one file cannot be exchanged: {error}"))
                .ok();
            UpdateJournal::clear(self.paths)?;
            discard_other_tree(self.paths)?;
            return Ok(None);
        };
        let (generation, repository) = self.git_state();
        // Before anything on the disk says that the exchange is done.
        directory.sync_all().map_err(Error::file(&self.paths.tree))?;
        if is_trial {
            judges.judge_live(&self.paths.tree)?;
            UpdateJournal::SingleFile(generation, self.change.clone()).write(self.paths)?;
        }
        generation.install_index(repository)?;
        generation.install_head(repository)?;
        let set_aside = timed("look for a concurrent edit", || self.carry_over_edit())?;
        UpdateJournal::clear(self.paths)?;
        discard_other_tree(self.paths)?;
        let path = self.checkout.tree_path(&self.change.path);
        let files = vec![(FileStatus::Updated, path)];
        Ok(Some(UpdatedFiles { files, set_aside, ..UpdatedFiles::default() }))
    }

    /// Exchanges the old file with the new one and returns their directory. Any other result means
    /// that nothing was exchanged.
    fn exchange_file(&self, is_trial: bool) -> Result<Option<File>, Error> {
        if self.open_directory()?.is_none() {
            return Ok(None);
        }
        let Some(metadata) = self.unchanged_file()? else { return Ok(None) };
        let new = self.write_new_file(metadata)?;
        let (generation, repository) = self.git_state();
        // The index gets no times for the file: it is so new that git could not tell by them
        // whether it was changed again.
        generation.prepare_entries(repository, &self.difference_of()?)?;
        generation.prepare_head(repository, self.change.target)?;
        match is_trial {
            true => self.write_trial(false)?,
            false => {
                UpdateJournal::SingleFile(generation, self.change.clone()).write(self.paths)?
            }
        }
        // Somebody may have moved the directory while the disk was waited for.
        let Some(directory) = self.open_directory()? else { return Ok(None) };
        let name = disk::join("".as_ref(), &self.change.path);
        let name = name.file_name().expect("a path of a file ends with a name");
        renameat_with(CWD, &new, &directory, name, RenameFlags::EXCHANGE)
            .map_err(|errno| Error::file(&new)(errno.into()))?;
        Ok(Some(directory))
    }

    fn file_on_disk(&self) -> PathBuf {
        disk::join(&self.paths.tree, &self.checkout.tree_path(&self.change.path))
    }

    /// The file on disk, if it is as it was checked out and no other change of it is scheduled.
    fn unchanged_file(&self) -> Result<Option<Metadata>, Error> {
        let path = self.checkout.tree_path(&self.change.path);
        if is_git_internal(&path) {
            return Ok(None);
        }
        let index = self.checkout.index(self.working_copy.generation)?;
        let entry = index.get_path(&disk::join("".as_ref(), &self.change.path), 0);
        let (Some(entry), Some(metadata)) = (entry, disk::file_at(&self.paths.tree, &path)?) else {
            return Ok(None);
        };
        if disk::git_mode(&metadata) != Some(self.change.before.mode) {
            return Ok(None);
        }
        let id = match FileStat::of(&metadata).matches_index_entry(&entry) {
            true => entry.id,
            false => disk::blob_id(&self.file_on_disk(), self.change.before.mode)?,
        };
        Ok((id == self.change.before.id).then_some(metadata))
    }

    /// Opens the directory of the file, without following links: whatever somebody does to the tree
    /// meanwhile, nothing outside of it is changed.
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
            let name = parent.file_name().expect("a path of a directory ends with a name");
            match openat(&directory, name, flags, Mode::empty()) {
                Ok(next) => directory = next.into(),
                Err(Errno::ENOENT | Errno::ENOTDIR | Errno::ELOOP) => return Ok(None),
                Err(errno) => return Err(Error::file(&parent)(errno.into())),
            }
        }
        Ok(Some(directory))
    }

    /// Writes the new file durably, outside of the tree.
    fn write_new_file(&self, metadata: Metadata) -> Result<PathBuf, Error> {
        discard_other_tree(self.paths)?;
        let file = self.waiting_file();
        let directory = file.parent().expect("a file of a tree lies in a directory");
        create_waiting_directory(directory)?;
        let content = self.checkout.repository.find_blob(self.change.after.id)?.content().to_vec();
        let replaces = Some((self.file_on_disk(), metadata));
        NewFile { file: file.clone(), version: self.change.after, content, replaces }.write()?;
        sync(&file)?;
        Ok(file)
    }

    /// The file outside of the tree: the new one, and after the exchange the old one.
    fn waiting_file(&self) -> PathBuf {
        let root = self.checkout.root_in(&self.paths.other_tree);
        disk::join(&root, &self.change.path)
    }

    /// Git's record of the tree, and the repository that it is in.
    fn git_state(&self) -> (Generation, &Path) {
        let generation =
            self.working_copy.generation.expect("an opened working copy has a generation");
        (generation, self.checkout.repository.path())
    }

    pub fn carry_over_edit(&self) -> Result<Vec<Vec<u8>>, Error> {
        let SingleFileChange { path, before, .. } = &self.change;
        let tracked = match self.change.is_directory() {
            true => {
                read_directory(&self.checkout.repository, before.id, &[path, &b"/"[..]].concat())?
            }
            false => TreeFiles::from([(path.clone(), *before)]),
        };
        concurrent_edits::carry_over(self.paths, self.checkout, &tracked, &BTreeMap::new())
    }

    /// The files in which the two sides of a change differ, by their paths in the checkout.
    fn difference_of(&self) -> Result<Difference, Error> {
        let SingleFileChange { path, before, after, .. } = &self.change;
        if !self.change.is_directory() {
            return Ok(Difference::from([(path.clone(), [Some(*before), Some(*after)])]));
        }
        let inside = difference(&self.checkout.repository, [before.id, after.id])?;
        Ok(inside
            .into_iter()
            .map(|(below, sides)| ([path, &below[..]].join(&b'/'), sides))
            .collect())
    }

    /// Finishes an update that was killed after the exchange. Does nothing if it was killed before.
    pub fn recover(&self) -> Result<Vec<Vec<u8>>, Error> {
        let replaced = self.waiting_file();
        let is_exchanged = match disk::metadata(&replaced)? {
            _ if self.change.is_directory() => true,
            None => false,
            // If a person has edited the old file into the new version, the next update notices
            // that.
            Some(metadata) => disk::version(&replaced, &metadata)? != Some(self.change.after),
        };
        if !is_exchanged {
            return Ok(Vec::new());
        }
        let (generation, repository) = self.git_state();
        generation.prepare_entries(repository, &self.difference_of()?)?;
        generation.install_index(repository)?;
        generation.set_head(repository, self.change.target)?;
        self.carry_over_edit()
    }

    /// Has the tree judged as it will be after this change, in a copy made of hard links. Returns false if
    /// nothing was judged, because the file is not as it was checked out.
    ///
    /// # Errors
    /// [`Error::Rejected`] if it is not accepted, [`Error::File`] or [`Error::Git`] if it cannot be written.
    fn judge_copy(&self, judge: &dyn TreeJudge) -> Result<bool, Error> {
        let Some(metadata) = self.unchanged_file()? else { return Ok(false) };
        self.write_new_file(metadata)?;
        let judged =
            self.link_other_files().and_then(|()| Ok(judge.judge(&self.paths.other_tree)?));
        discard_other_tree(self.paths)?;
        judged.map(|()| true)
    }

    fn link_other_files(&self) -> Result<(), Error> {
        let (tree, copy) = (&self.paths.tree, &self.paths.other_tree);
        let found = walk(tree, None)?;
        for path in &found.directories {
            let directory = disk::join(copy, path);
            let created = DirBuilder::new().recursive(true).create(&directory);
            created.map_err(Error::file(&directory))?;
        }
        for (path, _) in &found.files {
            let file = disk::join(tree, path);
            match duplicate(&file, &disk::join(copy, path)) {
                // The new file is there, or this one was deleted meanwhile.
                Err(error)
                    if error.kind() == ErrorKind::AlreadyExists || disk::is_absent(&error) => {}
                done => done.map_err(Error::file(&file))?,
            }
        }
        Ok(())
    }

    /// Records that the file outside of the tree is about to be exchanged: for a trial, or to end one.
    fn write_trial(&self, is_return: bool) -> Result<(), Error> {
        let (generation, _) = self.git_state();
        let waiting = self.waiting_inode()?.unwrap_or_default();
        let change = self.change.clone();
        UpdateJournal::SingleTrial { generation, change, waiting, is_return }.write(self.paths)
    }

    /// Puts the old file back, unless that was done before or the new one never got its place. `waiting` and
    /// `is_return` are those of the journal. Returns whether the new one had its place.
    pub fn undo_trial(&self, waiting: u64, is_return: bool) -> Result<bool, Error> {
        let Some(inode) = self.waiting_inode()? else { return Ok(is_return) };
        let is_exchanged = inode != waiting;
        if is_exchanged == is_return {
            return Ok(is_return);
        }
        if is_return {
            return self.put_file_back().map(|()| true);
        }
        let target = self.working_copy.head(self.checkout)?;
        let (before, after) = (self.change.after, self.change.before);
        let back = SingleFileChange { before, after, target, ..self.change.clone() };
        let back = Self::new(self.working_copy, back);
        back.write_trial(true)?;
        back.put_file_back().map(|()| true)
    }

    fn put_file_back(&self) -> Result<(), Error> {
        // If its directory is gone, the old file is kept like an edit.
        let Some(directory) = self.open_directory()? else { return Ok(()) };
        let old = self.waiting_file();
        let name = old.file_name().expect("a path of a file ends with a name");
        let rename = |flags| renameat_with(CWD, &old, &directory, name, flags);
        let renamed = match rename(RenameFlags::EXCHANGE) {
            // Somebody has deleted the new file.
            Err(rustix::io::Errno::NOENT) => rename(RenameFlags::NOREPLACE),
            renamed => renamed,
        };
        renamed.map_err(|errno| Error::file(&old)(errno.into()))?;
        directory.sync_all().map_err(Error::file(&self.paths.tree))
    }

    fn waiting_inode(&self) -> Result<Option<u64>, Error> {
        Ok(disk::metadata(&self.waiting_file())?.as_ref().map(Metadata::ino))
    }
}

/// The only file that differs between the checked-out commits and `targets`, if it is a regular file in both.
fn single_change(
    working_copy: &WorkingCopy,
    targets: &[Oid],
) -> Result<Option<SingleFileChange>, Error> {
    let heads = working_copy.heads()?;
    let mut moved = (0..working_copy.checkouts.len()).filter(|&n| heads[n] != Some(targets[n]));
    let (Some(number), None) = (moved.next(), moved.next()) else { return Ok(None) };
    let (Some(head), target) = (heads[number], targets[number]) else { return Ok(None) };
    let checkout = &working_copy.checkouts[number];
    let trees = [checkout.tree(head)?, checkout.tree(target)?];
    let mut changed = difference(&checkout.repository, trees)?.into_iter();
    let (Some((path, [Some(before), Some(after)])), None) = (changed.next(), changed.next()) else {
        return Ok(None);
    };
    let is_regular = !before.is_link() && !after.is_link();
    Ok(is_regular.then_some(SingleFileChange { checkout: number, path, before, after, target }))
}

/// Creates a directory outside of the tree, and those above it. Nobody else may look into them.
fn create_waiting_directory(directory: &Path) -> Result<(), Error> {
    const OWNER_ONLY: u32 = 0o700;
    let created = DirBuilder::new().recursive(true).mode(OWNER_ONLY).create(directory);
    created.map_err(Error::file(directory))
}

fn sync(path: &Path) -> Result<(), Error> {
    File::open(path).and_then(|opened| opened.sync_all()).map_err(Error::file(path))
}
