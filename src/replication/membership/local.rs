//! What a server keeps of the membership beside the log.

use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use ecconfigd_repository::Error;
use parking_lot::Mutex;
use rustls::ServerConfig;

use super::access::KeyRights;
use super::introduction::IntroductionFile;

/// Time between two announcements that are proposed.
const ANNOUNCEMENT_INTERVAL: Duration = Duration::from_millis(500);

/// A server's own view of the membership.
pub struct LocalMembership {
    /// What each key may request here.
    pub access: Arc<KeyRights>,
    /// TLS for connections of members, which admits the keys that have a right.
    pub tls: Arc<ServerConfig>,
    pub(super) introduction: IntroductionFile,
    pub(super) announcements: AnnouncementLimit,
    is_removed: AtomicBool,
    /// Whether another server has ever been admitted, or this one was.
    is_open: AtomicBool,
}

impl LocalMembership {
    /// `introduction` are the paths of the files with the members' names. `is_open` tells whether another
    /// server has ever been admitted, or this one was.
    pub fn new(
        access: Arc<KeyRights>,
        tls: Arc<ServerConfig>,
        introduction: [PathBuf; 2],
        is_open: bool,
    ) -> Self {
        let introduction = IntroductionFile::new(introduction);
        let is_open = is_open.into();
        let (announcements, is_removed) = Default::default();
        Self { access, tls, introduction, announcements, is_removed, is_open }
    }

    /// Whether another server has ever been admitted, or this one was.
    pub fn is_open(&self) -> bool {
        self.is_open.load(Ordering::Relaxed)
    }

    pub(super) fn set_open(&self) {
        self.is_open.store(true, Ordering::Relaxed);
    }

    /// Whether the other members say that this server is none any more.
    pub fn is_removed(&self) -> bool {
        self.is_removed.load(Ordering::Relaxed)
    }

    /// Notes what the others say, and returns what they said before.
    pub(super) fn set_removed(&self, is_removed: bool) -> bool {
        self.is_removed.swap(is_removed, Ordering::Relaxed)
    }
}

/// Limits how often servers announce new logs here: each is an entry of the cluster's log, and a server
/// that may do nothing but announce itself could otherwise fill it.
#[derive(Default)]
pub struct AnnouncementLimit(Mutex<Option<Instant>>);

impl AnnouncementLimit {
    /// Counts an announcement.
    ///
    /// # Errors
    /// If the last one was less than half a second ago.
    pub fn count(&self) -> Result<(), Error> {
        let mut last = self.0.lock();
        if last.is_some_and(|when| when.elapsed() < ANNOUNCEMENT_INTERVAL) {
            let text = "another server has just announced itself; try again";
            return Err(Error::Unreplicated(text.into()));
        }
        *last = Some(Instant::now());
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_second_announcement_waits_for_half_a_second() {
        let limit = AnnouncementLimit::default();
        limit.count().unwrap();
        assert!(limit.count().is_err());
        *limit.0.lock() = Instant::now().checked_sub(ANNOUNCEMENT_INTERVAL);
        limit.count().unwrap();
    }
}
