//! Reloads changed files without closing connections.

use std::path::Path;
use std::sync::Arc;
use std::{io, thread};

use ecconfigd_base::layout::Layout;
use ecconfigd_base::supervisor;
use ecconfigd_control::App;
use ecconfigd_replication::Log;
use inotify::{Inotify, WatchMask};
use tokio::task;

use super::certificate::Certificate;

/// The parts of the server that can be reloaded.
pub(crate) struct Reload {
    pub(crate) app: Arc<App>,
    pub(crate) certificate: Arc<Certificate>,
}

impl Reload {
    /// Reloads the certificate, and checks the repositories.
    pub(crate) async fn everything(self: &Arc<Self>) {
        let this = self.clone();
        let done = task::spawn_blocking(move || {
            this.app.log.check_accounts_file();
            this.certificate.reload();
            this.app.log.check_repositories();
        });
        if done.await.is_ok() {
            tracing::info!("reloaded the certificate and the repositories");
        }
    }
}

/// Starts a thread that reports edits of the account files, so that nobody relies on one.
pub(crate) fn watch_accounts(layout: &Layout, log: Arc<Log>) {
    let accounts = layout.accounts();
    let htdigest = layout.htdigest();
    let changed = move |name: &Path| {
        if accounts.ends_with(name) {
            log.check_accounts_file();
        } else if htdigest.ends_with(name) && htdigest.exists() {
            tracing::warn!(
                "ignoring the change to {}, which is imported only at the first start; to change an account, run \
                 `ecconfigd users` or `ecconfigd passwd NAME`",
                htdigest.display(),
            );
        }
    };
    let started = watches(layout).and_then(|inotify| {
        thread::Builder::new()
            .name("watch".into())
            .spawn(supervisor::thread("account files", move || read_events(inotify, changed)))
    });
    if let Err(error) = started {
        tracing::warn!("cannot watch the account files: {error}");
    }
}

fn watches(layout: &Layout) -> io::Result<Inotify> {
    let inotify = Inotify::init()?;
    let mask = WatchMask::CLOSE_WRITE | WatchMask::MOVED_TO | WatchMask::DELETE;
    for dir in [layout.state(), layout.repositories()].iter().filter(|dir| dir.exists()) {
        inotify.watches().add(dir, mask)?;
    }
    Ok(inotify)
}

/// Calls `changed` with the name of each file that changes. Returns only if inotify fails.
fn read_events(mut inotify: Inotify, changed: impl Fn(&Path)) {
    let mut buffer = [0; 4096];
    loop {
        let events = match inotify.read_events_blocking(&mut buffer) {
            Ok(events) => events,
            // Linux before 3.8 returns EINTR after SIGSTOP and SIGCONT.
            Err(error) if error.kind() == io::ErrorKind::Interrupted => continue,
            Err(error) => return tracing::error!("cannot watch the account files: {error}"),
        };
        for name in events.filter_map(|event| event.name) {
            changed(Path::new(name));
        }
    }
}
