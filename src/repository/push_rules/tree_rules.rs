//! Which entries a directory may have, so that every node can check it out. libgit2's indexer
//! checks none of this; git's own rules are in `fsck_tree` in its fsck.c.

use std::collections::{HashMap, HashSet};

use ecconfigd_git::protocol::Id;
use git2::{ObjectType, Odb, Oid, Repository, Tree, TreeEntry};

use super::file_names::{self, MAX_PATH};
use crate::Error;

/// Maximum depth of directories within directories.
pub(crate) const MAX_DEPTH: usize = 64;
/// Maximum number of files in a revision. Without it, a push of a few kilobytes could have billions
/// of files: the same directory may stand in several places, each of which counts.
const MAX_FILES: u64 = 500_000;

const DIRECTORY: i32 = 0o040000;
const FILE: i32 = 0o100644;
const EXECUTABLE: i32 = 0o100755;
pub(super) const LINK: i32 = 0o120000;

/// Checks new directories one by one, and then the tree of a revision as a whole.
pub(super) struct TreeRules<'a> {
    odb: Odb<'a>,
    extents: Extents<'a>,
    /// Whether a directory stands in several places: then a revision has more files than were
    /// checked.
    is_shared: bool,
}

impl<'a> TreeRules<'a> {
    pub(super) fn new(repository: &'a Repository) -> Result<Self, Error> {
        let extents = Extents::new(repository);
        Ok(Self { odb: repository.odb()?, extents, is_shared: false })
    }

    /// Notes that a directory stands in several places.
    pub(super) fn note_shared_tree(&mut self) {
        self.is_shared = true;
    }

    /// Checks the depth, paths and number of files of a revision, after its new directories.
    pub(super) fn check_extent(&mut self, tree: Oid) -> Result<(), Error> {
        if !self.is_shared {
            return Ok(());
        }
        match self.extents.of(tree)? {
            None => Err(Error::BadPack(format!(
                "the push has more than {MAX_DEPTH} directories within each other"
            ))),
            Some(extent) if extent.longest_path > MAX_PATH => {
                Err(Error::BadPack(format!("the push has paths of more than {MAX_PATH} bytes")))
            }
            Some(extent) if extent.files > MAX_FILES => {
                Err(Error::BadPack(format!("the push has more than {MAX_FILES} files")))
            }
            Some(_) => Ok(()),
        }
    }

    /// Checks that no mode has leading zeros, which git refuses (`zeroPaddedFilemode`): the same
    /// directory would be another object. libgit2 drops the zeros, so that only the size of the
    /// tree shows them.
    fn check_size(&self, tree: &Tree<'_>, path: &[u8]) -> Result<(), Error> {
        let sizes = tree.iter().map(|entry| {
            let mode = format!("{:o} ", entry.filemode_raw());
            mode.len() + entry.name_bytes().len() + b"\0".len() + Id::ZERO.as_bytes().len()
        });
        match self.odb.read_header(tree.id())?.0 == sizes.sum::<usize>() {
            true => Ok(()),
            false => Err(refuse_path(path, "has a mode with a leading zero")),
        }
    }

    /// Checks the directory `path`, which is empty for the root.
    pub(super) fn check(&self, tree: &Tree<'_>, path: &[u8]) -> Result<(), Error> {
        if path.iter().filter(|&&byte| byte == b'/').count() >= MAX_DEPTH {
            return Err(refuse_path(path, "lies too deep"));
        }
        let mut last = Vec::new();
        // A file and a directory of one name need not stand side by side.
        let mut names = HashSet::new();
        for entry in tree.iter() {
            let (name, path) = (entry.name_bytes(), join(path, entry.name_bytes()));
            file_names::check(name, &path).map_err(|what| refuse_path(&path, what))?;
            check_mode(&entry, &path)?;
            let key = sort_key(&entry);
            if last >= key || !names.insert(name.to_owned()) {
                return Err(refuse_path(&path, "is out of order or there twice"));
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
        0o160000 => Err(refuse_path(path, "is a submodule, which no node could fetch")),
        mode => Err(refuse_path(path, &format!("has the mode {mode:o}, which git does not use"))),
    }
}

/// The refusal of a push for what is wrong with the file or directory `path`.
pub(super) fn refuse_path(path: &[u8], what: &str) -> Error {
    const SHOWN: usize = 120;
    let cut = &path[..path.len().min(SHOWN)];
    Error::BadPack(format!("\"{}\" {what}", cut.escape_ascii()))
}

/// The size of a directory with everything below it.
#[derive(Clone, Copy, Default)]
struct TreeExtent {
    /// The depth of directories within directories.
    depth: usize,
    /// The length of the longest path, in bytes.
    longest_path: usize,
    files: u64,
}

/// Computes extents. Directories that stand in several places are read once.
struct Extents<'a> {
    repository: &'a Repository,
    known: HashMap<Oid, TreeExtent>,
}

impl<'a> Extents<'a> {
    fn new(repository: &'a Repository) -> Self {
        Self { repository, known: HashMap::new() }
    }

    /// The extent of a directory. `None` if it is deeper than the limit, which also bounds the
    /// recursion.
    fn of(&mut self, tree: Oid) -> Result<Option<TreeExtent>, Error> {
        self.within(tree, MAX_DEPTH)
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
                files: below.files,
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
