//! Whether this process still has the log that the server will use after a restart.
//!
//! `eccfg join` locks the log's directory, has the server admitted, and moves the directory aside. The server keeps
//! running until somebody restarts it. If it announced its old log meanwhile, that log would get a vote and then vanish.

use std::fs::{self, File, TryLockError};
use std::io;
use std::os::unix::fs::MetadataExt;
use std::path::PathBuf;

/// The directory in which this process has opened its log.
pub struct LogDirectory {
    path: PathBuf,
    inode: u64,
}

impl LogDirectory {
    pub fn new(path: PathBuf) -> io::Result<Self> {
        Ok(Self { inode: fs::metadata(&path)?.ino(), path })
    }

    /// Whether the directory has been moved aside, or is about to be. Blocks.
    pub fn is_replaced(&self) -> bool {
        let Ok(directory) = File::open(&self.path) else { return true };
        matches!(directory.try_lock_shared(), Err(TryLockError::WouldBlock))
            || !fs::metadata(&self.path).is_ok_and(|metadata| metadata.ino() == self.inode)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn directory_is_replaced_from_the_start_of_a_join_unless_that_fails() {
        let root = tempfile::tempdir().unwrap();
        let path = root.path().join("cluster");
        fs::create_dir(&path).unwrap();
        let directory = LogDirectory::new(path.clone()).unwrap();

        let join = File::open(&path).unwrap();
        join.lock().unwrap();
        assert!(directory.is_replaced());
        join.unlock().unwrap();
        assert!(!directory.is_replaced());

        fs::rename(&path, root.path().join("old")).unwrap();
        fs::create_dir(&path).unwrap();
        assert!(directory.is_replaced());
    }
}
