//! The local changes that a command line names, and revisions among its files as git and Subversion have them:
//! `eccfg diff 3 5 FILE`, `3:FILE` and `FILE@3`.

use std::path::{Path, PathBuf};

use ecconfigd_worktree::{LocalChange, WorkingCopy};

use super::paths::{is_within, resolve};
use crate::Error;
use crate::history::is_revision;

/// The changes to these files and directories. If none is named, these are all changes, or all in the
/// directory that `--wc` names.
///
/// # Errors
/// [`Error::NoSuchPath`] if there is no such file, so that a mistyped name does not look like a file
/// without changes.
pub fn selected_changes(
    working_copy: &WorkingCopy,
    files: &[PathBuf],
) -> Result<Vec<LocalChange>, Error> {
    let changes = working_copy.changes()?;
    for file in files {
        refuse_unknown_path(working_copy, &resolve(working_copy, file)?, &changes)?;
    }
    select(working_copy, files, changes)
}

/// Those of `changes` that are at or below these files and directories, or in the directory that `--wc`
/// names.
///
/// # Errors
/// [`Error::Usage`] if a path leads outside of the working copy.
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

fn refuse_unknown_path(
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

/// Takes what can only be revisions out of `files`, and returns them as a range. What is the name of a file is
/// none.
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
    let behind = text.rsplit_once('@').map(|(path, revision)| (revision, path));
    let mut found = before.into_iter().chain(behind);
    let (revision, path) = found.find(|(revision, _)| is_revision(revision))?;
    Some((revision, Path::new(path)))
}
