//! Writes many files at once: creating a file mostly means waiting for the file system.

use std::sync::Arc;
use std::sync::mpsc::{self, Receiver, Sender, SyncSender};
use std::thread::{Builder, Scope};

use parking_lot::Mutex;

use super::new_file::NewFile;
use super::scan::ScannedFile;
use crate::Error;

/// A thread is started for each so many files: with fewer, starting it takes longer than it saves.
const FILES_PER_THREAD: usize = 64;
/// Maximum number of threads.
const MAX_THREADS: usize = 4;
/// Maximum number of files whose content waits in memory for a thread.
const MAX_QUEUED_FILES: usize = 32;

type Job = (Vec<u8>, NewFile);
type JobResult = (Vec<u8>, Result<ScannedFile, Error>);

/// Writes files on several threads, or on this one if there are few files.
pub struct ParallelWriter {
    jobs: Option<SyncSender<Job>>,
    results: Receiver<JobResult>,
    written: Vec<(Vec<u8>, ScannedFile)>,
}

impl ParallelWriter {
    /// Starts the threads that pay for this number of files.
    pub fn start<'scope>(scope: &'scope Scope<'scope, '_>, files: usize) -> Self {
        let threads = (files / FILES_PER_THREAD).min(MAX_THREADS);
        let (result_sender, results) = mpsc::channel();
        let (jobs, queue) = mpsc::sync_channel(MAX_QUEUED_FILES);
        let queue = Arc::new(Mutex::new(queue));
        let start = |_: &usize| {
            let (queue, result_sender) = (queue.clone(), result_sender.clone());
            Builder::new().spawn_scoped(scope, move || write_queued(&queue, &result_sender)).is_ok()
        };
        // If the system allows no thread, this one writes the files.
        let jobs = (threads > 1 && (0..threads).filter(start).count() > 0).then_some(jobs);
        Self { jobs, results, written: Vec::with_capacity(files) }
    }

    /// Writes a file, or queues it for a thread. `path` is returned with the result.
    pub fn write(&mut self, path: Vec<u8>, file: NewFile) -> Result<(), Error> {
        let Some(jobs) = &self.jobs else {
            self.written.push((path, file.write()?));
            return Ok(());
        };
        // The threads end early only after a failure, which `finish` returns.
        let _ = jobs.send((path, file));
        Ok(())
    }

    /// Waits until all files are written. Fails if one of them could not be.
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
