//! Keeps an edit that has to give way beside its file, as `FILE.mine`.

use std::fs::{self, Metadata};
use std::io::{self, ErrorKind};
use std::path::Path;

use crate::disk::{self, PathState};
use crate::swap::builder::duplicate;
use crate::{Error, LocalChange, TreeEditor};

/// Maximum number of different edits of one file that are kept before a person has to look at them.
const MAX_KEPT: u32 = 20;

impl TreeEditor<'_> {
    /// Keeps what is on disk of a changed file under another name, which is returned as a path of the whole tree.
    /// An edit that was kept before is not kept twice. Returns `None` if the file is not there.
    ///
    /// # Errors
    /// [`Error::File`] if the file cannot be read or linked, and [`Error::TooManyEdits`] if there are too many already.
    pub fn set_aside(&self, change: &LocalChange) -> Result<Option<Vec<u8>>, Error> {
        let checkout = &self.working_copy.checkouts[change.checkout];
        let root = checkout.root_in(&self.working_copy.paths.tree);
        let Some(metadata) = disk::file_at(&root, &change.path)? else { return Ok(None) };
        if metadata.is_dir() {
            return Ok(None);
        }
        let last = name_beside(&root, &change.path, MAX_KEPT)?;
        if disk::file_at(&root, &last)?.is_some() {
            return Err(Error::TooManyEdits {
                path: self.working_copy.path_of(change),
                count: MAX_KEPT,
            });
        }
        let edited = disk::version(&disk::join(&root, &change.path), &metadata)?;
        let is_kept = |file: &Path, found: &Metadata| Ok(disk::version(file, found)? == edited);
        let name = set_aside(&root, &root, &change.path, is_kept)?;
        Ok(Some(checkout.tree_path(&name)))
    }
}

/// Keeps a file of the tree `old` in the tree `new` under another name, and returns that. `is_kept` tells of a file
/// that has the name already whether it is this edit.
pub fn set_aside(
    old: &Path,
    new: &Path,
    path: &[u8],
    is_kept: impl Fn(&Path, &Metadata) -> Result<bool, Error>,
) -> Result<Vec<u8>, Error> {
    let mut number = 0;
    loop {
        number += 1;
        let name = name_beside(new, path, number)?;
        let file = disk::join(new, &name);
        match disk::path_state(new, &name)? {
            PathState::Free => match link_file(old, new, path, &name) {
                Err(error) if is_occupied(&error) => continue,
                linked => linked.map_err(Error::file(&file))?,
            },
            PathState::Occupied(found) if is_kept(&file, &found)? => {}
            _ => continue,
        }
        return Ok(name);
    }
}

/// `FILE.mine`, then `FILE.mine2` and so on; or `DIRECTORY.mine/FILE` if the tree has something else in place of the
/// directory.
fn name_beside(tree: &Path, path: &[u8], number: u32) -> Result<Vec<u8>, Error> {
    let end = match disk::path_state(tree, path)? {
        PathState::Blocked(end) => end,
        _ => path.len(),
    };
    let number = if number == 1 { String::new() } else { number.to_string() };
    Ok([&path[..end], b".mine", number.as_bytes(), &path[end..]].concat())
}

/// Links a file of the tree `old` into the tree `new`. A file that has been deleted since it was found is left out.
pub fn link_file(old: &Path, new: &Path, path: &[u8], new_path: &[u8]) -> io::Result<()> {
    let (old, new) = (disk::join(old, path), disk::join(new, new_path));
    fs::create_dir_all(new.parent().expect("a file of a tree lies in a directory"))?;
    match duplicate(&old, &new) {
        Err(error) if disk::is_absent(&error) => Ok(()),
        done => done,
    }
}

/// Whether a file could not be linked because something else has its name.
pub fn is_occupied(error: &io::Error) -> bool {
    matches!(error.kind(), ErrorKind::AlreadyExists | ErrorKind::NotADirectory)
}
