//! Files on disk: where they are, and which version git would take them for.

use std::ffi::OsStr;
use std::fs::{self, File, Metadata, OpenOptions};
use std::io;
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::{MetadataExt, OpenOptionsExt};
use std::path::{Path, PathBuf};

use git2::{ObjectType, Oid, Repository};
use nix::fcntl::OFlag;

use crate::Error;
use crate::tree_files::{EXECUTABLE, FILE, FileVersion, LINK, parent_directories, split_name};

/// The path `path`, as git writes it, below the directory `root`.
pub fn join(root: &Path, path: &[u8]) -> PathBuf {
    root.join(OsStr::from_bytes(path))
}

/// The mode that git records for this file; `None` if git cannot keep such a file.
pub fn git_mode(metadata: &Metadata) -> Option<u32> {
    git_mode_of(metadata.mode())
}

/// The same for the type and permissions that stat(2) gives.
pub fn git_mode_of(mode: u32) -> Option<u32> {
    match mode & libc::S_IFMT {
        libc::S_IFLNK => Some(LINK),
        libc::S_IFREG if mode & libc::S_IXUSR != 0 => Some(EXECUTABLE),
        libc::S_IFREG => Some(FILE),
        _ => None,
    }
}

/// The id that git gives to the content of this file, byte for byte and without any conversion.
pub fn blob_id(path: &Path, mode: u32) -> Result<Oid, Error> {
    // libgit2 can hash files itself, but fails if somebody writes to the file meanwhile.
    Ok(Oid::hash_object(ObjectType::Blob, &content(path, mode)?)?)
}

/// The version that git would take this file for; `None` if the file is gone or git cannot keep it.
pub fn version(file: &Path, metadata: &Metadata) -> Result<Option<FileVersion>, Error> {
    let Some(mode) = git_mode(metadata) else { return Ok(None) };
    match blob_id(file, mode) {
        Ok(id) => Ok(Some(FileVersion { id, mode })),
        Err(Error::File { source, .. }) if is_absent(&source) => Ok(None),
        Err(error) => Err(error),
    }
}

/// Writes the content of this file into the repository.
pub fn store_blob(repository: &Repository, path: &Path, mode: u32) -> Result<FileVersion, Error> {
    Ok(FileVersion { id: repository.blob(&content(path, mode)?)?, mode })
}

/// The content of a file of this git mode. That of a link is its target.
pub fn content(path: &Path, mode: u32) -> Result<Vec<u8>, Error> {
    let content = match mode {
        LINK => fs::read_link(path).map(|target| target.into_os_string().into_encoded_bytes()),
        _ => fs::read(path),
    };
    content.map_err(Error::file(path))
}

/// What is at a path of a tree. Symbolic links are never followed: what they lead to is not part of
/// the tree.
#[derive(Debug)]
pub enum PathState {
    /// Nothing, and a file can be created there.
    Free,
    /// Nothing, and a file cannot be created there: the first so many bytes of the path name
    /// something that is no directory.
    Blocked(usize),
    /// A file, a link or a directory.
    Occupied(Metadata),
}

/// Looks up a path below `root`.
pub fn path_state(root: &Path, path: &[u8]) -> Result<PathState, Error> {
    for directory in parent_directories(path) {
        match metadata(&join(root, directory))? {
            None => return Ok(PathState::Free),
            Some(metadata) if metadata.is_dir() => {}
            Some(_) => return Ok(PathState::Blocked(directory.len())),
        }
    }
    Ok(metadata(&join(root, path))?.map_or(PathState::Free, PathState::Occupied))
}

/// The metadata of what is at a path below `root`; `None` if nothing is.
pub fn file_at(root: &Path, path: &[u8]) -> Result<Option<Metadata>, Error> {
    Ok(match path_state(root, path)? {
        PathState::Occupied(metadata) => Some(metadata),
        PathState::Free | PathState::Blocked(_) => None,
    })
}

/// The metadata of the file itself, not of what it links to; `None` if there is no such file.
pub fn metadata(path: &Path) -> Result<Option<Metadata>, Error> {
    match fs::symlink_metadata(path) {
        Ok(metadata) => Ok(Some(metadata)),
        Err(error) if is_absent(&error) => Ok(None),
        Err(error) => Err(Error::file(path)(error)),
    }
}

/// Whether this error means that there is no such file.
pub fn is_absent(error: &io::Error) -> bool {
    matches!(error.kind(), io::ErrorKind::NotFound | io::ErrorKind::NotADirectory)
}

/// Keeps the directory of the last file open. Files come sorted, and the system takes longer to follow a whole path
/// than to link a file or to look at it.
pub struct LastDirectory<'a> {
    root: &'a Path,
    last: Option<(Vec<u8>, File)>,
}

impl<'a> LastDirectory<'a> {
    /// Opens nothing yet.
    pub fn below(root: &'a Path) -> Self {
        Self { root, last: None }
    }

    /// The directory of a file, and the name of the file in it. `None` if it cannot be opened: the whole path will
    /// tell why.
    pub fn of<'p>(&mut self, path: &'p [u8]) -> Option<(&File, &'p [u8])> {
        let (directory, name) = split_name(path);
        if self.last.as_ref().is_none_or(|(last, _)| last != directory) {
            let flags = (OFlag::O_PATH | OFlag::O_DIRECTORY).bits();
            let on_disk = join(self.root, directory);
            let opened = OpenOptions::new().read(true).custom_flags(flags).open(on_disk).ok()?;
            self.last = Some((directory.to_vec(), opened));
        }
        self.last.as_ref().map(|(_, opened)| (opened, name))
    }
}
