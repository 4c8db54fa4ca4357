//! Lets one thread at a time work on large objects, which libgit2 can only load whole, together with their delta bases.

use git2::{Oid, Repository};
use parking_lot::{FairMutex, FairMutexGuard};

/// Work on up to this many bytes never waits.
const MAX_SMALL: u64 = 8 << 20;

static LOCK: FairMutex<()> = FairMutex::new(());

/// Takes the lock when the work first meets a large object, and holds it until dropped. A thread must have only one, and
/// must not wait for anything else meanwhile.
#[derive(Default)]
pub(crate) struct LargeObjectGuard(Option<FairMutexGuard<'static, ()>>);

impl LargeObjectGuard {
    /// Call this before holding so many bytes. Blocks.
    pub(crate) fn admit_bytes(&mut self, bytes: u64) {
        if bytes > MAX_SMALL {
            self.0.get_or_insert_with(|| LOCK.lock());
        }
    }

    /// Call this before loading an object. Blocks.
    pub(crate) fn admit(&mut self, repository: &Repository, id: Oid) -> Result<(), git2::Error> {
        let (size, _) = repository.odb()?.read_header(id)?;
        self.admit_bytes(size as u64);
        Ok(())
    }
}
