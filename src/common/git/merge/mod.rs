//! The three-way merge of nodes and servers: of local changes with a new revision, and of one [`revision`] with others.

mod adjacent;
mod conflict;
mod content;
mod renames;
pub mod revision;

use std::collections::{BTreeMap, BTreeSet};
use std::ffi::OsStr;
use std::os::unix::ffi::OsStrExt;

use git2::{Error, ObjectType, Oid, Repository};

pub use self::conflict::{ConflictSide, MergeConflict, index_conflicts, take_side};
pub use self::content::merge_file;
use self::content::{MARKER_SIZE, merge_versions};
use crate::lines::read_comparable;
use crate::tree_files::{FileVersion, TreeFiles, blocking_file, parent_directories, read_tree};

/// The input of [`merge`].
#[derive(Clone, Copy, Debug)]
pub struct MergeTrees {
    /// The common ancestor.
    pub base: Oid,
    /// The side that [`MergeStrategy::Mine`] prefers.
    pub local: Oid,
    /// The side that [`MergeStrategy::Theirs`] prefers.
    pub upstream: Oid,
}

/// The result of [`merge`].
#[derive(Debug)]
pub struct MergeResult {
    /// The files to put into the tree.
    pub files: TreeFiles,
    /// The conflicts that the user must resolve.
    pub conflicts: Vec<MergeConflict>,
}

impl MergeResult {
    /// The paths of all files in conflict, on all sides.
    pub fn conflicting_paths(&self) -> BTreeSet<&[u8]> {
        self.conflicts.iter().flat_map(MergeConflict::paths).collect()
    }
}

/// Performs a three-way merge. Behaves like git's `ort` strategy, except that directory renames are not followed and
/// changes to adjacent lines are merged. `strategy` decides how to handle conflicts.
pub fn merge(
    repository: &Repository,
    trees: MergeTrees,
    strategy: MergeStrategy,
) -> Result<MergeResult, Error> {
    let mut all = read_sides(repository, trees)?;
    renames::follow_renames(repository, trees, &mut all, strategy)?;

    let mut files = TreeFiles::new();
    let mut conflicts = Vec::new();
    for (path, &sides) in &all {
        let (version, is_clean) = merge_path(repository, sides, strategy)?;
        files.extend(version.map(|version| (path.clone(), version)));
        if !is_clean {
            let mut conflict = MergeConflict::at(path, sides);
            for version in sides.versions.into_iter().flatten() {
                conflict.is_too_large |= read_comparable(repository, version.id)?.is_none();
            }
            conflicts.push(conflict);
        }
    }

    let local = repository.find_tree(trees.local)?;
    for path in file_directory_conflicts(&files) {
        let entry = local.get_path(OsStr::from_bytes(&path).as_ref());
        let is_file_local = entry.is_ok_and(|entry| entry.kind() == Some(ObjectType::Blob));
        let directory_wins_with =
            if is_file_local { MergeStrategy::Theirs } else { MergeStrategy::Mine };
        if strategy == directory_wins_with {
            files.remove(&path);
        }
        conflicts.retain(|conflict| conflict.path() != path);
        let conflict = MergeConflict::at(&path, all[&path]);
        conflicts.push(MergeConflict { is_directory_on_one_side: true, ..conflict });
    }

    // A deleted file whose name is now used by a directory is not a conflict.
    conflicts.retain(|conflict| {
        conflict.local.is_some()
            || conflict.upstream.is_some()
            || blocking_file(&files, conflict.path()).is_none()
    });
    let is_resolved = matches!(strategy, MergeStrategy::Mine | MergeStrategy::Theirs);
    Ok(MergeResult { files, conflicts: if is_resolved { Vec::new() } else { conflicts } })
}

fn file_directory_conflicts(files: &TreeFiles) -> BTreeSet<Vec<u8>> {
    let parents = files.keys().flat_map(|path| parent_directories(path));
    parents.filter(|path| files.contains_key(*path)).map(<[u8]>::to_vec).collect()
}

/// The merged version of one path, and whether the merge was clean.
fn merge_path(
    repository: &Repository,
    sides: MergeSides,
    strategy: MergeStrategy,
) -> Result<(Option<FileVersion>, bool), Error> {
    let MergeSides { versions: [base, local, upstream], is_conflict } = sides;
    if !is_conflict && (local == upstream || base == upstream) {
        return Ok((local, true));
    }
    if !is_conflict && base == local {
        return Ok((upstream, true));
    }
    let merged = match (local, upstream) {
        (Some(local), Some(upstream)) if local.is_link() == upstream.is_link() => {
            Some(merge_versions(repository, base, local, upstream, strategy, MARKER_SIZE)?)
        }
        _ => None,
    };
    Ok(match (strategy, merged) {
        (_, Some((version, true))) if !is_conflict => (Some(version), true),
        (MergeStrategy::Mine, _) => (local, false),
        (MergeStrategy::Theirs, _) => (upstream, false),
        (MergeStrategy::Abort | MergeStrategy::Manual, Some((version, _))) => {
            (Some(version), false)
        }
        (MergeStrategy::Abort | MergeStrategy::Manual, None) => (local.or(upstream), false),
    })
}

/// How to handle conflicts.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum MergeStrategy {
    /// Abort the update and change nothing.
    #[default]
    Abort,
    /// Keep the local side.
    Mine,
    /// Take the upstream side.
    Theirs,
    /// Write both sides into the file, with conflict markers.
    Manual,
}

/// The index of the common ancestor in [`MergeSides::versions`].
const BASE: usize = 0;
/// The index of the local side.
const LOCAL: usize = 1;
/// The index of the new revision.
const UPSTREAM: usize = 2;

/// The versions of one path.
#[derive(Clone, Copy, Debug, Default)]
struct MergeSides {
    /// Indexed by [`BASE`], [`LOCAL`] and [`UPSTREAM`].
    versions: [Option<FileVersion>; 3],
    /// Whether this is a conflict regardless of the versions.
    is_conflict: bool,
}

/// The versions of all paths in the ancestor, local and upstream trees.
fn read_sides(
    repository: &Repository,
    trees: MergeTrees,
) -> Result<BTreeMap<Vec<u8>, MergeSides>, git2::Error> {
    let mut all: BTreeMap<Vec<u8>, MergeSides> = BTreeMap::new();
    for (side, tree) in [(BASE, trees.base), (LOCAL, trees.local), (UPSTREAM, trees.upstream)] {
        for (path, version) in read_tree(repository, Some(tree))? {
            all.entry(path).or_default().versions[side] = Some(version);
        }
    }
    Ok(all)
}
