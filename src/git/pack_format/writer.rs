//! Writes a pack and its index in memory, from entries that are compressed already (gitformat-pack(5)). libgit2
//! writes an index only to a file, and compresses every object anew.

use std::fs::File;
use std::io::{self, Write};
use std::path::Path;

use bytes::Bytes;
use flate2::write::ZlibEncoder;
use flate2::{Compression, Crc};
use git2::{ObjectType, Oid};
use sha1::{Digest, Sha1};

use crate::pack_intake::publish_from_memory;

/// Bytes of the header of a pack.
const HEADER: usize = 12;
/// Bytes of the hash at the end of a pack or an index.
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
    /// The name that git gives it: the hash at its end.
    pub fn name(&self) -> String {
        let hash = self.pack.last_chunk::<HASH>().and_then(|hash| Oid::from_bytes(hash).ok());
        hash.map(|hash| hash.to_string()).unwrap_or_default()
    }

    /// Publishes both in the repository whose objects lie in `objects`. `sync` is called for each file before.
    ///
    /// # Errors
    /// If a file cannot be written, or `sync` fails.
    pub fn publish(&self, objects: &Path, sync: fn(&File) -> io::Result<()>) -> io::Result<()> {
        publish_from_memory(objects, &self.name(), [&self.pack, &self.index], sync)
    }

    /// Whether both have the right hashes and belong together.
    pub fn is_intact(&self) -> bool {
        let both = verified(&self.pack).zip(verified(&self.index));
        both.is_some_and(|(pack, index)| index.ends_with(&self.pack[pack.len()..]))
    }
}

/// What stands before the hash at the end of a file, if that hash is right.
pub fn verified(file: &[u8]) -> Option<&[u8]> {
    let (content, hash) = file.split_last_chunk::<HASH>()?;
    (Sha1::digest(content)[..] == *hash).then_some(content)
}

/// The entry of an object that is no delta.
///
/// # Errors
/// If the content cannot be compressed.
pub fn whole_entry(kind: ObjectType, content: &[u8]) -> io::Result<Vec<u8>> {
    // libgit2 numbers the types as packs do.
    let mut byte = (kind.raw() as u8) << 4 | (content.len() & 15) as u8;
    let (mut entry, mut length) = (Vec::new(), content.len() >> 4);
    while length > 0 {
        entry.push(byte | 0x80);
        (byte, length) = ((length & 0x7f) as u8, length >> 7);
    }
    entry.push(byte);
    let mut encoder = ZlibEncoder::new(entry, Compression::default());
    encoder.write_all(content)?;
    encoder.finish()
}

/// A pack that is being written. It must stay below 2 GiB, from where an index needs another table.
pub struct PackWriter {
    pack: Vec<u8>,
    /// Id, checksum and offset of each entry.
    entries: Vec<(Oid, u32, u32)>,
}

impl Default for PackWriter {
    fn default() -> Self {
        Self { pack: b"PACK\0\0\0\x02\0\0\0\0".to_vec(), entries: Vec::new() }
    }
}

impl PackWriter {
    /// Appends the entry of an object that the pack does not have yet.
    pub fn append(&mut self, id: Oid, entry: &[u8]) {
        let mut checksum = Crc::new();
        checksum.update(entry);
        self.entries.push((id, checksum.sum(), self.pack.len() as u32));
        self.pack.extend_from_slice(entry);
    }

    /// Adds the object count and the checksum, and builds the index.
    pub fn finish(self) -> IndexedPack {
        let Self { mut pack, mut entries } = self;
        pack[8..HEADER].copy_from_slice(&(entries.len() as u32).to_be_bytes());
        let hash = Sha1::digest(&pack);
        pack.extend_from_slice(&hash);
        entries.sort_unstable();
        let mut index = b"\xfftOc\0\0\0\x02".to_vec();
        for byte in 0..=u8::MAX {
            let count = entries.partition_point(|(id, ..)| id.as_bytes()[0] <= byte);
            index.extend((count as u32).to_be_bytes());
        }
        entries.iter().for_each(|(id, ..)| index.extend_from_slice(id.as_bytes()));
        index.extend(entries.iter().flat_map(|(_, checksum, _)| checksum.to_be_bytes()));
        index.extend(entries.iter().flat_map(|(.., offset)| offset.to_be_bytes()));
        index.extend_from_slice(&hash);
        index.extend_from_slice(&Sha1::digest(&index));
        IndexedPack { pack: pack.into(), index: index.into() }
    }
}
