//! Detects that a path no longer refers to the same directory.

use std::fs::{self, File};
use std::io::{self, ErrorKind};
use std::os::fd::AsFd;
use std::os::unix::fs::{MetadataExt, OpenOptionsExt};
use std::path::{Path, PathBuf};
use std::thread;
use std::time::Duration;

use nix::libc::O_PATH;
use nix::poll::{PollFd, PollFlags, poll};
use rustix::fs::inotify::{self, CreateFlags, WatchFlags};

use crate::supervisor;

/// The time between two looks at the directory. The first applies if the kernel cannot report events.
const MIN_INTERVAL: Duration = Duration::from_millis(250);
const MAX_INTERVAL_MS: u16 = 60_000;

/// Open files that become ready after any mount, and after a rename on the way to a directory.
struct PathEvents {
    mounts: File,
    renames: File,
}

impl PathEvents {
    fn of(directory: &Path) -> io::Result<Self> {
        let renames = inotify::init(CreateFlags::CLOEXEC | CreateFlags::NONBLOCK)?;
        for parent in directory.ancestors().skip(1) {
            inotify::add_watch(
                &renames,
                parent,
                WatchFlags::MOVED_FROM | WatchFlags::MOVED_TO | WatchFlags::DELETE,
            )?;
        }
        Ok(Self { mounts: File::open("/proc/self/mountinfo")?, renames: renames.into() })
    }

    /// An early return only causes another look, so errors do not matter.
    fn wait(&self) {
        let mounts = PollFd::new(self.mounts.as_fd(), PollFlags::POLLPRI);
        let _ = poll(
            &mut [mounts, PollFd::new(self.renames.as_fd(), PollFlags::POLLIN)],
            MAX_INTERVAL_MS,
        );
        let _ = io::copy(&mut &self.renames, &mut io::sink());
    }
}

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
    let events = PathEvents::of(&directory).ok();
    let is_same = move || match fs::metadata(&directory) {
        Ok(metadata) => identity(metadata) == expected,
        // An I/O error is not a replacement. The code that uses the files reports it.
        Err(error) => error.kind() != ErrorKind::NotFound,
    };
    let watch = move || {
        let _original = original;
        while is_same() {
            // A busy directory on the way, such as /tmp, must not keep this thread running.
            thread::sleep(MIN_INTERVAL);
            events.iter().for_each(PathEvents::wait);
        }
        replaced();
    };
    thread::Builder::new()
        .name("replacement".into())
        .spawn(supervisor::finite_thread("state directory", watch))
        .map(drop)
}
