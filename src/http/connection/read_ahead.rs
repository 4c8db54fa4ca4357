//! How much is read from an unauthenticated client of HTTP/2 before anybody wants it.
//!
//! The window of HTTP/2 cannot bound this: it has to be large for pushes, see [`HTTP2_WINDOW`].
//!
//! [`HTTP2_WINDOW`]: crate::limits::HTTP2_WINDOW

use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::task::{Context, Poll, Waker};

use parking_lot::Mutex;

use crate::limits::MAX_UNAUTHENTICATED_READ_AHEAD;

/// What has come over one connection and waits in the server's memory.
#[derive(Default)]
pub(crate) struct ReadAhead {
    is_limited: AtomicBool,
    /// Bytes that were read from the socket, without those of bodies that were taken since. Heads, and what
    /// TLS and HTTP/2 add, count until no request is in flight.
    waiting: AtomicUsize,
    reader: Mutex<Option<Waker>>,
}

impl ReadAhead {
    /// Counts from now on.
    pub(crate) fn limit(&self) {
        self.is_limited.store(true, Ordering::Relaxed);
    }

    /// The client may send as much as HTTP/2 allows.
    pub(crate) fn lift_limit(&self) {
        if self.is_limited.swap(false, Ordering::Relaxed) {
            self.wake_reader();
        }
    }

    /// Ready when the socket may be read.
    pub(crate) fn poll_room(&self, context: &mut Context<'_>) -> Poll<()> {
        if !self.is_full() {
            return Poll::Ready(());
        }
        *self.reader.lock() = Some(context.waker().clone());
        // Room may have been made before the waker was there.
        if self.is_full() { Poll::Pending } else { Poll::Ready(()) }
    }

    /// Counts bytes that have been read from the socket.
    pub(crate) fn has_read(&self, bytes: usize) {
        if self.is_limited() {
            self.waiting.fetch_add(bytes, Ordering::Relaxed);
        }
    }

    /// Counts bytes of a body that have been taken.
    pub(crate) fn has_taken(&self, bytes: usize) {
        if self.is_limited() {
            let rest = |waiting: usize| Some(waiting.saturating_sub(bytes));
            let _ = self.waiting.fetch_update(Ordering::Relaxed, Ordering::Relaxed, rest);
            self.wake_reader();
        }
    }

    /// No request is in flight any more.
    pub(crate) fn is_idle(&self) {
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

    fn is_woken_by(make_room: fn(&ReadAhead)) -> bool {
        let (read_ahead, woken) = (ReadAhead::default(), Arc::new(Woken::default()));
        let waker = Waker::from(woken.clone());
        let mut context = Context::from_waker(&waker);
        read_ahead.limit();
        read_ahead.has_read(MAX_UNAUTHENTICATED_READ_AHEAD - 1);
        assert!(read_ahead.poll_room(&mut context).is_ready());
        read_ahead.has_read(1);
        assert!(read_ahead.poll_room(&mut context).is_pending());
        make_room(&read_ahead);
        woken.0.load(Ordering::Relaxed) && read_ahead.poll_room(&mut context).is_ready()
    }

    #[test]
    fn a_reader_that_waits_goes_on_when_there_is_room() {
        assert!(is_woken_by(|read_ahead| read_ahead.has_taken(1)));
        assert!(is_woken_by(ReadAhead::is_idle));
        assert!(is_woken_by(ReadAhead::lift_limit));
        assert!(!is_woken_by(|read_ahead| read_ahead.has_read(1)));
    }
}
