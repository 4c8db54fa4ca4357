//! The bodies of requests, from memory or from a file.

use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::task::{Context, Poll};

use bytes::Bytes;
use hyper::body::{Body, Frame, SizeHint};

/// Bytes that are read and sent at a time.
const CHUNK: u64 = 64 << 10;

/// The content of a request. It can be sent any number of times.
#[derive(Clone)]
pub(super) enum RequestContent {
    Memory(Bytes),
    /// A file and its length in bytes.
    File(Arc<File>, u64),
}

/// [`RequestContent`] that is being sent once.
pub(super) struct RequestStream {
    content: RequestContent,
    sent: SentBytes,
}

/// Counts the bytes that were sent so far.
#[derive(Clone, Default)]
pub(super) struct SentBytes(Arc<AtomicU64>);

impl RequestContent {
    pub(super) fn empty() -> Self {
        Self::Memory(Bytes::new())
    }

    /// Bytes.
    pub(super) fn len(&self) -> u64 {
        match self {
            Self::Memory(bytes) => bytes.len() as u64,
            Self::File(_, length) => *length,
        }
    }

    /// A stream from the first byte.
    pub(super) fn stream(&self) -> RequestStream {
        RequestStream { content: self.clone(), sent: SentBytes::default() }
    }

    fn read_chunk(&self, offset: u64) -> io::Result<Bytes> {
        let length = CHUNK.min(self.len() - offset) as usize;
        match self {
            Self::Memory(bytes) => Ok(bytes.slice(offset as usize..offset as usize + length)),
            Self::File(file, _) => {
                let mut chunk = vec![0; length];
                file.read_exact_at(&mut chunk, offset).map(|()| chunk.into())
            }
        }
    }
}

impl RequestStream {
    /// Bytes in all.
    pub(super) fn len(&self) -> u64 {
        self.content.len()
    }

    pub(super) fn sent(&self) -> SentBytes {
        self.sent.clone()
    }
}

impl SentBytes {
    pub(super) fn get(&self) -> u64 {
        self.0.load(Ordering::Relaxed)
    }
}

impl Body for RequestStream {
    type Data = Bytes;
    type Error = io::Error;

    /// Reads files in place: the runtime serves this connection alone, so nothing else has to wait.
    fn poll_frame(
        self: Pin<&mut Self>,
        _: &mut Context<'_>,
    ) -> Poll<Option<io::Result<Frame<Bytes>>>> {
        let offset = self.sent.get();
        if offset == self.content.len() {
            return Poll::Ready(None);
        }
        let chunk = self.content.read_chunk(offset);
        if let Ok(chunk) = &chunk {
            self.sent.0.store(offset + chunk.len() as u64, Ordering::Relaxed);
        }
        Poll::Ready(Some(chunk.map(Frame::data)))
    }

    fn is_end_stream(&self) -> bool {
        self.sent.get() == self.content.len()
    }

    fn size_hint(&self) -> SizeHint {
        SizeHint::with_exact(self.content.len() - self.sent.get())
    }
}
