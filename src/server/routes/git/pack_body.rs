//! The body of an answer that has a pack.

use std::pin::Pin;
use std::task::{Context, Poll};
use std::{io, mem};

use bytes::Bytes;
use ecconfigd_git::protocol::{Band, Sideband};
use ecconfigd_http::limits::ANSWER_IN_PIECES;
use ecconfigd_http::response::{Body, full};
use ecconfigd_repository::Spool;
use http_body_util::BodyExt;
use hyper::body::Frame;
use tokio::task::{JoinHandle, spawn_blocking};

/// Bytes of the pack that are read and framed at a time. A slow client keeps two pieces in memory
/// at most: hyper asks for the next one when little is left of the one before.
const PIECE: usize = ANSWER_IN_PIECES / 2;
/// Room for the heads of the packets of one piece, however small the client wants them.
const FRAMING: usize = 512;

/// The body: the lines, then the pack in its side-band.
pub(crate) fn pack_body(lines: Vec<u8>, pack: Spool, sideband: Sideband) -> Body {
    if let Spool::Memory(content) = &pack {
        let mut body = lines;
        sideband.write(&mut body, Band::Data, content);
        sideband.finish(&mut body);
        return full(body);
    }
    PackBody { pack, sideband, offset: 0, next: Next::Ready(lines) }.boxed_unsync()
}

/// Reads each piece of the pack when hyper asks for it, and none ahead.
struct PackBody {
    pack: Spool,
    sideband: Sideband,
    /// Where the next piece begins.
    offset: u64,
    next: Next,
}

/// What hyper gets when it asks the next time.
enum Next {
    Ready(Vec<u8>),
    Piece,
    Reading(JoinHandle<io::Result<Bytes>>),
    End,
}

impl PackBody {
    /// Mostly the system has the pack in memory, and handing the read to another thread would cost more than the read.
    fn read_piece(&mut self) -> Next {
        let offset = self.offset;
        self.offset += PIECE as u64;
        if let Some(piece) = self.pack.read_cached_at(offset, PIECE) {
            return Next::Ready(self.framed(&piece));
        }
        let pack = self.pack.clone();
        Next::Reading(spawn_blocking(move || pack.read_at(offset, PIECE)))
    }

    fn framed(&self, piece: &[u8]) -> Vec<u8> {
        let mut framed = Vec::with_capacity(piece.len() + FRAMING);
        self.sideband.write(&mut framed, Band::Data, piece);
        framed
    }

    fn finish(&self) -> Vec<u8> {
        let mut end = Vec::new();
        self.sideband.finish(&mut end);
        end
    }

    /// Tells the client of a failure in side-band 3, as the status has been sent already. The body ends in
    /// order then: hyper would discard the message together with a body that fails.
    ///
    /// # Errors
    /// The same failure if the client has no side-bands: the answer is broken off.
    fn fail(&mut self, error: io::Error) -> io::Result<Vec<u8>> {
        tracing::error!(
            "a pack could not be read while it was being sent, and the client's fetch fails: {error}; look at the disk that has the spool directory"
        );
        self.next = Next::End;
        if self.sideband == Sideband::None {
            return Err(error);
        }
        let mut message = Vec::new();
        let text = b"the server failed; its log tells its administrator why";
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
                self.next = Next::Piece;
                data
            }
            Next::Piece if self.offset >= self.pack.len() => self.finish(),
            Next::Piece => {
                self.next = self.read_piece();
                return self.poll_frame(context);
            }
            Next::Reading(mut reading) => {
                let Poll::Ready(read) = Pin::new(&mut reading).poll(context) else {
                    self.next = Next::Reading(reading);
                    return Poll::Pending;
                };
                self.next = Next::Piece;
                let read = read.map_err(io::Error::other).flatten();
                read.map(|piece| self.framed(&piece)).or_else(|error| self.fail(error))?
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

    /// The answer with a pack whose file has lost its second half.
    async fn cut_short(sideband: Sideband) -> io::Result<Bytes> {
        let mut file = tempfile::tempfile().unwrap();
        file.write_all(&[0; PIECE]).unwrap();
        let pack = Spool::File(file.into(), 2 * PIECE as u64);
        Ok(pack_body(Vec::new(), pack, sideband).collect().await?.to_bytes())
    }

    #[tokio::test]
    async fn a_pack_that_cannot_be_read_ends_with_a_message_or_is_broken_off() {
        let answer = cut_short(Sideband::Large).await.unwrap();
        assert!(answer.ends_with(b"\x03the server failed; its log tells its administrator why"));
        assert!(cut_short(Sideband::None).await.is_err());
    }
}
