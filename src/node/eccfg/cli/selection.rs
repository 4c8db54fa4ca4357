//! Selects local changes by path, and extracts revisions from file arguments in the styles of git and Subversion:
//! `eccfg diff 3 5 FILE`, `3:FILE` and `FILE@3`.

use std::path::{Path, PathBuf};

use ecconfigd_momentum::{GLOBAL, is_node_name};
use ecconfigd_worktree::{LocalChange, WorkingCopy};

use super::args::DiffOptions;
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

/// A path that was deleted locally still counts, because it is among the `changes`.
fn ensure_path_exists(
    working_copy: &WorkingCopy,
    path: &[u8],
    changes: &[LocalChange],
) -> Result<(), Error> {
    let is_changed = changes.iter().any(|change| is_within(&working_copy.path_of(change), path));
    if is_changed || working_copy.exists(path) {
        Ok(())
    } else {
        Err(Error::NoSuchPath { path: path.to_vec(), revision: None })
    }
}

/// Whether the argument is a path that exists in the working copy, or has been deleted from it.
pub fn is_known_path(working_copy: &WorkingCopy, argument: &Path) -> bool {
    let Ok(path) = resolve(working_copy, argument) else { return false };
    working_copy.exists(&path)
        || working_copy
            .changes()
            .is_ok_and(|changes| ensure_path_exists(working_copy, &path, &changes).is_ok())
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

/// The revision of `-r`, or the one among the file arguments.
///
/// # Errors
/// [`Error::Usage`] if there are both.
pub fn only_revision<T>(option: Option<T>, argument: Option<T>) -> Result<Option<T>, Error> {
    if option.is_some() && argument.is_some() {
        return Err(Error::usage("the revision was given twice, with -r and as an argument", []));
    }
    Ok(option.or(argument))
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

/// The arguments of `eccfg diff staging production:12 PATH…`, or of `eccfg diff --effective mta1 mta2`.
pub struct SubclusterPair<'a> {
    /// The name and the revision of the old side and the new side.
    pub sides: [(&'a str, &'a str); 2],
    /// Whether either revision was written out.
    pub has_revision: bool,
    pub paths: &'a [PathBuf],
}

impl<'a> SubclusterPair<'a> {
    /// Looks only at the form of the arguments, which may also name two directories.
    pub fn parse(options: &'a DiffOptions) -> Option<Self> {
        if options.server || options.change.is_some() || !options.revision.is_empty() {
            return None;
        }
        Self::split(options, split_subcluster)
    }

    /// Like [`Self::parse`], for the names of nodes.
    pub fn of_nodes(options: &'a DiffOptions) -> Option<Self> {
        Self::split(options, split_node).filter(|_| options.effective)
    }

    /// Reads `OLD NEW PATH...` or `OLD..NEW PATH...`. `side` splits each of the two into a name and a revision.
    fn split(options: &'a DiffOptions, side: fn(&str) -> Option<(&str, &str)>) -> Option<Self> {
        let (first, rest) = options.files.split_first()?;
        let (first, second, paths) = match first.to_str()?.split_once("..") {
            Some((first, second)) => (first, second, rest),
            None => (first.to_str()?, rest.first()?.to_str()?, &rest[1..]),
        };
        let sides = [side(first)?, side(second)?];
        let has_revision = sides.map(|(name, _)| name) != [first, second];
        Some(Self { sides, has_revision, paths })
    }
}

/// Splits `mta1:12` or `mta1@12` into the node and the revision of its subcluster.
fn split_node(text: &str) -> Option<(&str, &str)> {
    let (name, revision) = text.split_once([':', '@']).unwrap_or((text, "HEAD"));
    (is_node_name(name) && !is_revision(name) && name != GLOBAL).then_some((name, revision))
}

/// Splits `staging:12` or `staging@12` into the subcluster and the revision, which is `HEAD` if there is none.
pub fn split_subcluster(text: &str) -> Option<(&str, &str)> {
    let (name, revision) = text.split_once([':', '@']).unwrap_or((text, "HEAD"));
    let is_name = name.starts_with(|character: char| character.is_ascii_lowercase())
        && name.chars().all(|character| matches!(character, 'a'..='z' | '0'..='9' | '-' | '_'));
    (is_name && !is_revision(name) && is_revision(revision)).then_some((name, revision))
}
