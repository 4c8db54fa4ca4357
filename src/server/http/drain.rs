//! The shutdown signal.

use tokio::sync::watch;

/// Signals all parts of the server to finish their current work and start nothing new.
#[derive(Clone, Debug)]
pub struct Drain(watch::Receiver<bool>);

impl Drain {
    /// Creates the signal and its trigger. Send `true` to start the shutdown.
    pub fn new() -> (watch::Sender<bool>, Self) {
        let (sender, receiver) = watch::channel(false);
        (sender, Self(receiver))
    }

    /// Whether shutdown has started.
    pub fn is_requested(&self) -> bool {
        *self.0.borrow()
    }

    /// Waits until shutdown starts.
    pub async fn requested(&mut self) {
        // Dropping the sender also means shutdown.
        let _ = self.0.wait_for(|&stopping| stopping).await;
    }
}
