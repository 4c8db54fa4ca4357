//! Streams objects into a pack (gitformat-pack(5)). libgit2 can pack only objects that are already stored, which would
//! need one file per object.

use std::collections::{HashMap, HashSet};
use std::io::{self, BufRead, BufReader, BufWriter, Seek, Write};
use std::os::unix::fs::FileExt;
use std::path::Path;

use ecconfigd_git::pack_format::OFS_DELTA;
use flate2::Compression;
use flate2::write::ZlibEncoder;
use git2::{ObjectType, Oid};
use sha1::{Digest, Sha1};
use tempfile::NamedTempFile;

use super::Error;
use super::text_store::{TextId, TextStore, common_ends};

/// Maximum length of a delta chain.
const MAX_DEPTH: u8 = 20;
/// Objects larger than this many bytes are stored without a delta. One delta instruction can copy twice this size.
const MAX_WITH_DELTA: usize = 8 << 20;
/// Maximum number of bytes that one delta instruction inserts.
const MAX_INSERT: usize = 0x7f;
/// The position of the object count in the header, after the signature and the version.
const COUNT_OFFSET: u64 = 8;

pub struct DeltaPackWriter {
    file: BufWriter<NamedTempFile>,
    offset: u64,
    count: u32,
    /// Reused, because creating an encoder takes longer than compressing most objects.
    encoder: ZlibEncoder<Vec<u8>>,
    seen: HashSet<Oid>,
    texts: TextStore,
    /// The last object of each kind at each path.
    bases: HashMap<(u8, String), Base>,
    /// Whether the repository already has the objects being added.
    pub is_skipping: bool,
}

#[derive(Clone, Copy)]
struct Base {
    text: TextId,
    offset: u64,
    depth: u8,
}

impl DeltaPackWriter {
    pub fn new(directory: &Path) -> io::Result<Self> {
        const HEADER: &[u8] = b"PACK\0\0\0\x02\0\0\0\0";
        let mut file = BufWriter::new(NamedTempFile::new_in(directory)?);
        file.write_all(HEADER)?;
        Ok(Self {
            file,
            offset: HEADER.len() as u64,
            count: 0,
            encoder: ZlibEncoder::new(Vec::new(), Compression::default()),
            seen: HashSet::new(),
            texts: TextStore::new(directory)?,
            bases: HashMap::new(),
            is_skipping: false,
        })
    }

    /// Adds an object unless it is a duplicate. The previous object at the same `path` may serve as its delta base.
    pub fn add(
        &mut self,
        kind: ObjectType,
        content: &[u8],
        path: Option<&str>,
    ) -> Result<Oid, Error> {
        let id = Oid::hash_object(kind, content)?;
        let kind = kind.raw() as u8;
        if self.seen.insert(id) && !self.is_skipping {
            match path {
                Some(path) if content.len() <= MAX_WITH_DELTA => {
                    self.write_version(kind, content, path)?
                }
                _ => self.write(kind, &[], content)?,
            }
        }
        Ok(id)
    }

    fn write_version(&mut self, kind: u8, content: &[u8], path: &str) -> io::Result<()> {
        let key = (kind, path.to_owned());
        let offset = self.offset;
        let base = self.bases.remove(&key).filter(|base| base.depth < MAX_DEPTH);
        let before = base.map_or(TextId::EMPTY, |base| base.text);
        let delta = delta(&self.texts.get(before)?, content);
        let depth = if let Some(base) = base
            && let Some(delta) = delta
        {
            self.write(OFS_DELTA, &distance(offset - base.offset), &delta)?;
            base.depth + 1
        } else {
            self.write(kind, &[], content)?;
            0
        };
        self.bases.insert(key, Base { text: self.texts.put(content, before)?, offset, depth });
        Ok(())
    }

    fn write(&mut self, kind: u8, base: &[u8], content: &[u8]) -> io::Result<()> {
        // The type goes between the low four bits of the length and the remaining bits.
        let low_bits = content.len() & 0xf;
        let high_bits = content.len() >> 4;
        let header = number(high_bits << 7 | usize::from(kind) << 4 | low_bits);
        self.encoder.write_all(content)?;
        for part in [&header[..], base, &self.encoder.reset(Vec::new())?] {
            self.file.write_all(part)?;
            self.offset += part.len() as u64;
        }
        self.count += 1;
        Ok(())
    }

    /// Completes the pack with its object count and checksum.
    pub fn finish(self) -> io::Result<NamedTempFile> {
        let mut file = self.file.into_inner()?;
        file.as_file().write_all_at(&self.count.to_be_bytes(), COUNT_OFFSET)?;
        file.rewind()?;
        let mut hash = Sha1::new();
        let mut reader = BufReader::new(&file);
        while let length @ 1.. = reader.fill_buf()?.len() {
            hash.update(reader.buffer());
            reader.consume(length);
        }
        file.write_all(&hash.finalize())?;
        Ok(file)
    }
}

/// A delta that copies the common prefix and suffix from `old`. `None` if that saves too little.
fn delta(old: &[u8], new: &[u8]) -> Option<Vec<u8>> {
    let (prefix, suffix) = common_ends(old, new);
    if prefix + suffix <= new.len() / 4 {
        return None;
    }

    let mut delta = [number(old.len()), number(new.len()), copy_instruction(0, prefix)].concat();
    for inserted in new[prefix..new.len() - suffix].chunks(MAX_INSERT) {
        delta.push(inserted.len() as u8);
        delta.extend_from_slice(inserted);
    }
    delta.extend(copy_instruction(old.len() - suffix, suffix));
    Some(delta)
}

/// The delta instruction that copies a range of the base.
fn copy_instruction(from: usize, length: usize) -> Vec<u8> {
    // Git would read a length of zero as 64 KiB.
    if length == 0 {
        return Vec::new();
    }
    // The first byte says that all four offset bytes and all three length bytes follow.
    [&[0xff], &from.to_le_bytes()[..4], &length.to_le_bytes()[..3]].concat()
}

/// Encodes a little-endian base-128 integer.
fn number(mut number: usize) -> Vec<u8> {
    let mut bytes = Vec::new();
    while number >= 0x80 {
        bytes.push(number as u8 | 0x80);
        number >>= 7;
    }
    bytes.push(number as u8);
    bytes
}

/// The "offset encoding" of gitformat-pack(5).
fn distance(mut number: u64) -> Vec<u8> {
    let mut bytes = vec![number as u8 & 0x7f];
    while number >= 0x80 {
        number = (number >> 7) - 1;
        bytes.insert(0, number as u8 | 0x80);
    }
    bytes
}
