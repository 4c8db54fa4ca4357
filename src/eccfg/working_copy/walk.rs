//! Lists everything in a directory tree, whether git tracks it or not.

use std::fs::{self, DirEntry, Metadata};
use std::os::unix::ffi::OsStrExt;
use std::path::Path;

use super::disk;
use crate::Error;

/// Everything in a directory tree.
#[derive(Debug, Default)]
pub struct DirectoryWalk {
    /// Everything that is no directory.
    pub files: Vec<(Vec<u8>, Metadata)>,
    /// Every directory, parents first.
    pub directories: Vec<Vec<u8>>,
}

/// Lists everything below `root` except, directly below it, the `.git` file that eccfg has written
/// and the directory `excluded`. Links are not followed.
pub fn walk(root: &Path, excluded: Option<&str>) -> Result<DirectoryWalk, Error> {
    let mut walk = DirectoryWalk::default();
    for entry in entries(root)? {
        let name = entry.file_name();
        if name != ".git" && excluded.is_none_or(|excluded| name != *excluded) {
            walk.add(&entry, name.as_bytes().to_vec())?;
        }
    }
    Ok(walk)
}

impl DirectoryWalk {
    /// Adds a file, or a directory with everything in it.
    fn add(&mut self, entry: &DirEntry, path: Vec<u8>) -> Result<(), Error> {
        let metadata = match entry.metadata() {
            Ok(metadata) => metadata,
            // The entry was deleted since its directory was read.
            Err(error) if disk::is_absent(&error) => return Ok(()),
            Err(error) => return Err(Error::file(&entry.path())(error)),
        };
        if !metadata.is_dir() {
            self.files.push((path, metadata));
            return Ok(());
        }
        let children = match entries(&entry.path()) {
            Err(Error::File { source, .. }) if disk::is_absent(&source) => return Ok(()),
            children => children?,
        };
        self.directories.push(path.clone());
        for child in children {
            let path = [&path[..], b"/", child.file_name().as_bytes()].concat();
            self.add(&child, path)?;
        }
        Ok(())
    }
}

/// The entries of a directory, sorted by name.
fn entries(directory: &Path) -> Result<Vec<DirEntry>, Error> {
    let read = || fs::read_dir(directory)?.collect::<Result<Vec<_>, _>>();
    let mut entries = read().map_err(Error::file(directory))?;
    entries.sort_by_cached_key(DirEntry::file_name);
    Ok(entries)
}
