//! The files of one side of a comparison.

use std::collections::BTreeMap;

use git2::{Oid, Repository};

use crate::working_copy::TreeFiles;

/// Files by their path in the working copy.
pub type FilesByPath<'r> = BTreeMap<String, File<'r>>;

/// A version of a file.
#[derive(Clone, Copy)]
pub struct File<'r> {
    /// Where its content is.
    pub repository: &'r Repository,
    /// Its content.
    pub id: Oid,
    /// A link has no content of its own.
    pub is_link: bool,
}

/// The files of a repository before and after a change.
pub struct Part<'r> {
    /// The repository that has their content.
    pub repository: &'r Repository,
    /// What their paths in the working copy begin with: nothing, or `global/`.
    pub prefix: &'r str,
    /// The files before the change.
    pub before: TreeFiles,
    /// The files after it.
    pub after: TreeFiles,
}

impl<'r> Part<'r> {
    /// Adds the files to those of other repositories.
    pub fn add_to(&self, before: &mut FilesByPath<'r>, after: &mut FilesByPath<'r>) {
        before.extend(self.files(&self.before));
        after.extend(self.files(&self.after));
    }

    fn files(&self, files: &TreeFiles) -> impl Iterator<Item = (String, File<'r>)> {
        files.iter().map(|(path, version)| {
            let path = format!("{}{}", self.prefix, String::from_utf8_lossy(path));
            let (repository, id, is_link) = (self.repository, version.id, version.is_link());
            (path, File { repository, id, is_link })
        })
    }
}

impl File<'_> {
    /// Reads its content.
    ///
    /// # Errors
    /// If the repository is damaged.
    pub fn content(&self) -> Result<Vec<u8>, git2::Error> {
        Ok(self.repository.find_blob(self.id)?.content().to_vec())
    }
}
