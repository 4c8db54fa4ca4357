//! The lock that allows one process at a time to change a working copy.

use std::fs::{self, File};
use std::io;
use std::os::unix::fs::OpenOptionsExt;

use nix::fcntl::{Flock, FlockArg};
use nix::libc::O_NOFOLLOW;

use super::paths::WorkingCopyPaths;
use crate::Error;

/// Held until it is dropped or its process ends.
pub struct WorkingCopyLock(#[expect(dead_code, reason = "held, not used")] Flock<File>);

impl WorkingCopyLock {
    /// Takes the lock; `None` if another process holds it.
    ///
    /// # Errors
    /// [`Error::File`] if the lock file cannot be created.
    pub fn try_take(paths: &WorkingCopyPaths) -> Result<Option<Self>, Error> {
        take(paths, FlockArg::LockExclusiveNonblock)
    }

    /// Takes the lock, waiting until no other process holds it.
    ///
    /// # Errors
    /// [`Error::File`] if the lock file cannot be created.
    pub fn take(paths: &WorkingCopyPaths) -> Result<Self, Error> {
        Ok(take(paths, FlockArg::LockExclusive)?.expect("a blocking lock is never refused"))
    }
}

fn take(paths: &WorkingCopyPaths, how: FlockArg) -> Result<Option<WorkingCopyLock>, Error> {
    fs::create_dir_all(&paths.state).map_err(Error::file(&paths.state))?;
    let path = paths.lock();
    let mut options = File::options();
    let file = options.create(true).append(true).custom_flags(O_NOFOLLOW).open(&path);
    let file = file.map_err(Error::file(&path))?;
    match Flock::lock(file, how) {
        Ok(held) => Ok(Some(WorkingCopyLock(held))),
        Err((_, nix::errno::Errno::EWOULDBLOCK)) => Ok(None),
        Err((_, errno)) => Err(Error::file(&path)(io::Error::from(errno))),
    }
}
