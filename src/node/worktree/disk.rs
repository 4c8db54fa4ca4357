//! Looks up files on disk, computes their git versions, and syncs them.

use std::ffi::OsStr;
use std::fs::{self, DirBuilder, File, Metadata, OpenOptions};
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::{DirBuilderExt, MetadataExt, OpenOptionsExt};
use std::path::{Path, PathBuf};
use std::{io, thread};

use git2::{ObjectType, Oid, Repository};
use nix::fcntl::OFlag;
use nix::unistd::syncfs;

use crate::Error;
use crate::tree_files::{EXECUTABLE, FILE, FileVersion, LINK, parent_directories, split_name};

/// Appends a git path to `root`.
pub fn join(root: &Path, path: &[u8]) -> PathBuf {
    root.join(OsStr::from_bytes(path))
}

/// A git path in the form that libgit2's index takes.
pub fn as_path(path: &[u8]) -> &Path {
    Path::new(OsStr::from_bytes(path))
}

/// The git mode of a file, or `None` if git cannot track this type of file.
pub fn git_mode(metadata: &Metadata) -> Option<u32> {
    let mode = metadata.mode();
    match mode & libc::S_IFMT {
        libc::S_IFLNK => Some(LINK),
        libc::S_IFREG if mode & libc::S_IXUSR != 0 => Some(EXECUTABLE),
        libc::S_IFREG => Some(FILE),
        _ => None,
    }
}

/// The blob ID of a file's exact content, without any conversion.
pub fn blob_id(path: &Path, mode: u32) -> Result<Oid, Error> {
    // libgit2 can hash files itself, but fails if they are written to concurrently.
    Ok(Oid::hash_object(ObjectType::Blob, &content(path, mode)?)?)
}

/// A file's git version, or `None` if it has been deleted or git cannot track it.
pub fn version(file: &Path, metadata: &Metadata) -> Result<Option<FileVersion>, Error> {
    let Some(mode) = git_mode(metadata) else { return Ok(None) };
    match blob_id(file, mode) {
        Ok(id) => Ok(Some(FileVersion { id, mode })),
        Err(Error::File { source, .. }) if is_absent(&source) => Ok(None),
        Err(error) => Err(error),
    }
}

/// Like [`version`], for a path below `root`.
pub fn version_at(root: &Path, path: &[u8]) -> Result<Option<FileVersion>, Error> {
    let Some(metadata) = file_at(root, path)? else { return Ok(None) };
    version(&join(root, path), &metadata)
}

/// Makes a file's content or a directory's entries durable.
pub fn sync(path: &Path) -> Result<(), Error> {
    File::open(path).and_then(|opened| opened.sync_all()).map_err(Error::file(path))
}

/// Syncs files and directories, and nothing else on their disk, which may also have the mail spool. Several syncs at once
/// share the commits of the file system's journal. Links and missing paths are skipped.
pub fn sync_all(paths: &[PathBuf]) -> Result<(), Error> {
    const MAX_THREADS: usize = 16;
    const MIN_PER_THREAD: usize = 8;
    let sync_some = |paths: &[PathBuf]| {
        paths.iter().try_for_each(|path| {
            let flags = (OFlag::O_NOFOLLOW | OFlag::O_NONBLOCK).bits();
            match OpenOptions::new().read(true).custom_flags(flags).open(path) {
                Err(error) if is_absent(&error) || error.raw_os_error() == Some(libc::ELOOP) => {
                    Ok(())
                }
                opened => opened.and_then(|opened| opened.sync_all()).map_err(Error::file(path)),
            }
        })
    };
    thread::scope(|scope| {
        let chunks = paths.chunks(paths.len().div_ceil(MAX_THREADS).max(MIN_PER_THREAD));
        let spawned = chunks.map(|chunk| {
            (chunk, thread::Builder::new().spawn_scoped(scope, move || sync_some(chunk)))
        });
        Vec::from_iter(spawned).into_iter().try_for_each(|(chunk, spawned)| match spawned {
            Ok(thread) => thread.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic)),
            Err(_) => sync_some(chunk),
        })
    })
}

/// Makes everything durable that has been written to the file system of `path`.
pub fn sync_file_system(path: &Path) -> Result<(), Error> {
    let opened = File::open(path).map_err(Error::file(path))?;
    syncfs(opened).map_err(|errno| Error::file(path)(errno.into()))
}

/// Creates a directory and its parents, accessible only to their owner.
pub fn create_private_directory(directory: &Path) -> Result<(), Error> {
    let created = DirBuilder::new().recursive(true).mode(0o700).create(directory);
    created.map_err(Error::file(directory))
}

/// Writes a file's content to the repository.
pub fn store_blob(repository: &Repository, path: &Path, mode: u32) -> Result<FileVersion, Error> {
    Ok(FileVersion { id: repository.blob(&content(path, mode)?)?, mode })
}

/// A file's content, or a link's target.
pub fn content(path: &Path, mode: u32) -> Result<Vec<u8>, Error> {
    let content = match mode {
        LINK => fs::read_link(path).map(|target| target.into_os_string().into_encoded_bytes()),
        _ => fs::read(path),
    };
    content.map_err(Error::file(path))
}

/// The state of a path in a tree. Symbolic links are never followed, because their targets are not part of the tree.
#[derive(Debug)]
pub enum PathState {
    /// Nothing exists here, and a file can be created.
    Free,
    /// A file cannot be created here, because a parent is not a directory. Holds the length of that parent's path.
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

/// The metadata at a path below `root`, or `None` if nothing exists there.
pub fn file_at(root: &Path, path: &[u8]) -> Result<Option<Metadata>, Error> {
    Ok(match path_state(root, path)? {
        PathState::Occupied(metadata) => Some(metadata),
        PathState::Free | PathState::Blocked(_) => None,
    })
}

/// A file's metadata without following links, or `None` if it does not exist.
pub fn metadata(path: &Path) -> Result<Option<Metadata>, Error> {
    match fs::symlink_metadata(path) {
        Ok(metadata) => Ok(Some(metadata)),
        Err(error) if is_absent(&error) => Ok(None),
        Err(error) => Err(Error::file(path)(error)),
    }
}

/// Whether the error means that the file does not exist.
pub fn is_absent(error: &io::Error) -> bool {
    matches!(error.kind(), io::ErrorKind::NotFound | io::ErrorKind::NotADirectory)
}

/// Keeps the previous file's directory open. Files are processed in sorted order, and resolving a full path costs more
/// than the link or stat itself.
pub struct LastDirectory<'a> {
    root: &'a Path,
    last: Option<(Vec<u8>, File)>,
}

impl<'a> LastDirectory<'a> {
    pub fn below(root: &'a Path) -> Self {
        Self { root, last: None }
    }

    /// Opens a file's directory, and returns it with the file name. Returns `None` if the directory cannot be opened,
    /// in which case the caller should retry with the full path to get the error.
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
