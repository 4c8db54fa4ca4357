//! The index of a pack (gitformat-pack(5), "Version 2 pack-*.idx files").

use std::io;
use std::path::Path;

use git2::Oid;

use super::writer::HASH;

const HEAD: usize = 8;
const FANOUT: usize = 256 * 4;
/// An offset with this bit set is an index into the table of 64-bit offsets.
const LARGE: u32 = 1 << 31;

/// A parsed index.
pub struct PackIndex {
    /// The objects of the pack, sorted by ID, with their offsets in the pack.
    pub objects: Vec<(Oid, u64)>,
}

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
        // The fan-out table ends with the total. Then come the tables of IDs, CRC-32s, offsets and 64-bit offsets.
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
        Some(Self { objects: objects.collect::<Option<_>>()? })
    }

    /// The IDs of the objects, sorted.
    pub fn ids(&self) -> impl Iterator<Item = Oid> {
        self.objects.iter().map(|(id, _)| *id)
    }

    /// The CRC-32 of an object's entry. `bytes` must be the data that this index was parsed from.
    pub fn checksum(&self, bytes: &[u8], id: Oid) -> Option<u32> {
        let position = self.objects.binary_search_by_key(&id, |(id, _)| *id).ok()?;
        number(bytes, HEAD + FANOUT + self.objects.len() * HASH + position * 4)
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
