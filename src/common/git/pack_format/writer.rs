//! Writes a pack and its index in memory from already compressed entries (gitformat-pack(5)). libgit2 can write an
//! index only to a file, and recompresses every object.

use std::fs::File;
use std::io::{self, Write};
use std::path::Path;

use bytes::Bytes;
use flate2::write::ZlibEncoder;
use flate2::{Compression, Crc};
use git2::{ObjectType, Oid};
use sha1::{Digest, Sha1};

use crate::pack_intake::publish_from_memory;

/// The length of a pack header, in bytes.
pub const HEADER: usize = 12;
/// The length of the trailing checksum of a pack or an index, in bytes.
pub const HASH: usize = 20;

/// A pack and its index in memory.
#[derive(Clone, PartialEq)]
pub struct IndexedPack {
    /// The content of the `.pack` file.
    pub pack: Bytes,
    /// The content of the `.idx` file, version 2.
    pub index: Bytes,
}

impl IndexedPack {
    /// The pack's name, which is its trailing checksum.
    pub fn name(&self) -> String {
        let hash = self.pack.last_chunk::<HASH>().and_then(|hash| Oid::from_bytes(hash).ok());
        hash.map(|hash| hash.to_string()).unwrap_or_default()
    }

    /// Publishes both files to the object directory `objects`, calling `sync` on each first.
    pub fn publish(&self, objects: &Path, sync: fn(&File) -> io::Result<()>) -> io::Result<()> {
        publish_from_memory(objects, &self.name(), [&self.pack, &self.index], sync)
    }

    /// Whether both checksums are correct and the index belongs to the pack.
    pub fn is_intact(&self) -> bool {
        let Some(pack) = verified(&self.pack) else { return false };
        let pack_checksum = &self.pack[pack.len()..];
        verified(&self.index).is_some_and(|index| index.ends_with(pack_checksum))
    }
}

/// The header of a version 2 pack with this many objects.
pub fn pack_header(objects: u32) -> [u8; HEADER] {
    let mut header = *b"PACK\0\0\0\x02\0\0\0\0";
    header[8..].copy_from_slice(&objects.to_be_bytes());
    header
}

/// The content without its trailing checksum, if the checksum is correct.
pub fn verified(file: &[u8]) -> Option<&[u8]> {
    let (content, hash) = file.split_last_chunk::<HASH>()?;
    (Sha1::digest(content)[..] == *hash).then_some(content)
}

/// Encodes an object as an undeltified pack entry.
pub fn undeltified_entry(kind: ObjectType, content: &[u8]) -> io::Result<Vec<u8>> {
    // libgit2's type numbers match the pack format's.
    let mut byte = (kind.raw() as u8) << 4 | (content.len() & 15) as u8;
    let mut entry = Vec::new();
    let mut length = content.len() >> 4;
    while length > 0 {
        entry.push(byte | 0x80);
        byte = (length & 0x7f) as u8;
        length >>= 7;
    }
    entry.push(byte);
    let mut encoder = ZlibEncoder::new(entry, Compression::default());
    encoder.write_all(content)?;
    encoder.finish()
}

/// A pack under construction. It must stay below 2 GiB, because the index has no table of 64-bit offsets.
pub(super) struct PackWriter {
    pack: Vec<u8>,
    entries: Vec<WrittenEntry>,
}

struct WrittenEntry {
    id: Oid,
    checksum: u32,
    offset: u32,
}

impl Default for PackWriter {
    fn default() -> Self {
        Self { pack: pack_header(0).to_vec(), entries: Vec::new() }
    }
}

impl PackWriter {
    /// Appends an object's entry. The object must not already be in the pack.
    pub(super) fn append(&mut self, id: Oid, entry: &[u8]) {
        let mut checksum = Crc::new();
        checksum.update(entry);
        self.entries.push(WrittenEntry {
            id,
            checksum: checksum.sum(),
            offset: self.pack.len() as u32,
        });
        self.pack.extend_from_slice(entry);
    }

    /// Adds the object count and the checksum, and builds the index.
    pub(super) fn finish(self) -> IndexedPack {
        let Self { mut pack, mut entries } = self;
        pack[..HEADER].copy_from_slice(&pack_header(entries.len() as u32));
        let hash = Sha1::digest(&pack);
        pack.extend_from_slice(&hash);

        entries.sort_unstable_by_key(|entry| entry.id);
        let mut index = b"\xfftOc\0\0\0\x02".to_vec();
        for byte in 0..=u8::MAX {
            let count = entries.partition_point(|entry| entry.id.as_bytes()[0] <= byte);
            index.extend((count as u32).to_be_bytes());
        }
        entries.iter().for_each(|entry| index.extend_from_slice(entry.id.as_bytes()));
        index.extend(entries.iter().flat_map(|entry| entry.checksum.to_be_bytes()));
        index.extend(entries.iter().flat_map(|entry| entry.offset.to_be_bytes()));
        index.extend_from_slice(&hash);
        index.extend_from_slice(&Sha1::digest(&index));
        IndexedPack { pack: pack.into(), index: index.into() }
    }
}
