//! Limits how much data is buffered from an unauthenticated HTTP/2 client.
//!
//! The flow-control window cannot do this, because it must be large for pushes: see [`HTTP2_WINDOW`].
//!
//! [`HTTP2_WINDOW`]: crate::limits::HTTP2_WINDOW

use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::task::{Context, Poll, Waker};

use parking_lot::Mutex;

use crate::limits::MAX_UNAUTHENTICATED_READ_AHEAD;

/// The data received on one connection that has not been consumed yet.
#[derive(Default)]
pub(crate) struct ReadAhead {
    is_limited: AtomicBool,
    /// Bytes read from the socket, minus the body bytes consumed since. Heads and TLS and HTTP/2 overhead count until
    /// no request is in flight.
    waiting: AtomicUsize,
    reader: Mutex<Option<Waker>>,
}

impl ReadAhead {
    /// Starts enforcing the limit.
    pub(crate) fn limit(&self) {
        self.is_limited.store(true, Ordering::Relaxed);
    }

    /// Lets the client send as much as HTTP/2 allows.
    pub(crate) fn lift_limit(&self) {
        if self.is_limited.swap(false, Ordering::Relaxed) {
            self.wake_reader();
        }
    }

    /// Ready when the socket may be read.
    pub(crate) fn poll_capacity(&self, context: &mut Context<'_>) -> Poll<()> {
        if !self.is_full() {
            return Poll::Ready(());
        }
        *self.reader.lock() = Some(context.waker().clone());
        // Space may have been freed before the waker was stored.
        if self.is_full() { Poll::Pending } else { Poll::Ready(()) }
    }

    /// Counts bytes read from the socket.
    pub(crate) fn record_read(&self, bytes: usize) {
        if self.is_limited() {
            self.waiting.fetch_add(bytes, Ordering::Relaxed);
        }
    }

    /// Counts body bytes that have been consumed.
    pub(crate) fn record_consumed(&self, bytes: usize) {
        if self.is_limited() {
            let rest = |waiting: usize| Some(waiting.saturating_sub(bytes));
            let _ = self.waiting.fetch_update(Ordering::Relaxed, Ordering::Relaxed, rest);
            self.wake_reader();
        }
    }

    /// Resets the count when no request is in flight.
    pub(crate) fn reset(&self) {
        if self.is_limited() {
            self.waiting.store(0, Ordering::Relaxed);
            self.wake_reader();
        }
    }

    fn is_limited(&self) -> bool {
        self.is_limited.load(Ordering::Relaxed)
    }

    fn is_full(&self) -> bool {
        self.is_limited() && self.waiting.load(Ordering::Relaxed) >= MAX_UNAUTHENTICATED_READ_AHEAD
    }

    fn wake_reader(&self) {
        if let Some(reader) = self.reader.lock().take() {
            reader.wake();
        }
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;
    use std::task::Wake;

    use super::*;

    #[derive(Default)]
    struct Woken(AtomicBool);

    impl Wake for Woken {
        fn wake(self: Arc<Self>) {
            self.0.store(true, Ordering::Relaxed);
        }
    }

    fn is_woken_by(free_space: fn(&ReadAhead)) -> bool {
        let read_ahead = ReadAhead::default();
        let woken = Arc::new(Woken::default());
        let waker = Waker::from(woken.clone());
        let mut context = Context::from_waker(&waker);
        read_ahead.limit();
        read_ahead.record_read(MAX_UNAUTHENTICATED_READ_AHEAD - 1);
        assert!(read_ahead.poll_capacity(&mut context).is_ready());
        read_ahead.record_read(1);
        assert!(read_ahead.poll_capacity(&mut context).is_pending());
        free_space(&read_ahead);
        woken.0.load(Ordering::Relaxed) && read_ahead.poll_capacity(&mut context).is_ready()
    }

    #[test]
    fn blocked_reader_is_woken_when_space_is_freed() {
        assert!(is_woken_by(|read_ahead| read_ahead.record_consumed(1)));
        assert!(is_woken_by(ReadAhead::reset));
        assert!(is_woken_by(ReadAhead::lift_limit));
        assert!(!is_woken_by(|read_ahead| read_ahead.record_read(1)));
    }
}
