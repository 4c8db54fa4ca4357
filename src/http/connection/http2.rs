//! The tasks that answer the streams of one HTTP/2 connection.

use std::net::IpAddr;
use std::sync::Arc;

use hyper::rt::Executor;
use tokio::sync::Notify;

use super::delivery::Delivery;
use crate::in_flight::RequestsInFlight;
use crate::limits::WRITE_TIMEOUT;

/// Runs each stream in a task of its own, and ends it when the client takes nothing of its answer
/// for [`WRITE_TIMEOUT`]. That resets the stream and no other: behind a reverse proxy, the others
/// are other people's.
#[derive(Clone)]
pub(crate) struct StreamExecutor {
    pub(crate) client: IpAddr,
    pub(crate) requests: Arc<RequestsInFlight>,
    /// Told when the stream that is reset was the last one: nothing moves on the connection then.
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
        tracing::debug!(%client, "{client} does not take an answer: its HTTP/2 stream is reset");
        if self.requests.count() == 0 {
            self.all_stalled.notify_one();
        }
    }
}
