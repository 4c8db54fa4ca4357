//! Merges packs by copying their entries, without inflating them or searching for deltas.

use std::collections::HashSet;

use git2::Oid;

use super::entry::EntryHeader;
use super::index::PackIndex;
use super::writer::{HASH, IndexedPack, PackWriter};

/// Merges packs, dropping duplicate objects. Returns `None` if any of them is corrupt.
pub fn merge(packs: &[IndexedPack]) -> Option<IndexedPack> {
    let mut all = Vec::new();
    for pack in packs {
        all.extend(entries(pack)?);
    }
    // Among duplicates, prefer an undeltified copy, then the copy from the first pack. A delta base is then either
    // undeltified or from the same or an earlier pack, so there are no cycles.
    all.sort_by_key(|entry| entry.header.base.is_some());
    let mut writer = PackWriter::default();
    let mut written = HashSet::new();
    for Entry { id, header, data } in all {
        if written.insert(id) {
            writer.append(id, &[&header.relocatable[..], data].concat());
        }
    }
    Some(writer.finish())
}

struct Entry<'a> {
    id: Oid,
    header: EntryHeader,
    /// The compressed data that follows the header.
    data: &'a [u8],
}

fn entries(pack: &IndexedPack) -> Option<Vec<Entry<'_>>> {
    // The merged pack gets new checksums, which would hide any damage that is copied into it.
    if !pack.is_intact() {
        return None;
    }
    let mut objects = PackIndex::parse(&pack.index)?.objects;
    objects.sort_unstable_by_key(|(_, offset)| *offset);

    let mut entries = Vec::new();
    for (position, &(id, start)) in objects.iter().enumerate() {
        let end = match objects.get(position + 1) {
            Some(&(_, next_start)) => next_start as usize,
            None => pack.pack.len() - HASH,
        };
        let bytes = pack.pack.get(start as usize..end)?;
        let header = EntryHeader::parse(bytes, start, &objects)?;
        entries.push(Entry { id, data: &bytes[header.length..], header });
    }
    Some(entries)
}
