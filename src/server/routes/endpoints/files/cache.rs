//! An in-memory cache of small files, because all nodes request the same ones.

use std::sync::Arc;
use std::time::Duration;

use ecconfigd_base::bounded_cache::BoundedCache;
use ecconfigd_control::limits::{MAX_CACHED_BYTES, MAX_CACHED_FILE};
use ecconfigd_git::protocol::Id;

use super::conditional::Representation;

/// A key always refers to the same content and headers, so no entry is ever invalidated.
#[derive(Clone, PartialEq, Eq, Hash)]
pub(super) struct Key {
    pub(super) commit: Id,
    pub(super) revision: Option<u64>,
    pub(super) path: String,
}

/// The memory that an entry uses in addition to its content and path.
const OVERHEAD: usize = 3072;
/// An unused file is evicted after one to two of these intervals.
const UNUSED_TIME: Duration = Duration::from_secs(15);

pub(super) struct FileCache(BoundedCache<Key, Arc<Representation>>);

impl Default for FileCache {
    fn default() -> Self {
        Self(BoundedCache::new(MAX_CACHED_BYTES))
    }
}

impl FileCache {
    /// Periodically evicts unused files, which every new revision leaves behind.
    pub(super) async fn expire(self: Arc<Self>) {
        loop {
            tokio::time::sleep(UNUSED_TIME).await;
            self.0.age();
        }
    }

    pub(super) fn get(&self, key: &Key) -> Option<Arc<Representation>> {
        self.0.get(key)
    }

    /// Caches a file if it is small enough.
    pub(super) fn insert(&self, key: Key, file: &Arc<Representation>) {
        if file.len() <= MAX_CACHED_FILE as u64 {
            let bytes = file.len() as usize + key.path.len() + OVERHEAD;
            self.0.insert(key, file.clone(), bytes);
        }
    }
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;

    use super::*;
    use crate::endpoints::files::conditional::FileContent;

    #[test]
    fn small_files_are_cached_and_large_ones_are_not() {
        let files = FileCache::default();
        for (bytes, is_cached) in [(MAX_CACHED_FILE, true), (MAX_CACHED_FILE + 1, false)] {
            let content = FileContent::Memory(Bytes::from(vec![b'#'; bytes]));
            let file = Arc::new(Representation::new("text/plain", content, Id::ZERO, 0));
            let key = Key { commit: Id::ZERO, revision: None, path: bytes.to_string() };
            files.insert(key.clone(), &file);
            assert_eq!(files.get(&key).is_some(), is_cached);
        }
    }
}
