//! Large bodies: sent from files in chunks, and spooled to disk before they are parsed.

use std::fs::File;
use std::io::{self, BufRead, BufReader, Read, Write};
use std::path::Path;

use bytes::Bytes;
use ecconfigd_repository::{Error, Spool, SpoolWriter};
use http_body_util::channel::Channel;
use http_body_util::{BodyExt, Empty, Full};
use hyper::body::Incoming;
use tokio::task;

use super::wire::MemberBody;

const CHUNK_SIZE: usize = 128 << 10;
/// Maximum number of chunks buffered for a slow member.
const MAX_WAITING_CHUNKS: usize = 2;
/// The maximum size of a spooled body in bytes, which is twice the size limit for a push.
const MAX_SPOOLED: u64 = 4 << 30;

pub fn empty() -> MemberBody {
    Empty::new().map_err(|never| match never {}).boxed_unsync()
}

pub fn bytes(content: Vec<u8>) -> MemberBody {
    Full::new(Bytes::from(content)).map_err(|never| match never {}).boxed_unsync()
}

pub fn file(file: File) -> MemberBody {
    in_chunks(move |buffer| (&file).read(buffer))
}

pub fn spool(spool: Spool) -> MemberBody {
    let mut offset = 0;
    in_chunks(move |buffer| {
        let chunk = spool.read_at(offset, buffer.len())?;
        buffer[..chunk.len()].copy_from_slice(&chunk);
        offset += chunk.len() as u64;
        Ok(chunk.len())
    })
}

/// A body that a blocking thread fills by calling `read`, until that returns 0 bytes.
fn in_chunks(mut read: impl FnMut(&mut [u8]) -> io::Result<usize> + Send + 'static) -> MemberBody {
    let (mut sender, channel) = Channel::<Bytes, io::Error>::new(MAX_WAITING_CHUNKS);
    let runtime = tokio::runtime::Handle::current();
    task::spawn_blocking(move || {
        loop {
            let mut buffer = vec![0; CHUNK_SIZE];
            match read(&mut buffer) {
                Ok(0) => return,
                Ok(length) => buffer.truncate(length),
                Err(error) => return sender.abort(error),
            }
            // The peer has closed the connection.
            if runtime.block_on(sender.send_data(buffer.into())).is_err() {
                return;
            }
        }
    });
    channel.boxed_unsync()
}

/// Receives a whole body, into a temporary file if it is large. Then lets `work` read it on a blocking thread.
pub async fn spool_and_read<T: Send + 'static>(
    mut body: Incoming,
    spool_dir: &Path,
    work: impl FnOnce(&mut dyn BufRead) -> Result<T, Error> + Send + 'static,
) -> io::Result<T> {
    let mut writer = SpoolWriter::new(spool_dir);
    let mut length = 0;
    while let Some(frame) = body.frame().await {
        let Ok(data) = frame.map_err(io::Error::other)?.into_data() else { continue };
        length += data.len() as u64;
        if length > MAX_SPOOLED {
            return Err(io::Error::other(
                "the data from another member exceeds the maximum size of a push",
            ));
        }
        if usize::try_from(length).is_ok_and(|length| writer.stays_in_memory(length)) {
            writer.write_all(&data)?;
        } else {
            let write = move || writer.write_all(&data).map(|()| writer);
            writer = task::spawn_blocking(write).await??;
        }
    }
    let done = task::spawn_blocking(move || {
        let spool = writer.finish()?;
        work(&mut BufReader::with_capacity(CHUNK_SIZE, spool.reader())).map_err(io::Error::other)
    });
    done.await?
}
