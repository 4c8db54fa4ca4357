//! Reuses pack entries as they are stored, like git. libgit2 would inflate each object, search for a delta and compress
//! it again.

use std::cmp::Reverse;
use std::collections::{HashMap, HashSet};
use std::fs::File;
use std::io::{self, BufReader, Read};
use std::ops::Range;
use std::os::unix::fs::FileExt;
use std::path::Path;

use ecconfigd_git::pack_format::{EntryHeader, HASH, MAX_HEADER, PackIndex, verified};
use flate2::Crc;
use git2::Oid;

use super::pack_list::{self, PackFile};

/// Maximum number of packs open at the same time.
const MAX_PACKS: usize = 16;
const CHUNK: usize = 64 << 10;

/// Pack entries that can be copied without recompressing them.
#[derive(Default)]
pub(crate) struct StoredEntries {
    packs: Vec<File>,
    entries: HashMap<Oid, StoredEntry>,
    /// The object IDs of the entries, in pack order.
    order: Vec<Oid>,
}

struct StoredEntry {
    pack: usize,
    bytes: Range<u64>,
    checksum: u32,
    header: EntryHeader,
}

impl StoredEntries {
    /// Finds the wanted objects that are stored undeltified, or as a delta against another wanted object.
    pub(crate) fn find(objects: &Path, wanted: &HashSet<Oid>) -> io::Result<Self> {
        let mut packs = pack_list::list(objects)?;
        // The largest packs have the best deltas.
        packs.sort_by_key(|pack| Reverse(pack.objects));
        let mut found = Self::default();
        let mut left = wanted.clone();
        packs.iter().take(MAX_PACKS).try_for_each(|pack| found.add(pack, &mut left))?;
        found
            .entries
            .retain(|_, entry| entry.header.base.is_none_or(|base| wanted.contains(&base)));
        Ok(found)
    }

    /// An object is taken from the first pack that has it, so a delta base never comes from a later pack and there are
    /// no cycles.
    fn add(&mut self, pack: &PackFile, left: &mut HashSet<Oid>) -> io::Result<()> {
        let (file, index_bytes) = pack.open()?;
        let index = verified(&index_bytes).and_then(PackIndex::parse).ok_or_else(corrupt)?;
        let mut objects = index.objects.clone();
        objects.sort_unstable_by_key(|(_, offset)| *offset);
        let last_end = file.metadata()?.len().saturating_sub(HASH as u64);
        let ends = objects.iter().skip(1).map(|(_, offset)| *offset).chain([last_end]);

        let mut reader = BufReader::new(&file);
        let mut position = 0;
        for (&(id, start), end) in objects.iter().zip(ends) {
            if !left.remove(&id) {
                continue;
            }
            let head = &mut [0; MAX_HEADER][..MAX_HEADER.min(end.saturating_sub(start) as usize)];
            reader.seek_relative(start.wrapping_sub(position).cast_signed())?;
            reader.read_exact(head)?;
            position = start + head.len() as u64;
            let header = EntryHeader::parse(head, start, &objects).ok_or_else(corrupt)?;
            let checksum = index.checksum(&index_bytes, id).ok_or_else(corrupt)?;
            self.entries.insert(
                id,
                StoredEntry { pack: self.packs.len(), bytes: start..end, checksum, header },
            );
            self.order.push(id);
        }
        self.packs.push(file);
        Ok(())
    }

    pub(crate) fn contains(&self, id: &Oid) -> bool {
        self.entries.contains_key(id)
    }

    /// Writes each entry after its delta base, as some clients require. On failure, the output is unusable.
    pub(crate) fn copy(&self, mut write: impl FnMut(&[u8]) -> io::Result<()>) -> io::Result<()> {
        let mut written = HashSet::new();
        let mut buffer = vec![0; CHUNK];
        for &id in &self.order {
            let mut chain = Vec::new();
            let mut next = Some(id);
            while let Some(id) = next
                && let Some(entry) = self.entries.get(&id)
                && written.insert(id)
            {
                chain.push(entry);
                next = entry.header.base;
            }
            for entry in chain.into_iter().rev() {
                entry.copy(&self.packs[entry.pack], &mut buffer, &mut write)?;
            }
        }
        Ok(())
    }
}

impl StoredEntry {
    fn copy(
        &self,
        pack: &File,
        buffer: &mut [u8],
        mut write: impl FnMut(&[u8]) -> io::Result<()>,
    ) -> io::Result<()> {
        write(&self.header.relocatable)?;
        let mut checksum = Crc::new();
        // The stored header is replaced in the output, but the checksum covers it.
        let mut skipped = self.header.length;
        for start in self.bytes.clone().step_by(CHUNK) {
            let chunk = &mut buffer[..CHUNK.min((self.bytes.end - start) as usize)];
            pack.read_exact_at(chunk, start)?;
            checksum.update(chunk);
            write(&chunk[skipped..])?;
            skipped = 0;
        }
        if checksum.sum() == self.checksum { Ok(()) } else { Err(corrupt()) }
    }
}

fn corrupt() -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, "corrupt pack")
}
