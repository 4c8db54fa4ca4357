//! What the file system records about a file, by which a change is noticed without reading it.

use std::fs::Metadata;
use std::os::unix::fs::MetadataExt;
use std::time::Duration;

use git2::IndexEntry;
use nix::time::ClockId;
use serde::{Deserialize, Serialize};

/// File systems round the times of files by so much at the most, unless they keep whole seconds only.
const RESOLUTION: Duration = Duration::from_millis(10);
/// The time after which the values of a new file are reliable: the clock for files advances at least each 10 ms.
pub const RELIABLE_AFTER: Duration = RESOLUTION.saturating_mul(2);

/// Modification time, inode and size of a file. The time of the last status change is left out,
/// because it moves when another hard link to the file is removed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct FileStat {
    /// Seconds since 1970, and nanoseconds.
    pub modified: (i64, i64),
    /// The number of the inode.
    pub inode: u64,
    /// Bytes.
    pub size: u64,
}

impl FileStat {
    /// Takes the values from the metadata of a file.
    pub fn of(metadata: &Metadata) -> Self {
        Self {
            modified: (metadata.mtime(), metadata.mtime_nsec()),
            inode: metadata.ino(),
            size: metadata.size(),
        }
    }

    /// Whether git's index has recorded the same values.
    pub fn matches_index_entry(&self, entry: &IndexEntry) -> bool {
        let modified = (i64::from(entry.mtime.seconds()), i64::from(entry.mtime.nanoseconds()));
        // The index keeps only the lower 32 bits of inode and size.
        (self.modified, self.inode as u32, self.size as u32)
            == (modified, entry.ino, entry.file_size)
            && self.size > 0
    }

    /// Whether a later change of the file is certain to change these values: not if the file was
    /// modified so recently that another change could get the same time.
    pub fn is_reliable(&self, now: Duration) -> bool {
        let (seconds, nanoseconds) = self.modified;
        let modified = Duration::new(seconds.max(0) as u64, nanoseconds.max(0) as u32);
        modified + if nanoseconds == 0 { Duration::from_secs(2) } else { RESOLUTION } < now
    }
}

/// The time since 1970 by the clock from which files get their times. It lags behind the exact one.
pub fn now() -> Duration {
    // With a clock before 1970 no recorded value is reliable.
    let now = ClockId::CLOCK_REALTIME_COARSE.now().ok().filter(|now| now.tv_sec() >= 0);
    now.map_or(Duration::ZERO, Duration::from)
}
