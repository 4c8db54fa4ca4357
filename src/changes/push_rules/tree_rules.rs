//! Rules for tree entries, which ensure that nodes can check them out. libgit2's indexer checks none of this. For git's
//! own rules, see `fsck_tree` in fsck.c.

use std::collections::{HashMap, HashSet};

use ecconfigd_git::protocol::Id;
use ecconfigd_momentum::{MAX_DEPTH, MAX_PATH, name_obstacle, path_obstacle};
use ecconfigd_repository::Error;
use git2::{ObjectType, Odb, Oid, Repository, Tree, TreeEntry};

/// Maximum number of files in a revision. A tree can be referenced many times, so without a limit a push of a few
/// kilobytes could expand to billions of files.
const MAX_FILES: u64 = 500_000;

const DIRECTORY: i32 = 0o040000;
const FILE: i32 = 0o100644;
const EXECUTABLE: i32 = 0o100755;
pub(super) const LINK: i32 = 0o120000;

/// Checks each new tree, and then the total size of the revision.
pub(super) struct TreeRules<'a> {
    odb: Odb<'a>,
    extents: Extents<'a>,
    /// Whether a tree occurs at several paths, in which case the revision has more files than were checked.
    is_shared: bool,
}

impl<'a> TreeRules<'a> {
    pub(super) fn new(repository: &'a Repository) -> Result<Self, Error> {
        let extents = Extents::new(repository);
        Ok(Self { odb: repository.odb()?, extents, is_shared: false })
    }

    pub(super) fn mark_shared_tree(&mut self) {
        self.is_shared = true;
    }

    /// Checks the depth, path lengths and file count of a revision. Call this after checking its new trees.
    pub(super) fn check_extent(&mut self, tree: Oid) -> Result<(), Error> {
        if !self.is_shared {
            return Ok(());
        }
        match self.extents.of(tree)? {
            None => {
                Err(Error::BadPack(format!("files are nested more than {MAX_DEPTH} levels deep")))
            }
            Some(extent) if extent.longest_path > MAX_PATH => {
                Err(Error::BadPack(format!("commit has a path longer than {MAX_PATH} bytes")))
            }
            Some(extent) if extent.files > MAX_FILES => {
                Err(Error::BadPack(format!("commit has more than {MAX_FILES} files")))
            }
            Some(_) => Ok(()),
        }
    }

    /// Rejects zero-padded modes (`zeroPaddedFilemode` in git fsck), which give the same directory a different ID.
    /// libgit2 strips the zeros, so only the size of the tree reveals them.
    fn check_size(&self, tree: &Tree<'_>, path: &[u8]) -> Result<(), Error> {
        let sizes = tree.iter().map(|entry| {
            let mode = format!("{:o} ", entry.filemode_raw());
            mode.len() + entry.name_bytes().len() + b"\0".len() + Id::ZERO.as_bytes().len()
        });
        match self.odb.read_header(tree.id())?.0 == sizes.sum::<usize>() {
            true => Ok(()),
            false => Err(reject_path(path, "contains zero-padded file modes")),
        }
    }

    /// Checks the directory `path`, which is empty for the root.
    pub(super) fn check(&self, tree: &Tree<'_>, path: &[u8]) -> Result<(), Error> {
        let mut last = Vec::new();
        // A file and a directory with the same name need not be adjacent.
        let mut names = HashSet::new();
        for entry in tree.iter() {
            let (name, path) = (entry.name_bytes(), join(path, entry.name_bytes()));
            if let Some(reason) = name_obstacle(name, &path).or_else(|| path_obstacle(&path)) {
                return Err(reject_path(&path, reason));
            }
            check_mode(&entry, &path)?;
            let key = sort_key(&entry);
            if last >= key || !names.insert(name.to_owned()) {
                return Err(reject_path(&path, "is a duplicate or unsorted tree entry"));
            }
            last = key;
        }
        self.check_size(tree, path)
    }
}

fn join(dir: &[u8], name: &[u8]) -> Vec<u8> {
    match dir {
        [] => name.to_owned(),
        _ => [dir, b"/", name].concat(),
    }
}

/// Git sorts a directory as if its name ended in a slash.
fn sort_key(entry: &TreeEntry<'_>) -> Vec<u8> {
    let mut key = entry.name_bytes().to_owned();
    if entry.filemode_raw() == DIRECTORY {
        key.push(b'/');
    }
    key
}

fn check_mode(entry: &TreeEntry<'_>, path: &[u8]) -> Result<(), Error> {
    match entry.filemode_raw() {
        DIRECTORY | FILE | EXECUTABLE | LINK => Ok(()),
        0o160000 => Err(reject_path(path, "is a submodule, which is not supported")),
        mode => Err(reject_path(path, &format!("has invalid file mode {mode:o}"))),
    }
}

/// `reason` is a phrase that follows the quoted path.
pub(super) fn reject_path(path: &[u8], reason: &str) -> Error {
    const MAX_SHOWN: usize = 120;
    let shown = &path[..path.len().min(MAX_SHOWN)];
    Error::BadPack(format!("\"{}\" {reason}", shown.escape_ascii()))
}

/// The size of a tree, including its subtrees.
#[derive(Clone, Copy, Default)]
struct TreeExtent {
    depth: usize,
    /// The length of the longest path, in bytes.
    longest_path: usize,
    files: u64,
}

/// Computes extents, reading each distinct tree once.
struct Extents<'a> {
    repository: &'a Repository,
    known: HashMap<Oid, TreeExtent>,
}

impl<'a> Extents<'a> {
    fn new(repository: &'a Repository) -> Self {
        Self { repository, known: HashMap::new() }
    }

    /// Returns `None` if the tree exceeds the depth limit, which also bounds the recursion.
    fn of(&mut self, tree: Oid) -> Result<Option<TreeExtent>, Error> {
        // The name of a file is the last level.
        self.within(tree, MAX_DEPTH - 1)
    }

    fn within(&mut self, tree: Oid, depth: usize) -> Result<Option<TreeExtent>, Error> {
        if let Some(&known) = self.known.get(&tree) {
            return Ok(Some(known).filter(|extent| extent.depth <= depth));
        }
        let mut extent = TreeExtent::default();
        for entry in self.repository.find_tree(tree)?.iter() {
            let name = entry.name_bytes().len();
            if entry.kind() != Some(ObjectType::Tree) {
                extent.add(TreeExtent { depth: 0, longest_path: name, files: 1 });
                continue;
            }
            let Some(below) = depth.checked_sub(1) else { return Ok(None) };
            let Some(below) = self.within(entry.id(), below)? else { return Ok(None) };
            extent.add(TreeExtent {
                depth: below.depth + 1,
                longest_path: name + b"/".len() + below.longest_path,
                // An empty directory counts as a file, because it takes as long to visit.
                files: below.files.max(1),
            });
        }
        self.known.insert(tree, extent);
        Ok(Some(extent))
    }
}

impl TreeExtent {
    fn add(&mut self, other: Self) {
        self.depth = self.depth.max(other.depth);
        self.longest_path = self.longest_path.max(other.longest_path);
        self.files = self.files.saturating_add(other.files);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A file that only the server accepts would keep every node from updating.
    #[test]
    fn depth_limit_is_the_one_that_nodes_apply() {
        let dir = tempfile::tempdir().unwrap();
        let repository = Repository::init_bare(dir.path()).unwrap();
        let mut builder = repository.treebuilder(None).unwrap();
        builder.insert("a", repository.blob(b"").unwrap(), FILE).unwrap();
        let innermost = repository.find_tree(builder.write().unwrap()).unwrap();
        let mut root = innermost.id();
        let mut rules = TreeRules::new(&repository).unwrap();
        rules.mark_shared_tree();
        for depth in 1..=MAX_DEPTH + 1 {
            builder.insert("a", root, DIRECTORY).unwrap();
            root = builder.write().unwrap();
            let directory = vec!["a"; depth].join("/");
            let is_accepted = path_obstacle(format!("{directory}/a").as_bytes()).is_none();
            assert_eq!(
                rules.check(&innermost, directory.as_bytes()).is_ok(),
                is_accepted,
                "{depth}"
            );
            assert_eq!(rules.check_extent(root).is_ok(), is_accepted, "{depth}");
        }
    }

    #[test]
    fn empty_directories_count_toward_the_file_limit() {
        let dir = tempfile::tempdir().unwrap();
        let repository = Repository::init_bare(dir.path()).unwrap();
        let mut builder = repository.treebuilder(None).unwrap();
        let mut tree = builder.write().unwrap();
        for _ in 0..40 {
            builder.insert("a", tree, DIRECTORY).unwrap();
            builder.insert("b", tree, DIRECTORY).unwrap();
            tree = builder.write().unwrap();
        }
        let mut rules = TreeRules::new(&repository).unwrap();
        rules.mark_shared_tree();
        assert!(rules.check_extent(tree).unwrap_err().to_string().contains("500000 files"));
    }
}
