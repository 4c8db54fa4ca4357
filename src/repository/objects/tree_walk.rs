//! Walks through the directories of a revision that differ from those of other revisions.

use std::collections::HashMap;
use std::collections::hash_map::Entry;

use git2::{ObjectType, Oid, Repository, Sort, Tree, TreeEntry};

use crate::Error;

/// A visitor of new directories and files.
pub(crate) trait TreeVisitor {
    /// Visits a directory before its entries. `path` does not end with a slash, and is empty for
    /// the root.
    fn tree(&mut self, tree: &Tree<'_>, path: &[u8]) -> Result<(), Error>;
    /// Notes a directory that has been visited at another place, with everything below it.
    fn tree_again(&mut self) {}
    /// Visits an entry that is no directory, with its full path.
    fn file(&mut self, entry: &TreeEntry<'_>, path: &[u8]) -> Result<(), Error>;
    /// Whether a file is visited although its content has been seen, because its name or its mode matters.
    fn is_special(&self, _entry: &TreeEntry<'_>) -> bool {
        false
    }
    /// Directories and files at this depth and below are not visited. The root has the depth 0.
    fn depth_limit(&self) -> u16 {
        u16::MAX
    }
}

/// The objects that have been visited, each with whether it was a directory, and at which depth if that
/// is limited: higher up, more of a directory is visited.
pub(crate) type Seen = HashMap<(Oid, bool), u16>;

/// The order in which commits must be walked; see [`walk_new`].
pub(crate) const PARENTS_FIRST: Sort = Sort::TOPOLOGICAL.union(Sort::REVERSE);

/// Visits what is new in `tree`, compared with the same paths in each of `bases`. Each object is
/// visited once for each `seen`. The cost grows with what is new and not with the size of the tree.
///
/// A directory in `seen` counts as visited with everything below it. Therefore everything in
/// `bases` must be known or have been visited before: of several commits, parents come first.
/// Otherwise a commit that reverts another one would hide new objects.
pub(crate) fn walk_new(
    repository: &Repository,
    tree: Oid,
    bases: &[Oid],
    seen: &mut Seen,
    visit: &mut impl TreeVisitor,
) -> Result<(), Error> {
    Walk { repository, seen, visit }.tree(tree, bases, &mut Vec::new(), 0)
}

/// The entries of a directory without those at its beginning and its end that another one has too. With one change
/// among thousands of files, that spares the search for each name.
pub(crate) fn entries_apart<'t>(
    tree: &'t Tree<'_>,
    other: Option<&Tree<'_>>,
) -> impl Iterator<Item = TreeEntry<'t>> + use<'t> {
    let is_same = |(one, other): &(TreeEntry<'_>, TreeEntry<'_>)| {
        one.id() == other.id()
            && one.filemode_raw() == other.filemode_raw()
            && one.name_bytes() == other.name_bytes()
    };
    let others = || other.into_iter().flat_map(Tree::iter);
    let first = tree.iter().zip(others()).take_while(is_same).count();
    let last = tree.iter().rev().zip(others().rev()).take_while(is_same).count();
    tree.iter().take(tree.len() - last).skip(first)
}

struct Walk<'a, V> {
    repository: &'a Repository,
    seen: &'a mut Seen,
    visit: &'a mut V,
}

impl<V: TreeVisitor> Walk<'_, V> {
    fn tree(
        &mut self,
        id: Oid,
        bases: &[Oid],
        path: &mut Vec<u8>,
        depth: u16,
    ) -> Result<(), Error> {
        if bases.contains(&id) || depth >= self.visit.depth_limit() {
            return Ok(());
        }
        if !self.is_new((id, true), depth) {
            self.visit.tree_again();
            return Ok(());
        }
        let tree = self.repository.find_tree(id)?;
        self.visit.tree(&tree, path)?;
        let bases: Vec<Tree<'_>> =
            bases.iter().map(|&base| self.repository.find_tree(base)).collect::<Result<_, _>>()?;
        for entry in entries_apart(&tree, bases.first()) {
            self.entry(&entry, &bases, path, depth.saturating_add(1))?;
        }
        Ok(())
    }

    fn is_new(&mut self, object: (Oid, bool), depth: u16) -> bool {
        let depth = if self.visit.depth_limit() < u16::MAX { depth } else { 0 };
        match self.seen.entry(object) {
            Entry::Occupied(seen) if *seen.get() <= depth => false,
            entry => {
                entry.insert_entry(depth);
                true
            }
        }
    }

    fn entry(
        &mut self,
        entry: &TreeEntry<'_>,
        bases: &[Tree<'_>],
        path: &mut Vec<u8>,
        depth: u16,
    ) -> Result<(), Error> {
        let there: Vec<TreeEntry<'_>> =
            bases.iter().filter_map(|base| base.get_name_bytes(entry.name_bytes())).collect();
        // The same object with another type is another entry, and an invalid one.
        let is_same_kind = |old: &TreeEntry<'_>| {
            old.filemode_raw() == entry.filemode_raw()
                || old.kind() == entry.kind() && !self.visit.is_special(entry)
        };
        if there.iter().any(|old| old.id() == entry.id() && is_same_kind(old)) {
            return Ok(());
        }
        let length = path.len();
        if length > 0 {
            path.push(b'/');
        }
        path.extend_from_slice(entry.name_bytes());
        if entry.kind() == Some(ObjectType::Tree) {
            let is_tree = |old: &&TreeEntry<'_>| old.kind() == Some(ObjectType::Tree);
            let bases: Vec<Oid> = there.iter().filter(is_tree).map(TreeEntry::id).collect();
            self.tree(entry.id(), &bases, path, depth)?;
        } else if depth < self.visit.depth_limit()
            && (self.is_new((entry.id(), false), depth) || self.visit.is_special(entry))
        {
            self.visit.file(entry, path)?;
        }
        path.truncate(length);
        Ok(())
    }
}
