//! A pool of repository handles. Opening a handle gets slower as the number of packs grows.

use std::convert::Infallible;
use std::path::{Path, PathBuf};
use std::sync::mpsc::{Receiver, RecvTimeoutError, Sender, channel};
use std::time::Duration;

use git2::Repository;
use parking_lot::Mutex;

use crate::Error;

/// Bounds the open files, because an idle handle keeps every pack open that it has read.
const MAX_IDLE: usize = 8;

pub(crate) struct Handles {
    path: PathBuf,
    open: fn(&Path) -> Result<Repository, git2::Error>,
    idle: Mutex<Idle>,
}

struct Idle {
    handles: Vec<(Repository, ReadLease)>,
    current: Generation,
}

/// The handles opened between two repacks.
struct Generation {
    number: u64,
    /// Each lease holds a clone. Nothing is ever sent: `ended` disconnects when the last one is dropped.
    in_use: Sender<Infallible>,
    ended: Receiver<Infallible>,
}

/// While a lease is held, the packs that existed when it was taken are not removed.
#[derive(Clone)]
pub(crate) struct ReadLease {
    generation: u64,
    _in_use: Sender<Infallible>,
}

/// The readers of an earlier generation of handles.
pub(crate) struct OldReaders(Receiver<Infallible>);

impl OldReaders {
    /// Waits for the last reader to finish. Returns `false` on timeout.
    pub(crate) fn finish_within(&self, time: Duration) -> bool {
        matches!(self.0.recv_timeout(time), Err(RecvTimeoutError::Disconnected))
    }
}

impl Generation {
    fn new(number: u64) -> Self {
        let (in_use, ended) = channel();
        Self { number, in_use, ended }
    }

    fn lease(&self) -> ReadLease {
        ReadLease { generation: self.number, _in_use: self.in_use.clone() }
    }
}

impl Handles {
    pub(crate) fn new(path: PathBuf, open: fn(&Path) -> Result<Repository, git2::Error>) -> Self {
        let idle = Idle { handles: Vec::new(), current: Generation::new(0) };
        Self { path, open, idle: Mutex::new(idle) }
    }

    /// Calls `work` with a handle. Blocks while files are read.
    pub(crate) fn with<T>(
        &self,
        work: impl FnOnce(&Repository) -> Result<T, Error>,
    ) -> Result<T, Error> {
        let idle = self.idle.lock().handles.pop();
        let (repository, lease) = match idle {
            Some(handle) => handle,
            None => {
                // Take the lease before the handle lists the packs.
                let lease = self.lease();
                ((self.open)(&self.path).map_err(Error::from)?, lease)
            }
        };
        let result = work(&repository);
        // After a repository error, the handle may refer to deleted files, so discard it.
        if !result.as_ref().is_err_and(Error::is_broken) {
            let mut idle = self.idle.lock();
            // In the pool, the lease of an old generation would keep a repack waiting.
            if idle.handles.len() < MAX_IDLE && lease.generation == idle.current.number {
                idle.handles.push((repository, lease));
            }
        }
        result
    }

    /// Acquires a lease, which prevents packs from being removed while it is held.
    pub(crate) fn lease(&self) -> ReadLease {
        self.idle.lock().current.lease()
    }

    /// Closes all idle handles. Handles that are in use are closed as soon as they are returned.
    pub(crate) fn invalidate(&self) -> OldReaders {
        let mut idle = self.idle.lock();
        let next = Generation::new(idle.current.number + 1);
        let old_handles = std::mem::take(&mut idle.handles);
        let old = std::mem::replace(&mut idle.current, next);
        // Unlocked first, so that readers do not wait while the files are closed.
        drop(idle);
        drop(old_handles);
        OldReaders(old.ended)
    }
}
