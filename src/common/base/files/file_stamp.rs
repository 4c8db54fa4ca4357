//! Detects whether a file has changed since it was read.

use std::fs;
use std::os::unix::fs::MetadataExt;
use std::path::Path;

/// The inode, modification time and size of a file, following symbolic links. Empty if the file does not exist.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct FileStamp(Option<Version>);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Version {
    inode: u64,
    mtime: i64,
    mtime_nsec: i64,
    size: u64,
}

impl FileStamp {
    /// Reads the current stamp of `path`.
    pub fn of(path: &Path) -> Self {
        let metadata = fs::metadata(path).ok();
        Self(metadata.map(|file| Version {
            inode: file.ino(),
            mtime: file.mtime(),
            mtime_nsec: file.mtime_nsec(),
            size: file.size(),
        }))
    }
}
