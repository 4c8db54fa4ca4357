//! Caches finished packs, so that clients with the same request share one.

use std::collections::HashMap;
use std::sync::Arc;

use git2::Oid;
use parking_lot::Mutex;
use sha1::{Digest, Sha1};
use tokio::sync::RwLock;

use super::objects::sorted;
use crate::objects::large;
use crate::{Error, Spool};

/// The limits on the number of cached packs and their total size. Large packs are held in unnamed files.
const MAX_PACKS: usize = 24;
const MAX_BYTES: u64 = 64 << 20;

/// Identical requests have the same key.
pub(super) type PackCacheKey = [u8; 20];

pub(super) fn key(lists: &[&[Oid]], kind: &str) -> PackCacheKey {
    let mut hash = Sha1::new();
    hash.update(kind);
    for list in lists {
        let list = sorted(list.to_vec());
        hash.update((list.len() as u64).to_be_bytes());
        list.iter().for_each(|id| hash.update(id.as_bytes()));
    }
    hash.finalize().into()
}

/// A repository's cached packs. Objects are immutable, so entries never need invalidation.
#[derive(Default)]
pub(super) struct PackCache {
    entries: Mutex<Entries>,
}

#[derive(Default)]
struct Entries {
    slots: HashMap<PackCacheKey, CachedPack>,
    clock: u64,
}

#[derive(Clone, Default)]
struct CachedPack {
    /// Locked for writing while a request builds the pack.
    response: Arc<RwLock<Option<Spool>>>,
    last_used: u64,
    length: u64,
}

/// A pack that another request is building.
#[derive(Debug)]
pub enum PackInProgress {
    /// It is the pack that this request needs.
    Same(Arc<RwLock<Option<Spool>>>),
    /// Both have a large object, and there is memory for only one.
    LargeObject,
}

impl PackInProgress {
    /// Waits until the build succeeds or fails.
    pub async fn finished(self) {
        match self {
            Self::Same(slot) => drop(slot.read().await),
            Self::LargeObject => large::released().await,
        }
    }

    /// Like [`PackInProgress::finished`], for threads that may block.
    pub fn wait(self) {
        match self {
            Self::Same(slot) => drop(slot.blocking_read()),
            Self::LargeObject => large::wait_for_release(),
        }
    }
}

impl PackCache {
    /// Returns the cached pack, or builds it. Failures are not cached.
    ///
    /// # Errors
    /// [`Error::InProgress`] if another request is building the pack. The caller should wait without blocking other
    /// requests, then retry.
    pub(super) fn get(
        &self,
        key: PackCacheKey,
        build: impl FnOnce() -> Result<Spool, Error>,
    ) -> Result<Spool, Error> {
        let slot = self.entries.lock().slot(key);
        if let Ok(response) = slot.try_read()
            && let Some(spool) = &*response
        {
            return Ok(spool.clone());
        }
        let Ok(mut response) = slot.try_write() else {
            return Err(Error::InProgress(PackInProgress::Same(slot)));
        };
        // Another request may have finished the pack between the two attempts to lock.
        if let Some(spool) = &*response {
            return Ok(spool.clone());
        }

        // Only the slot is locked meanwhile, so that requests for other packs do not wait.
        let built = build();
        let mut entries = self.entries.lock();
        match built {
            Ok(spool) => {
                *response = Some(spool.clone());
                entries.finish(key, spool.len());
                Ok(spool)
            }
            Err(error) => {
                entries.slots.remove(&key);
                Err(error)
            }
        }
    }
}

impl Entries {
    fn slot(&mut self, key: PackCacheKey) -> Arc<RwLock<Option<Spool>>> {
        self.clock += 1;
        let slot = self.slots.entry(key).or_default();
        slot.last_used = self.clock;
        slot.response.clone()
    }

    /// Records the size of a finished pack and evicts the least recently used. Transfers in progress are unaffected.
    fn finish(&mut self, key: PackCacheKey, length: u64) {
        if let Some(slot) = self.slots.get_mut(&key) {
            slot.length = length;
        }
        let bytes = |slots: &HashMap<PackCacheKey, CachedPack>| {
            slots.values().map(|slot| slot.length).sum::<u64>()
        };
        while self.slots.len() > MAX_PACKS || bytes(&self.slots) > MAX_BYTES {
            let others = self.slots.iter().filter(|(other, _)| **other != key);
            let Some((&oldest, _)) = others.min_by_key(|(_, slot)| slot.last_used) else { break };
            self.slots.remove(&oldest);
        }
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Barrier;
    use std::sync::atomic::{AtomicUsize, Ordering};
    use std::thread;

    use super::*;

    fn spool(byte: u8) -> Spool {
        Spool::Memory(vec![byte].into())
    }

    #[test]
    fn concurrent_requests_build_the_pack_once() {
        let cache = PackCache::default();
        let built = AtomicUsize::new(0);
        let start = Barrier::new(8);
        thread::scope(|scope| {
            for _ in 0..8 {
                scope.spawn(|| {
                    start.wait();
                    let build = || {
                        built.fetch_add(1, Ordering::Relaxed);
                        Ok(spool(1))
                    };
                    let response = loop {
                        match cache.get([0; 20], build) {
                            Err(Error::InProgress(in_progress)) => in_progress.wait(),
                            response => break response.unwrap(),
                        }
                    };
                    assert_eq!(response.len(), 1);
                });
            }
        });
        assert_eq!(built.into_inner(), 1);
    }

    #[test]
    fn failures_are_not_cached_and_old_entries_are_evicted() {
        let cache = PackCache::default();
        let failed = cache.get([0; 20], || Err(Error::NotFound("gone".into())));
        assert!(failed.is_err());
        for number in 0..=MAX_PACKS as u8 {
            cache.get([number; 20], || Ok(spool(number))).unwrap();
        }
        cache.get([0; 20], || Ok(spool(99))).unwrap();
        let evicted = cache.get([1; 20], || Err(Error::NotFound("evicted".into())));
        assert!(evicted.is_err(), "the least recently used pack was not evicted");
    }
}
