//! Follows renames, so that one side's changes are applied to a file that the other side renamed.

use std::collections::{BTreeMap, BTreeSet};

use git2::{Delta, DiffFindOptions, Error, ObjectType, Oid, Repository};

use super::content::{MARKER_SIZE, merge_versions};
use super::{BASE, LOCAL, MergeSides, MergeStrategy, MergeTrees, UPSTREAM};
use crate::tree_files::FileVersion;

type AllSides = BTreeMap<Vec<u8>, MergeSides>;
/// Maps old paths to new paths.
type Renames = BTreeMap<Vec<u8>, Vec<u8>>;

/// Moves the versions of each renamed file in `all` to its merged path.
pub fn follow_renames(
    repository: &Repository,
    trees: MergeTrees,
    all: &mut AllSides,
    strategy: MergeStrategy,
) -> Result<(), Error> {
    let local = find_renames(repository, all, trees.base, trees.local, LOCAL)?;
    let upstream = find_renames(repository, all, trees.base, trees.upstream, UPSTREAM)?;
    let old_names: BTreeSet<&Vec<u8>> = local.keys().chain(upstream.keys()).collect();
    let mut merge = RenameMerge { repository, all, strategy };
    for old in old_names {
        match (local.get(old), upstream.get(old)) {
            (Some(here), Some(there)) if here == there => merge.renamed_identically(old, here),
            (Some(here), Some(there)) => merge.renamed_differently(old, here, there)?,
            (Some(new), None) => merge.renamed_by_one(old, new, LOCAL, UPSTREAM)?,
            (None, Some(new)) => merge.renamed_by_one(old, new, UPSTREAM, LOCAL)?,
            (None, None) => {}
        }
    }
    Ok(())
}

/// The files renamed between the ancestor and the tree of `side`.
fn find_renames(
    repository: &Repository,
    all: &AllSides,
    base: Oid,
    tree: Oid,
    side: usize,
) -> Result<Renames, git2::Error> {
    let base = repository.find_tree(base)?;
    let tree = repository.find_tree(tree)?;
    let mut diff = repository.diff_tree_to_tree(Some(&base), Some(&tree), None)?;
    diff.find_similar(Some(DiffFindOptions::new().renames(true)))?;
    let empty = Oid::hash_object(ObjectType::Blob, b"")?;
    // All empty files are identical, so a match between two of them is not evidence of a rename.
    let renamed = diff
        .deltas()
        .filter(|delta| delta.status() == Delta::Renamed && delta.old_file().id() != empty);
    let paths = renamed.filter_map(|delta| {
        Some((delta.old_file().path_bytes()?.to_vec(), delta.new_file().path_bytes()?.to_vec()))
    });
    // libgit2 sees a file that became a link as one deleted and one added file, and may pair either
    // of them with others.
    let version = |path: &[u8], side: usize| all.get(path).and_then(|sides| sides.versions[side]);
    let is_renamed = |(old, new): &(Vec<u8>, Vec<u8>)| {
        version(old, side).is_none() && version(new, BASE).is_none()
    };
    Ok(paths.filter(is_renamed).collect())
}

struct RenameMerge<'a> {
    repository: &'a Repository,
    all: &'a mut AllSides,
    strategy: MergeStrategy,
}

impl RenameMerge<'_> {
    fn sides_of(&mut self, path: &[u8]) -> &mut MergeSides {
        self.all.entry(path.to_vec()).or_default()
    }

    /// Handles a file that both sides renamed to the same path.
    fn renamed_identically(&mut self, old: &[u8], new: &[u8]) {
        let base = self.all.remove(old).and_then(|sides| sides.versions[BASE]);
        self.sides_of(new).versions[BASE] = base;
    }

    /// Handles a file that each side renamed differently, which is a conflict. Both files get both sides' changes.
    fn renamed_differently(&mut self, old: &[u8], here: &[u8], there: &[u8]) -> Result<(), Error> {
        let base = self.sides_of(old).versions[BASE];
        let local = self.sides_of(here).versions[LOCAL];
        let upstream = self.sides_of(there).versions[UPSTREAM];
        if let (Some(_), Some(theirs)) = (local, upstream) {
            let (merged, is_clean) = self.merge([base, local, upstream], MARKER_SIZE)?;
            // If the contents cannot be merged, the result is the local side, so let each name keep its own version.
            let is_local_side = !is_clean && merged == local;
            self.sides_of(here).versions[LOCAL] = merged;
            self.sides_of(there).versions[UPSTREAM] =
                if is_local_side { Some(theirs) } else { merged };
        }
        for path in [old, here, there] {
            self.sides_of(path).is_conflict = true;
        }
        Ok(())
    }

    /// Handles a file that only `side` renamed.
    fn renamed_by_one(
        &mut self,
        old: &[u8],
        new: &[u8],
        side: usize,
        other: usize,
    ) -> Result<(), Error> {
        let old_sides = self.sides_of(old).versions;
        let base = old_sides[BASE];
        let kept = old_sides[other];
        let new_sides = self.sides_of(new).versions;
        let renamed = new_sides[side];
        let occupant = new_sides[other];
        let is_other_kind = matches!((renamed, kept), (Some(renamed), Some(kept))
            if renamed.is_link() != kept.is_link());
        if is_other_kind {
            // A link and a file cannot be merged, so the one at the old path counts as newly added.
            self.sides_of(old).versions[BASE] = None;
        } else {
            self.all.remove(old);
        }

        if occupant.is_none() || is_other_kind {
            let target = self.sides_of(new);
            target.versions[BASE] = base;
            if !is_other_kind {
                target.versions[other] = kept;
            }
            // It is a conflict if one side has renamed what the other has deleted.
            target.is_conflict = target.versions[other].is_none();
        } else if kept.is_none() {
            self.sides_of(new).is_conflict = true;
        } else {
            let mut sides = [base, None, None];
            sides[side] = renamed;
            sides[other] = kept;
            // This result is merged again with the file that already has the new name. Longer markers distinguish the
            // conflicts from the two merges.
            let (merged, _) = self.merge(sides, MARKER_SIZE + 1)?;
            self.sides_of(new).versions[side] = merged;
        }
        Ok(())
    }

    fn merge(
        &self,
        sides: [Option<FileVersion>; 3],
        marker_size: u16,
    ) -> Result<(Option<FileVersion>, bool), Error> {
        let [base, Some(local), Some(upstream)] = sides else { return Ok((None, false)) };
        let (merged, is_clean) =
            merge_versions(self.repository, base, local, upstream, self.strategy, marker_size)?;
        Ok((Some(merged), is_clean))
    }
}
