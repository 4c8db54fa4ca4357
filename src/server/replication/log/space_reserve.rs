//! Disk space reserved for the log. openraft cannot continue after a failed write, so every accepted change must fit.
//! Changes are rejected while the reserve is missing, and a write that hits a full disk releases a part
//! of it.

use std::fs::{self, File};
use std::io::{self, Write};
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering};

use nix::sys::statvfs::statvfs;

/// The size of the reserve in bytes: enough for several of the largest entries and the pages that they change.
const SIZE: u64 = 1 << 20;
/// How much is released at a time. Whatever fills the disk would take the rest, and leave none for the next abort.
const SLICE: u64 = 64 << 10;

/// A file of zeros next to the log.
pub(super) struct SpaceReserve {
    path: PathBuf,
    /// Whether the file has its full size.
    is_filled: AtomicBool,
    /// Whether the reserve has been released since it was last refilled.
    is_released: AtomicBool,
}

impl SpaceReserve {
    /// Opens the reserve of a log without changing it.
    pub(super) fn beside(log: &Path) -> Self {
        let path = log.with_file_name("reserve");
        let is_filled = fs::metadata(&path).is_ok_and(|file| file.len() >= SIZE);
        Self { path, is_filled: is_filled.into(), is_released: AtomicBool::default() }
    }

    /// Fills the reserve if necessary. Blocks.
    ///
    /// # Errors
    /// If the disk is too full. The reserve keeps whatever space it got, so the disk stays full until an
    /// administrator frees space.
    pub(super) fn fill(&self) -> io::Result<()> {
        if self.is_filled.load(Ordering::Relaxed) {
            return Ok(());
        }
        // Only setting the length would create a sparse file, which reserves nothing.
        let filled =
            File::options().create(true).append(true).open(&self.path).and_then(|mut file| {
                let missing = SIZE.saturating_sub(file.metadata()?.len());
                file.write_all(&vec![0; missing as usize])
            });
        self.is_filled.store(filled.is_ok(), Ordering::Relaxed);
        filled
    }

    /// Whether the disk has free space beyond the reserve, which the repositories need.
    pub(super) fn has_free_space(&self) -> bool {
        let Some(disk) = self.path.parent().and_then(|dir| statvfs(dir).ok()) else {
            // The next write will report the problem.
            return true;
        };
        // A file system without a fixed number of inodes reports a total of zero.
        let has_inodes = disk.files() == 0 || disk.files_available() > 0;
        disk.blocks_available() > 0 && has_inodes
    }

    /// Frees a slice of the reserved space. Returns whether there was any.
    pub(super) fn release(&self) -> bool {
        self.is_filled.store(false, Ordering::Relaxed);
        self.is_released.store(true, Ordering::Relaxed);
        // Callers retry at once if this returns true, so an empty file must not count.
        let Ok(length) = fs::metadata(&self.path).map(|file| file.len()) else { return false };
        // The disk may lack an inode and not a block, so the last slice goes with the file.
        if length <= SLICE {
            return length > 0 && fs::remove_file(&self.path).is_ok();
        }
        let file = File::options().write(true).open(&self.path);
        file.and_then(|file| file.set_len(length - SLICE)).is_ok()
    }

    /// After a write, reclaims whatever is left of a released reserve.
    pub(super) fn refill(&self) {
        if self.is_released.swap(false, Ordering::Relaxed) {
            // If this fails, changes are rejected until the reserve is full again.
            let _ = self.fill();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reserve_survives_a_restart_and_can_be_refilled() {
        let dir = tempfile::tempdir().unwrap();
        let log = dir.path().join("log");
        let reserve = SpaceReserve::beside(&log);
        assert!(!reserve.release());
        reserve.fill().unwrap();
        let reserve = SpaceReserve::beside(&log);
        assert!((0..SIZE / SLICE).all(|_| reserve.release()) && !reserve.release());
        assert_eq!(fs::read_dir(dir.path()).unwrap().count(), 0);
        reserve.fill().unwrap();
        assert!(reserve.release());
    }
}
