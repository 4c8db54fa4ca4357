//! Buffers request and response bodies: in memory if they are small, otherwise in an unnamed temporary file.

use std::fs::File;
use std::io::{self, IoSliceMut, Read, Write};
use std::os::unix::fs::FileExt;
use std::path::Path;
use std::sync::Arc;

use bytes::Bytes;
use rustix::io::{ReadWriteFlags, preadv2};
use tempfile::{SpooledData, SpooledTempFile};

/// Content up to this size, in bytes, stays in memory.
const IN_MEMORY: usize = 256 << 10;

/// A fully written buffer. Several threads can read it at the same time.
#[derive(Clone, Debug)]
pub enum Spool {
    /// Content in memory.
    Memory(Bytes),
    /// An open file and its length in bytes.
    File(Arc<File>, u64),
}

/// Writes the content of a [`Spool`].
pub struct SpoolWriter {
    file: SpooledTempFile,
    written: usize,
}

impl SpoolWriter {
    /// Creates a writer that spills large content to a file in `dir`.
    pub fn new(dir: &Path) -> Self {
        Self { file: SpooledTempFile::new_in(IN_MEMORY, dir), written: 0 }
    }

    /// Whether writing `more` bytes stays in memory and therefore cannot block.
    pub fn stays_in_memory(&self, more: usize) -> bool {
        !self.file.is_rolled() && more <= IN_MEMORY / 4
    }

    /// The number of bytes in memory.
    pub fn in_memory(&self) -> usize {
        if self.file.is_rolled() { 0 } else { self.written }
    }

    /// Finishes writing.
    pub fn finish(self) -> io::Result<Spool> {
        Ok(match self.file.into_inner() {
            SpooledData::InMemory(content) => Spool::Memory(content.into_inner().into()),
            SpooledData::OnDisk(file) => {
                let length = file.metadata()?.len();
                Spool::File(Arc::new(file), length)
            }
        })
    }
}

impl Write for SpoolWriter {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let written = self.file.write(bytes)?;
        self.written += written;
        Ok(written)
    }

    fn flush(&mut self) -> io::Result<()> {
        self.file.flush()
    }
}

impl Spool {
    /// The length in bytes.
    pub fn len(&self) -> u64 {
        match self {
            Self::Memory(content) => content.len() as u64,
            Self::File(_, length) => *length,
        }
    }

    /// Whether the content is empty.
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// Like [`Spool::read_at`], but only if all the bytes are in the page cache (`RWF_NOWAIT` in readv(2)). Never
    /// blocks. Always returns `None` on file systems that do not support the flag.
    pub fn read_cached_at(&self, offset: u64, limit: usize) -> Option<Bytes> {
        let Self::File(file, length) = self else { return self.read_at(offset, limit).ok() };
        let left = usize::try_from(length.saturating_sub(offset)).unwrap_or(limit);
        let mut chunk = vec![0; limit.min(left)];
        let buffers = &mut [IoSliceMut::new(&mut chunk)];
        let read = preadv2(&**file, buffers, offset, ReadWriteFlags::NOWAIT).ok()?;
        (read == chunk.len()).then(|| chunk.into())
    }

    /// Reads up to `limit` bytes at `offset`. The result is empty at the end. Blocks if the content is in a file.
    pub fn read_at(&self, offset: u64, limit: usize) -> io::Result<Bytes> {
        match self {
            Self::Memory(content) => {
                let start = usize::try_from(offset).unwrap_or(usize::MAX).min(content.len());
                Ok(content.slice(start..content.len().min(start.saturating_add(limit))))
            }
            Self::File(file, length) => {
                let limit =
                    limit.min(usize::try_from(length.saturating_sub(offset)).unwrap_or(limit));
                let mut buffer = vec![0; limit];
                file.read_exact_at(&mut buffer, offset)?;
                Ok(buffer.into())
            }
        }
    }

    /// Returns a reader positioned at the start of the content.
    pub fn reader(&self) -> SpoolReader<'_> {
        SpoolReader { spool: self, offset: 0 }
    }
}

/// Reads a [`Spool`] sequentially.
pub struct SpoolReader<'a> {
    spool: &'a Spool,
    offset: u64,
}

impl Read for SpoolReader<'_> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let length = match self.spool {
            Spool::Memory(content) => {
                let start = usize::try_from(self.offset).unwrap_or(usize::MAX).min(content.len());
                (&content[start..]).read(buffer)?
            }
            Spool::File(file, _) => file.read_at(buffer, self.offset)?,
        };
        self.offset += length as u64;
        Ok(length)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn small_and_large_content_round_trips() {
        let dir = tempfile::tempdir().unwrap();
        for length in [0, 10, IN_MEMORY + 10] {
            let content: Vec<u8> = (0..length).map(|n| (n % 251) as u8).collect();
            let mut writer = SpoolWriter::new(dir.path());
            writer.write_all(&content).unwrap();
            let spool = writer.finish().unwrap();
            assert_eq!(matches!(spool, Spool::File(..)), length > IN_MEMORY);
            assert_eq!(spool.len(), length as u64);
            let mut read = Vec::new();
            spool.reader().read_to_end(&mut read).unwrap();
            assert_eq!(read, content);
            let middle = spool.read_at(length as u64 / 2, 4).unwrap();
            assert_eq!(middle, content[length / 2..content.len().min(length / 2 + 4)]);
            assert!(spool.read_at(length as u64, 4).unwrap().is_empty());
        }
        assert_eq!(
            std::fs::read_dir(dir.path()).unwrap().count(),
            0,
            "spool files must be anonymous"
        );
    }

    #[test]
    fn nonblocking_read_returns_everything_or_nothing() {
        let mut file = tempfile::tempfile().unwrap();
        file.write_all(b"012345").unwrap();
        let spool = Spool::File(file.into(), 10);
        assert!(spool.read_cached_at(2, 3).is_none_or(|chunk| chunk == b"234"[..]));
        assert_eq!(spool.read_cached_at(4, 3), None);
    }
}
