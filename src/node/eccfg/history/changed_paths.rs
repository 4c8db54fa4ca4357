//! Lists the files that a revision changed, and follows a file across renames.

use std::ffi::OsStr;
use std::os::unix::ffi::OsStrExt;
use std::path::Path;

use ecconfigd_worktree::FileStatus;
use git2::{
    Commit, Delta, DiffDelta, DiffFindOptions, DiffOptions, ObjectType, Oid, Repository, Tree,
};

/// A file that a revision added, deleted or modified.
pub struct ChangedPath {
    pub status: FileStatus,
    /// Relative to the repository.
    pub path: Vec<u8>,
    pub renamed_from: Option<Vec<u8>>,
}

/// The files that differ between a commit and its first parent, sorted by path. A renamed file is deleted
/// under its old name and added under the new one.
pub fn changed_paths(
    repository: &Repository,
    commit: &Commit<'_>,
) -> Result<Vec<ChangedPath>, git2::Error> {
    let before = commit.parents().next().map(|parent| parent.tree()).transpose()?;
    let mut diff = repository.diff_tree_to_tree(before.as_ref(), Some(&commit.tree()?), None)?;
    diff.find_similar(Some(DiffFindOptions::new().renames(true)))?;
    // All empty files are identical, so a match between them is not evidence of a rename.
    let empty = Oid::hash_object(ObjectType::Blob, b"")?;
    let mut changed = Vec::new();
    for delta in diff.deltas() {
        let (old, new) = old_and_new_path(&delta);
        let mut add = |status, path: &[u8], renamed_from| {
            changed.push(ChangedPath { status, path: path.to_vec(), renamed_from });
        };
        match delta.status() {
            Delta::Added => add(FileStatus::Added, new, None),
            Delta::Deleted => add(FileStatus::Deleted, old, None),
            Delta::Renamed => {
                let is_empty = delta.new_file().id() == empty;
                add(FileStatus::Deleted, old, None);
                add(FileStatus::Added, new, (!is_empty).then(|| old.to_vec()));
            }
            _ => add(FileStatus::Modified, new, None),
        }
    }
    changed.sort_by(|one, other| one.path.cmp(&other.path));
    Ok(changed)
}

/// Finds the source of a copied file by similarity, as `git log --follow` does.
pub fn copied_from(
    repository: &Repository,
    commit: &Commit<'_>,
    path: &[u8],
) -> Result<Option<Vec<u8>>, git2::Error> {
    /// Maximum number of files that are compared with each new one.
    const MAX_SOURCES: usize = 20_000;
    let before = commit.parents().next().map(|parent| parent.tree()).transpose()?;
    let mut diff = repository.diff_tree_to_tree(
        before.as_ref(),
        Some(&commit.tree()?),
        Some(DiffOptions::new().include_unmodified(true)),
    )?;
    diff.find_similar(Some(
        DiffFindOptions::new().copies(true).copies_from_unmodified(true).rename_limit(MAX_SOURCES),
    ))?;
    let empty = Oid::hash_object(ObjectType::Blob, b"")?;
    let copies = diff
        .deltas()
        .filter(|delta| delta.status() == Delta::Copied && delta.new_file().id() != empty);
    Ok(copies
        .map(|delta| old_and_new_path(&delta))
        .find(|(_, new)| *new == path)
        .map(|(old, _)| old.to_vec()))
}

fn old_and_new_path<'d>(delta: &DiffDelta<'d>) -> (&'d [u8], &'d [u8]) {
    let path = |file: git2::DiffFile<'d>| file.path_bytes().unwrap_or_default();
    (path(delta.old_file()), path(delta.new_file()))
}

/// A file or directory, tracked under the name that it has in the revision being visited.
pub struct FollowedPath<'r> {
    repository: &'r Repository,
    path: Vec<u8>,
}

impl<'r> FollowedPath<'r> {
    /// Follows the file that most recently had this name.
    pub fn new(repository: &'r Repository, path: &[u8]) -> Self {
        Self { repository, path: path.to_vec() }
    }

    /// Returns the file's name if this commit changed it. Commits must be passed newest first, because a rename or
    /// copy switches to the old name for all earlier commits.
    pub fn name_if_changed(&mut self, commit: &Commit<'_>) -> Result<Option<Vec<u8>>, git2::Error> {
        let before = commit.parents().next().map(|parent| parent.tree()).transpose()?;
        let before = before.and_then(|tree| self.version_in(&tree));
        let after = self.version_in(&commit.tree()?);
        if before == after {
            return Ok(None);
        }
        let name = self.path.clone();
        if before.is_none()
            && let Some(old_name) = self.source_in(commit)?
        {
            self.path = old_name;
        }
        Ok(Some(name))
    }

    /// The file that this one was renamed or copied from, in the commit that added it. A directory has none.
    fn source_in(&self, commit: &Commit<'_>) -> Result<Option<Vec<u8>>, git2::Error> {
        let changed = changed_paths(self.repository, commit)?;
        let Some(added) = changed.into_iter().find(|changed| changed.path == self.path) else {
            return Ok(None);
        };
        match added.renamed_from {
            Some(old_name) => Ok(Some(old_name)),
            None => copied_from(self.repository, commit, &self.path),
        }
    }

    /// The object ID and file mode at this path. The empty path is the root, which has no mode.
    fn version_in(&self, tree: &Tree<'_>) -> Option<(git2::Oid, i32)> {
        if self.path.is_empty() {
            return Some((tree.id(), 0));
        }
        let entry = tree.get_path(Path::new(OsStr::from_bytes(&self.path))).ok()?;
        Some((entry.id(), entry.filemode()))
    }
}
