//! Limits on the files of a commit as a whole.
//!
//! A tree can be referenced many times, and its path is repeated for each file below it. A push of a few kilobytes could
//! therefore expand to billions of paths, which servers and nodes hold in memory when they compare or check out commits.

use ecconfigd_base::bounded_cache::BoundedCache;
use ecconfigd_git::object_header::ObjectHeader;
use ecconfigd_momentum::{MAX_DEPTH, MAX_PATH, path_obstacle};
use ecconfigd_repository::Error;
use ecconfigd_repository::tree_walk::differing_entries;
use git2::{ObjectType, Oid, Repository, Tree, TreeEntry};

use super::tree_rules::reject_path;

/// Maximum number of files and directories in a commit. `benches/memory` measures a node that has this many in both of
/// its repositories.
const MAX_ENTRIES: usize = 50_000;
/// Maximum total length of their paths, in bytes.
const MAX_PATH_BYTES: usize = 2 << 20;
/// The size of a tree entry without its name: the mode, two separators and the object ID.
const ENTRY_BYTES: usize = 28;
/// The most that the trees of a commit within those limits can take, in bytes.
const MAX_TREE_BYTES: usize = MAX_PATH_BYTES + MAX_ENTRIES * ENTRY_BYTES;

/// Size limit of the cache of tree sizes, in bytes. It fits a commit that has a directory for each file.
pub const MAX_TREE_SIZE_CACHE_BYTES: usize = MAX_ENTRIES * CACHE_ENTRY_BYTES;
/// The memory of a cache entry, including the unused slots of its hash table.
const CACHE_ENTRY_BYTES: usize = 128;

/// The size of a tree, including its subtrees. Paths are relative to it.
#[derive(Clone, Copy, Default)]
struct TreeSize {
    /// The most components that a path has.
    depth: usize,
    longest_path: usize,
    entries: usize,
    path_bytes: usize,
}

impl TreeSize {
    /// Adds an entry. `content` is empty for a file.
    fn add(&mut self, name: &[u8], content: Self) -> Result<(), Error> {
        let prefix = if content.entries == 0 { name.len() } else { name.len() + b"/".len() };
        self.depth = self.depth.max(1 + content.depth);
        self.longest_path = self.longest_path.max(prefix + content.longest_path);
        self.entries += 1 + content.entries;
        self.path_bytes += name.len() + prefix * content.entries + content.path_bytes;
        if self.entries > MAX_ENTRIES || self.path_bytes > MAX_PATH_BYTES {
            return Err(too_large());
        }
        Ok(())
    }

    /// Whether no path is too long or too deep if it follows `prefix`.
    fn fits_below(&self, prefix: &[u8]) -> bool {
        slashes_in(prefix) + self.depth <= MAX_DEPTH && prefix.len() + self.longest_path <= MAX_PATH
    }
}

fn slashes_in(path: &[u8]) -> usize {
    path.iter().filter(|byte| **byte == b'/').count()
}

fn too_large() -> Error {
    Error::BadPack(format!(
        "commit has more than {MAX_ENTRIES} files and directories, or paths of more than {} MiB in total",
        MAX_PATH_BYTES >> 20
    ))
}

/// Remembers sizes, so that checking a commit reads only the directories that it changes. The key is the ID of the tree,
/// which determines its size in every repository.
pub(crate) struct TreeSizeCache(BoundedCache<Oid, TreeSize>);

impl Default for TreeSizeCache {
    fn default() -> Self {
        Self(BoundedCache::new(MAX_TREE_SIZE_CACHE_BYTES))
    }
}

impl TreeSizeCache {
    /// Checks the number, depth and length of the paths in `root`, except in the top-level entries that are the same in
    /// `exempt`. The trees need not have passed any other check.
    pub(super) fn check(
        &self,
        repository: &Repository,
        root: Oid,
        exempt: Option<&Tree<'_>>,
    ) -> Result<(), Error> {
        let mut walk = SizeWalk { repository, cache: self, path: Vec::new(), tree_bytes: 0 };
        let Some(exempt) = exempt else { return walk.size_of(root).map(drop) };
        let root = walk.read(root)?;
        let mut size = TreeSize::default();
        for entry in differing_entries(&root, Some(exempt)) {
            let old = exempt.get_name_bytes(entry.name_bytes());
            if old.is_none_or(|old| old.id() != entry.id()) {
                walk.add(&mut size, &entry)?;
            }
        }
        Ok(())
    }
}

struct SizeWalk<'a> {
    repository: &'a Repository,
    cache: &'a TreeSizeCache,
    /// The current directory with a trailing slash, or empty for the root.
    path: Vec<u8>,
    /// How much has been read. This bounds the time and memory of the walk itself.
    tree_bytes: usize,
}

impl<'a> SizeWalk<'a> {
    fn read(&mut self, id: Oid) -> Result<Tree<'a>, Error> {
        let (length, _) = self.repository.odb()?.header(id)?;
        self.tree_bytes += length;
        if self.tree_bytes > MAX_TREE_BYTES {
            return Err(too_large());
        }
        Ok(self.repository.find_tree(id)?)
    }

    fn size_of(&mut self, id: Oid) -> Result<TreeSize, Error> {
        // A tree that does not fit is read again, so that the error can name the path.
        if let Some(size) = self.cache.0.get(&id)
            && size.fits_below(&self.path)
        {
            return Ok(size);
        }
        let mut size = TreeSize::default();
        for entry in &self.read(id)? {
            self.add(&mut size, &entry)?;
        }
        self.cache.0.insert(id, size, CACHE_ENTRY_BYTES);
        Ok(size)
    }

    fn add(&mut self, size: &mut TreeSize, entry: &TreeEntry<'_>) -> Result<(), Error> {
        let length = self.path.len();
        self.path.extend_from_slice(entry.name_bytes());
        // This also bounds the recursion. Names are left to the tree rules, which check only new directories.
        if (slashes_in(&self.path) >= MAX_DEPTH || self.path.len() > MAX_PATH)
            && let Some(reason) = path_obstacle(&self.path)
        {
            return Err(reject_path(&self.path, reason));
        }
        let mut content = TreeSize::default();
        if entry.kind() == Some(ObjectType::Tree) {
            self.path.push(b'/');
            content = self.size_of(entry.id())?;
        }
        self.path.truncate(length);
        size.add(entry.name_bytes(), content)
    }
}

#[cfg(test)]
mod tests {
    use git2::FileMode;

    use super::*;

    /// Writes a tree in which each name is the directory `content`.
    fn directories(repository: &Repository, names: &[&str], content: Oid) -> Oid {
        let mut builder = repository.treebuilder(None).unwrap();
        for name in names {
            builder.insert(name, content, FileMode::Tree.into()).unwrap();
        }
        builder.write().unwrap()
    }

    fn empty_tree(repository: &Repository) -> Oid {
        repository.treebuilder(None).unwrap().write().unwrap()
    }

    /// A file that only the server accepts would keep every node from updating.
    #[test]
    fn cached_trees_get_the_path_limits_that_nodes_apply() {
        let dir = tempfile::tempdir().unwrap();
        let repository = Repository::init_bare(dir.path()).unwrap();
        let cache = TreeSizeCache::default();
        // The longer names add up to exactly MAX_PATH, and to one byte more.
        for name in [1, 40, 53].map(|length| "a".repeat(length)) {
            let mut root = empty_tree(&repository);
            for depth in 1..=MAX_DEPTH + 1 {
                root = directories(&repository, &[&name], root);
                let path = vec![name.as_str(); depth].join("/");
                let is_accepted = cache.check(&repository, root, None).is_ok();
                assert_eq!(is_accepted, path_obstacle(path.as_bytes()).is_none(), "{path}");
            }
        }
    }

    #[test]
    fn unchanged_directories_count_unless_they_are_exempt() {
        let dir = tempfile::tempdir().unwrap();
        let repository = Repository::init_bare(dir.path()).unwrap();
        let cache = TreeSizeCache::default();
        let mut over_half = empty_tree(&repository);
        for _ in 1..MAX_ENTRIES.ilog2() {
            over_half = directories(&repository, &["a", "b"], over_half);
        }
        let first = directories(&repository, &["mta1"], over_half);
        let second = directories(&repository, &["mta1", "mta2"], over_half);
        let third = directories(&repository, &["mta0", "mta1", "mta2"], over_half);
        assert!(cache.check(&repository, first, None).is_ok());

        let exempt = repository.find_tree(first).unwrap();
        assert!(cache.check(&repository, second, Some(&exempt)).is_ok());
        assert!(cache.check(&repository, third, Some(&exempt)).is_err());
        assert!(cache.check(&repository, second, None).is_err());
    }
}
