//! Keeps the directory of the last file open. Files come sorted, and the system takes longer to follow a whole path
//! than to link a file or to look at it.

use std::fs::{File, OpenOptions};
use std::os::unix::fs::OpenOptionsExt;
use std::path::Path;

use nix::fcntl::OFlag;

use super::disk;
use super::tree_files::split_name;

/// The directory below one root that was asked for last.
pub struct LastDirectory<'a> {
    root: &'a Path,
    last: Option<(Vec<u8>, File)>,
}

impl<'a> LastDirectory<'a> {
    /// Opens nothing yet.
    pub fn below(root: &'a Path) -> Self {
        Self { root, last: None }
    }

    /// The directory of a file, and the name of the file in it. `None` if it cannot be opened: the whole path will
    /// tell why.
    pub fn of<'p>(&mut self, path: &'p [u8]) -> Option<(&File, &'p [u8])> {
        let (directory, name) = split_name(path);
        if self.last.as_ref().is_none_or(|(last, _)| last != directory) {
            let flags = (OFlag::O_PATH | OFlag::O_DIRECTORY).bits();
            let on_disk = disk::join(self.root, directory);
            let opened = OpenOptions::new().read(true).custom_flags(flags).open(on_disk).ok()?;
            self.last = Some((directory.to_vec(), opened));
        }
        self.last.as_ref().map(|(_, opened)| (opened, name))
    }
}
