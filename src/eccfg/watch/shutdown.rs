//! Ends `eccfg watch` on SIGTERM and SIGINT, but not while files are being changed.

use std::process::exit;
use std::sync::Arc;
use std::thread;

use parking_lot::{Mutex, MutexGuard};
use tokio::signal::unix::{SignalKind, signal};

use crate::Error;

/// Waits for the signals on a thread of its own, and then exits the process with success.
pub struct Shutdown(Arc<Mutex<()>>);

impl Shutdown {
    /// Starts to wait for the signals.
    pub fn listen() -> Result<Self, Error> {
        let failed = |error| Error::Refused(format!("cannot listen for signals: {error}"));
        let busy = Arc::new(Mutex::new(()));
        let runtime = tokio::runtime::Builder::new_current_thread().enable_io().build();
        let runtime = runtime.map_err(failed)?;
        let entered = runtime.enter();
        let mut terminate = signal(SignalKind::terminate()).map_err(failed)?;
        let mut interrupt = signal(SignalKind::interrupt()).map_err(failed)?;
        drop(entered);
        let watched = busy.clone();
        let exit_on_signal = move || {
            runtime.block_on(async {
                tokio::select! {
                    _ = terminate.recv() => {}
                    _ = interrupt.recv() => {}
                }
            });
            let _idle = watched.lock();
            exit(0);
        };
        thread::Builder::new().name("signals".into()).spawn(exit_on_signal).map_err(failed)?;
        Ok(Self(busy))
    }

    /// Keeps the process alive until the guard is dropped.
    pub fn postpone(&self) -> MutexGuard<'_, ()> {
        self.0.lock()
    }
}
