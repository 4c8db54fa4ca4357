//! Follows a file from newer revisions to older ones, through the names that it had.

use std::ffi::OsStr;
use std::os::unix::ffi::OsStrExt;
use std::path::Path;

use git2::{Commit, Repository, Tree};

use super::changed_paths::{ChangedPath, changed_paths, copied_from};

/// A file or directory, under the name that it has in the revision that is looked at.
pub struct FollowedPath<'r> {
    repository: &'r Repository,
    path: Vec<u8>,
}

impl<'r> FollowedPath<'r> {
    /// Follows the file that has this name in the newest revision, or had it last.
    pub fn new(repository: &'r Repository, path: &[u8]) -> Self {
        Self { repository, path: path.to_vec() }
    }

    /// Its name in a commit, if the commit changed it. Commits have to be given from the newest to the oldest:
    /// where one has renamed or copied the file, it has its old name from there on.
    pub fn name_if_changed(&mut self, commit: &Commit<'_>) -> Result<Option<Vec<u8>>, git2::Error> {
        let before = commit.parents().next().map(|parent| parent.tree()).transpose()?;
        let before = before.and_then(|tree| self.version_in(&tree));
        let after = self.version_in(&commit.tree()?);
        if before == after {
            return Ok(None);
        }
        let name = self.path.clone();
        if before.is_none() {
            let changed = changed_paths(self.repository, commit)?;
            let renamed = changed.into_iter().find(|changed| changed.path == name);
            let source = match renamed {
                Some(ChangedPath { renamed_from: None, .. }) => {
                    copied_from(self.repository, commit, &name)?
                }
                other => other.and_then(|changed| changed.renamed_from),
            };
            if let Some(old_name) = source {
                self.path = old_name;
            }
        }
        Ok(Some(name))
    }

    fn version_in(&self, tree: &Tree<'_>) -> Option<(git2::Oid, i32)> {
        if self.path.is_empty() {
            return Some((tree.id(), 0));
        }
        let entry = tree.get_path(Path::new(OsStr::from_bytes(&self.path))).ok()?;
        Some((entry.id(), entry.filemode()))
    }
}
