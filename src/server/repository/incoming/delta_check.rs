//! Checks the deltas of a pushed pack before libgit2's indexer resolves them.
//!
//! If two deltas produce the same object, the indexer loops forever and its memory use keeps growing (`resolve_deltas`
//! and `fix_thin_pack` in indexer.c). So every delta is resolved here first, and a pack with such a duplicate is
//! rejected. All other errors are left to the indexer.

use std::cell::Cell;
use std::collections::{HashMap, HashSet};
use std::fs::File;
use std::io::{self, Read};
use std::mem;
use std::os::unix::fs::FileExt;
use std::rc::Rc;

use ecconfigd_git::object_header::ObjectHeader;
use flate2::bufread::ZlibDecoder;
use git2::{ObjectType, Odb, Oid};
use sha1::{Digest, Sha1};

use crate::objects::large::LargeObjectGuard;
use crate::{Error, ReceiveOptions};

const READ_BUFFER: usize = 16 << 10;

#[derive(Debug)]
pub(crate) struct PackEntry {
    /// The pack offset of the entry header.
    pub(crate) start: u64,
    /// The pack offset of the compressed data.
    pub(crate) content: u64,
    /// The size of the uncompressed content, in bytes. For a delta, this is the size of the delta.
    pub(crate) length: u64,
    pub(crate) encoding: Encoding,
}

/// How the pack stores an object.
#[derive(Debug)]
pub(crate) enum Encoding {
    /// As a complete object, not a delta.
    Full(ObjectType),
    /// As a delta against the entry with this index (OFS_DELTA in gitformat-pack(5)).
    OffsetDelta(usize),
    /// As a delta against the object with this ID (REF_DELTA in gitformat-pack(5)).
    RefDelta(Oid),
}

/// Checks that no two entries of a pack produce the same object.
///
/// # Errors
/// [`Error::BadPack`] if two entries do, or if resolving the deltas needs too much memory.
pub(crate) fn check(
    pack: &File,
    entries: &[PackEntry],
    odb: &Odb<'_>,
    options: &ReceiveOptions<'_>,
    large: &mut LargeObjectGuard,
) -> Result<(), Error> {
    if entries.iter().all(|entry| matches!(entry.encoding, Encoding::Full(_))) {
        return Ok(());
    }
    let mut deltas = Deltas::new(pack, entries, options, large);
    for (number, entry) in entries.iter().enumerate() {
        if let Encoding::Full(kind) = entry.encoding {
            deltas.add_full_object(number, kind)?;
        }
    }
    // Last, because only now is it known which deltas the pack's own objects cannot resolve.
    deltas.resolve_external(odb)
}

struct Deltas<'a> {
    pack: &'a File,
    entries: &'a [PackEntry],
    options: &'a ReceiveOptions<'a>,
    large: &'a mut LargeObjectGuard,
    /// The unresolved OFS_DELTA entries, by the index of their base.
    offset_deltas: HashMap<usize, Vec<usize>>,
    /// The unresolved REF_DELTA entries, by the ID of their base.
    ref_deltas: HashMap<Oid, Vec<usize>>,
    /// The objects that the completed pack is known to contain.
    ids: HashSet<Oid>,
    base_memory: Rc<Cell<u64>>,
}

impl<'a> Deltas<'a> {
    fn new(
        pack: &'a File,
        entries: &'a [PackEntry],
        options: &'a ReceiveOptions<'a>,
        large: &'a mut LargeObjectGuard,
    ) -> Self {
        let mut offset_deltas = HashMap::new();
        let mut ref_deltas = HashMap::new();
        for (number, entry) in entries.iter().enumerate() {
            let dependents: &mut Vec<usize> = match entry.encoding {
                Encoding::Full(_) => continue,
                Encoding::OffsetDelta(base) => offset_deltas.entry(base).or_default(),
                Encoding::RefDelta(base) => ref_deltas.entry(base).or_default(),
            };
            dependents.push(number);
        }
        Self {
            pack,
            entries,
            options,
            large,
            offset_deltas,
            ref_deltas,
            ids: HashSet::new(),
            base_memory: Rc::default(),
        }
    }

    /// Hashes an undeltified object and resolves the deltas that depend on it. The object is loaded into memory only
    /// if it is a delta base.
    fn add_full_object(&mut self, number: usize, kind: ObjectType) -> Result<(), Error> {
        let entry = &self.entries[number];
        let id = self.hash(entry, kind)?;
        self.add_id(id)?;
        let dependents = self.take_dependents(number, id);
        if dependents.is_empty() {
            return Ok(());
        }
        self.large.admit_bytes(entry.length);
        let content = self.content(entry)?;
        self.resolve(kind, content, dependents)
    }

    fn hash(&self, entry: &PackEntry, kind: ObjectType) -> Result<Oid, Error> {
        let mut hash = Sha1::new_with_prefix(format!("{} {}\0", kind.str(), entry.length));
        let mut reader = self.reader(entry);
        let mut chunk = vec![0; READ_BUFFER];
        loop {
            match reader.read(&mut chunk)? {
                0 => return Ok(Oid::from_bytes(&hash.finalize())?),
                length => hash.update(&chunk[..length]),
            }
        }
    }

    /// Resolves the deltas of a thin pack. The indexer appends their bases to the pack in an unspecified order, so no
    /// base may also be an object in the pack.
    fn resolve_external(&mut self, odb: &Odb<'_>) -> Result<(), Error> {
        let mut outside = HashMap::new();
        for (base, dependents) in mem::take(&mut self.ref_deltas) {
            let Ok((length, kind)) = odb.header(base) else {
                // A delta against another external base may still produce it.
                self.ref_deltas.insert(base, dependents);
                continue;
            };
            if length as u64 > self.options.limits.object {
                return Err(Error::BadPack(
                    "pack contains a change to an object that is too large".into(),
                ));
            }
            self.large.admit_bytes(length as u64);
            self.add_id(base)?;
            outside.insert(base, (kind, dependents));
        }
        for (base, (kind, dependents)) in outside {
            let content = odb.read(base)?.data().to_owned();
            self.resolve(kind, content, dependents)?;
        }
        Ok(())
    }

    /// Resolves the deltas in `dependents` against `base`, then all deltas that depend on the results.
    fn resolve(
        &mut self,
        kind: ObjectType,
        base: Vec<u8>,
        dependents: Vec<usize>,
    ) -> Result<(), Error> {
        let base = Rc::new(TrackedBase::new(base, &self.base_memory));
        let mut pending: Vec<(Rc<TrackedBase>, usize)> =
            dependents.into_iter().map(|number| (base.clone(), number)).collect();
        // Only pending deltas may keep a base alive, so that it stops counting against the limit after the last one.
        drop(base);

        while let Some((base, number)) = pending.pop() {
            if !(self.options.should_continue)() {
                return Err(Error::Cancelled);
            }
            self.large.admit_bytes(self.entries[number].length);
            let delta = self.content(&self.entries[number])?;
            let Some(length) = result_length(&delta) else { continue };
            self.large.admit_bytes(self.base_memory.get() + length as u64);
            let Some(content) = apply_delta(&base.content, &delta) else { continue };
            drop(base);

            let id = Oid::hash_object(kind, &content)?;
            self.add_id(id)?;
            let dependents = self.take_dependents(number, id);
            if dependents.is_empty() {
                continue;
            }
            let resolved = Rc::new(TrackedBase::new(content, &self.base_memory));
            if self.base_memory.get() > self.options.limits.base_memory {
                return Err(Error::BadPack(format!(
                    "pack needs too much memory to unpack (limit {} bytes)",
                    self.options.limits.base_memory
                )));
            }
            pending.extend(dependents.into_iter().map(|number| (resolved.clone(), number)));
        }
        Ok(())
    }

    fn take_dependents(&mut self, number: usize, id: Oid) -> Vec<usize> {
        let mut dependents = self.offset_deltas.remove(&number).unwrap_or_default();
        dependents.extend(self.ref_deltas.remove(&id).unwrap_or_default());
        dependents
    }

    fn add_id(&mut self, id: Oid) -> Result<(), Error> {
        if self.ids.insert(id) { Ok(()) } else { Err(duplicate_object()) }
    }

    fn content(&self, entry: &PackEntry) -> io::Result<Vec<u8>> {
        let mut content = Vec::with_capacity(usize::try_from(entry.length).unwrap_or(0));
        self.reader(entry).read_to_end(&mut content)?;
        Ok(content)
    }

    fn reader(&self, entry: &PackEntry) -> impl Read {
        let pack = FileReader { file: self.pack, offset: entry.content };
        ZlibDecoder::new(io::BufReader::with_capacity(READ_BUFFER, pack)).take(entry.length)
    }
}

/// A delta base held in memory. `total` is the combined size of all such bases.
struct TrackedBase {
    content: Vec<u8>,
    total: Rc<Cell<u64>>,
}

impl TrackedBase {
    fn new(content: Vec<u8>, total: &Rc<Cell<u64>>) -> Self {
        total.set(total.get() + content.len() as u64);
        Self { content, total: total.clone() }
    }
}

impl Drop for TrackedBase {
    fn drop(&mut self) {
        self.total.set(self.total.get() - self.content.len() as u64);
    }
}

/// Reads a file from an offset.
struct FileReader<'a> {
    file: &'a File,
    offset: u64,
}

impl Read for FileReader<'_> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let length = self.file.read_at(buffer, self.offset)?;
        self.offset += length as u64;
        Ok(length)
    }
}

fn duplicate_object() -> Error {
    Error::BadPack("corrupt pack: duplicate object".into())
}

/// The size of the object that a delta produces, which follows that of its base.
fn result_length(mut delta: &[u8]) -> Option<usize> {
    read_varint(&mut delta)?;
    read_varint(&mut delta)
}

/// Applies a delta to its base (gitformat-pack(5)). Returns `None` if the delta is invalid.
fn apply_delta(base: &[u8], mut delta: &[u8]) -> Option<Vec<u8>> {
    let delta = &mut delta;
    if read_varint(delta)? != base.len() {
        return None;
    }
    let length = read_varint(delta)?;
    let mut result = Vec::with_capacity(length);
    while let Some((&instruction, rest)) = delta.split_first() {
        *delta = rest;
        let chunk = match instruction {
            0 => return None,
            copy if copy & 0x80 != 0 => {
                let offset = read_sparse_number(delta, copy & 0xf, 4)?;
                let length = match read_sparse_number(delta, copy >> 4 & 7, 3)? {
                    // The format writes a length of 64 KiB as zero.
                    0 => 0x10000,
                    length => length,
                };
                base.get(offset..offset.checked_add(length)?)?
            }
            insert => {
                let (chunk, rest) = delta.split_at_checked(insert.into())?;
                *delta = rest;
                chunk
            }
        };
        if result.len() + chunk.len() > length {
            return None;
        }
        result.extend_from_slice(chunk);
    }
    (result.len() == length).then_some(result)
}

/// Reads a little-endian number with seven bits per byte.
fn read_varint(delta: &mut &[u8]) -> Option<usize> {
    let mut number = 0usize;
    for shift in (0..63).step_by(7) {
        let (&byte, rest) = delta.split_first()?;
        *delta = rest;
        number |= usize::from(byte & 0x7f) << shift;
        if byte & 0x80 == 0 {
            return Some(number);
        }
    }
    None
}

/// Reads a little-endian number. `bits` marks the bytes that are present, and the others are zero.
fn read_sparse_number(delta: &mut &[u8], bits: u8, max_bytes: u32) -> Option<usize> {
    let mut number = 0;
    for index in 0..max_bytes {
        if bits & 1 << index != 0 {
            let (&byte, rest) = delta.split_first()?;
            *delta = rest;
            number |= usize::from(byte) << (8 * index);
        }
    }
    Some(number)
}
