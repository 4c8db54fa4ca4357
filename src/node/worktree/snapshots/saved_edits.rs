//! The local edits that a revert has taken out of the tree.

use std::path::PathBuf;

use ecconfigd_base::time::unix_now;

use crate::WorkingCopyPaths;

/// Edits that have been taken out of the tree.
pub struct SavedEdits {
    /// Holds each edited file under its tree path. It is outside the tree, where no include can match it.
    pub directory: PathBuf,
    /// The tree paths, including those of deleted files.
    pub paths: Vec<Vec<u8>>,
}

impl SavedEdits {
    /// Where the last revert has left edits that the user has not deleted.
    pub fn newest_directory(paths: &WorkingCopyPaths) -> Option<PathBuf> {
        paths.set_aside().read_dir().ok()?.flatten().map(|entry| entry.path()).max()
    }

    /// A path that does not exist yet, named after the Unix time.
    pub(super) fn new_directory(paths: &WorkingCopyPaths) -> PathBuf {
        let parent = paths.set_aside();
        let mut time = unix_now();
        while parent.join(time.to_string()).exists() {
            time += 1;
        }
        parent.join(time.to_string())
    }
}
