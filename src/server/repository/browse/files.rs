//! Reads a path at a revision, for display.

use ecconfigd_git::lines::read_comparable;
use ecconfigd_git::object_header::ObjectHeader;
use ecconfigd_git::protocol::Id;
use git2::{ErrorCode, ObjectType, Oid, Repository, TreeEntry};

use super::revision::commit_of;
use crate::{Error, Subcluster};

/// The content at a path.
#[derive(Debug, PartialEq, Eq)]
pub enum BrowsedPath {
    /// The path does not exist.
    Missing,
    /// A text file, with invalid UTF-8 replaced.
    Text(String),
    /// The blob ID and size of a file that is binary or too large.
    Opaque(Id, usize),
    /// The entries of a directory. Subdirectory names end with a slash.
    Directory(Vec<String>),
}

impl BrowsedPath {
    /// The text of a file; empty for anything else.
    pub fn text(&self) -> &str {
        if let Self::Text(text) = self { text } else { "" }
    }

    pub(super) fn read(repository: &Repository, id: Oid) -> Result<Self, Error> {
        let (size, kind) = repository.odb()?.header(id)?;
        if kind == ObjectType::Tree {
            let name = |entry: TreeEntry<'_>| {
                let slash = if entry.kind() == Some(ObjectType::Tree) { "/" } else { "" };
                format!("{}{slash}", String::from_utf8_lossy(entry.name_bytes()))
            };
            return Ok(Self::Directory(repository.find_tree(id)?.iter().map(name).collect()));
        }
        Ok(match read_comparable(repository, id)? {
            Some(blob) if !blob.content().contains(&0) => {
                Self::Text(String::from_utf8_lossy(blob.content()).into())
            }
            _ => Self::Opaque(id.into(), size),
        })
    }
}

/// Reads a path at a revision. The empty path is the root. Blocks.
///
/// # Errors
/// [`Error::NotFound`] if the revision does not exist.
pub fn content(subcluster: &Subcluster, revision: u64, path: &str) -> Result<BrowsedPath, Error> {
    subcluster.read(|repository| match object_at(subcluster, repository, revision, path)? {
        Some(id) => BrowsedPath::read(repository, id),
        None => Ok(BrowsedPath::Missing),
    })
}

pub(super) fn object_at(
    subcluster: &Subcluster,
    repository: &Repository,
    revision: u64,
    path: &str,
) -> Result<Option<Oid>, Error> {
    // libgit2 fails on such a path, which would be mistaken for corruption.
    if revision == 0
        || path.contains('\0')
        || path.split('/').any(|name| matches!(name, "." | ".."))
    {
        return Ok(None);
    }
    let commit = repository.find_commit(commit_of(subcluster, revision)?)?;
    if path.is_empty() {
        return Ok(Some(commit.tree_id()));
    }
    match commit.tree()?.get_path(path.as_ref()) {
        Err(error) if error.code() == ErrorCode::NotFound => Ok(None),
        entry => Ok(Some(entry?.id())),
    }
}
