//! Reads files and directories at a revision.

use std::io::Write;
use std::path::Path;

use ecconfigd_git::object_header::ObjectHeader;
use ecconfigd_git::protocol::Id;
use git2::{ErrorCode, ObjectType, Oid, Repository, Tree};

use crate::objects::large::LargeObjectGuard;
use crate::{BOOT, Error, Spool, SpoolWriter, Subcluster};

/// Minimum length of an abbreviated commit ID. Anything shorter is a revision number.
const MIN_ID_DIGITS: usize = 7;

/// A revision of a branch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ResolvedRevision {
    /// The commit of the revision.
    pub commit: Id,
    /// The revision number, if the branch is the live configuration.
    pub revision: Option<u64>,
    /// The commit time, as a Unix timestamp.
    pub time: i64,
    tree: Oid,
}

/// The content at a path in a revision.
#[derive(Debug)]
pub enum PathContent {
    /// A file, or a symbolic link, whose content is its target.
    File(Blob),
    /// The blob ID and size of a file that exceeds the requested limit. Read it with [`Subcluster::spool_file`].
    Large(Id, u64),
    /// A directory.
    Directory(Vec<DirEntry>),
}

/// The content of a file.
#[derive(Debug)]
pub struct Blob {
    /// The blob ID.
    pub id: Id,
    /// The content.
    pub content: Vec<u8>,
}

/// One entry of a directory.
#[derive(Debug, PartialEq, Eq)]
pub struct DirEntry {
    /// The name, without a slash.
    pub name: String,
    /// The type of the entry.
    pub kind: EntryKind,
    /// The size of a file, in bytes.
    pub size: Option<u64>,
    /// The object ID.
    pub id: Id,
}

/// The type of a directory entry.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum EntryKind {
    /// A directory.
    Directory,
    /// A file.
    File,
    /// An executable file.
    Executable,
    /// A symbolic link.
    Link,
}

impl Subcluster {
    /// Resolves a revision number or commit ID on a branch. `None` means the tip.
    ///
    /// # Errors
    /// [`Error::NotFound`] if the branch or revision does not exist.
    pub fn resolve_revision(
        &self,
        branch: &str,
        revision: Option<&str>,
    ) -> Result<ResolvedRevision, Error> {
        let full = format!("refs/heads/{branch}");
        let snapshot = self.snapshot();
        let tip = snapshot.get(&full).ok_or_else(|| {
            Error::NotFound(format!("subcluster {} has no branch {branch:?}", self.name()).into())
        })?;
        let tip = Oid::from(tip.target);
        self.read(|repository| {
            let commit = match revision {
                None => tip,
                Some(revision) => find_commit(self, repository, &full, tip, revision)?,
            };
            let number = if full == BOOT { self.revision_number(commit) } else { None };
            let commit = repository.find_commit(commit)?;
            Ok(ResolvedRevision {
                commit: commit.id().into(),
                revision: number,
                time: commit.time().seconds(),
                tree: commit.tree_id(),
            })
        })
    }

    /// Reads `path` at revision `at`, unless it is a file larger than `limit` bytes. The empty path is the root.
    ///
    /// # Errors
    /// [`Error::NotFound`] if the path does not exist.
    pub fn read_path(
        &self,
        at: &ResolvedRevision,
        path: &str,
        limit: usize,
    ) -> Result<PathContent, Error> {
        self.read(|repository| {
            let root = repository.find_tree(at.tree)?;
            if path.is_empty() {
                return Ok(PathContent::Directory(list(repository, &root)?));
            }
            let entry = root.get_path(path.as_ref()).map_err(|error| match error.code() {
                ErrorCode::NotFound => Error::NotFound(
                    format!("\"{}\" does not exist at this revision", path.escape_default()).into(),
                ),
                _ => error.into(),
            })?;
            match entry.kind() {
                Some(ObjectType::Tree) => Ok(PathContent::Directory(list(
                    repository,
                    &repository.find_tree(entry.id())?,
                )?)),
                _ => {
                    let (length, _) = repository.odb()?.header(entry.id())?;
                    if length > limit {
                        return Ok(PathContent::Large(entry.id().into(), length as u64));
                    }
                    let content = repository.find_blob(entry.id())?.content().to_owned();
                    Ok(PathContent::File(Blob { id: entry.id().into(), content }))
                }
            }
        })
    }

    /// Spools a file to `spool_dir`, and returns whether it is text.
    pub fn spool_file(&self, id: Id, spool_dir: &Path) -> Result<(Spool, bool), Error> {
        self.read(|repository| {
            let mut large = LargeObjectGuard::default();
            large.admit(repository, id.into())?;
            let blob = repository.find_blob(id.into())?;
            let mut writer = SpoolWriter::new(spool_dir);
            writer.write_all(blob.content())?;
            Ok((writer.finish()?, is_text(blob.content())))
        })
    }
}

fn find_commit(
    subcluster: &Subcluster,
    repository: &Repository,
    branch: &str,
    tip: Oid,
    text: &str,
) -> Result<Oid, Error> {
    let unknown = || {
        let name = branch.trim_start_matches("refs/heads/");
        Error::NotFound(
            format!(
                "branch {name} of subcluster {} has no revision \"{}\"",
                subcluster.name(),
                text.escape_default()
            )
            .into(),
        )
    };
    if text.len() < MIN_ID_DIGITS && text.bytes().all(|digit| digit.is_ascii_digit()) {
        let number = text.parse().map_err(|_| unknown())?;
        return if branch == BOOT {
            subcluster.revision_commit(number).ok_or_else(unknown)
        } else {
            nth_first_parent(repository, tip, number)?.ok_or_else(unknown)
        };
    }
    if text.len() < MIN_ID_DIGITS || !text.bytes().all(|digit| digit.is_ascii_hexdigit()) {
        return Err(unknown());
    }
    // Avoid revparse, which would prefer a branch with the same name as the abbreviated ID.
    let commit = repository.find_commit_by_prefix(text).map_err(|_| unknown())?.id();
    if commit == tip || repository.graph_descendant_of(tip, commit)? {
        Ok(commit)
    } else {
        Err(unknown())
    }
}

/// Whether the content is text: UTF-8 without NUL bytes.
pub fn is_text(content: &[u8]) -> bool {
    !content.contains(&0) && std::str::from_utf8(content).is_ok()
}

/// The commit with this revision number on a branch whose revisions are not in memory.
fn nth_first_parent(repository: &Repository, tip: Oid, number: u64) -> Result<Option<Oid>, Error> {
    let mut walk = repository.revwalk()?;
    walk.simplify_first_parent()?;
    walk.push(tip)?;
    let newest_first = walk.collect::<Result<Vec<_>, _>>()?;
    let index = (newest_first.len() as u64).checked_sub(number);
    Ok(index.and_then(|index| newest_first.get(index as usize)).copied())
}

fn list(repository: &Repository, tree: &Tree<'_>) -> Result<Vec<DirEntry>, Error> {
    let odb = repository.odb()?;
    let mut entries = Vec::with_capacity(tree.len());
    for entry in tree.iter() {
        let kind = match entry.filemode() {
            0o040000 => EntryKind::Directory,
            0o100755 => EntryKind::Executable,
            0o120000 => EntryKind::Link,
            _ => EntryKind::File,
        };
        let size = match kind {
            EntryKind::Directory => None,
            _ => Some(odb.header(entry.id())?.0 as u64),
        };
        let name = String::from_utf8_lossy(entry.name_bytes()).into_owned();
        entries.push(DirEntry { name, kind, size, id: entry.id().into() });
    }
    Ok(entries)
}
