//! Reloads changed files without closing connections.

use std::ffi::OsStr;
use std::sync::Arc;
use std::{io, thread};

use ecconfigd_base::layout::Layout;
use ecconfigd_base::supervisor;
use ecconfigd_control::App;
use inotify::{Inotify, WatchMask};
use tokio::task;

use super::certificate::Certificate;

/// The parts of the server that can be reloaded.
pub(crate) struct Reload {
    pub(crate) app: Arc<App>,
    pub(crate) certificate: Arc<Certificate>,
}

impl Reload {
    /// Reloads accounts, certificate and repositories.
    pub(crate) async fn everything(self: &Arc<Self>) {
        let this = self.clone();
        let done = task::spawn_blocking(move || {
            this.accounts();
            this.certificate.reload();
            this.app.log.reread_repositories();
        });
        if done.await.is_ok() {
            tracing::info!("reloaded accounts, certificate and repositories");
        }
    }

    /// Reloads the accounts whenever another member changes them.
    pub(crate) async fn follow_accounts(self: Arc<Self>) {
        let mut changes = self.app.log.watch_accounts().await;
        loop {
            let this = self.clone();
            let _ = task::spawn_blocking(move || this.load_accounts()).await;
            if changes.changed().await.is_err() {
                return;
            }
        }
    }

    /// Reloads the accounts after a change on this host. Blocks.
    pub(crate) fn accounts(&self) {
        self.load_accounts();
        self.app.log.accounts_changed();
    }

    fn load_accounts(&self) {
        match self.app.accounts.reload() {
            Ok(()) => tracing::debug!("reloaded the accounts"),
            Err(error) => tracing::error!(
                "cannot reload the accounts, so the previous ones remain in use: {error}"
            ),
        }
    }
}

/// The files that hold accounts.
const ACCOUNTS: [&str; 3] = ["accounts", "accounts.changes", "svn-auth.htdigest"];

/// Starts a thread that calls `changed` whenever another program changes the accounts. Logs a warning if the files
/// cannot be watched.
pub(crate) fn watch_accounts(layout: &Layout, changed: impl Fn() + Send + 'static) {
    let started = watches(layout).and_then(|inotify| {
        thread::Builder::new()
            .name("watch".into())
            .spawn(supervisor::thread("account files", move || read_events(inotify, changed)))
    });
    if let Err(error) = started {
        tracing::warn!(
            "cannot watch the account files ({error}); run `systemctl reload ecconfigd` after each account change",
        );
    }
}

fn watches(layout: &Layout) -> io::Result<Inotify> {
    let inotify = Inotify::init()?;
    let mask = WatchMask::CLOSE_WRITE | WatchMask::MOVED_TO | WatchMask::DELETE;
    for dir in [layout.state(), layout.repositories()] {
        inotify.watches().add(dir, mask)?;
    }
    Ok(inotify)
}

fn read_events(mut inotify: Inotify, changed: impl Fn()) {
    let mut buffer = [0; 4096];
    loop {
        let events = match inotify.read_events_blocking(&mut buffer) {
            Ok(events) => events,
            // Linux before 3.8 returns EINTR after SIGSTOP and SIGCONT.
            Err(error) if error.kind() == io::ErrorKind::Interrupted => continue,
            Err(error) => return tracing::error!("cannot watch the account files: {error}"),
        };
        let is_account = |name: &OsStr| ACCOUNTS.iter().any(|file| name == *file);
        if events.filter_map(|event| event.name).any(is_account) {
            changed();
        }
    }
}
