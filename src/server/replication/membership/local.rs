//! The membership state that a server holds outside the log.

use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use rustls::ServerConfig;

use super::access::KeyRights;
use super::introduction::IntroductionFile;
use super::log_directory::LogDirectory;
use crate::Error;

/// The minimum interval between two proposed announcements.
const ANNOUNCEMENT_INTERVAL: Duration = Duration::from_millis(500);

/// A server's own view of the membership.
pub struct LocalMembership {
    pub access: Arc<KeyRights>,
    /// The TLS configuration for member connections. It rejects keys that have no rights.
    pub tls: Arc<ServerConfig>,
    pub(super) introduction: IntroductionFile,
    pub log_directory: Arc<LogDirectory>,
    pub(super) announcements: AnnouncementLimit,
    is_removed: AtomicBool,
    is_clustered: AtomicBool,
}

impl LocalMembership {
    /// `introduction` holds the paths of the saved member list.
    pub fn new(
        access: Arc<KeyRights>,
        tls: Arc<ServerConfig>,
        introduction: [PathBuf; 2],
        log_directory: LogDirectory,
        is_clustered: bool,
    ) -> Self {
        Self {
            access,
            tls,
            introduction: IntroductionFile::new(introduction),
            log_directory: Arc::new(log_directory),
            announcements: AnnouncementLimit::default(),
            is_removed: AtomicBool::new(false),
            is_clustered: AtomicBool::new(is_clustered),
        }
    }

    /// Whether this server has ever admitted another server or been admitted itself.
    pub fn is_clustered(&self) -> bool {
        self.is_clustered.load(Ordering::Relaxed)
    }

    pub(super) fn set_clustered(&self) {
        self.is_clustered.store(true, Ordering::Relaxed);
    }

    /// Whether the other members report that this server was removed.
    pub fn is_removed(&self) -> bool {
        self.is_removed.load(Ordering::Relaxed)
    }

    /// Returns the previous value.
    pub(super) fn set_removed(&self, is_removed: bool) -> bool {
        self.is_removed.swap(is_removed, Ordering::Relaxed)
    }
}

/// Rate-limits announcements of new logs. Each adds a log entry, so a server that may only announce itself could
/// otherwise flood the log.
#[derive(Default)]
pub struct AnnouncementLimit(Mutex<Option<Instant>>);

impl AnnouncementLimit {
    /// Permits one announcement, and starts the next interval.
    ///
    /// # Errors
    /// If the previous announcement was less than half a second ago.
    pub fn try_acquire(&self) -> Result<(), Error> {
        let mut last = self.0.lock();
        if last.is_some_and(|when| when.elapsed() < ANNOUNCEMENT_INTERVAL) {
            let text = "too many requests to join the cluster; retry later";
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
    fn announcements_are_rate_limited() {
        let limit = AnnouncementLimit::default();
        limit.try_acquire().unwrap();
        assert!(limit.try_acquire().is_err());
        *limit.0.lock() = Instant::now().checked_sub(ANNOUNCEMENT_INTERVAL);
        limit.try_acquire().unwrap();
    }
}
