//! Resolves path arguments against the working copy and the caller's current directory. After an update, the current
//! directory may be inside the replaced tree, which has been deleted.

use std::ffi::OsStr;
use std::os::unix::ffi::OsStrExt;
use std::path::{Component, Path, PathBuf};
use std::{env, fs};

use ecconfigd_base::message::Message;
use ecconfigd_base::secret_path;
use ecconfigd_worktree::{WorkingCopy, WorkingCopyPaths};

use crate::Error;
use crate::history::History;
use crate::session::Session;

/// Resolves an argument to a path relative to the root of the working copy.
///
/// An absolute path must be inside the working copy. A relative path is looked up in the root (or the `--wc`
/// directory), and then in the current directory. If neither exists, as with a deleted file, the candidate with the
/// fewest missing parents wins, and the current directory breaks a tie. Without `--wc`, a path such as `.` refers only
/// to the current directory.
///
/// # Errors
/// [`Error::Usage`] if the path is outside the working copy.
pub fn resolve(working_copy: &WorkingCopy, argument: &Path) -> Result<Vec<u8>, Error> {
    let tree = &working_copy.paths.tree;
    let candidates = candidates(&working_copy.paths, argument);
    let inside: Vec<PathBuf> =
        candidates.iter().filter_map(|path| relative_to_tree(tree, path)).collect();
    let existing = inside.iter().find(|path| tree.join(path).symlink_metadata().is_ok());
    // In reverse, so that the current directory wins a tie.
    let closest = inside.iter().rev().min_by_key(|path| missing_directories(tree, path));
    match existing.or(closest) {
        Some(path) => Ok(path.as_os_str().as_bytes().to_vec()),
        None => Err(outside_error(working_copy, argument)),
    }
}

/// The absolute paths that an argument can stand for: first from the root, then from the current directory.
fn candidates(paths: &WorkingCopyPaths, argument: &Path) -> Vec<PathBuf> {
    if argument.is_absolute() {
        return vec![argument.to_owned()];
    }
    let mut candidates = Vec::new();
    let is_dot = normalize(argument).as_os_str().is_empty();
    if paths.is_explicit || !is_dot {
        candidates.push(paths.tree.join(OsStr::from_bytes(&paths.scope)).join(argument));
    }
    if let Some(here) = in_working_copy(paths).or_else(|| env::current_dir().ok()) {
        candidates.push(here.join(argument));
    }
    candidates
}

/// Like [`resolve`], for destructive commands. If the current directory is outside the working copy and has a file of
/// the same name, the user may have meant that file.
///
/// # Errors
/// [`Error::Usage`] if the path is outside the working copy or ambiguous.
pub fn resolve_unambiguous(working_copy: &WorkingCopy, argument: &Path) -> Result<Vec<u8>, Error> {
    let path = resolve(working_copy, argument)?;
    let paths = &working_copy.paths;
    let is_ambiguous = argument.is_relative()
        && !paths.is_explicit
        && in_working_copy(paths).is_none()
        && argument.symlink_metadata().is_ok();
    let target = paths.tree.join(OsStr::from_bytes(&path));
    if is_ambiguous && target.canonicalize().ok() != argument.canonicalize().ok() {
        Err(Error::usage(
            Message::new(format!(
                "{} is ambiguous: it also exists in the current directory",
                argument.display()
            ))
            .note("nothing was changed"),
            [&format!(
                "to select the file in the working copy, use its full path: {}",
                target.display()
            )],
        ))
    } else {
        Ok(path)
    }
}

/// The path under version control that a resolved path stands for: `PATH.age` for a secret, and otherwise the same.
/// For a deleted file, the history decides.
pub fn versioned_path(working_copy: &WorkingCopy, path: Vec<u8>) -> Result<Vec<u8>, Error> {
    let encrypted = secret_path::encrypted(&path);
    let (checkout, name) = working_copy.locate(&path);
    let is_secret = if name.is_empty() {
        false
    } else if working_copy.exists(&encrypted) {
        working_copy.secrets().is_plaintext(&path)?
    } else {
        !working_copy.exists(&path) && History::of(working_copy, checkout)?.was_secret(name)?
    };
    Ok(if is_secret { encrypted } else { path })
}

fn missing_directories(tree: &Path, path: &Path) -> usize {
    let above = path.ancestors().skip(1);
    above.filter(|directory| !tree.join(directory).is_dir()).count()
}

fn outside_error(working_copy: &WorkingCopy, argument: &Path) -> Error {
    let argument = argument.display();
    let tree = working_copy.paths.tree.display();
    let message = format!("{argument} is outside the working copy {tree}");
    match other_working_copy(&working_copy.paths) {
        Some(other) => Error::usage(
            message,
            [&format!("to use the working copy that you are in, add `--wc {}`", other.display())],
        ),
        None => Error::usage(message, []),
    }
}

/// The normalized path relative to the tree, or `None` if it is outside. The path may reach the tree through symbolic
/// links.
fn relative_to_tree(tree: &Path, path: &Path) -> Option<PathBuf> {
    let is_tree = |above: &&Path| above.canonicalize().is_ok_and(|above| above == *tree);
    let path = normalize(path);
    let top = path.ancestors().find(|above| above == &tree);
    let top = top.or_else(|| path.ancestors().find(is_tree))?;
    let below = path.strip_prefix(top).ok()?;
    let is_git_metadata = below.components().any(|part| part.as_os_str() == ".git");
    if is_git_metadata { None } else { Some(below.to_owned()) }
}

/// Removes `.` and `..` components without accessing the file system.
fn normalize(path: &Path) -> PathBuf {
    let mut normal = PathBuf::new();
    for component in path.components() {
        match component {
            Component::ParentDir => {
                normal.pop();
            }
            Component::CurDir => {}
            other => normal.push(other),
        }
    }
    normal
}

/// Whether `path` is `directory` or is inside it. The empty path is the root of the tree.
pub fn is_within(path: &[u8], directory: &[u8]) -> bool {
    directory.is_empty()
        || path.strip_prefix(directory).is_some_and(|rest| rest.is_empty() || rest[0] == b'/')
}

/// Linux appends this to the path of a deleted directory.
const DELETED: &[u8] = b" (deleted)";

/// The current directory, if it is inside this working copy. If an update has replaced the directory, this is its
/// counterpart in the new tree, which may not exist.
pub fn in_working_copy(paths: &WorkingCopyPaths) -> Option<PathBuf> {
    let here = env::current_dir().ok().filter(|here| here.starts_with(&paths.tree));
    here.or_else(|| replaced_directory(paths))
}

/// The working copy that contains the current directory, if it differs from this one.
pub fn other_working_copy(paths: &WorkingCopyPaths) -> Option<PathBuf> {
    let here = env::current_dir().ok()?;
    let enclosing = WorkingCopyPaths::discover(&here).ok()?;
    let is_other =
        enclosing.tree != paths.tree && WorkingCopy::exists_at(&enclosing).unwrap_or(false);
    (is_other && here.starts_with(&enclosing.tree)).then_some(enclosing.tree)
}

/// Warns if the user's shell shows different files than the command acts on, because it is in a replaced directory or
/// in another working copy.
pub fn warn_about_current_directory(session: &Session) {
    let Ok(paths) = session.paths() else { return };
    if let Some(directory) = replaced_directory(&paths) {
        session.output.warn(stale_directory_warning(&directory, &paths.tree));
    } else if let Some(other) = other_working_copy(&paths)
        && session.user.is_none()
        && WorkingCopy::exists_at(&paths).unwrap_or(false)
    {
        session.output.warn(
            Message::new(format!(
                "using the working copy {}, not the one that you are in",
                paths.tree.display()
            ))
            .hint(format!("to use that one, add `--wc {}`", other.display())),
        );
    }
}

fn stale_directory_warning(directory: &Path, tree: &Path) -> Message {
    if directory.is_dir() {
        Message::new(
            "an update replaced the current directory, so your shell no longer sees its files",
        )
        .hint("to enter the new directory, run `cd .`")
    } else {
        Message::new("an update deleted the current directory")
            .hint(format!("to return to the working copy, run `cd {}`", tree.display()))
    }
}

/// The original path of the current directory, if an update has replaced it.
fn replaced_directory(paths: &WorkingCopyPaths) -> Option<PathBuf> {
    // The kernel still knows the path that the replaced tree had when it was removed.
    let here = fs::read_link("/proc/self/cwd").ok()?;
    let here = here.as_os_str().as_bytes();
    let here = Path::new(OsStr::from_bytes(here.strip_suffix(DELETED).unwrap_or(here)));
    if here.starts_with(paths.leftovers()) {
        return Some(paths.tree.clone());
    }
    Some(paths.tree.join(here.strip_prefix(&paths.other_tree).ok()?))
}
