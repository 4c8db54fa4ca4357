//! Caches finished packs, so that clients with the same request share one.

use std::collections::HashMap;
use std::sync::Arc;

use git2::Oid;
use parking_lot::Mutex;
use sha1::{Digest, Sha1};
use tokio::sync::RwLock;

use super::objects::sorted;
use crate::{Error, Spool};

/// The limits on the number of cached packs and their total size. Large packs are held in unnamed files.
const MAX_ANSWERS: usize = 24;
const MAX_BYTES: u64 = 64 << 20;

/// Identical requests have the same key.
pub(super) type Key = [u8; 20];

pub(super) fn key(lists: &[&[Oid]], kind: &str) -> Key {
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
pub(super) struct AnswerCache {
    entries: Mutex<Entries>,
}

#[derive(Default)]
struct Entries {
    slots: HashMap<Key, CachedAnswer>,
    clock: u64,
}

#[derive(Clone, Default)]
struct CachedAnswer {
    /// Locked for writing while a request builds the pack.
    answer: Arc<RwLock<Option<Spool>>>,
    used: u64,
    length: u64,
}

/// A pack that another request is building.
#[derive(Debug)]
pub struct AnswerInProgress(Arc<RwLock<Option<Spool>>>);

impl AnswerInProgress {
    /// Waits until the build succeeds or fails.
    pub async fn finished(self) {
        drop(self.0.read().await);
    }

    /// Like [`AnswerInProgress::finished`], for threads that may block.
    pub(crate) fn wait(self) {
        drop(self.0.blocking_read());
    }
}

impl AnswerCache {
    /// Returns the cached pack, or builds it. Failures are not cached.
    ///
    /// # Errors
    /// [`Error::InProgress`] if another request is building the pack. The caller should wait without blocking other
    /// requests, then retry.
    pub(super) fn get(
        &self,
        key: Key,
        make: impl FnOnce() -> Result<Spool, Error>,
    ) -> Result<Spool, Error> {
        let slot = self.entries.lock().slot(key);
        if let Ok(answer) = slot.try_read()
            && let Some(spool) = &*answer
        {
            return Ok(spool.clone());
        }
        let Ok(mut answer) = slot.try_write() else {
            return Err(Error::InProgress(AnswerInProgress(slot)));
        };
        if let Some(spool) = &*answer {
            return Ok(spool.clone());
        }
        let made = make();
        let mut entries = self.entries.lock();
        match made {
            Ok(spool) => {
                *answer = Some(spool.clone());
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
    fn slot(&mut self, key: Key) -> Arc<RwLock<Option<Spool>>> {
        self.clock += 1;
        let slot = self.slots.entry(key).or_default();
        slot.used = self.clock;
        slot.answer.clone()
    }

    /// Records the size of a finished pack and evicts the least recently used. Transfers in progress are unaffected.
    fn finish(&mut self, key: Key, length: u64) {
        if let Some(slot) = self.slots.get_mut(&key) {
            slot.length = length;
        }
        let bytes = |slots: &HashMap<Key, CachedAnswer>| {
            slots.values().map(|slot| slot.length).sum::<u64>()
        };
        while self.slots.len() > MAX_ANSWERS || bytes(&self.slots) > MAX_BYTES {
            let others = self.slots.iter().filter(|(other, _)| **other != key);
            let Some((&oldest, _)) = others.min_by_key(|(_, slot)| slot.used) else { break };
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
        let (answers, made, start) = (AnswerCache::default(), AtomicUsize::new(0), Barrier::new(8));
        thread::scope(|scope| {
            for _ in 0..8 {
                scope.spawn(|| {
                    start.wait();
                    let make = || {
                        made.fetch_add(1, Ordering::Relaxed);
                        Ok(spool(1))
                    };
                    let answer = loop {
                        match answers.get([0; 20], make) {
                            Err(Error::InProgress(making)) => making.wait(),
                            answer => break answer.unwrap(),
                        }
                    };
                    assert_eq!(answer.len(), 1);
                });
            }
        });
        assert_eq!(made.into_inner(), 1);
    }

    #[test]
    fn failures_are_not_cached_and_old_entries_are_evicted() {
        let answers = AnswerCache::default();
        let failed = answers.get([0; 20], || Err(Error::NotFound("gone".into())));
        assert!(failed.is_err());
        for number in 0..=MAX_ANSWERS as u8 {
            answers.get([number; 20], || Ok(spool(number))).unwrap();
        }
        answers.get([0; 20], || Ok(spool(99))).unwrap();
        let evicted = answers.get([1; 20], || Err(Error::NotFound("evicted".into())));
        assert!(evicted.is_err(), "the least recently used pack was not evicted");
    }
}
