//! Noticing that another program has changed the accounts.

use std::ffi::OsStr;
use std::io;
use std::thread;

use ecconfigd_base::layout::Layout;
use inotify::{Inotify, WatchMask};

/// The files that hold accounts.
const ACCOUNTS: [&str; 3] = ["accounts", "accounts.changes", "svn-auth.htdigest"];

/// Calls `changed` when another program has changed the accounts. This runs in a thread of its own, which
/// ends with the process. If the files cannot be watched, a warning tells to run `systemctl reload`.
pub(super) fn start(layout: &Layout, changed: impl Fn() + Send + 'static) {
    let started = watches(layout).and_then(|inotify| {
        thread::Builder::new().name("watch".into()).spawn(move || run(inotify, changed))
    });
    if let Err(error) = started {
        tracing::warn!(
            "changes of the accounts are not noticed by themselves ({error}): run `systemctl reload ecconfigd` after each",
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

fn run(mut inotify: Inotify, changed: impl Fn()) {
    let mut buffer = [0; 4096];
    loop {
        let events = match inotify.read_events_blocking(&mut buffer) {
            Ok(events) => events,
            Err(error) => {
                return tracing::warn!(
                    "changes of the accounts are not noticed by themselves any more ({error}): run `systemctl reload ecconfigd` after each"
                );
            }
        };
        let is_account = |name: &OsStr| ACCOUNTS.iter().any(|file| name == *file);
        if events.filter_map(|event| event.name).any(is_account) {
            changed();
        }
    }
}
