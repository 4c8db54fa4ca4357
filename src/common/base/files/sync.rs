//! Directory changes that survive a power loss.

use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};

/// Makes the entries of a directory durable.
pub fn sync_dir(dir: &Path) -> io::Result<()> {
    File::open(dir)?.sync_all()
}

/// Syncs a directory recursively.
pub fn sync_tree(dir: &Path) -> io::Result<()> {
    for entry in fs::read_dir(dir)? {
        let entry = entry?;
        if entry.file_type()?.is_dir() {
            sync_tree(&entry.path())?;
        } else {
            File::open(entry.path())?.sync_all()?;
        }
    }
    sync_dir(dir)
}

/// Durably removes a file. A missing file is not an error.
pub fn remove_durably(path: &Path) -> io::Result<()> {
    match fs::remove_file(path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
        Err(error) => Err(error),
        Ok(()) => sync_dir(path.parent().expect("a removed file has a parent directory")),
    }
}

/// Renames a file or directory to `NAME.LABEL-N`, with the lowest free number. Returns that path, or `None` if
/// there was nothing to rename.
pub fn rename_aside(path: &Path, label: &str) -> io::Result<Option<PathBuf>> {
    let mut names = (1_u32..).map(|number| path.with_added_extension(format!("{label}-{number}")));
    let aside = names.find(|name| !name.exists()).expect("a directory has finitely many entries");
    if !path.exists() {
        return Ok(None);
    }
    fs::rename(path, &aside)?;
    Ok(Some(aside))
}
