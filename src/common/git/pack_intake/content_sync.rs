//! Syncs file contents in the background.

use std::fs::File;
use std::io;
use std::path::Path;
use std::sync::Arc;
use std::thread::{self, JoinHandle};

use parking_lot::Mutex;

/// A set of open files and the state of their sync.
pub struct ContentSync(Mutex<State>);

enum State {
    /// Not started. The first caller of [`ContentSync::wait`] syncs the files.
    Pending(Arc<[File]>),
    InBackground(JoinHandle<io::Result<()>>),
    Done,
    /// Failure is permanent, because a retry can report success even though the data was lost (fsync(2)).
    Failed(io::ErrorKind, String),
}

impl ContentSync {
    /// Opens the files. They may be moved or removed afterward, because the sync uses the open file descriptors.
    pub fn new(paths: impl IntoIterator<Item: AsRef<Path>>) -> io::Result<Self> {
        let files = paths.into_iter().map(File::open).collect::<io::Result<_>>()?;
        Ok(Self(Mutex::new(State::Pending(files))))
    }

    /// Starts syncing in the background, so that [`ContentSync::wait`] returns sooner.
    pub fn start(&self) {
        let mut state = self.0.lock();
        let State::Pending(files) = &*state else { return };
        let files = files.clone();
        // If no thread can be started, `wait` syncs the files.
        if let Ok(background) = thread::Builder::new().spawn(move || sync(&files)) {
            *state = State::InBackground(background);
        }
    }

    /// Blocks until the content of all files is durable.
    ///
    /// # Errors
    /// If a sync has failed. Every later call fails too.
    pub fn wait(&self) -> io::Result<()> {
        // Held throughout the sync, or a second caller would see `Done` before the content is durable.
        let mut state = self.0.lock();
        let synced = match std::mem::replace(&mut *state, State::Done) {
            State::Pending(files) => sync(&files),
            State::InBackground(background) => background.join().unwrap_or_else(|_| {
                Err(io::Error::other(
                    "internal error: the thread that syncs pushed data to disk panicked",
                ))
            }),
            State::Done => Ok(()),
            State::Failed(kind, text) => Err(io::Error::new(kind, text)),
        };
        if let Err(error) = &synced {
            *state = State::Failed(error.kind(), error.to_string());
        }
        synced
    }
}

fn sync(files: &[File]) -> io::Result<()> {
    files.iter().try_for_each(File::sync_all)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn files_can_be_moved_or_removed_before_the_sync() {
        let dir = tempfile::tempdir().unwrap();
        let [one, other] = ["one", "other"].map(|name| dir.path().join(name));
        for start in [ContentSync::start, |_: &ContentSync| {}] {
            for file in [&one, &other] {
                std::fs::write(file, "content").unwrap();
            }
            let syncing = ContentSync::new([&one, &other]).unwrap();
            std::fs::rename(&one, dir.path().join("third")).unwrap();
            std::fs::remove_file(&other).unwrap();
            start(&syncing);
            syncing.wait().unwrap();
            syncing.wait().unwrap();
        }
    }

    #[test]
    fn sync_failure_is_permanent() {
        // A pipe cannot be synced.
        let (_reader, writer) = std::io::pipe().unwrap();
        let file = File::from(std::os::fd::OwnedFd::from(writer));
        let syncing = ContentSync(Mutex::new(State::Pending([file].into())));
        let errors = [(); 2].map(|()| syncing.wait().unwrap_err().kind());
        assert_eq!(errors[0], errors[1]);
    }
}
