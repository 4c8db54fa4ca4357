//! The body of a response that contains a pack.

use std::pin::Pin;
use std::task::{Context, Poll};
use std::{io, mem};

use bytes::Bytes;
use ecconfigd_git::protocol::{Band, Sideband};
use ecconfigd_http::limits::STREAMED_RESPONSE_BYTES;
use ecconfigd_http::response::{Body, full};
use ecconfigd_repository::Spool;
use http_body_util::BodyExt;
use hyper::body::Frame;
use tokio::task::{JoinHandle, spawn_blocking};

/// How many bytes of the pack are read and framed at a time. A slow client holds at most two chunks in memory, because
/// hyper only requests the next one when the previous one is almost sent.
const CHUNK: usize = STREAMED_RESPONSE_BYTES / 2;
/// Space for the packet headers of one chunk, which is enough even with the smallest packet size.
const FRAMING: usize = 512;

/// Sends `lines`, followed by the pack on the side-band.
pub(crate) fn pack_body(lines: Vec<u8>, pack: Spool, sideband: Sideband) -> Body {
    if let Spool::Memory(content) = &pack {
        let mut body = lines;
        sideband.write(&mut body, Band::Data, content);
        sideband.finish(&mut body);
        return full(body);
    }
    PackBody { pack, sideband, offset: 0, next: Next::Ready(lines) }.boxed_unsync()
}

/// Reads each chunk of the pack on demand, without read-ahead.
struct PackBody {
    pack: Spool,
    sideband: Sideband,
    /// The offset of the next chunk.
    offset: u64,
    next: Next,
}

/// The next step in producing the body.
enum Next {
    Ready(Vec<u8>),
    Chunk,
    Reading(JoinHandle<io::Result<Bytes>>),
    End,
}

impl PackBody {
    /// The pack is usually in the page cache, where reading it is cheaper than handing the read to another thread.
    fn read_chunk(&mut self) -> Next {
        let offset = self.offset;
        self.offset += CHUNK as u64;
        if let Some(chunk) = self.pack.read_cached_at(offset, CHUNK) {
            return Next::Ready(self.framed(&chunk));
        }
        let pack = self.pack.clone();
        Next::Reading(spawn_blocking(move || pack.read_at(offset, CHUNK)))
    }

    fn framed(&self, chunk: &[u8]) -> Vec<u8> {
        let mut framed = Vec::with_capacity(chunk.len() + FRAMING);
        self.sideband.write(&mut framed, Band::Data, chunk);
        framed
    }

    fn finish(&self) -> Vec<u8> {
        let mut end = Vec::new();
        self.sideband.finish(&mut end);
        end
    }

    /// Reports a failure on side-band 3, because the status has already been sent. The body then ends normally, since
    /// hyper would discard the message if the body failed.
    ///
    /// # Errors
    /// `error`, if the client does not support side-bands. This aborts the response.
    fn fail(&mut self, error: io::Error) -> io::Result<Vec<u8>> {
        tracing::error!(
            "fetch failed: cannot read the pack while sending it: {error}; check the disk that holds the \
             spool directory"
        );
        self.next = Next::End;
        if self.sideband == Sideband::None {
            return Err(error);
        }
        let mut message = Vec::new();
        let text = b"internal server error (see the server's log)";
        self.sideband.write(&mut message, Band::Fatal, text);
        Ok(message)
    }
}

impl hyper::body::Body for PackBody {
    type Data = Bytes;
    type Error = io::Error;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<io::Result<Frame<Bytes>>>> {
        let data = match mem::replace(&mut self.next, Next::End) {
            Next::Ready(data) => {
                self.next = Next::Chunk;
                data
            }
            Next::Chunk if self.offset >= self.pack.len() => self.finish(),
            Next::Chunk => {
                self.next = self.read_chunk();
                return self.poll_frame(context);
            }
            Next::Reading(mut reading) => {
                let Poll::Ready(read) = Pin::new(&mut reading).poll(context) else {
                    self.next = Next::Reading(reading);
                    return Poll::Pending;
                };
                self.next = Next::Chunk;
                match read.map_err(io::Error::other).flatten() {
                    Ok(chunk) => self.framed(&chunk),
                    Err(error) => self.fail(error)?,
                }
            }
            Next::End => return Poll::Ready(None),
        };
        Poll::Ready(Some(Ok(Frame::data(data.into()))))
    }
}

#[cfg(test)]
mod tests {
    use std::io::Write;

    use super::*;

    /// The response for a pack whose file has been truncated to half its length.
    async fn truncated_response(sideband: Sideband) -> io::Result<Bytes> {
        let mut file = tempfile::tempfile().unwrap();
        file.write_all(&[0; CHUNK]).unwrap();
        let pack = Spool::File(file.into(), 2 * CHUNK as u64);
        Ok(pack_body(Vec::new(), pack, sideband).collect().await?.to_bytes())
    }

    #[tokio::test]
    async fn unreadable_pack_ends_with_a_message_or_aborts_the_response() {
        let response = truncated_response(Sideband::Large).await.unwrap();
        assert!(response.ends_with(b"\x03internal server error (see the server's log)"));
        assert!(truncated_response(Sideband::None).await.is_err());
    }
}
