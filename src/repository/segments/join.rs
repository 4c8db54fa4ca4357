//! Joins packs (gitformat-pack(5)).
//!
//! Entries can be moved: a delta refers to its base by id or by distance, and neither changes. Only
//! the number of objects in the header and the hash at the end are new.

use std::fs::File;
use std::io::{self, BufReader, BufWriter, Read, Write};

use sha1::{Digest, Sha1};

use super::segment_file::Segment;
use crate::Spool;
use crate::objects::pack_reuse::StoredEntries;

const HEAD: usize = 12;
const HASH: usize = 20;
/// The number of bytes that are copied at a time.
const CHUNK: usize = 64 << 10;

/// A part of a joined pack.
pub(super) enum PackPart<'a> {
    /// The pack of a segment.
    Segment(&'a Segment),
    /// A pack that was built for this answer.
    Built(&'a Spool),
    /// Entries of the packs of the repository.
    Stored(&'a StoredEntries),
    /// A single entry.
    Entry(&'a [u8]),
}

/// Why packs could not be joined.
pub(super) enum Failed {
    /// The part with this number is damaged or missing.
    Damaged(usize),
    Io(io::Error),
}

impl From<io::Error> for Failed {
    fn from(error: io::Error) -> Self {
        Self::Io(error)
    }
}

/// Writes the parts as one pack. Each part is checked with its own hash; if this fails, the output
/// is unusable.
pub(super) fn join(
    parts: &[PackPart<'_>],
    objects: usize,
    out: &mut impl Write,
) -> Result<(), Failed> {
    // Stored entries come in pieces of a few bytes.
    let out = &mut BufWriter::new(out);
    let mut out = HashingWriter { out, hash: Sha1::new() };
    out.write(&head(objects))?;
    for (index, part) in parts.iter().enumerate() {
        match part {
            PackPart::Entry(bytes) => out.write(bytes)?,
            PackPart::Stored(entries) => entries.copy(|bytes| out.write(bytes))?,
            PackPart::Built(spool) => copy(spool.reader(), spool.len(), index, &mut out)?,
            PackPart::Segment(segment) => {
                let file = File::open(&segment.path).map_err(|_| Failed::Damaged(index))?;
                copy(BufReader::with_capacity(CHUNK, file), segment.pack, index, &mut out)?;
            }
        }
    }
    let hash = out.hash.finalize();
    out.out.write_all(&hash)?;
    Ok(out.out.flush()?)
}

fn head(objects: usize) -> [u8; HEAD] {
    let objects = u32::try_from(objects).expect("no repository has so many objects");
    let mut head = *b"PACK\0\0\0\x02\0\0\0\0";
    head[8..].copy_from_slice(&objects.to_be_bytes());
    head
}

/// Copies the entries of a pack, without its header and hash.
fn copy<W: Write>(
    mut pack: impl Read,
    length: u64,
    index: usize,
    out: &mut HashingWriter<'_, W>,
) -> Result<(), Failed> {
    let damaged = |_| Failed::Damaged(index);
    let mut hash = Sha1::new();
    let mut head = [0; HEAD];
    pack.read_exact(&mut head).map_err(damaged)?;
    hash.update(head);
    let mut left = length.checked_sub((HEAD + HASH) as u64).ok_or(Failed::Damaged(index))?;
    let mut buffer = vec![0; CHUNK];
    while left > 0 {
        let chunk = &mut buffer[..CHUNK.min(usize::try_from(left).unwrap_or(CHUNK))];
        pack.read_exact(chunk).map_err(damaged)?;
        hash.update(&*chunk);
        out.write(chunk)?;
        left -= chunk.len() as u64;
    }
    let mut end = [0; HASH];
    pack.read_exact(&mut end).map_err(damaged)?;
    match hash.finalize()[..] == end {
        true => Ok(()),
        false => Err(Failed::Damaged(index)),
    }
}

struct HashingWriter<'a, W> {
    out: &'a mut W,
    hash: Sha1,
}

impl<W: Write> HashingWriter<'_, W> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<()> {
        self.hash.update(bytes);
        self.out.write_all(bytes)
    }
}
