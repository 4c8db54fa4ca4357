//! Detecting that a file has changed since it was read.

use std::fs;
use std::os::unix::fs::MetadataExt;
use std::path::Path;

/// The inode, the time of the last change and the size of a file, also of one that links lead to; none if
/// it does not exist.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct FileStamp(Option<(u64, i64, i64, u64)>);

impl FileStamp {
    /// The stamp of the file at this path.
    pub fn of(path: &Path) -> Self {
        let metadata = fs::metadata(path).ok();
        Self(metadata.map(|file| (file.ino(), file.mtime(), file.mtime_nsec(), file.size())))
    }
}
