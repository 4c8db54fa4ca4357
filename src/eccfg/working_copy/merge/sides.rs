//! The versions of each path on the three sides of a merge.

use std::collections::BTreeMap;

use git2::{Oid, Repository};

use super::super::tree_files::{FileVersion, read_tree};

/// The index of the common ancestor in [`MergeSides::versions`].
pub const BASE: usize = 0;
/// The index of the local side.
pub const LOCAL: usize = 1;
/// The index of the new revision.
pub const UPSTREAM: usize = 2;

/// The versions of one path.
#[derive(Clone, Copy, Debug, Default)]
pub struct MergeSides {
    /// Those of [`BASE`], [`LOCAL`] and [`UPSTREAM`].
    pub versions: [Option<FileVersion>; 3],
    /// Whether a person has to decide, whatever the versions are.
    pub needs_decision: bool,
}

/// The versions of all paths in three trees, given in the order of the indices.
pub fn read_sides(
    repository: &Repository,
    trees: [Oid; 3],
) -> Result<BTreeMap<Vec<u8>, MergeSides>, git2::Error> {
    let mut all: BTreeMap<Vec<u8>, MergeSides> = BTreeMap::new();
    for (side, tree) in trees.into_iter().enumerate() {
        for (path, version) in read_tree(repository, Some(tree))? {
            all.entry(path).or_default().versions[side] = Some(version);
        }
    }
    Ok(all)
}
