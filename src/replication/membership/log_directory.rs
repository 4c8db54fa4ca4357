//! Whether this process still has the log that the server will use after a restart.
//!
//! `eccfg join` marks the log's directory, has the server admitted, and moves the directory aside. The server keeps
//! running until somebody restarts it. If it announced its old log meanwhile, that log would get a vote and then vanish.

use std::os::unix::fs::MetadataExt;
use std::path::PathBuf;
use std::{fs, io};

use ecconfigd_base::files;
use ecconfigd_base::layout::Layout;

/// The directory in which this process has opened its log.
pub struct LogDirectory {
    path: PathBuf,
    inode: u64,
    join_marker: PathBuf,
}

impl LogDirectory {
    /// Called at the start of the server, which abandons an unfinished join. Blocks.
    pub fn open(layout: &Layout) -> io::Result<Self> {
        let path = layout.cluster();
        let join_marker = layout.join_marker();
        files::if_present(fs::remove_file(&join_marker))?;
        Ok(Self { inode: fs::metadata(&path)?.ino(), path, join_marker })
    }

    /// Whether the directory has been moved aside, or is about to be. Blocks.
    pub fn is_replaced(&self) -> bool {
        // The marker comes first, because it moves with the directory.
        self.join_marker.exists()
            || !fs::metadata(&self.path).is_ok_and(|metadata| metadata.ino() == self.inode)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn directory_is_replaced_from_the_start_of_a_join_until_the_restart() {
        let root = tempfile::tempdir().unwrap();
        let layout = Layout::new(root.path());
        fs::create_dir_all(layout.cluster()).unwrap();
        let first = LogDirectory::open(&layout).unwrap();
        fs::write(layout.join_marker(), "").unwrap();
        assert!(first.is_replaced());

        let restarted = LogDirectory::open(&layout).unwrap();
        assert!(!restarted.is_replaced());
        fs::rename(layout.cluster(), root.path().join("old")).unwrap();
        fs::create_dir(layout.cluster()).unwrap();
        assert!(restarted.is_replaced());
    }
}
