//! Detects a full disk, and keeps some space in reserve for the work that cannot be prepared: fetching an undo, and
//! setting edits aside.

use std::fs::{self, File};
use std::io::{self, ErrorKind, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::path::Path;

use nix::libc::O_NOFOLLOW;
use rustix::fs::{FallocateFlags, StatVfs, fallocate, statvfs};

use crate::WorkingCopyPaths;

/// The file that occupies the reserve.
const BALLAST: &str = "ballast";
// The reserve is a sixteenth of the disk, within these limits in bytes.
const MIN_RESERVE: u64 = 2 << 20;
const MAX_RESERVE: u64 = 16 << 20;

impl WorkingCopyPaths {
    /// Whether a small file no longer fits on the disk. Only a write takes quotas and root's reserve into account.
    pub fn is_disk_full(&self) -> bool {
        let path = self.state.join("space-test");
        let written = create(&path).and_then(|mut file| file.write_all(&[0; 16 << 10]));
        // A file that stays is deleted the next time.
        let _ = fs::remove_file(&path);
        written.is_err_and(|error| {
            matches!(error.kind(), ErrorKind::StorageFull | ErrorKind::QuotaExceeded)
        })
    }

    /// Allocates the reserve, unless it exists or space is short.
    ///
    /// # Errors
    /// If the file system cannot allocate it.
    pub fn reserve_space(&self) -> io::Result<()> {
        let path = self.state.join(BALLAST);
        let size = reserve_size(&statvfs(&self.state)?);
        if self.is_space_short() || path.metadata().is_ok_and(|metadata| metadata.len() >= size) {
            return Ok(());
        }
        Ok(fallocate(create(&path)?, FallocateFlags::empty(), 0, size)?)
    }

    /// Whether the free space is less than twice the reserve.
    pub fn is_space_short(&self) -> bool {
        statvfs(&self.state)
            .is_ok_and(|disk| disk.f_bavail.saturating_mul(disk.f_frsize) < 2 * reserve_size(&disk))
    }

    /// Frees half of what is left of the reserve. Whatever has filled the disk may take that before the next step.
    ///
    /// # Errors
    /// If the disk cannot be written.
    pub fn release_space(&self) -> io::Result<()> {
        let ballast = create(&self.state.join(BALLAST))?;
        ballast.set_len(ballast.metadata()?.len() / 2)
    }
}

fn reserve_size(disk: &StatVfs) -> u64 {
    (disk.f_blocks.saturating_mul(disk.f_frsize) / 16).clamp(MIN_RESERVE, MAX_RESERVE)
}

fn create(path: &Path) -> io::Result<File> {
    File::options().create(true).append(true).custom_flags(O_NOFOLLOW).open(path)
}
