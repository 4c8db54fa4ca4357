//! Indexes a small pack in memory. Anything unusual falls back to libgit2's indexer, which also reports the error.

use std::collections::HashSet;
use std::io::{self, Read};

use ecconfigd_git::pack_format::{PackWriter, undeltified_entry, verified};
use flate2::bufread::ZlibDecoder;
use git2::{ObjectType, Odb, Oid};

use super::delta_check::{Encoding, PackEntry, apply_delta};
use super::pack_check::CheckedPack;
use crate::{InlinePack, PackLimits, ReceiveOptions};

/// An inflated object with its deltas resolved.
pub(crate) struct UnpackedObject {
    id: Oid,
    pub(super) kind: ObjectType,
    pub(super) content: Vec<u8>,
}

impl UnpackedObject {
    fn new(kind: ObjectType, content: Vec<u8>) -> Option<Self> {
        Some(Self { id: Oid::hash_object(kind, &content).ok()?, kind, content })
    }
}

/// Returns the indexed pack and its objects, completing a thin pack from `odb`. Returns `None` if the pack is empty,
/// invalid or too large for a log entry.
pub(crate) fn index(pack: &[u8], odb: &Odb<'_>) -> Option<(InlinePack, Vec<UnpackedObject>)> {
    verified(pack)?;
    let options = ReceiveOptions { limits: PackLimits::IN_MEMORY, should_continue: &|| true };
    let checked = CheckedPack::new(pack, &options).ok().filter(|pack| !pack.is_empty())?;
    let (entries, end) = checked.copy_to(&mut io::sink()).ok()?;
    let mut unpacked = Unpacked::default();
    entries.iter().try_for_each(|entry| unpacked.add(pack, entry, odb))?;
    let Unpacked { mut objects, bases } = unpacked;
    let mut writer = PackWriter::default();
    for (number, (entry, object)) in entries.iter().zip(&objects).enumerate() {
        let end = entries.get(number + 1).map_or(end, |next| next.start);
        writer.append(object.id, &pack[entry.start as usize..end as usize]);
    }
    for base in bases {
        writer.append(base.id, &undeltified_entry(base.kind, &base.content).ok()?);
        objects.push(base);
    }
    let ids: HashSet<Oid> = objects.iter().map(|object| object.id).collect();
    let inline = InlinePack::new(writer.finish(), entries.len() as u32, end)?;
    (ids.len() == objects.len()).then_some((inline, objects))
}

#[derive(Default)]
struct Unpacked {
    /// One object for each entry read so far.
    objects: Vec<UnpackedObject>,
    /// Delta bases read from the repository.
    bases: Vec<UnpackedObject>,
}

impl Unpacked {
    fn add(&mut self, pack: &[u8], entry: &PackEntry, odb: &Odb<'_>) -> Option<()> {
        let mut content = vec![0; entry.length as usize];
        ZlibDecoder::new(&pack[entry.content as usize..]).read_exact(&mut content).ok()?;
        let apply_to = |base: &UnpackedObject| {
            UnpackedObject::new(base.kind, apply_delta(&base.content, &content)?)
        };
        let object = match entry.encoding {
            Encoding::OffsetDelta(base) => apply_to(&self.objects[base]),
            Encoding::RefDelta(base) => apply_to(self.base(base, odb)?),
            Encoding::Full(kind) => UnpackedObject::new(kind, content),
        };
        self.objects.push(object?);
        Some(())
    }

    /// git and libgit2 write a base before its deltas, so a base that has not been seen must be in the repository.
    fn base(&mut self, id: Oid, odb: &Odb<'_>) -> Option<&UnpackedObject> {
        if self.find(id).is_none() {
            let (length, kind) = odb.read_header(id).ok()?;
            let held: usize = self.bases.iter().map(|base| base.content.len()).sum();
            if (held + length) as u64 > PackLimits::IN_MEMORY.base_memory {
                return None;
            }
            self.bases.push(UnpackedObject { id, kind, content: odb.read(id).ok()?.data().into() });
        }
        self.find(id)
    }

    fn find(&self, id: Oid) -> Option<&UnpackedObject> {
        self.objects.iter().chain(&self.bases).find(|object| object.id == id)
    }
}

#[cfg(test)]
mod tests {
    use ecconfigd_git::pack_format::merge;
    use proptest::prelude::*;

    use super::*;
    use crate::Quarantine;

    /// Builds a pack of files so similar that most are stored as deltas.
    fn pack_of(ends: &[u8]) -> Vec<u8> {
        let dir = tempfile::tempdir().unwrap();
        let repository = git2::Repository::init_bare(&dir).unwrap();
        let mut builder = repository.packbuilder().unwrap();
        for end in ends {
            let content: String = (0..100).chain([*end]).map(|n| format!("line {n}\n")).collect();
            builder.insert_object(repository.blob(content.as_bytes()).unwrap(), None).unwrap();
        }
        let mut pack = git2::Buf::new();
        builder.write_buf(&mut pack).unwrap();
        pack.to_vec()
    }

    fn index_with_libgit2(pack: &[u8]) -> InlinePack {
        let dir = tempfile::tempdir().unwrap();
        let quarantine = Quarantine::receive_standalone(dir.path(), pack).unwrap();
        InlinePack::of(&quarantine).unwrap().unwrap()
    }

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(32))]

        #[test]
        fn indexes_of_single_and_merged_packs_match_libgit2(
            files in prop::collection::vec(prop::collection::vec(0..9u8, 1..7), 1..4),
        ) {
            let mut packs = Vec::new();
            for pack in files.iter().map(|ends| pack_of(ends)) {
                let (in_memory, _) = index(&pack, &Odb::new().unwrap()).unwrap();
                prop_assert_eq!(&in_memory, &index_with_libgit2(&pack));
                packs.push(in_memory.indexed());
            }
            let merged = merge(&packs).unwrap();
            let again = index_with_libgit2(&merged.pack);
            prop_assert!(again.indexed() == merged);
            let distinct: HashSet<u8> = files.concat().into_iter().collect();
            prop_assert_eq!(again.pushed().objects as usize, distinct.len());
        }
    }

    #[test]
    fn corrupt_pack_is_neither_indexed_nor_merged() {
        let pack = pack_of(&[1, 2]);
        let mut indexed = index_with_libgit2(&pack).indexed();
        for at in 0..pack.len() {
            let mut corrupt = pack.clone();
            corrupt[at] ^= 1;
            assert!(index(&corrupt, &Odb::new().unwrap()).is_none(), "{at}");
            indexed.pack = corrupt.into();
            assert!(merge(std::slice::from_ref(&indexed)).is_none(), "{at}");
        }
    }
}
