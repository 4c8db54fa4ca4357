//! Caches the entries of directories. A change leaves most of them untouched, and git would decompress, hash and parse
//! each one again.

use std::sync::Arc;

use ecconfigd_base::bounded_cache::BoundedCache;
use git2::{ObjectType, Oid, Repository};

/// Size limit of the cache of directories, in bytes.
pub const MAX_DIRECTORY_BYTES: usize = 4 << 20;
/// The memory overhead of an allocation or of a cache entry, in bytes.
const OVERHEAD: usize = 32;
/// The mode of a symbolic link in a tree.
const LINK: i32 = 0o120000;

pub(super) struct DirectoryEntry {
    pub(super) name: Box<str>,
    pub(super) target: EntryTarget,
}

#[derive(Clone, Copy)]
pub(super) enum EntryTarget {
    Directory(Oid),
    File(Oid),
    Link,
}

/// The key is the ID of the tree, which determines its entries in every repository.
pub(super) struct DirectoryCache(BoundedCache<Oid, Arc<[DirectoryEntry]>>);

impl Default for DirectoryCache {
    fn default() -> Self {
        Self(BoundedCache::new(MAX_DIRECTORY_BYTES))
    }
}

impl DirectoryCache {
    pub(super) fn get(
        &self,
        repository: &Repository,
        tree: Oid,
    ) -> Result<Arc<[DirectoryEntry]>, git2::Error> {
        if let Some(entries) = self.0.get(&tree) {
            return Ok(entries);
        }
        let mut entries = Vec::new();
        let mut bytes = 3 * OVERHEAD;
        for entry in &repository.find_tree(tree)? {
            let target = if entry.kind() == Some(ObjectType::Tree) {
                EntryTarget::Directory(entry.id())
            } else if entry.filemode_raw() == LINK {
                EntryTarget::Link
            } else {
                EntryTarget::File(entry.id())
            };
            let name: Box<str> = String::from_utf8_lossy(entry.name_bytes()).into();
            bytes += size_of::<DirectoryEntry>() + OVERHEAD + name.len();
            entries.push(DirectoryEntry { name, target });
        }
        let entries: Arc<[DirectoryEntry]> = entries.into();
        self.0.insert(tree, Arc::clone(&entries), bytes);
        Ok(entries)
    }
}
