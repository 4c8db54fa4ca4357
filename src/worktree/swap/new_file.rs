//! Writes new and changed files.

use std::ffi::OsStr;
use std::fs::{self, Metadata, OpenOptions, Permissions};
use std::io::{self, Write};
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::{MetadataExt, OpenOptionsExt, PermissionsExt, lchown, symlink};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::mpsc::{self, Receiver, Sender, SyncSender};
use std::thread::{Builder, Scope};

use parking_lot::Mutex;

use super::extended_attributes;
use crate::Error;
use crate::scan::{FileStat, ScannedFile};
use crate::tree_files::{EXECUTABLE, FileVersion, LINK};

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
        Ok(ScannedFile { version: self.version, stat: Some(FileStat::of(&metadata)) })
    }

    fn write_with_metadata(&self) -> io::Result<Metadata> {
        create_file(&self.file, &self.content, self.version.mode)?;
        if let Some((old, before)) = &self.replaces {
            let mode = with_execute_bits(before.mode(), self.version.mode);
            copy_metadata(&self.file, old, before, mode)?;
        }
        fs::symlink_metadata(&self.file)
    }
}

/// Creates a file or link with this git mode. Fails if the path exists.
pub fn create_file(path: &Path, content: &[u8], mode: u32) -> io::Result<()> {
    if mode == LINK {
        return symlink(OsStr::from_bytes(content), path);
    }
    let permissions = if mode == EXECUTABLE { 0o777 } else { 0o666 };
    let mut file = OpenOptions::new().write(true).create_new(true).mode(permissions).open(path)?;
    file.write_all(content)
}

/// Adjusts the execute bits to match a git mode. An executable file gets them wherever it has read permission.
pub fn with_execute_bits(permissions: u32, mode: u32) -> u32 {
    let readers = (permissions & 0o444) >> 2;
    match mode == EXECUTABLE {
        true if permissions & 0o100 == 0 => permissions | readers,
        true => permissions,
        false => permissions & !0o111,
    }
}

/// Sets the permissions to `mode`, and copies the owner and extended attributes from `old`, whose metadata is `before`.
/// Links have no permissions, and their targets are not touched.
pub fn copy_metadata(path: &Path, old: &Path, before: &Metadata, mode: u32) -> io::Result<()> {
    let current = fs::symlink_metadata(path)?;
    if (current.uid(), current.gid()) != (before.uid(), before.gid()) {
        // Only root may change a file's owner. For other users, the new file remains their own.
        match lchown(path, Some(before.uid()), Some(before.gid())) {
            Err(error) if error.kind() != io::ErrorKind::PermissionDenied => return Err(error),
            _ => {}
        }
    }
    extended_attributes::copy(old, path);
    match current.is_symlink() || current.mode() & 0o7777 == mode & 0o7777 {
        true => Ok(()),
        false => fs::set_permissions(path, Permissions::from_mode(mode & 0o7777)),
    }
}

/// With fewer files than this, starting a thread costs more than it saves.
const FILES_PER_THREAD: usize = 64;
const MAX_THREADS: usize = 4;
/// Limits how many files' contents are held in memory.
const MAX_QUEUED_FILES: usize = 32;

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
        let start = |_: &usize| {
            let (queue, result_sender) = (queue.clone(), result_sender.clone());
            Builder::new().spawn_scoped(scope, move || write_queued(&queue, &result_sender)).is_ok()
        };
        // If no thread can be spawned, the calling thread writes the files.
        let jobs = (threads > 1 && (0..threads).filter(start).count() > 0).then_some(jobs);
        Self { jobs, results, written: Vec::with_capacity(files) }
    }

    /// Writes a file, or queues it for a thread. `path` is returned with the result.
    pub fn write(&mut self, path: Vec<u8>, file: NewFile) -> Result<(), Error> {
        let Some(jobs) = &self.jobs else {
            self.written.push((path, file.write()?));
            return Ok(());
        };
        // The threads exit early only after a failure, which `finish` returns.
        let _ = jobs.send((path, file));
        Ok(())
    }

    /// Waits until all files are written, and returns the first failure.
    pub fn finish(mut self) -> Result<Vec<(Vec<u8>, ScannedFile)>, Error> {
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
        let next = queue.lock().recv();
        let Ok((path, file)) = next else { return };
        let result = file.write();
        let has_failed = result.is_err();
        if results.send((path, result)).is_err() || has_failed {
            return;
        }
    }
}
