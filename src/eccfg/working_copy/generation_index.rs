//! The git index that belongs to a checked-out tree.
//!
//! It is replaced as a whole and not under git's own lock, which would stay if eccfg were killed.

use std::fs::{self, File};
use std::io;
use std::path::Path;

use git2::Index;

use super::difference::Difference;
use super::disk;
use super::generation::Generation;
use super::paths::remove_file;
use super::tree_files::index_entry;
use crate::Error;

impl Generation {
    /// Reads the index. It is empty if its file is gone: git can fill it again.
    pub fn index(self, repository: &Path) -> Result<Index, Error> {
        open_index(&self.directory(repository).join("index"))
    }

    /// Replaces the index by a changed one.
    pub fn change_index(
        self,
        repository: &Path,
        change: impl FnOnce(&mut Index) -> Result<(), Error>,
    ) -> Result<(), Error> {
        self.prepare_index(repository, change)?;
        self.install_index(repository)
    }

    /// Writes a changed index beside the current one, so that [`Generation::install_index`] has
    /// little left that can fail.
    pub fn prepare_index(
        self,
        repository: &Path,
        change: impl FnOnce(&mut Index) -> Result<(), Error>,
    ) -> Result<(), Error> {
        let directory = self.directory(repository);
        let (file, new) = (directory.join("index"), directory.join("index.new"));
        remove_file(&directory.join("index.new.lock"))?;
        remove_file(&new)?;
        match fs::copy(&file, &new) {
            Err(error) if error.kind() != io::ErrorKind::NotFound => {
                return Err(Error::file(&new)(error));
            }
            _ => {}
        }
        let mut index = open_index(&new)?;
        change(&mut index)?;
        index.write()?;
        File::open(&new).and_then(|file| file.sync_all()).map_err(Error::file(&new))
    }

    /// Does the same as [`Generation::prepare_index`] for files that a revision changes.
    pub fn prepare_entries(self, repository: &Path, changed: &Difference) -> Result<(), Error> {
        self.prepare_index(repository, |index| {
            for (path, [_, after]) in changed {
                match after {
                    Some(version) => index.add(&index_entry(path.clone(), *version, 0))?,
                    None => index.remove_path(&disk::join("".as_ref(), path))?,
                }
            }
            Ok(())
        })
    }

    /// Makes the prepared index the current one.
    pub fn install_index(self, repository: &Path) -> Result<(), Error> {
        let directory = self.directory(repository);
        let file = directory.join("index");
        fs::rename(directory.join("index.new"), &file).map_err(Error::file(&file))
    }
}

/// Opens an index. A damaged one is deleted and started anew.
fn open_index(file: &Path) -> Result<Index, Error> {
    match Index::open(file) {
        Ok(index) => Ok(index),
        Err(_) => {
            fs::remove_file(file).map_err(Error::file(file))?;
            Ok(Index::open(file)?)
        }
    }
}
