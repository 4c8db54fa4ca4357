//! Receives a request body within size and time limits, and spools it to disk if it is large.

use std::io::{BufReader, Read, Write};
use std::path::Path;
use std::sync::Arc;

use bytes::{Bytes, BytesMut};
use ecconfigd_control::limits::{BODY_IDLE_TIMEOUT, BODY_TIMEOUT};
use ecconfigd_control::{App, Caller, Error};
use ecconfigd_http::{QuotaShare, RequestBody};
use ecconfigd_repository::{self as repository, Spool, SpoolWriter};
use flate2::read::GzDecoder;
use http_body_util::BodyExt;
use hyper::body::Body as _;
use hyper::header::{CONTENT_ENCODING, HeaderMap};
use tokio::time::{Instant, timeout};

/// How many bytes are buffered before each write to the spool.
const CHUNK: usize = 256 << 10;

/// A fully received request body.
pub(crate) struct Upload {
    spool: Spool,
    is_gzip: bool,
    /// The body's share of the request body quota.
    _share: QuotaShare,
}

impl Upload {
    /// The size of the body as received.
    pub(crate) fn bytes(&self) -> u64 {
        self.spool.len()
    }

    /// Receives the body without blocking a thread on the client.
    ///
    /// # Errors
    /// [`Error::TooLarge`] if the body exceeds `limit`. It is still read to the end, because git ignores an early
    /// response. Also [`Error::TooSlow`], [`Error::ClientDisconnected`], [`Error::Busy`] if the quota is exhausted, and
    /// disk errors.
    pub(crate) async fn receive(
        headers: &HeaderMap,
        body: RequestBody,
        limit: u64,
        app: &Arc<App>,
        caller: &Caller,
    ) -> Result<Self, Error> {
        match Self::receive_partial(headers, body, limit, app, caller).await? {
            (upload, None) => Ok(upload),
            (_, Some(failure)) => Err(failure),
        }
    }

    /// Like [`Upload::receive`], but if the body is too large or cannot be spooled, returns its prefix and the error.
    ///
    /// # Errors
    /// The other errors of [`Upload::receive`].
    pub(crate) async fn receive_partial(
        headers: &HeaderMap,
        body: RequestBody,
        limit: u64,
        app: &Arc<App>,
        caller: &Caller,
    ) -> Result<(Self, Option<Error>), Error> {
        let is_gzip = match headers.get(CONTENT_ENCODING).map(|value| value.as_bytes()) {
            None | Some(b"identity") => false,
            Some(b"gzip" | b"x-gzip") => true,
            Some(_) => return Err(Error::BadContentType),
        };
        let mut share = app.quotas.bodies.take_for(caller, 0)?;
        let spooler = receive(body, limit, app, caller, &mut share).await?;
        let (spool, failure) = spooler.finish();
        Ok((Self { spool, is_gzip, _share: share }, failure))
    }

    /// A blocking reader of the decompressed body.
    pub(crate) fn reader(&self) -> UploadReader<'_> {
        let plain = self.spool.reader();
        BufReader::new(if self.is_gzip {
            Box::new(GzDecoder::new(BufReader::new(plain)))
        } else {
            Box::new(plain)
        })
    }
}

pub(crate) type UploadReader<'a> = BufReader<Box<dyn Read + 'a>>;

async fn receive(
    mut body: RequestBody,
    limit: u64,
    app: &App,
    caller: &Caller,
    share: &mut QuotaShare,
) -> Result<BodySpooler, Error> {
    let mut spooler = BodySpooler::new(&app.spool_dir);
    let deadline = Instant::now() + BODY_TIMEOUT;
    let mut received = 0;
    // The declared length, or the received length if that is greater.
    let mut length = body.size_hint().lower();
    let mut buffer = BytesMut::new();
    loop {
        // Without the deadline, a client could keep its share by sending a byte now and then.
        let idle_timeout =
            BODY_IDLE_TIMEOUT.min(deadline.saturating_duration_since(Instant::now()));
        let frame = match timeout(idle_timeout, body.frame()).await {
            Err(_) => return Err(Error::TooSlow),
            Ok(None) => break,
            Ok(Some(frame)) => frame.map_err(|_| Error::ClientDisconnected)?,
        };

        let Ok(data) = frame.into_data() else { continue };
        received += data.len() as u64;
        length = length.max(received);
        share.resize(spooler.in_memory() + buffer.len() + data.len())?;
        buffer.extend_from_slice(&data);
        if buffer.len() >= CHUNK {
            spooler = spooler
                .check_length(length, limit)
                .add(buffer.split().freeze(), app, caller)
                .await?;
            share.resize(spooler.in_memory())?;
        }
    }

    let spooler = spooler.check_length(length, limit).add(buffer.freeze(), app, caller).await?;
    share.resize(spooler.in_memory())?;
    Ok(spooler)
}

/// How much of a body stays in memory even if spooling fails. This covers the commands of a push of up to a hundred
/// branches, which are needed to report the failure to git.
const PREFIX_BYTES: usize = 16 << 10;

/// Writes a body to a [`Spool`]. If the disk fails or the body is rejected, it retains the prefix and the error, and
/// discards the rest.
struct BodySpooler {
    writer: Result<SpoolWriter, Error>,
    prefix: Bytes,
}

impl BodySpooler {
    fn new(spool_dir: &Path) -> Self {
        Self { writer: Ok(SpoolWriter::new(spool_dir)), prefix: Bytes::new() }
    }

    /// Appends a chunk.
    ///
    /// # Errors
    /// [`Error::Busy`] if too many writes are in progress. Disk errors are returned by [`BodySpooler::finish`].
    async fn add(mut self, data: Bytes, app: &App, caller: &Caller) -> Result<Self, Error> {
        if self.prefix.is_empty() {
            self.prefix = Bytes::copy_from_slice(&data[..data.len().min(PREFIX_BYTES)]);
        }
        let Ok(mut writer) = self.writer else { return Ok(self) };
        let cannot_block = writer.stays_in_memory(data.len());
        let write = move || writer.write_all(&data).map(|()| writer);
        let written = if cannot_block {
            write()
        } else {
            // Hold the permit until the write ends, because the chunk stays in memory even if the client disconnects.
            app.pools.writes.run(caller.client, write).await?
        };
        let written = written.map_err(|failure| repository::Error::from(failure).into());
        Ok(Self { writer: written, ..self })
    }

    /// Rejects the body if `length` exceeds `limit`.
    fn check_length(self, length: u64, limit: u64) -> Self {
        let Self { writer, prefix } = self;
        let writer = match writer {
            Ok(full) if length > limit => {
                // Deleting a large file can block.
                tokio::task::spawn_blocking(move || drop(full));
                Err(Error::TooLarge(limit))
            }
            other => other,
        };
        Self { writer, prefix }
    }

    /// Bytes of the body that are in memory.
    fn in_memory(&self) -> usize {
        self.writer.as_ref().map_or(0, SpoolWriter::in_memory) + self.prefix.len()
    }

    /// Returns the complete body, or its prefix and the error.
    fn finish(self) -> (Spool, Option<Error>) {
        let finished = self.writer.and_then(|writer| {
            writer.finish().map_err(|failure| repository::Error::from(failure).into())
        });
        match finished {
            Ok(spool) => (spool, None),
            Err(failure) => (Spool::Memory(self.prefix), Some(failure)),
        }
    }
}
