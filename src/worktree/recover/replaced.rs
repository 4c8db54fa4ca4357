//! Keeps the files of a revision that no server has any more. After a restore, nodes may hold the only copy, and the
//! only plaintext of a secret whose key was lost.

use std::fs::{self, DirBuilder};
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::DirBuilderExt;
use std::path::{Path, PathBuf};

use super::set_aside::{is_occupied, link_file};
use crate::{Error, WorkingCopy};

/// Links all files of the tree into a private directory that is named after the checked-out commits, and returns it.
/// A repeated call adds what is missing.
///
/// # Errors
/// [`Error::File`] if the tree cannot be read or the copy cannot be written.
pub fn keep_replaced_tree(working_copy: &WorkingCopy) -> Result<PathBuf, Error> {
    let mut commits = Vec::new();
    for checkout in &working_copy.checkouts {
        commits.push(format!("{:.7}", working_copy.head(checkout)?.to_string()));
    }
    let copy = working_copy.paths.replaced().join(commits.join("-"));
    DirBuilder::new().recursive(true).mode(0o700).create(&copy).map_err(Error::file(&copy))?;
    link_directory(&working_copy.paths.tree, &copy)?;
    Ok(copy)
}

fn link_directory(source: &Path, copy: &Path) -> Result<(), Error> {
    for entry in fs::read_dir(source).map_err(Error::file(source))? {
        let entry = entry.map_err(Error::file(source))?;
        let name = entry.file_name();
        let kind = entry.file_type().map_err(Error::file(source))?;
        if name == ".git" {
            continue;
        }
        if kind.is_dir() {
            link_directory(&entry.path(), &copy.join(name))?;
        } else if kind.is_file() || kind.is_symlink() {
            match link_file(source, copy, name.as_bytes(), name.as_bytes()) {
                Err(error) if is_occupied(&error) => {}
                linked => linked.map_err(Error::file(&entry.path()))?,
            }
        }
    }
    Ok(())
}
