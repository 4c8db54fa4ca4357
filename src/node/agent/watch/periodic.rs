//! Periodic work beside the long poll, which blocks the main thread for minutes.

use std::thread;
use std::time::Duration;

use parking_lot::{Condvar, Mutex};

use super::NewHost;
use crate::node::environment::NodeEnvironment;
use crate::{Context, Error};

/// The longest pause of a task, and so how late it notices what another eccfg has done.
pub const MAX_PAUSE: Duration = Duration::from_secs(20);

/// Counts the calls of [`wake_all`].
static WAKEUPS: (Mutex<u64>, Condvar) = (Mutex::new(0), Condvar::new());

/// Ends the pause of each task, because the node's state has changed.
pub fn wake_all() {
    *WAKEUPS.0.lock() += 1;
    WAKEUPS.1.notify_all();
}

/// Runs `task` until the process exits. It returns the pause before its next run, which [`wake_all`] can end.
///
/// Each task has its own thread and host, so that neither a slow task nor an unreachable server delays another one.
/// It shares state with updates only through files, as a separate eccfg would.
pub fn spawn(
    context: Context<'_>,
    new_host: NewHost<'_>,
    name: &str,
    mut task: impl FnMut(Context<'_>) -> Duration + Send + 'static,
) -> Result<(), Error> {
    let host = new_host()?;
    let layout = context.layout.clone();
    let repeat = move || {
        let _exit = ExitOnPanic;
        loop {
            let environment = NodeEnvironment::default();
            let seen = *WAKEUPS.0.lock();
            let pause =
                task(Context { layout: &layout, environment: Some(&environment), host: &*host });
            WAKEUPS.1.wait_while_for(&mut WAKEUPS.0.lock(), |count| *count == seen, pause);
        }
    };
    match thread::Builder::new().name(name.into()).spawn(repeat) {
        Ok(_) => Ok(()),
        Err(error) => Err(Error::refused(format!("cannot start the {name} thread: {error}"), [])),
    }
}

/// Has the service manager restart eccfg, which would otherwise continue without the task.
struct ExitOnPanic;

impl Drop for ExitOnPanic {
    fn drop(&mut self) {
        std::process::exit(1);
    }
}
