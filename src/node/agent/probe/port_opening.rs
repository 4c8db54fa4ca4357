//! Recognizes the undo of a change that has exposed a port, which the probe lets close that port again.
//!
//! The node does not know which line sets a listener's address, and any update may include unrelated commits.

use std::collections::BTreeSet;
use std::hash::{BuildHasher, RandomState};

use ecconfigd_api::ReleaseId;
use ecconfigd_fleet::agent::NodeFiles;
use ecconfigd_git::object_header::ObjectHeader;
use ecconfigd_worktree::{FileVersion, WorkingCopy, difference};
use git2::Repository;
use serde::{Deserialize, Serialize};

use crate::assignment::CheckedOutFiles;

/// A larger file counts as one line, to bound the memory.
const MAX_SPLIT_BYTES: usize = 1 << 20;

/// The last update before which a port was open only on loopback addresses. If it is public now, this has opened it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PortOpening {
    pub before: ReleaseId,
    pub after: ReleaseId,
}

impl PortOpening {
    /// Whether going from `loaded` to `release` reverses all of this update, or does nothing but reverse a part of it.
    ///
    /// # Errors
    /// If the node no longer has one of the commits.
    pub fn is_undone(
        &self,
        working_copy: &WorkingCopy,
        loaded: ReleaseId,
        release: ReleaseId,
    ) -> Result<bool, git2::Error> {
        let files = CheckedOutFiles::new(working_copy, loaded);
        let has_earlier_files = |other| files.keeps_change(other, self.after, self.before);
        if has_earlier_files(release) && !has_earlier_files(loaded) {
            return Ok(true);
        }
        // The same files may have had other edits since.
        let hasher = RandomState::new();
        let reversal = line_edits(working_copy, &hasher, self.after, self.before)?;
        let update = line_edits(working_copy, &hasher, loaded, release)?;
        Ok(!update.is_disjoint(&reversal)
            && (reversal.is_subset(&update) || update.is_subset(&reversal)))
    }
}

/// A hash for each line that a file gains or loses between two releases.
fn line_edits(
    working_copy: &WorkingCopy,
    hasher: &RandomState,
    from: ReleaseId,
    to: ReleaseId,
) -> Result<BTreeSet<u64>, git2::Error> {
    let mut edits = BTreeSet::new();
    let pairs = [(from.own, to.own), (from.global, to.global)];
    for (checkout, (old, new)) in working_copy.checkouts.iter().zip(pairs) {
        let repository = &checkout.repository;
        let old_tree = repository.find_commit(old.into())?.tree_id();
        let new_tree = repository.find_commit(new.into())?.tree_id();
        for (path, file) in difference(repository, [old_tree, new_tree])? {
            let path = checkout.tree_path(&path);
            let old_lines = line_hashes(repository, hasher, file.before)?;
            let new_lines = line_hashes(repository, hasher, file.after)?;
            for line in old_lines.symmetric_difference(&new_lines) {
                let is_added = new_lines.contains(line);
                edits.insert(hasher.hash_one((&path, line, is_added)));
            }
        }
    }
    Ok(edits)
}

fn line_hashes(
    repository: &Repository,
    hasher: &RandomState,
    file: Option<FileVersion>,
) -> Result<BTreeSet<u64>, git2::Error> {
    let Some(file) = file else { return Ok(BTreeSet::new()) };
    let (size, _) = repository.odb()?.header(file.id)?;
    if size > MAX_SPLIT_BYTES {
        return Ok([hasher.hash_one(file.id)].into());
    }
    let blob = repository.find_blob(file.id)?;
    let lines = blob.content().split(|byte| *byte == b'\n');
    Ok(lines.map(|line| hasher.hash_one(line)).collect())
}
