//! Builds a complete new tree next to the old one.
//!
//! Unchanged files are hard-linked from the old tree. This preserves all their metadata, and a concurrent in-place edit
//! appears in both trees.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, DirBuilder};
use std::os::unix::fs::{MetadataExt, symlink};
use std::path::{Path, PathBuf};
use std::{io, thread};

use git2::Repository;
use nix::fcntl::AtFlags;
use nix::unistd::linkat;

use super::extended_attributes;
use super::new_file::{NewFile, ParallelWriter, copy_metadata, create_plaintext};
use crate::disk::{self, LastDirectory};
use crate::scan::{ScannedFile, ScannedTree};
use crate::secrets::Plaintexts;
use crate::tree_files::{FileVersion, TreeFiles, parent_directories, split_name};
use crate::{Error, SecretCache};

/// Builds the files of one checkout.
pub struct TreeBuilder<'a> {
    repository: &'a Repository,
    /// The root of the checkout in the old tree, which need not exist.
    old: &'a Path,
    /// The root of the checkout in the new tree.
    new: &'a Path,
    /// The files in the old tree.
    scanned: &'a ScannedTree,
    /// The directories created so far, relative to `new`.
    directories: BTreeSet<Vec<u8>>,
    /// The files that are not links to those of the old tree.
    written: Vec<PathBuf>,
    last_source: LastDirectory<'a>,
    last_target: LastDirectory<'a>,
}

impl<'a> TreeBuilder<'a> {
    /// Prepares to build in `new` from the scanned files in `old`.
    pub fn new(
        repository: &'a Repository,
        old: &'a Path,
        new: &'a Path,
        scanned: &'a ScannedTree,
    ) -> Self {
        Self {
            repository,
            old,
            new,
            scanned,
            directories: BTreeSet::new(),
            written: Vec::new(),
            last_source: LastDirectory::below(old),
            last_target: LastDirectory::below(new),
        }
    }

    /// Puts `files`, `plaintexts` and all untracked files into the new tree. Returns the on-disk state of `files`.
    pub fn build(
        &mut self,
        files: &TreeFiles,
        plaintexts: &Plaintexts,
        cache: &SecretCache,
    ) -> Result<BTreeMap<Vec<u8>, ScannedFile>, Error> {
        self.create_directory(b"")?;
        let mut placed = self.link_unchanged(files)?;
        placed.extend(self.write_changed(files)?);
        for (path, blob) in plaintexts {
            match blob {
                Some(blob) => self.write_plaintext(path, &cache.read(*blob)?)?,
                None => self.link(path)?,
            }
        }
        for path in self.scanned.untracked.keys() {
            if !files.contains_key(path) && !plaintexts.contains_key(path) {
                self.link(path)?;
            }
        }
        for path in self.empty_directories(files) {
            let is_replaced = plaintexts.contains_key(path)
                || parent_directories(path).any(|parent| plaintexts.contains_key(parent));
            if !is_replaced {
                self.create_directory(path)?;
            }
        }
        self.copy_directory_metadata()?;
        Ok(placed)
    }

    /// The files and directories that have to be synced.
    pub fn written(self) -> Vec<PathBuf> {
        let directories = self.directories.iter().map(|path| disk::join(self.new, path));
        self.written.into_iter().chain(directories).collect()
    }

    /// Like [`Self::build`], but leaves out everything that the old tree already has.
    pub fn build_changed(
        mut self,
        files: &TreeFiles,
        plaintexts: &Plaintexts,
        cache: &SecretCache,
    ) -> Result<BTreeMap<Vec<u8>, ScannedFile>, Error> {
        self.create_directory(b"")?;
        let mut placed = self.scanned.tracked.clone();
        placed.retain(|path, _| files.contains_key(path));
        placed.extend(self.write_changed(files)?);
        for (path, blob) in plaintexts {
            if let Some(blob) = blob {
                self.write_plaintext(path, &cache.read(*blob)?)?;
            }
        }
        Ok(placed)
    }

    /// Links the files whose version is unchanged.
    fn link_unchanged(
        &mut self,
        files: &TreeFiles,
    ) -> Result<BTreeMap<Vec<u8>, ScannedFile>, Error> {
        let mut placed = Vec::new();
        for (path, &version) in files {
            if let Some(&file) = self.in_old_tree(path, version) {
                self.link(path)?;
                placed.push((path.clone(), file));
            }
        }
        Ok(placed.into_iter().collect())
    }

    /// Writes the files that are new or have changed.
    fn write_changed(&mut self, files: &TreeFiles) -> Result<Vec<(Vec<u8>, ScannedFile)>, Error> {
        let new: Vec<(&Vec<u8>, &FileVersion)> = files
            .iter()
            .filter(|(path, version)| self.in_old_tree(path, **version).is_none())
            .collect();
        thread::scope(|scope| {
            let mut writer = ParallelWriter::start(scope, new.len());
            for (path, &version) in new {
                writer.write(path.clone(), self.new_file(path, version)?)?;
            }
            writer.finish()
        })
    }

    fn write_plaintext(&mut self, path: &[u8], content: &[u8]) -> Result<(), Error> {
        self.create_parents(path)?;
        let file = disk::join(self.new, path);
        self.written.push(file.clone());
        create_plaintext(&file, content).map_err(Error::file(&file))
    }

    fn in_old_tree(&self, path: &[u8], version: FileVersion) -> Option<&'a ScannedFile> {
        self.scanned.tracked.get(path).filter(|file| file.version == version)
    }

    fn link(&mut self, path: &[u8]) -> Result<(), Error> {
        self.create_parents(path)?;
        let source = self.last_source.of(path);
        let target = self.last_target.of(path);
        if let Some((from, name)) = source
            && let Some((to, _)) = target
            && linkat(from, name, to, name, AtFlags::empty()).is_ok()
        {
            return Ok(());
        }
        let old = disk::join(self.old, path);
        let new = disk::join(self.new, path);
        self.written.push(new.clone());
        match duplicate(&old, &new) {
            // The file was deleted since it was scanned.
            Err(error) if disk::is_absent(&error) => Ok(()),
            done => done.map_err(Error::file(&old)),
        }
    }

    fn new_file(&mut self, path: &[u8], version: FileVersion) -> Result<NewFile, Error> {
        let file = disk::join(self.new, path);
        self.create_parents(path)?;
        self.written.push(file.clone());
        let content = self.repository.find_blob(version.id)?.content().to_vec();
        let scanned = self.scanned;
        let existed = scanned.tracked.contains_key(path) || scanned.untracked.contains_key(path);
        let before = if existed {
            disk::file_at(self.old, path)?.filter(fs::Metadata::is_file)
        } else {
            None
        };
        let replaces = before.map(|before| (disk::join(self.old, path), before));
        Ok(NewFile { file, version, content, replaces })
    }

    /// The old tree's empty directories, which are preserved unless a file replaces them.
    fn empty_directories<'f>(
        &self,
        files: &'f TreeFiles,
    ) -> impl Iterator<Item = &'a Vec<u8>> + use<'a, 'f> {
        let scanned = self.scanned;
        let mut paths: BTreeSet<&[u8]> = scanned.tracked.keys().map(Vec::as_slice).collect();
        paths.extend(scanned.untracked.keys().map(Vec::as_slice));
        scanned.directories.iter().filter(move |directory| {
            let inside = [&directory[..], b"/"].concat();
            let first = paths.range(&inside[..]..).next();
            let is_empty = first.is_none_or(|path| !path.starts_with(&inside));
            is_empty && !parent_directories(&inside).any(|path| files.contains_key(path))
        })
    }

    fn create_parents(&mut self, path: &[u8]) -> Result<(), Error> {
        self.create_directory(split_name(path).0)
    }

    fn create_directory(&mut self, path: &[u8]) -> Result<(), Error> {
        if self.directories.contains(path) {
            return Ok(());
        }
        if !path.is_empty() {
            self.create_parents(path)?;
        }
        let new = disk::join(self.new, path);
        if let Err(error) = DirBuilder::new().create(&new) {
            // A symbolic link under this name would lead the files below it out of the tree. A hostile commit can have
            // both, and on a file system that ignores case, so can any other.
            let is_directory = new.symlink_metadata().is_ok_and(|found| found.is_dir());
            if !is_directory {
                return Err(Error::file(&new)(error));
            }
        }

        // This cannot wait for the other metadata, because files inherit the default ACL only when they are created.
        extended_attributes::copy_inherited(&disk::join(self.old, path), &new);
        self.directories.insert(path.to_owned());
        Ok(())
    }

    /// Copies each directory's owner and mode from the old tree. This runs last, starting with the innermost directory,
    /// because files cannot be added to a read-only directory.
    fn copy_directory_metadata(&self) -> Result<(), Error> {
        for path in self.directories.iter().rev() {
            let old = disk::join(self.old, path);
            let new = &disk::join(self.new, path);
            if let Some(before) = disk::metadata(&old)?.filter(fs::Metadata::is_dir) {
                copy_metadata(new, &old, &before, before.mode()).map_err(Error::file(new))?;
            }
        }
        Ok(())
    }
}

/// Hard-links `old` to `new`, falling back to a copy.
pub fn duplicate(old: &Path, new: &Path) -> io::Result<()> {
    match fs::hard_link(old, new) {
        Err(error) if disk::is_absent(&error) || error.kind() == io::ErrorKind::AlreadyExists => {
            Err(error)
        }
        Err(_) => copy(old, new),
        Ok(()) => Ok(()),
    }
}

/// Copies a file that cannot be linked, such as one that belongs to another user.
fn copy(old: &Path, new: &Path) -> io::Result<()> {
    let metadata = fs::symlink_metadata(old)?;
    if metadata.is_symlink() {
        return symlink(fs::read_link(old)?, new);
    }
    if !metadata.is_file() {
        return Err(io::Error::new(
            io::ErrorKind::PermissionDenied,
            "cannot copy a special file that belongs to another user; move it out of \
             the working copy",
        ));
    }
    fs::copy(old, new)?;
    copy_metadata(new, old, &metadata, metadata.mode())
}
