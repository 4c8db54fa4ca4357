//! The tasks that serve the streams of an HTTP/2 connection.

use std::net::IpAddr;
use std::sync::Arc;

use hyper::rt::Executor;
use tokio::sync::Notify;

use super::delivery::Delivery;
use crate::in_flight::RequestsInFlight;
use crate::limits::WRITE_TIMEOUT;

/// Runs each stream in its own task, and cancels it if the client reads nothing for [`WRITE_TIMEOUT`]. Only that stream
/// is reset, because behind a reverse proxy the other streams belong to other users.
#[derive(Clone)]
pub(crate) struct StreamExecutor {
    pub(crate) client: IpAddr,
    pub(crate) requests: Arc<RequestsInFlight>,
    /// Notified when the connection's last stream is reset.
    pub(crate) all_stalled: Arc<Notify>,
}

impl<F: Future<Output = ()> + Send + 'static> Executor<F> for StreamExecutor {
    fn execute(&self, stream: F) {
        let delivery = Arc::new(Delivery::default());
        let executor = self.clone();
        // Not supervised: a panic resets only this stream.
        tokio::spawn(async move {
            tokio::select! {
                () = delivery.clone().watch(stream) => {}
                () = delivery.stalled(WRITE_TIMEOUT.get()) => executor.stalled(),
            }
        });
    }
}

impl StreamExecutor {
    /// Called when the stream has been dropped.
    fn stalled(&self) {
        let client = self.client;
        tracing::debug!(%client, "reset an HTTP/2 stream: {client} is not reading the response");
        if self.requests.count() == 0 {
            self.all_stalled.notify_one();
        }
    }
}
