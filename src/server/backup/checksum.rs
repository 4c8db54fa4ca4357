//! File checksums, computed while reading.

use std::io::{self, Read};

use data_encoding::HEXLOWER;
use serde::{Deserialize, Serialize};
use sha1::Sha1;
use sha2::{Digest, Sha256};

/// The length of the hash at the end of packs and their indexes, in bytes.
pub(super) const TRAILER: usize = 20;

/// The length and checksum of a file in an archive.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Checksum {
    bytes: u64,
    /// SHA-256, hex-encoded.
    sha256: String,
}

/// Reads a given number of bytes and computes their checksum.
pub(super) struct ChecksumReader<R> {
    inner: R,
    left: u64,
    read: u64,
    sha256: Sha256,
    /// The hash of everything except the last 20 bytes.
    sha1: Sha1,
    trailer: Vec<u8>,
}

impl<R: Read> ChecksumReader<R> {
    pub(super) fn new(inner: R, length: u64) -> Self {
        Self {
            inner,
            left: length,
            read: 0,
            sha256: Sha256::new(),
            sha1: Sha1::new(),
            trailer: Vec::new(),
        }
    }

    /// The checksum. Fails if the input was shorter than expected.
    pub(super) fn finish(self) -> io::Result<Checksum> {
        if self.left > 0 {
            return Err(io::Error::new(io::ErrorKind::UnexpectedEof, "the file was truncated"));
        }
        Ok(Checksum { bytes: self.read, sha256: HEXLOWER.encode(&self.sha256.finalize()) })
    }

    /// The last 20 bytes, if they are the SHA-1 hash of everything before them, as in packs
    /// (gitformat-pack(5)).
    pub(super) fn trailer(&self) -> Option<&[u8]> {
        let is_valid = self.sha1.clone().finalize()[..] == self.trailer[..];
        is_valid.then_some(&self.trailer)
    }
}

impl<R: Read> Read for ChecksumReader<R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let limit = usize::try_from(self.left).unwrap_or(usize::MAX).min(buffer.len());
        let read = self.inner.read(&mut buffer[..limit])?;
        let new = &buffer[..read];
        self.sha256.update(new);

        let left_before_trailer = self.left.saturating_sub(TRAILER as u64);
        let (body, trailer) = new.split_at(left_before_trailer.min(read as u64) as usize);
        self.sha1.update(body);
        self.trailer.extend_from_slice(trailer);

        self.left -= read as u64;
        self.read += read as u64;
        Ok(read)
    }
}
