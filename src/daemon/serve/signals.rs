//! Signal handling.

use std::io;
use std::time::Duration;

use tokio::signal::unix::{Signal, SignalKind, signal};
use tokio::time::Instant;

/// A signal repeated within this interval is a duplicate, because timeout(1) signals both the process and its group.
const REPEAT_TIME: Duration = Duration::from_secs(1);

pub(crate) struct Signals {
    terminate: Signal,
    interrupt: Signal,
    hangup: Signal,
}

/// The action that a signal requests.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum SignalRequest {
    /// Finish the requests in flight and exit. Holds the signal's name.
    Stop(&'static str),
    /// Reload the certificate and the repositories.
    Reload,
}

impl Signals {
    /// Installs the signal handlers.
    pub(crate) fn listen() -> io::Result<Self> {
        Ok(Self {
            terminate: signal(SignalKind::terminate())?,
            interrupt: signal(SignalKind::interrupt())?,
            hangup: signal(SignalKind::hangup())?,
        })
    }

    pub(crate) async fn next(&mut self) -> SignalRequest {
        tokio::select! {
            _ = self.terminate.recv() => SignalRequest::Stop("SIGTERM"),
            _ = self.interrupt.recv() => SignalRequest::Stop("SIGINT"),
            _ = self.hangup.recv() => SignalRequest::Reload,
        }
    }

    /// Waits for a stop signal and returns its name. Other signals stay pending.
    pub(crate) async fn stop(&mut self) -> &'static str {
        tokio::select! {
            _ = self.terminate.recv() => "SIGTERM",
            _ = self.interrupt.recv() => "SIGINT",
        }
    }

    /// Waits for a second stop signal and returns its name.
    pub(crate) async fn stop_again(&mut self) -> &'static str {
        let first = Instant::now();
        loop {
            match self.next().await {
                SignalRequest::Stop(signal) if first.elapsed() > REPEAT_TIME => return signal,
                SignalRequest::Stop(signal) => {
                    tracing::debug!("ignoring a duplicate {signal} within one second")
                }
                SignalRequest::Reload => {}
            }
        }
    }
}
