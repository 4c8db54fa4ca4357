//! Backs up a local edit as `FILE.mine`, next to the original file.

use std::fs::{self, Metadata};
use std::io::{self, ErrorKind};
use std::path::Path;

use rustix::fs::{CWD, RenameFlags, renameat_with};
use rustix::io::Errno;

use crate::disk::{self, PathState};
use crate::swap::builder::duplicate;
use crate::{Error, LocalChange, TreeEditor};

/// Maximum number of backups of one file before the user must clean up.
const MAX_BACKUPS: u32 = 20;

impl TreeEditor<'_> {
    /// Backs up a changed file, unless an identical backup exists. Returns the backup's tree path, or
    /// `None` if the file does not exist or is the plaintext of a secret, which is saved outside the tree.
    ///
    /// # Errors
    /// [`Error::File`] if the file cannot be read or linked, [`Error::TooManyEdits`] if it has too many backups.
    pub fn set_aside(&self, change: &LocalChange) -> Result<Option<Vec<u8>>, Error> {
        let checkout = &self.working_copy.checkouts[change.checkout];
        let root = checkout.root_in(&self.working_copy.paths.tree);
        let Some(metadata) = disk::file_at(&root, &change.path)? else { return Ok(None) };
        if metadata.is_dir() {
            return Ok(None);
        }
        let secrets = self.working_copy.secrets();
        if secrets.is_placed(checkout, &change.path)? {
            let file = disk::join(&root, &change.path);
            return secrets.cache().save(&file, &self.working_copy.path_of(change)).map(|()| None);
        }

        let last = backup_name(&root, &change.path, MAX_BACKUPS)?;
        if disk::file_at(&root, &last)?.is_some() {
            return Err(Error::TooManyEdits {
                tree: self.working_copy.paths.tree.clone(),
                path: self.working_copy.path_of(change),
                count: MAX_BACKUPS,
            });
        }
        let edited = disk::version(&disk::join(&root, &change.path), &metadata)?;
        let is_saved = |file: &Path, found: &Metadata| Ok(disk::version(file, found)? == edited);
        let name = set_aside(&root, &root, &change.path, is_saved)?;
        Ok(Some(checkout.tree_path(&name)))
    }
}

/// Links a file from the tree `old` into the tree `new` under a backup name, and returns that name. `is_saved` decides
/// whether an existing backup already holds this edit.
pub fn set_aside(
    old: &Path,
    new: &Path,
    path: &[u8],
    is_saved: impl Fn(&Path, &Metadata) -> Result<bool, Error>,
) -> Result<Vec<u8>, Error> {
    let mut number = 0;
    loop {
        number += 1;
        let name = backup_name(new, path, number)?;
        let file = disk::join(new, &name);
        match disk::path_state(new, &name)? {
            PathState::Free => match link_file(old, new, path, &name) {
                // Somebody has just taken this name.
                Err(error) if is_occupied(&error) => continue,
                linked => linked.map_err(Error::file(&file))?,
            },
            PathState::Occupied(found) if is_saved(&file, &found)? => {}
            _ => continue,
        }
        return Ok(name);
    }
}

/// Renames a file or directory to an unused backup name, and returns that name.
pub fn move_aside(tree: &Path, path: &[u8]) -> Result<Vec<u8>, Error> {
    let file = disk::join(tree, path);
    let mut number = 0;
    loop {
        number += 1;
        let name = backup_name(tree, path, number)?;
        match renameat_with(CWD, &file, CWD, disk::join(tree, &name), RenameFlags::NOREPLACE) {
            Ok(()) => return Ok(name),
            Err(Errno::EXIST) => {}
            Err(errno) => return Err(Error::file(&file)(errno.into())),
        }
    }
}

/// `FILE.mine`, `FILE.mine2` and so on, or `DIRECTORY.mine/FILE` if a non-directory has replaced the parent.
fn backup_name(tree: &Path, path: &[u8], number: u32) -> Result<Vec<u8>, Error> {
    let end = match disk::path_state(tree, path)? {
        PathState::Blocked(end) => end,
        _ => path.len(),
    };
    let number = if number == 1 { String::new() } else { number.to_string() };
    Ok([&path[..end], b".mine", number.as_bytes(), &path[end..]].concat())
}

/// Links a file from the tree `old` into the tree `new`. Does nothing if the file has been deleted in the meantime.
pub fn link_file(old: &Path, new: &Path, path: &[u8], new_path: &[u8]) -> io::Result<()> {
    let old = disk::join(old, path);
    let new = disk::join(new, new_path);
    fs::create_dir_all(new.parent().expect("every file in a tree has a parent"))?;
    match duplicate(&old, &new) {
        Err(error) if disk::is_absent(&error) => Ok(()),
        done => done,
    }
}

/// Whether a link failed because the name is already in use.
pub fn is_occupied(error: &io::Error) -> bool {
    matches!(error.kind(), ErrorKind::AlreadyExists | ErrorKind::NotADirectory)
}
