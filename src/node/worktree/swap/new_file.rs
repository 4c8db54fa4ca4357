//! Writes new and changed files.

use std::ffi::OsStr;
use std::fs::{self, File, Metadata, OpenOptions, Permissions};
use std::io::{self, Write};
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::{MetadataExt, OpenOptionsExt, PermissionsExt, lchown, symlink};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::mpsc::{self, Receiver, Sender, SyncSender};
use std::thread::{Builder, Scope};

use ecconfigd_momentum::masking::contains_private_key;
use parking_lot::Mutex;

use super::extended_attributes;
use crate::Error;
use crate::scan::{FileStat, ScannedFile};
use crate::secrets::PLAINTEXT_MODE;
use crate::tree_files::{EXECUTABLE, FileVersion, LINK};

pub const OWNER_ONLY: u32 = 0o700;
pub const OTHERS_READ: u32 = 0o004;

/// A file to be written.
pub struct NewFile {
    /// The path on disk. The parent directory must exist.
    pub file: PathBuf,
    pub version: FileVersion,
    pub content: Vec<u8>,
    /// The file being replaced. The new file inherits its owner, permissions and extended attributes.
    pub replaces: Option<(PathBuf, Metadata)>,
}

impl NewFile {
    pub fn write(&self) -> Result<ScannedFile, Error> {
        let metadata = self.write_with_metadata().map_err(Error::file(&self.file))?;
        Ok(ScannedFile { stat: Some(FileStat::of(&metadata)), ..ScannedFile::new(self.version) })
    }

    fn write_with_metadata(&self) -> io::Result<Metadata> {
        let replaces = self.replaces.as_ref().map(|(old, before)| (old.as_path(), before));
        create_file(&self.file, &self.content, self.version.mode, replaces)?;
        fs::symlink_metadata(&self.file)
    }
}

/// Creates a file or link with this git mode, and the metadata of the file that it `replaces`. A private key is never
/// readable by everyone. Fails if the path exists.
pub fn create_file(
    path: &Path,
    content: &[u8],
    mode: u32,
    replaces: Option<(&Path, &Metadata)>,
) -> io::Result<()> {
    let was_restricted = replaces.is_some_and(|(_, before)| before.mode() & OTHERS_READ == 0);
    let is_restricted = was_restricted || (mode != LINK && contains_private_key(content));
    if mode == LINK {
        symlink(OsStr::from_bytes(content), path)?;
    } else {
        // Restricted from the start, because whoever opens the file before a chmod can still read it afterwards.
        let permissions = if mode == EXECUTABLE { 0o777 } else { 0o666 };
        create_new(path, if is_restricted { permissions & OWNER_ONLY } else { permissions })?
            .write_all(content)?;
    }
    match replaces {
        None => Ok(()),
        // The file has become a private key, which the old permissions and ACL would expose.
        Some((_, before)) if is_restricted && !was_restricted => copy_owner(path, before).map(drop),
        Some((old, before)) => {
            copy_metadata(path, old, before, with_execute_bits(before.mode(), mode))
        }
    }
}

/// Creates the plaintext of a secret, whatever the umask and the directory's default ACL. Fails if the path exists.
pub fn create_plaintext(path: &Path, content: &[u8]) -> io::Result<()> {
    let mut file = create_new(path, PLAINTEXT_MODE)?;
    extended_attributes::remove_acl(path);
    file.set_permissions(Permissions::from_mode(PLAINTEXT_MODE))?;
    file.write_all(content)
}

pub fn create_new(path: &Path, permissions: u32) -> io::Result<File> {
    OpenOptions::new().write(true).create_new(true).mode(permissions).open(path)
}

/// Adjusts the execute bits to match a git mode. An executable file gets them wherever it has read permission.
fn with_execute_bits(permissions: u32, mode: u32) -> u32 {
    if mode != EXECUTABLE {
        return permissions & !0o111;
    }
    if permissions & libc::S_IXUSR != 0 {
        return permissions;
    }
    let execute_for_readers = (permissions & 0o444) >> 2;
    permissions | execute_for_readers
}

/// Sets the permissions to `mode`, and copies the owner and extended attributes from `old`, whose metadata is `before`.
/// Links have no permissions, and their targets are not touched.
pub fn copy_metadata(path: &Path, old: &Path, before: &Metadata, mode: u32) -> io::Result<()> {
    // The mode is set last, because changing the owner or the ACL can alter it.
    let current = copy_owner(path, before)?;
    extended_attributes::copy(old, path);
    if current.is_symlink() || current.mode() & 0o7777 == mode & 0o7777 {
        Ok(())
    } else {
        fs::set_permissions(path, Permissions::from_mode(mode & 0o7777))
    }
}

/// Gives a file the owner in `before`, and returns its previous metadata.
fn copy_owner(path: &Path, before: &Metadata) -> io::Result<Metadata> {
    let current = fs::symlink_metadata(path)?;
    if (current.uid(), current.gid()) != (before.uid(), before.gid()) {
        // Only root may change a file's owner. For other users, the new file remains their own.
        match lchown(path, Some(before.uid()), Some(before.gid())) {
            Err(error) if error.kind() != io::ErrorKind::PermissionDenied => return Err(error),
            _ => {}
        }
    }
    Ok(current)
}

/// With fewer files than this, starting a thread costs more than it saves.
const FILES_PER_THREAD: usize = 64;
const MAX_THREADS: usize = 4;
/// Limits how many files' contents are held in memory.
const MAX_QUEUED_FILES: usize = 32;
/// Maximum size of a file that is queued, in bytes.
const MAX_QUEUED_SIZE: usize = 1 << 20;

type Job = (Vec<u8>, NewFile);
type JobResult = (Vec<u8>, Result<ScannedFile, Error>);

/// Writes files in parallel, or on the current thread if there are only a few.
pub struct ParallelWriter {
    jobs: Option<SyncSender<Job>>,
    results: Receiver<JobResult>,
    written: Vec<(Vec<u8>, ScannedFile)>,
}

impl ParallelWriter {
    /// Starts a number of threads suitable for writing `files` files.
    pub fn start<'scope>(scope: &'scope Scope<'scope, '_>, files: usize) -> Self {
        let threads = (files / FILES_PER_THREAD).min(MAX_THREADS);
        let (result_sender, results) = mpsc::channel();
        let (jobs, queue) = mpsc::sync_channel(MAX_QUEUED_FILES);
        let queue = Arc::new(Mutex::new(queue));
        let mut has_thread = false;
        if threads > 1 {
            for _ in 0..threads {
                let queue = queue.clone();
                let result_sender = result_sender.clone();
                let write = move || write_queued(&queue, &result_sender);
                has_thread |= Builder::new().spawn_scoped(scope, write).is_ok();
            }
        }
        // If no thread can be spawned, the calling thread writes the files.
        let jobs = has_thread.then_some(jobs);
        Self { jobs, results, written: Vec::with_capacity(files) }
    }

    /// Writes a file, or queues it for a thread. `path` is returned with the result.
    pub fn write(&mut self, path: Vec<u8>, file: NewFile) -> Result<(), Error> {
        let Some(jobs) = self.jobs.as_ref().filter(|_| file.content.len() <= MAX_QUEUED_SIZE)
        else {
            self.written.push((path, file.write()?));
            return Ok(());
        };
        // The threads exit early only after a failure, which `finish` returns.
        let _ = jobs.send((path, file));
        Ok(())
    }

    /// Waits until all files are written, and returns the first failure.
    pub fn finish(mut self) -> Result<Vec<(Vec<u8>, ScannedFile)>, Error> {
        // The threads, and so the loop below, end only when the queue is closed.
        drop(self.jobs);
        for (path, result) in self.results {
            self.written.push((path, result?));
        }
        Ok(self.written)
    }
}

/// Writes queued files until the queue is closed or a file cannot be written.
fn write_queued(queue: &Mutex<Receiver<Job>>, results: &Sender<JobResult>) {
    loop {
        // The lock ends with this statement. In a `while let`, it would be held during the write.
        let next = queue.lock().recv();
        let Ok((path, file)) = next else { return };
        let result = file.write();
        let has_failed = result.is_err();
        if results.send((path, result)).is_err() || has_failed {
            return;
        }
    }
}
