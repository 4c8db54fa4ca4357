//! Periodic work beside the long poll, which blocks the main thread for minutes.

use std::thread;
use std::time::Duration;

use super::NewHost;
use crate::node::environment::NodeEnvironment;
use crate::{Context, Error};

/// Runs `task` until the process exits. It returns the delay before its next run.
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
            thread::sleep(task(Context {
                layout: &layout,
                environment: Some(&environment),
                host: &*host,
            }));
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
