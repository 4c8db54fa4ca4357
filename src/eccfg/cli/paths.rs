//! Paths on the command line, which name files of the working copy, and the caller's current directory. After an
//! update, that may be in the tree that was replaced, whose files are gone.

use std::ffi::OsStr;
use std::os::unix::ffi::OsStrExt;
use std::path::{Component, Path, PathBuf};
use std::{env, fs};

use ecconfigd_worktree::{WorkingCopy, WorkingCopyPaths};

use crate::Error;
use crate::session::Session;

/// The path in the whole tree that an argument means. An absolute path must lead into the working
/// copy. A relative one is looked up from the root of the working copy, or from the directory in it that
/// `--wc` names, and then from the current directory. If there is no such file, because it was deleted,
/// it is the one whose directories are there, and rather that of the current directory. One that names
/// nothing, such as `.`, is looked up from the current directory alone, unless there is `--wc`.
///
/// # Errors
/// [`Error::Usage`] if the path leads outside.
pub fn resolve(working_copy: &WorkingCopy, argument: &Path) -> Result<Vec<u8>, Error> {
    let paths = &working_copy.paths;
    let tree = &paths.tree;
    let here = in_working_copy(paths);
    let names_nothing = normalise(argument).as_os_str().is_empty();
    let candidates = if argument.is_absolute() {
        vec![argument.to_owned()]
    } else {
        let scope = tree.join(OsStr::from_bytes(&paths.scope));
        let from_root = (paths.is_named || !names_nothing).then(|| scope.join(argument));
        let from_here = here.or_else(|| env::current_dir().ok()).map(|here| here.join(argument));
        [from_root, from_here].into_iter().flatten().collect()
    };
    let inside: Vec<PathBuf> =
        candidates.iter().filter_map(|path| relative_to_tree(tree, path)).collect();
    let existing = inside.iter().find(|path| tree.join(path).symlink_metadata().is_ok());
    let missing = |path: &&PathBuf| missing_directories(tree, path);
    match existing.or(inside.iter().rev().min_by_key(missing)) {
        Some(path) => Ok(path.as_os_str().as_bytes().to_vec()),
        None => Err(outside(working_copy, argument)),
    }
}

/// Does the same for a command that undoes or deletes: if the current directory is elsewhere and has a file of
/// this name, too, that one may be meant.
///
/// # Errors
/// [`Error::Usage`] also if it is not clear which file is meant.
pub fn resolve_to_change(working_copy: &WorkingCopy, argument: &Path) -> Result<Vec<u8>, Error> {
    let path = resolve(working_copy, argument)?;
    let paths = &working_copy.paths;
    let is_elsewhere = argument.is_relative()
        && !paths.is_named
        && in_working_copy(paths).is_none()
        && argument.symlink_metadata().is_ok();
    let meant = paths.tree.join(OsStr::from_bytes(&path));
    match is_elsewhere && meant.canonicalize().ok() != argument.canonicalize().ok() {
        true => Err(Error::usage(
            format!(
                "nothing was changed, because there is a {} in the current directory, too",
                argument.display()
            ),
            [&format!("to mean the one in the working copy, type {}", meant.display())],
        )),
        false => Ok(path),
    }
}

/// How many of the directories above a file are not there.
fn missing_directories(tree: &Path, path: &Path) -> usize {
    let above = path.ancestors().skip(1);
    above.filter(|directory| !tree.join(directory).is_dir()).count()
}

fn outside(working_copy: &WorkingCopy, argument: &Path) -> Error {
    let (argument, tree) = (argument.display(), working_copy.paths.tree.display());
    Error::usage(
        match other_working_copy(&working_copy.paths) {
            Some(other) => format!(
                "{argument} is in another working copy than {tree}, which this is about: add --wc {} if you mean \
             that one",
                other.display()
            ),
            None => format!("{argument} leads outside of the working copy {tree}"),
        },
        [],
    )
}

/// The path relative to the tree, without `.` and `..`; `None` if it leads outside. It may reach
/// the tree through links.
fn relative_to_tree(tree: &Path, path: &Path) -> Option<PathBuf> {
    let is_tree = |above: &&Path| above.canonicalize().is_ok_and(|above| above == *tree);
    let path = normalise(path);
    let top = path.ancestors().find(|above| above == &tree);
    let top = top.or_else(|| path.ancestors().find(is_tree))?;
    let below = path.strip_prefix(top).ok()?;
    (!below.components().any(|part| part.as_os_str() == ".git")).then(|| below.to_owned())
}

/// The path without `.` and `..`.
fn normalise(path: &Path) -> PathBuf {
    let mut normal = PathBuf::new();
    for component in path.components() {
        match component {
            Component::ParentDir => _ = normal.pop(),
            Component::CurDir => {}
            other => normal.push(other),
        }
    }
    normal
}

/// Whether `path` is `directory` or lies in it. The empty path is the root of the tree.
pub fn is_within(path: &[u8], directory: &[u8]) -> bool {
    directory.is_empty()
        || path.strip_prefix(directory).is_some_and(|rest| rest.is_empty() || rest[0] == b'/')
}

/// What the system adds to the path of a directory that was deleted.
const DELETED: &[u8] = b" (deleted)";

/// The current directory, if it lies in this working copy. For a directory that an update has replaced,
/// this is the new one, which need not exist.
pub fn in_working_copy(paths: &WorkingCopyPaths) -> Option<PathBuf> {
    let here = env::current_dir().ok().filter(|here| here.starts_with(&paths.tree));
    here.or_else(|| replaced_directory(paths))
}

/// The working copy that the current directory lies in, if it is another one than this.
pub fn other_working_copy(paths: &WorkingCopyPaths) -> Option<PathBuf> {
    let here = env::current_dir().ok()?;
    let around = WorkingCopyPaths::around(&here).ok()?;
    let is_other = around.tree != paths.tree && WorkingCopy::exists_at(&around).unwrap_or(false);
    (is_other && here.starts_with(&around.tree)).then_some(around.tree)
}

/// Warns a person whose shell stands where it does not show what the command is about: in a directory
/// that an update has replaced, or in another working copy.
pub fn warn_of_place(session: &Session) {
    let Ok(paths) = session.paths() else { return };
    if let Some(directory) = replaced_directory(&paths) {
        session.output.warn(advice(&directory, &paths.tree));
    } else if let Some(other) = other_working_copy(&paths)
        && WorkingCopy::exists_at(&paths).unwrap_or(false)
    {
        session.output.warn(format_args!(
            "this is about the working copy {}; add --wc {} if you mean the one that you are in",
            paths.tree.display(),
            other.display()
        ));
    }
}

fn advice(directory: &Path, tree: &Path) -> String {
    match directory.is_dir() {
        true => "an update has replaced the directory that you are in, so the shell shows none of its files; \
                 to see the new ones, type: cd ."
            .to_owned(),
        false => format!(
            "an update has deleted the directory that you are in; type: cd {}",
            tree.display()
        ),
    }
}

/// The path that the current directory had before an update replaced it; `None` if it was not replaced.
fn replaced_directory(paths: &WorkingCopyPaths) -> Option<PathBuf> {
    // The system still knows the name that the replaced tree had when it was removed.
    let here = fs::read_link("/proc/self/cwd").ok()?;
    let here = here.as_os_str().as_bytes();
    let here = Path::new(OsStr::from_bytes(here.strip_suffix(DELETED).unwrap_or(here)));
    if here.starts_with(paths.remains()) {
        return Some(paths.tree.clone());
    }
    Some(paths.tree.join(here.strip_prefix(&paths.other_tree).ok()?))
}
