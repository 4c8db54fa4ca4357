//! File system helpers: atomic and durable writes, file ownership, and mounts.

mod atomic;
mod file_stamp;
mod mounts;
mod owner;
mod path_control;
mod replacement;
mod sync;

use std::fs::{self, File};
use std::io;
use std::os::fd::AsRawFd;
use std::path::{Path, PathBuf};

pub use atomic::{AtomicFile, replace, replace_private};
pub use file_stamp::FileStamp;
pub use mounts::{
    Unavailable, check_available, check_movable, check_visible, mount_id, mount_points_below,
};
pub use owner::{
    ActingAsOwner, Owner, OwnerError, act_as_owner, act_as_owner_of, become_user,
    become_user_by_name, become_user_with_second, swap_users,
};
pub use path_control::{first_non_root_ancestor, is_controlled_by_root};
pub use replacement::on_replacement;
pub use sync::{remove_durably, rename_aside, sync_dir, sync_tree};

/// Turns the "not found" error of a file operation into `None`.
pub fn if_present<T>(result: io::Result<T>) -> io::Result<Option<T>> {
    match result {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        other => other.map(Some),
    }
}

/// The UTF-8 file names in a directory, in no particular order. Empty if the directory does not exist.
pub fn file_names(dir: &Path) -> io::Result<Vec<String>> {
    let Some(entries) = if_present(fs::read_dir(dir))? else { return Ok(Vec::new()) };
    let mut names = Vec::new();
    for entry in entries {
        if let Ok(name) = entry?.file_name().into_string() {
            names.push(name);
        }
    }
    Ok(names)
}

/// A path to an open file or directory, whatever has happened to its name.
pub fn opened_path(opened: &File) -> PathBuf {
    PathBuf::from(format!("/proc/self/fd/{}", opened.as_raw_fd()))
}
