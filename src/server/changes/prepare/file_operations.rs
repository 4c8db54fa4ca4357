//! Applies the operations of a commit request to a tree.

use std::collections::BTreeMap;

use data_encoding::BASE64;
use ecconfigd_api::{ContentEncoding, FileOperation};
use ecconfigd_base::message::shorten;
use ecconfigd_momentum::path_obstacle;
use ecconfigd_repository::new_objects::blob_mode;
use git2::{ErrorCode, FileMode, Oid, Repository, Tree};

use super::{Error, MergedFile};

/// Maximum length of a path in an error, in characters.
const MAX_SHOWN: usize = 120;

/// A file's blob and mode, or `None` if it does not exist.
type Version = Option<(Oid, FileMode)>;

/// Returns the new tree. Each directory is written once, however many of its files change.
///
/// # Errors
/// [`Error::InvalidOperation`] if an operation is malformed, and [`Error::Inapplicable`] if it does not fit the
/// existing files.
pub(super) fn apply(
    repository: &Repository,
    base: &Tree<'_>,
    operations: &[FileOperation],
) -> Result<Oid, Error> {
    let mut edits = TreeEdits { repository, base, changed: BTreeMap::new() };
    operations.iter().try_for_each(|operation| edits.add(operation))?;
    write(repository, Some(base), "", edits.changed.into_iter().collect())
}

/// Returns the tree with these files, which unlike those of a request can be symbolic links.
pub(super) fn replace(
    repository: &Repository,
    base: &Tree<'_>,
    files: &[MergedFile],
) -> Result<Oid, Error> {
    let mut changed = Vec::new();
    for MergedFile { path, content } in files {
        let version = match content {
            Some((mode, content)) => Some((repository.blob(content)?, blob_mode(*mode as i32))),
            None => None,
        };
        changed.push((path.as_str(), version));
    }
    write(repository, Some(base), "", changed)
}

struct TreeEdits<'a> {
    repository: &'a Repository,
    base: &'a Tree<'a>,
    changed: BTreeMap<&'a str, Version>,
}

impl<'a> TreeEdits<'a> {
    fn add(&mut self, operation: &'a FileOperation) -> Result<(), Error> {
        let mode = |executable| if executable { FileMode::BlobExecutable } else { FileMode::Blob };
        let (path, version) = match operation {
            FileOperation::Write { path, content, encoding, executable } => {
                let old_mode = self.get(path)?.map_or(FileMode::Blob, |(_, mode)| mode);
                let blob = match encoding {
                    ContentEncoding::Text => self.repository.blob(content.as_bytes())?,
                    ContentEncoding::Base64 => self.repository.blob(&decode(path, content)?)?,
                };
                (path, Some((blob, executable.map_or(old_mode, mode))))
            }
            FileOperation::Delete { path } => {
                self.existing(path)?;
                (path, None)
            }
            FileOperation::Rename { path, to } => {
                let file = self.existing(path)?;
                if self.get(to)?.is_some() {
                    return Err(Error::Inapplicable(about(to, "already exists").into()));
                }
                self.changed.insert(path, None);
                (to, Some(file))
            }
            FileOperation::Chmod { path, executable } => match self.existing(path)? {
                (_, FileMode::Link) => {
                    return Err(Error::Inapplicable(about(path, "is a symbolic link").into()));
                }
                (blob, _) => (path, Some((blob, mode(*executable)))),
            },
        };
        self.changed.insert(path, version);
        Ok(())
    }

    /// The file at `path` after the operations so far. Every path is validated here, before libgit2 sees it.
    fn get(&self, path: &str) -> Result<Version, Error> {
        let invalid = |reason| Error::InvalidOperation(about(path, reason).into());
        if let Some(reason) = path_obstacle(path.as_bytes()) {
            return Err(invalid(reason));
        }
        if let Some(version) = self.changed.get(path) {
            return Ok(*version);
        }
        match self.base.get_path(path.as_ref()) {
            Ok(entry) if entry.filemode() == i32::from(FileMode::Tree) => Ok(None),
            Ok(entry) => Ok(Some((entry.id(), blob_mode(entry.filemode())))),
            Err(error) if error.code() == ErrorCode::NotFound => Ok(None),
            Err(error) => Err(error.into()),
        }
    }

    fn existing(&self, path: &str) -> Result<(Oid, FileMode), Error> {
        self.get(path)?.ok_or_else(|| {
            Error::Inapplicable(about(path, "does not exist or is not a file").into())
        })
    }
}

/// The changes to one name in a directory. It has both kinds if a file replaces a directory, or the
/// reverse.
#[derive(Default)]
struct EntryChanges<'a> {
    /// `None` if no operation names the file.
    file: Option<Version>,
    below: Vec<(&'a str, Version)>,
}

/// Writes the directory `prefix`, which is empty or ends with a slash. The paths in `changed` are relative to it.
fn write(
    repository: &Repository,
    base: Option<&Tree<'_>>,
    prefix: &str,
    changed: Vec<(&str, Version)>,
) -> Result<Oid, Error> {
    let mut names: BTreeMap<&str, EntryChanges<'_>> = BTreeMap::new();
    for (path, version) in changed {
        match path.split_once('/') {
            Some((name, rest)) => names.entry(name).or_default().below.push((rest, version)),
            None => names.entry(path).or_default().file = Some(version),
        }
    }

    let mut builder = repository.treebuilder(base)?;
    for (name, EntryChanges { file, below }) in names {
        let old = builder.get(name)?.map(|entry| (entry.id(), entry.filemode()));
        let (old_file, mut directory) = match old {
            Some((id, mode)) if mode == i32::from(FileMode::Tree) => {
                (None, Some(repository.find_tree(id)?))
            }
            other => (other.map(|(id, mode)| (id, blob_mode(mode))), None),
        };
        if !below.is_empty() {
            let id = write(repository, directory.as_ref(), &format!("{prefix}{name}/"), below)?;
            directory = Some(repository.find_tree(id)?).filter(|tree| !tree.is_empty());
        }
        if old.is_some() {
            builder.remove(name)?;
        }
        let (id, mode) = match (file.unwrap_or(old_file), directory) {
            (None, None) => continue,
            (Some(file), None) => file,
            (None, Some(directory)) => (directory.id(), FileMode::Tree),
            (Some(_), Some(_)) => {
                let path = format!("{prefix}{name}");
                return Err(Error::Inapplicable(
                    about(&path, "would be both a file and a directory").into(),
                ));
            }
        };
        builder.insert(name, id, mode.into())?;
    }
    Ok(builder.write()?)
}

/// Ignores line breaks, which `base64` prints by default.
fn decode(path: &str, content: &str) -> Result<Vec<u8>, Error> {
    let decoded = BASE64.decode(content.replace(['\r', '\n'], "").as_bytes());
    decoded.map_err(|_| {
        Error::InvalidOperation(about(path, "has content that is not valid base64").into())
    })
}

fn about(path: &str, predicate: &str) -> String {
    format!("{:?} {predicate}", shorten(path, MAX_SHOWN))
}
