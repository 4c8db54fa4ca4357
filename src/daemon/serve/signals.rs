//! Signals to the process.

use std::io;
use std::time::Duration;

use tokio::signal::unix::{Signal, SignalKind, signal};
use tokio::time::Instant;

/// A signal that is repeated within this time is the same one: timeout(1) sends it to the process
/// and to its group.
const REPEAT_TIME: Duration = Duration::from_secs(1);

/// The signals that the process handles.
pub(crate) struct Signals {
    terminate: Signal,
    interrupt: Signal,
    hangup: Signal,
}

/// What a signal asks for.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum SignalRequest {
    /// Finish the requests in flight and end. The name of the signal comes with it.
    Stop(&'static str),
    /// Read accounts, certificate and repositories again.
    Reload,
}

impl Signals {
    /// Listens for signals from now on.
    ///
    /// # Errors
    /// If the system refuses it.
    pub(crate) fn listen() -> io::Result<Self> {
        Ok(Self {
            terminate: signal(SignalKind::terminate())?,
            interrupt: signal(SignalKind::interrupt())?,
            hangup: signal(SignalKind::hangup())?,
        })
    }

    /// Waits for the next signal.
    pub(crate) async fn next(&mut self) -> SignalRequest {
        tokio::select! {
            _ = self.terminate.recv() => SignalRequest::Stop("SIGTERM"),
            _ = self.interrupt.recv() => SignalRequest::Stop("SIGINT"),
            _ = self.hangup.recv() => SignalRequest::Reload,
        }
    }

    /// Waits for a signal that asks to stop, and returns its name. Others are kept for later.
    pub(crate) async fn stop(&mut self) -> &'static str {
        tokio::select! {
            _ = self.terminate.recv() => "SIGTERM",
            _ = self.interrupt.recv() => "SIGINT",
        }
    }

    /// Waits for a second signal that asks to stop, and returns its name.
    pub(crate) async fn stop_again(&mut self) -> &'static str {
        let first = Instant::now();
        loop {
            match self.next().await {
                SignalRequest::Stop(signal) if first.elapsed() > REPEAT_TIME => return signal,
                SignalRequest::Stop(signal) => tracing::debug!(
                    "{signal} came a second time within a second, and is taken for the same signal"
                ),
                SignalRequest::Reload => {}
            }
        }
    }
}
