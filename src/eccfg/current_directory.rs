//! Where the caller's shell stands, if that is in a working copy. After an update it stands in the tree
//! that was replaced, whose files are gone.

use std::env;
use std::ffi::OsStr;
use std::fs;
use std::os::unix::ffi::OsStrExt;
use std::path::{Path, PathBuf};

use super::session::Session;
use super::working_copy::{WorkingCopy, WorkingCopyPaths};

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
