//! Detects that a path no longer refers to the same directory.

use std::fs::{self, File};
use std::io::{self, ErrorKind};
use std::os::unix::fs::{MetadataExt, OpenOptionsExt};
use std::path::PathBuf;
use std::thread;
use std::time::Duration;

use nix::libc::O_PATH;

use crate::supervisor;

/// Polling is needed because inotify does not report mounts on the directory or its parents.
const INTERVAL: Duration = Duration::from_millis(250);

/// Starts a thread that calls `replaced` once the directory has been moved, deleted, unmounted or covered by
/// a mount.
pub fn on_replacement(
    directory: PathBuf,
    replaced: impl FnOnce() + Send + 'static,
) -> io::Result<()> {
    // Keeping the directory open prevents its inode number from being reused.
    let original = File::options().read(true).custom_flags(O_PATH).open(&directory)?;
    let identity = |metadata: fs::Metadata| (metadata.dev(), metadata.ino());
    let expected = identity(original.metadata()?);
    let is_same = move || match fs::metadata(&directory) {
        Ok(metadata) => identity(metadata) == expected,
        // An I/O error is not a replacement. The code that uses the files reports it.
        Err(error) => error.kind() != ErrorKind::NotFound,
    };
    let watch = move || {
        let _original = original;
        while is_same() {
            thread::sleep(INTERVAL);
        }
        replaced();
    };
    thread::Builder::new()
        .name("replacement".into())
        .spawn(supervisor::finite_thread("state directory", watch))
        .map(drop)
}
