//! Telling a file from its copies.

use std::fs;
use std::io;
use std::os::unix::fs::MetadataExt;
use std::path::Path;
use std::time::SystemTime;

use serde::{Deserialize, Serialize};

/// Inode and time of creation of a file, which a copy of it does not share.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct FileIdentity {
    inode: u64,
    /// None where the file system does not record it.
    #[serde(rename = "made")]
    created: Option<SystemTime>,
}

impl FileIdentity {
    /// The identity of the file at this path.
    pub(crate) fn of(path: &Path) -> io::Result<Self> {
        let file = fs::metadata(path)?;
        Ok(Self { inode: file.ino(), created: file.created().ok() })
    }
}
