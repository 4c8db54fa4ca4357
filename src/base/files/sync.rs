//! Directory changes that survive a power loss.

use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};

/// Makes the entries of a directory durable.
///
/// # Errors
/// If the directory cannot be opened or synced.
pub fn sync_dir(dir: &Path) -> io::Result<()> {
    File::open(dir)?.sync_all()
}

/// Syncs a directory recursively.
///
/// # Errors
/// If a file or directory cannot be opened or synced.
pub fn sync_tree(dir: &Path) -> io::Result<()> {
    for entry in fs::read_dir(dir)? {
        let entry = entry?;
        if entry.file_type()?.is_dir() {
            sync_tree(&entry.path())?
        } else {
            File::open(entry.path())?.sync_all()?
        }
    }
    sync_dir(dir)
}

/// Durably removes a file. A missing file is not an error.
///
/// # Errors
/// If the file cannot be removed or its directory cannot be synced.
pub fn remove_durably(path: &Path) -> io::Result<()> {
    match fs::remove_file(path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
        Err(error) => Err(error),
        Ok(()) => sync_dir(path.parent().expect("a removed file has a parent directory")),
    }
}

/// Renames a file or directory to `NAME.LABEL-N`, with the lowest free number. Returns that path, or `None` if
/// there was nothing to rename.
///
/// # Errors
/// If the path cannot be renamed.
pub fn rename_aside(path: &Path, label: &str) -> io::Result<Option<PathBuf>> {
    let mut names = (1..).map(|n: u32| path.with_added_extension(format!("{label}-{n}")));
    let Some(aside) = names.find(|name| !name.exists()).filter(|_| path.exists()) else {
        return Ok(None);
    };
    fs::rename(path, &aside)?;
    Ok(Some(aside))
}
