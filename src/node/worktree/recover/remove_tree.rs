//! Removes a directory tree that may still be in use.

use std::fs::{self, File, OpenOptions, Permissions};
use std::io::{self, ErrorKind};
use std::os::unix::fs::{MetadataExt, OpenOptionsExt, PermissionsExt};
use std::path::{Path, PathBuf};

use ecconfigd_base::files::{mount_id, opened_path};
use ecconfigd_base::message::{Message, ToMessage, log_warning};
use nix::fcntl::OFlag;
use nix::unistd::{UnlinkatFlags, unlinkat};

use crate::paths::WorkingCopyPaths;
use crate::{Error, disk};

/// Maximum number of attempts to remove a tree. Removal is retried if another process creates a file in it.
const MAX_ATTEMPTS: usize = 10;

/// Removes a tree if it exists. Does not follow links or descend into mounts.
///
/// # Errors
/// [`Error::File`] for the first file that cannot be removed. All other files are still removed.
pub fn remove_tree(tree: &Path) -> Result<(), Error> {
    for _ in 1..MAX_ATTEMPTS {
        match remove(tree, tree, None) {
            Err(Error::File { source, .. }) if source.kind() == ErrorKind::DirectoryNotEmpty => {}
            done => return done,
        }
    }
    remove(tree, tree, None)
}

/// Removes the replaced or unfinished tree. Files that cannot be removed are moved out of the way, and each later
/// update tries again.
pub fn discard_other_tree(paths: &WorkingCopyPaths) -> Result<(), Error> {
    let leftovers = paths.leftovers();
    if leftovers.exists() {
        // Any failure was already reported when the files were moved here.
        let _ = remove_tree(&leftovers);
    }

    let Err(error) = remove_tree(&paths.other_tree) else { return Ok(()) };

    // Every update builds at this path, so one file that cannot be deleted would otherwise block them all.
    fs::create_dir_all(&leftovers).map_err(Error::file(&leftovers))?;
    let is_free = |path: &PathBuf| path.symlink_metadata().is_err();
    let mut destinations = (1..u32::MAX).map(|number| leftovers.join(number.to_string()));
    let destination = destinations.find(is_free).unwrap_or(leftovers);
    fs::rename(&paths.other_tree, &destination).map_err(Error::file(&paths.other_tree))?;
    let error = match error {
        Error::File { path, source } => {
            let below = path.strip_prefix(&paths.other_tree).unwrap_or(&path);
            Error::File { path: destination.join(below), source }
        }
        other => other,
    };
    let summary =
        "a file from the previous revision cannot be deleted, and was moved aside instead";
    log_warning(Message::new(summary).because(error.to_cause()));
    Ok(())
}

/// Removes a file, or a directory and everything removable in it. `file` is relative to an open directory, so it
/// survives renames of its ancestors. `path` is for error messages, and `mount` is the parent's mount ID.
fn remove(file: &Path, path: &Path, mount: Option<u64>) -> Result<(), Error> {
    let removed = match fs::symlink_metadata(file) {
        Ok(metadata) if metadata.is_dir() => {
            let (directory, mount) = open_directory(file, mount).map_err(Error::file(path))?;
            remove_entries(&directory, path, mount)?;
            fs::remove_dir(file)
        }
        Ok(_) => fs::remove_file(file),
        Err(error) => Err(error),
    };
    match removed {
        Err(error) if !disk::is_absent(&error) => Err(Error::file(path)(error)),
        _ => Ok(()),
    }
}

fn remove_entries(directory: &File, path: &Path, mount: u64) -> Result<(), Error> {
    let entries = fs::read_dir(opened_path(directory)).map_err(Error::file(path))?;
    let mut first_failure = Ok(());
    for entry in entries {
        let entry = entry.map_err(Error::file(path))?;
        // Most entries are files, so try unlinking before calling stat.
        if unlinkat(directory, &*entry.file_name(), UnlinkatFlags::NoRemoveDir).is_ok() {
            continue;
        }
        let removed = remove(&entry.path(), &path.join(entry.file_name()), Some(mount));
        first_failure = first_failure.and(removed);
    }
    first_failure
}

/// Opens a directory and makes it writable, since a new tree inherits read-only modes from the old one. Also returns
/// the directory's mount ID, which must equal `above`.
fn open_directory(path: &Path, above: Option<u64>) -> io::Result<(File, u64)> {
    const OWNER: u32 = 0o700;
    let flags = (OFlag::O_PATH | OFlag::O_NOFOLLOW | OFlag::O_DIRECTORY).bits();
    let directory = OpenOptions::new().read(true).custom_flags(flags).open(path)?;
    let mount = mount_id(&directory)?;
    if above.is_some_and(|above| above != mount) {
        return Err(io::Error::new(ErrorKind::ResourceBusy, "it is a mount point"));
    }
    let mode = directory.metadata()?.mode();
    if mode & OWNER != OWNER {
        let mode = Permissions::from_mode(mode & 0o7777 | OWNER);
        fs::set_permissions(opened_path(&directory), mode)?;
    }
    Ok((directory, mount))
}
