//! Makes one pack of several by copying their entries: nothing is unpacked, and no deltas are searched.

use std::collections::HashSet;

use git2::Oid;

use super::entry::EntryHeader;
use super::index::PackIndex;
use super::writer::{HASH, IndexedPack, PackWriter};

/// One pack that has each object of these packs once. `None` if one of them is damaged.
pub fn merge(packs: &[IndexedPack]) -> Option<IndexedPack> {
    let mut all = Vec::new();
    for pack in packs {
        all.extend(entries(pack)?);
    }
    // Of the copies of an object a whole one is taken, or else that of the first pack. So the base of a delta is
    // whole, or from the same pack or an earlier one, and deltas form no circle.
    all.sort_by_key(|(_, header, _)| header.base.is_some());
    let (mut writer, mut written) = (PackWriter::default(), HashSet::new());
    for (id, header, entry) in all.iter().filter(|(id, ..)| written.insert(*id)) {
        writer.append(*id, &[&header.movable, &entry[header.length..]].concat());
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
