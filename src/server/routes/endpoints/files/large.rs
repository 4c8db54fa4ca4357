//! Large files are streamed from a temporary copy on disk. Concurrent clients share one copy, so memory use does not
//! grow with the number of slow clients.

use std::collections::HashMap;
use std::io;
use std::net::IpAddr;
use std::path::Path;
use std::pin::Pin;
use std::sync::{Arc, Weak};
use std::task::{Context, Poll, ready};

use bytes::Bytes;
use ecconfigd_control::Error;
use ecconfigd_control::limits::{MAX_LARGE_FILES, MAX_LARGE_FILES_PER_ADDRESS};
use ecconfigd_git::protocol::Id;
use ecconfigd_http::limits::FILE_CHUNK;
use ecconfigd_http::{Quota, QuotaShare};
use ecconfigd_repository::{Spool, Subcluster};
use hyper::body::{Body, Frame, SizeHint};
use parking_lot::Mutex;
use tokio::task::{JoinHandle, spawn_blocking};

/// A temporary copy of a large file, deleted on drop.
pub(crate) struct LargeFile {
    pub(crate) spool: Spool,
    pub(crate) is_text: bool,
    /// The copy's share of the disk quota, charged to the first client that requested the file.
    _share: QuotaShare,
}

/// The copies that are currently in use.
pub(crate) struct LargeFiles {
    copies: Mutex<HashMap<Id, Weak<LargeFile>>>,
    disk: Arc<Quota>,
}

impl Default for LargeFiles {
    fn default() -> Self {
        let disk = Quota::new(MAX_LARGE_FILES, MAX_LARGE_FILES_PER_ADDRESS);
        Self { copies: Mutex::default(), disk }
    }
}

impl LargeFiles {
    /// Returns the copy of a file, creating it in `spool_dir` if needed. Creating it blocks, and briefly loads the
    /// entire file into memory.
    ///
    /// # Errors
    /// [`Error::Busy`] if the disk quota is exhausted, and I/O errors.
    pub(crate) fn get(
        &self,
        subcluster: &Subcluster,
        id: Id,
        length: u64,
        client: IpAddr,
        spool_dir: &Path,
    ) -> Result<Arc<LargeFile>, Error> {
        // Another request may have created the copy while this one waited for a worker.
        if let Some(file) = self.find(id) {
            return Ok(file);
        }
        let share = self.disk.take(client, usize::try_from(length).unwrap_or(usize::MAX))?;
        let (spool, is_text) = subcluster.spool_file(id, spool_dir)?;
        let file = Arc::new(LargeFile { spool, is_text, _share: share });
        let mut copies = self.copies.lock();
        copies.retain(|_, file| file.strong_count() > 0);
        copies.insert(id, Arc::downgrade(&file));
        Ok(file)
    }

    /// The existing copy of a file, if any.
    pub(crate) fn find(&self, id: Id) -> Option<Arc<LargeFile>> {
        self.copies.lock().get(&id)?.upgrade()
    }
}

/// Reads each chunk of the file on demand, without read-ahead.
pub(crate) struct FileBody {
    file: Arc<LargeFile>,
    offset: u64,
    end: u64,
    reading: Option<JoinHandle<io::Result<Bytes>>>,
}

impl FileBody {
    /// Streams the bytes in `start..end`.
    pub(crate) fn new(file: Arc<LargeFile>, start: u64, end: u64) -> Self {
        Self { file, offset: start, end, reading: None }
    }
}

impl Body for FileBody {
    type Data = Bytes;
    type Error = io::Error;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<io::Result<Frame<Bytes>>>> {
        if self.is_end_stream() {
            return Poll::Ready(None);
        }
        let file = self.file.clone();
        let offset = self.offset;
        let length = FILE_CHUNK.min(usize::try_from(self.end - offset).unwrap_or(FILE_CHUNK));
        let reading = self
            .reading
            .get_or_insert_with(|| spawn_blocking(move || file.spool.read_at(offset, length)));
        let read = ready!(Pin::new(reading).poll(context)).map_err(io::Error::other).flatten();
        self.reading = None;
        if let Ok(chunk) = &read {
            self.offset += chunk.len() as u64;
        }
        Poll::Ready(Some(read.map(Frame::data)))
    }

    fn is_end_stream(&self) -> bool {
        self.offset == self.end
    }

    fn size_hint(&self) -> SizeHint {
        SizeHint::with_exact(self.end - self.offset)
    }
}
