//! Keeps the files of a revision that no server has any more. After a restore, nodes may hold the only copy, and the
//! only plaintext of a secret whose key was lost.

use std::fs;
use std::io;
use std::os::unix::fs::symlink;
use std::path::{Path, PathBuf};

use crate::scan::walk;
use crate::{Error, WorkingCopy, disk};

/// Copies the tree, without the plaintexts of secrets, into a private directory that is named after the checked-out commits, and returns it.
/// A repeated call adds what is missing.
pub fn keep_replaced_tree(working_copy: &WorkingCopy) -> Result<PathBuf, Error> {
    let mut commits = Vec::new();
    for checkout in &working_copy.checkouts {
        commits.push(format!("{:.7}", working_copy.head(checkout)?.to_string()));
    }
    let copy = working_copy.paths.replaced().join(commits.join("-"));

    copy_directory(&working_copy.paths.tree, &copy)?;
    // The update that follows deletes the originals.
    disk::sync_file_system(&copy)?;
    Ok(copy)
}

/// Whether a file has an encrypted one beside it. Nothing would ever replace or delete its copy in a tree that is set aside.
fn is_plaintext(file: &Path) -> bool {
    file.is_file() && file.with_added_extension("age").is_file()
}

/// Deletes the plaintexts of secrets from a tree that is about to be set aside, except for the `edited` tree paths.
pub(crate) fn remove_plaintexts(tree: &Path, edited: &[Vec<u8>]) -> Result<(), Error> {
    for path in
        walk(tree, None)?.files.iter().map(|(path, _)| path).filter(|path| !edited.contains(path))
    {
        let file = disk::join(tree, path);
        if is_plaintext(&file) {
            fs::remove_file(&file).map_err(Error::file(&file))?;
        }
    }
    Ok(())
}

fn copy_directory(source: &Path, copy: &Path) -> Result<(), Error> {
    disk::create_private_directory(copy)?;
    for entry in fs::read_dir(source).map_err(Error::file(source))? {
        let entry = entry.map_err(Error::file(source))?;
        let name = entry.file_name();
        let kind = entry.file_type().map_err(Error::file(source))?;
        if name == ".git" || is_plaintext(&entry.path()) {
            continue;
        }
        if kind.is_dir() {
            copy_directory(&entry.path(), &copy.join(name))?;
        } else if kind.is_file() || kind.is_symlink() {
            copy_file(&entry.path(), &copy.join(name)).map_err(Error::file(&entry.path()))?;
        }
    }
    Ok(())
}

fn copy_file(source: &Path, copy: &Path) -> io::Result<()> {
    if copy.symlink_metadata().is_ok() {
        return Ok(());
    }
    if source.is_symlink() {
        return symlink(fs::read_link(source)?, copy);
    }

    // Renamed when it is complete, because a repeated call skips every file that exists.
    let partial = copy.with_file_name(".partial");
    // A leftover may be read-only.
    let _ = fs::remove_file(&partial);
    match fs::copy(source, &partial) {
        // The file is gone, or is not one that eccfg has installed.
        Err(error)
            if matches!(
                error.kind(),
                io::ErrorKind::NotFound | io::ErrorKind::PermissionDenied
            ) =>
        {
            Ok(())
        }
        copied => copied.and_then(|_| fs::rename(&partial, copy)),
    }
}
