//! Detects a full disk, and keeps some space in reserve for the work that cannot be prepared: fetching an undo, and
//! setting edits aside.

use std::fs::{self, File};
use std::io::{self, ErrorKind, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::path::Path;

use nix::libc::O_NOFOLLOW;
use rustix::fs::{FallocateFlags, fallocate, statvfs};

use crate::WorkingCopyPaths;

/// The file that occupies the reserve.
const BALLAST: &str = "ballast";
/// A disk counts as full if a file of this size does not fit.
const SPACE_TEST_BYTES: usize = 16 << 10;
// The limits of the reserve, in bytes.
const MIN_RESERVE: u64 = 2 << 20;
const MAX_RESERVE: u64 = 16 << 20;

impl WorkingCopyPaths {
    /// Whether a small file no longer fits on the disk. Only a write takes quotas and root's reserve into account.
    pub fn is_disk_full(&self) -> bool {
        let path = self.state.join("space-test");
        let written = create(&path).and_then(|mut file| file.write_all(&[0; SPACE_TEST_BYTES]));
        // A file that stays is deleted the next time.
        let _ = fs::remove_file(&path);
        written.is_err_and(|error| {
            matches!(error.kind(), ErrorKind::StorageFull | ErrorKind::QuotaExceeded)
        })
    }

    /// Allocates the reserve, unless it exists or space is short.
    pub fn reserve_space(&self) -> io::Result<()> {
        let path = self.state.join(BALLAST);
        let existing = path.metadata().map_or(0, |metadata| metadata.len());
        let size = reserve_size(self.free_space()?.saturating_add(existing));
        if size <= existing {
            return Ok(());
        }
        Ok(fallocate(create(&path)?, FallocateFlags::empty(), 0, size)?)
    }

    /// Whether there is too little free space for the smallest reserve.
    pub fn is_space_short(&self) -> bool {
        self.free_space().is_ok_and(|free| reserve_size(free) == 0)
    }

    fn free_space(&self) -> io::Result<u64> {
        let disk = statvfs(&self.state)?;
        Ok(disk.f_bavail.saturating_mul(disk.f_frsize))
    }

    /// Frees half of what is left of the reserve. Whatever has filled the disk may take that before the next step.
    pub fn release_space(&self) -> io::Result<()> {
        let ballast = create(&self.state.join(BALLAST))?;
        ballast.set_len(ballast.metadata()?.len() / 2)
    }
}

/// How many of the `available` bytes to reserve. The update that follows needs space too.
fn reserve_size(available: u64) -> u64 {
    if available < 2 * MIN_RESERVE { 0 } else { (available / 4).clamp(MIN_RESERVE, MAX_RESERVE) }
}

fn create(path: &Path) -> io::Result<File> {
    File::options().create(true).append(true).custom_flags(O_NOFOLLOW).open(path)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reserve_shrinks_with_the_free_space() {
        let sizes = [3, 4, 28, 9000].map(|mebibytes| reserve_size(mebibytes << 20) >> 20);
        assert_eq!(sizes, [0, 2, 7, 16]);
    }
}
