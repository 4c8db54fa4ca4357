//! The index of a pack (gitformat-pack(5), "Version 2 pack-*.idx files").

use std::io;
use std::path::Path;

use git2::Oid;

const HEAD: usize = 8;
const FANOUT: usize = 256 * 4;
const HASH: usize = 20;
/// An offset with this bit set is an index into the table of 64-bit offsets.
const LARGE: u32 = 1 << 31;

/// The objects of a pack, sorted by ID, with their offsets in the pack.
pub struct PackIndex(pub Vec<(Oid, u64)>);

impl PackIndex {
    /// Reads an index file.
    ///
    /// # Errors
    /// If the file cannot be read or is not a version 2 index.
    pub fn read(path: &Path) -> io::Result<Self> {
        let bytes = std::fs::read(path)?;
        Self::parse(&bytes)
            .ok_or_else(|| io::Error::new(io::ErrorKind::InvalidData, "corrupt pack index"))
    }

    /// Parses a version 2 index (gitformat-pack(5)). Returns `None` if it is truncated or has a different version.
    pub fn parse(bytes: &[u8]) -> Option<Self> {
        let rest = bytes.strip_prefix(b"\xfftOc\0\0\0\x02")?;
        let count = number(rest, FANOUT - 4)? as usize;
        let ids = FANOUT;
        let offsets = FANOUT + count.checked_mul(HASH + 4)?;
        let large = offsets + count * 4;
        let objects = (0..count).map(|index| {
            let id = rest.get(ids + index * HASH..)?.get(..HASH)?;
            let offset = match number(rest, offsets + index * 4)? {
                offset if offset & LARGE == 0 => u64::from(offset),
                flagged => {
                    let at = large + (flagged & !LARGE) as usize * 8;
                    u64::from(number(rest, at)?) << 32 | u64::from(number(rest, at + 4)?)
                }
            };
            Some((Oid::from_bytes(id).ok()?, offset))
        });
        objects.collect::<Option<_>>().map(Self)
    }

    /// The CRC-32 of an object's entry. `bytes` must be the data that this index was parsed from.
    pub fn checksum(&self, bytes: &[u8], id: Oid) -> Option<u32> {
        let position = self.0.binary_search_by_key(&id, |(id, _)| *id).ok()?;
        number(bytes, HEAD + FANOUT + self.0.len() * HASH + position * 4)
    }

    /// The number of objects in the index at `path`. Reads only the header.
    ///
    /// # Errors
    /// If the file cannot be read or is not a version 2 index.
    pub fn count(path: &Path) -> io::Result<u32> {
        use std::os::unix::fs::FileExt;
        let mut count = [0; 4];
        std::fs::File::open(path)?.read_exact_at(&mut count, (HEAD + FANOUT - 4) as u64)?;
        Ok(u32::from_be_bytes(count))
    }
}

fn number(bytes: &[u8], at: usize) -> Option<u32> {
    Some(u32::from_be_bytes(bytes.get(at..)?.first_chunk().copied()?))
}
