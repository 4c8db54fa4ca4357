//! Lets one thread at a time work on large objects, which libgit2 can only load whole, together with their delta bases.

use ecconfigd_git::object_header::ObjectHeader;
use git2::{Oid, Repository};
use parking_lot::{FairMutex, FairMutexGuard};
use tokio::sync::Notify;

use crate::{Error, PackInProgress};

/// Work on up to this many bytes never waits.
const MAX_SMALL: u64 = 8 << 20;

static LOCK: FairMutex<()> = FairMutex::new(());
static RELEASED: Notify = Notify::const_new();

/// Takes the lock when the work first meets a large object, and holds it until dropped. A thread must have only one, and
/// must not wait for another lock meanwhile.
#[derive(Default)]
pub struct LargeObjectGuard(Option<FairMutexGuard<'static, ()>>);

impl LargeObjectGuard {
    /// Call this before holding so many bytes. Blocks.
    pub(crate) fn admit_bytes(&mut self, bytes: u64) {
        if bytes > MAX_SMALL {
            self.0.get_or_insert_with(|| LOCK.lock());
        }
    }

    /// Call this before loading an object. Blocks.
    pub fn admit(&mut self, repository: &Repository, id: Oid) -> Result<(), git2::Error> {
        let (size, _) = repository.odb()?.header(id)?;
        self.admit_bytes(size as u64);
        Ok(())
    }

    /// Like [`Self::admit`], for a fetch. If a few of those waited on their workers, none would be left for the nodes.
    ///
    /// # Errors
    /// [`Error::InProgress`] if another thread has the lock.
    pub(crate) fn try_admit(&mut self, repository: &Repository, id: Oid) -> Result<(), Error> {
        let (size, _) = repository.odb()?.header(id)?;
        if self.0.is_none() && size as u64 > MAX_SMALL {
            self.0 = Some(LOCK.try_lock().ok_or(Error::InProgress(PackInProgress::LargeObject))?);
        }
        Ok(())
    }
}

impl Drop for LargeObjectGuard {
    fn drop(&mut self) {
        if let Some(guard) = self.0.take() {
            drop(guard);
            RELEASED.notify_waiters();
        }
    }
}

/// Waits until the thread that has the lock, if any, releases it.
pub(crate) async fn released() {
    // Created first, so that a release right after the test is not missed.
    let notified = RELEASED.notified();
    if LOCK.is_locked() {
        notified.await;
    }
}

/// Like [`released`], for threads that may block.
pub(crate) fn wait_for_release() {
    drop(LargeObjectGuard(Some(LOCK.lock())));
}

#[cfg(test)]
mod tests {
    use std::pin::pin;
    use std::task::{Context, Waker};

    use super::*;

    #[test]
    fn fetch_waits_for_a_large_object_without_its_thread() {
        let dir = tempfile::tempdir().unwrap();
        let repository = Repository::init_bare(&dir).unwrap();
        let small = repository.blob(b"a").unwrap();
        let large = repository.blob(&vec![0; MAX_SMALL as usize + 1]).unwrap();
        let mut repack = LargeObjectGuard::default();
        repack.admit(&repository, large).unwrap();

        let mut fetch = LargeObjectGuard::default();
        fetch.try_admit(&repository, small).unwrap();
        let Err(Error::InProgress(other)) = fetch.try_admit(&repository, large) else {
            panic!("two threads have a large object")
        };
        let mut finished = pin!(other.finished());
        let mut context = Context::from_waker(Waker::noop());
        assert!(finished.as_mut().poll(&mut context).is_pending());
        drop(repack);
        assert!(finished.poll(&mut context).is_ready());
    }
}
