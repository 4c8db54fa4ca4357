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
    all.sort_by_key(|(_, header, _)| header.base.is_some());
    let mut writer = PackWriter::default();
    let mut written = HashSet::new();
    for (id, header, entry) in all.iter().filter(|(id, ..)| written.insert(*id)) {
        writer.append(*id, &[&header.relocatable, &entry[header.length..]].concat());
    }
    Some(writer.finish())
}

fn entries(pack: &IndexedPack) -> Option<Vec<(Oid, EntryHeader, &[u8])>> {
    let mut objects = pack.is_intact().then(|| PackIndex::parse(&pack.index))??.0;
    objects.sort_unstable_by_key(|(_, offset)| *offset);
    let ends = objects.iter().skip(1).map(|(_, offset)| *offset as usize);
    let entry = |(&(id, start), end): (&(Oid, u64), usize)| {
        let entry = pack.pack.get(start as usize..end)?;
        Some((id, EntryHeader::parse(entry, start, &objects)?, entry))
    };
    objects.iter().zip(ends.chain([pack.pack.len() - HASH])).map(entry).collect()
}
