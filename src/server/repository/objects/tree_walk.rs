//! Walks the parts of a tree that differ from other trees.

use std::collections::HashSet;

use git2::{ObjectType, Oid, Repository, Sort, Tree, TreeEntry};

use crate::Error;

/// Bounds the recursion for an adopted repository, whose objects no push check has seen.
const MAX_NESTING: usize = 4 * ecconfigd_momentum::MAX_DEPTH;
/// Maximum number of trees that a tree is compared with, because all are in memory at once.
const MAX_BASES: usize = 2;

/// Visits new trees and blobs.
pub trait TreeVisitor {
    /// Visits a directory before its entries. `path` does not end with a slash, and is empty for
    /// the root.
    fn tree(&mut self, tree: &Tree<'_>, path: &[u8]) -> Result<(), Error>;
    /// Visits an entry that is not a tree, with its full path.
    fn file(&mut self, entry: &TreeEntry<'_>, path: &[u8]) -> Result<(), Error>;
    /// Whether to visit a file even if its blob has been seen, because its name or mode matters.
    fn is_special(&self, _entry: &TreeEntry<'_>) -> bool {
        false
    }
}

/// The visited objects. Trees and files are kept apart, so that an entry of the wrong type is not skipped as known.
#[derive(Default)]
pub struct Seen(HashSet<SeenObject>);

#[derive(PartialEq, Eq, Hash)]
enum SeenObject {
    Tree(Oid),
    File(Oid),
}

impl Seen {
    /// Starts with nothing visited.
    pub fn new() -> Self {
        Self::default()
    }

    /// The IDs of the visited trees.
    pub fn into_trees(self) -> impl Iterator<Item = Oid> {
        self.0.into_iter().filter_map(|object| match object {
            SeenObject::Tree(id) => Some(id),
            SeenObject::File(_) => None,
        })
    }

    fn insert(&mut self, object: SeenObject) -> bool {
        self.0.insert(object)
    }
}

/// The order in which commits must be walked; see [`walk_new`].
pub const PARENTS_FIRST: Sort = Sort::TOPOLOGICAL.union(Sort::REVERSE);

/// Visits the entries of `tree` that differ from the entry at the same path in the first two `bases` and are not in
/// `seen`. The cost depends on the size of the change, not the size of the tree.
///
/// A tree in `seen` is skipped with all its entries, so everything in `bases` must be known or already visited. Walk
/// parents before their children, or a revert commit would hide new objects.
///
/// # Errors
/// Those of the visitor, or if a tree cannot be read or is nested too deeply.
pub fn walk_new(
    repository: &Repository,
    tree: Oid,
    bases: &[Oid],
    seen: &mut Seen,
    visit: &mut impl TreeVisitor,
) -> Result<(), Error> {
    let bases = &bases[..bases.len().min(MAX_BASES)];
    Walk { repository, seen, visit }.tree(tree, bases, &mut Vec::new())
}

/// The entries of a tree, without the prefix and suffix that it shares with `other`. For one change among thousands of
/// files, this avoids a lookup per name.
pub fn differing_entries<'t>(
    tree: &'t Tree<'_>,
    other: Option<&Tree<'_>>,
) -> impl Iterator<Item = TreeEntry<'t>> + use<'t> {
    let is_same = |(own, other): &(TreeEntry<'_>, TreeEntry<'_>)| {
        own.id() == other.id()
            && own.filemode_raw() == other.filemode_raw()
            && own.name_bytes() == other.name_bytes()
    };
    let others = || other.into_iter().flat_map(Tree::iter);
    let shared_prefix = tree.iter().zip(others()).take_while(is_same).count();
    let shared_suffix = tree.iter().rev().zip(others().rev()).take_while(is_same).count();
    tree.iter().take(tree.len() - shared_suffix).skip(shared_prefix)
}

struct Walk<'a, V> {
    repository: &'a Repository,
    seen: &'a mut Seen,
    visit: &'a mut V,
}

impl<V: TreeVisitor> Walk<'_, V> {
    fn tree(&mut self, id: Oid, bases: &[Oid], path: &mut Vec<u8>) -> Result<(), Error> {
        if bases.contains(&id) || !self.seen.insert(SeenObject::Tree(id)) {
            return Ok(());
        }
        if path.split(|byte| *byte == b'/').count() > MAX_NESTING {
            return Err(Error::BadPack(format!("tree {id} is nested too deeply")));
        }
        let tree = self.repository.find_tree(id)?;
        self.visit.tree(&tree, path)?;
        let bases: Vec<Tree<'_>> =
            bases.iter().map(|&base| self.repository.find_tree(base)).collect::<Result<_, _>>()?;
        for entry in differing_entries(&tree, bases.first()) {
            self.entry(&entry, &bases, path)?;
        }
        Ok(())
    }

    fn entry(
        &mut self,
        entry: &TreeEntry<'_>,
        bases: &[Tree<'_>],
        path: &mut Vec<u8>,
    ) -> Result<(), Error> {
        let previous: Vec<TreeEntry<'_>> =
            bases.iter().filter_map(|base| base.get_name_bytes(entry.name_bytes())).collect();
        // The same ID with a different type is a new, invalid entry.
        let is_same_kind = |old: &TreeEntry<'_>| {
            old.filemode_raw() == entry.filemode_raw()
                || old.kind() == entry.kind() && !self.visit.is_special(entry)
        };
        if previous.iter().any(|old| old.id() == entry.id() && is_same_kind(old)) {
            return Ok(());
        }

        let length = path.len();
        if length > 0 {
            path.push(b'/');
        }
        path.extend_from_slice(entry.name_bytes());
        if entry.kind() == Some(ObjectType::Tree) {
            let is_tree = |old: &&TreeEntry<'_>| old.kind() == Some(ObjectType::Tree);
            let bases: Vec<Oid> = previous.iter().filter(is_tree).map(TreeEntry::id).collect();
            self.tree(entry.id(), &bases, path)?;
        } else if self.seen.insert(SeenObject::File(entry.id())) || self.visit.is_special(entry) {
            self.visit.file(entry, path)?;
        }
        path.truncate(length);
        Ok(())
    }
}
