//! Selects local changes by path, and extracts revisions from file arguments in the styles of git and Subversion:
//! `eccfg diff 3 5 FILE`, `3:FILE` and `FILE@3`.

use std::path::{Path, PathBuf};

use ecconfigd_worktree::{LocalChange, WorkingCopy};

use super::paths::{is_within, resolve};
use crate::Error;
use crate::history::is_revision;

/// The changes under `files` or, if `files` is empty, all changes in the working copy or the `--wc` directory.
///
/// # Errors
/// [`Error::NoSuchPath`] if a path does not exist, so that a typo is not mistaken for an unchanged file.
pub fn selected_changes(
    working_copy: &WorkingCopy,
    files: &[PathBuf],
) -> Result<Vec<LocalChange>, Error> {
    let changes = working_copy.changes()?;
    for file in files {
        ensure_path_exists(working_copy, &resolve(working_copy, file)?, &changes)?;
    }
    select(working_copy, files, changes)
}

/// Filters `changes` to those under `files` or, if `files` is empty, under the `--wc` directory.
///
/// # Errors
/// [`Error::Usage`] if a path is outside the working copy.
pub fn select(
    working_copy: &WorkingCopy,
    files: &[PathBuf],
    mut changes: Vec<LocalChange>,
) -> Result<Vec<LocalChange>, Error> {
    let resolve = |file: &PathBuf| resolve(working_copy, file);
    let paths: Vec<Vec<u8>> = files.iter().map(resolve).collect::<Result<_, _>>()?;
    let scope = [working_copy.paths.scope.clone()];
    let selected = if paths.is_empty() { &scope[..] } else { &paths[..] };
    changes.retain(|change| {
        let changed = working_copy.path_of(change);
        selected.iter().any(|path| is_within(&changed, path))
    });
    Ok(changes)
}

fn ensure_path_exists(
    working_copy: &WorkingCopy,
    path: &[u8],
    changes: &[LocalChange],
) -> Result<(), Error> {
    let is_changed = changes.iter().any(|change| is_within(&working_copy.path_of(change), path));
    match is_changed || working_copy.exists(path) {
        true => Ok(()),
        false => Err(Error::NoSuchPath { path: path.to_vec(), revision: None }),
    }
}

/// Removes the revisions from `files` and returns them as a range. An existing file is never treated as a revision.
pub fn take_revisions(working_copy: &WorkingCopy, files: &mut Vec<PathBuf>) -> Option<String> {
    let is_revision = |file: &mut PathBuf| {
        file.to_str().is_some_and(is_revision)
            && !resolve(working_copy, file).is_ok_and(|path| working_copy.exists(&path))
    };
    let revisions: Vec<String> =
        files.extract_if(.., is_revision).map(|file| file.to_string_lossy().into_owned()).collect();
    (!revisions.is_empty()).then(|| revisions.join(":"))
}

/// Splits `3:FILE` and `FILE@3` into the revision and the file.
pub fn split_revision(file: &Path) -> Option<(&str, &Path)> {
    let text = file.to_str()?;
    let before = text.split_once(':');
    let after = text.rsplit_once('@').map(|(path, revision)| (revision, path));
    let mut found = before.into_iter().chain(after);
    let (revision, path) = found.find(|(revision, _)| is_revision(revision))?;
    Some((revision, Path::new(path)))
}
