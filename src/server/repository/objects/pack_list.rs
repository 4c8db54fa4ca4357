//! Lists a repository's packs and chooses which to repack.

use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::{fs, io};

use ecconfigd_base::files::if_present;
use ecconfigd_git::pack_format::{HASH, IndexedPack, PackIndex};

/// Repacking starts when there are more packs than this, because object lookups become slow.
const MAX_PACKS: usize = 12;
/// Maximum number of packs that a repack leaves untouched.
const MAX_KEPT_PACKS: usize = 3;
/// Kept packs (`keep`), cruft packs (`mtimes`) and promisor packs are never repacked.
const EXCLUDED_EXTENSIONS: [&str; 3] = ["keep", "mtimes", "promisor"];

/// A pack and its index.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct PackFile {
    /// The path without an extension.
    stem: PathBuf,
    pub(crate) objects: u32,
}

impl PackFile {
    pub(crate) fn at(stem: PathBuf) -> io::Result<Self> {
        let objects = PackIndex::count(&stem.with_added_extension("idx"))?;
        Ok(Self { stem, objects })
    }

    /// Whether the pack and its index have the same pack checksum. A power loss can leave them empty.
    fn is_intact(&self) -> io::Result<bool> {
        // An index ends with the checksum of its pack, followed by its own.
        let in_pack = self.read_checksum("pack", HASH);
        let in_index = self.read_checksum("idx", 2 * HASH);
        match (in_pack, in_index) {
            (Ok(pack), Ok(index)) => Ok(pack == index && pack != [0; HASH]),
            (Err(error), _) | (_, Err(error)) => match error.kind() {
                io::ErrorKind::NotFound | io::ErrorKind::UnexpectedEof => Ok(false),
                _ => Err(error),
            },
        }
    }

    fn read_checksum(&self, extension: &str, from_end: usize) -> io::Result<[u8; HASH]> {
        let file = fs::File::open(self.file(extension))?;
        let start = file.metadata()?.len().checked_sub(from_end as u64);
        let mut hash = [0; HASH];
        file.read_exact_at(&mut hash, start.ok_or(io::ErrorKind::UnexpectedEof)?)?;
        Ok(hash)
    }

    fn file(&self, extension: &str) -> PathBuf {
        self.stem.with_added_extension(extension)
    }

    pub(crate) fn index(&self) -> io::Result<PackIndex> {
        PackIndex::read(&self.file("idx"))
    }

    /// The size of the pack in bytes, or `u64::MAX` if it is unknown.
    pub(super) fn bytes(&self) -> u64 {
        fs::metadata(self.file("pack")).map_or(u64::MAX, |file| file.len())
    }

    /// Opens the pack and reads its index.
    pub(super) fn open(&self) -> io::Result<(fs::File, Vec<u8>)> {
        Ok((fs::File::open(self.file("pack"))?, fs::read(self.file("idx"))?))
    }

    pub(super) fn read(&self) -> io::Result<IndexedPack> {
        let [pack, index] = ["pack", "idx"].map(|extension| fs::read(self.file(extension)));
        Ok(IndexedPack { pack: pack?.into(), index: index?.into() })
    }

    pub(crate) fn exists(&self) -> bool {
        ["pack", "idx"].iter().all(|extension| self.file(extension).is_file())
    }

    /// Removes the pack, then its index. An orphaned index is cleaned up at startup.
    pub(crate) fn remove(&self) -> io::Result<()> {
        for extension in ["pack", "rev", "bitmap", "idx"] {
            if_present(fs::remove_file(self.file(extension)))?;
        }
        Ok(())
    }
}

/// The packs that may be repacked. Empty if the repository has a multi-pack-index.
pub(crate) fn list(objects: &Path) -> io::Result<Vec<PackFile>> {
    let dir = objects.join("pack");
    if dir.join("multi-pack-index").exists() {
        return Ok(Vec::new());
    }
    let mut packs = Vec::new();
    for entry in fs::read_dir(dir)? {
        let path = entry?.path();
        let stem = path.with_extension("");
        let is_excluded = || {
            EXCLUDED_EXTENSIONS
                .iter()
                .any(|extension| stem.with_added_extension(extension).exists())
        };
        if path.extension().is_some_and(|extension| extension == "idx") && !is_excluded() {
            let mut pack = PackFile { stem, objects: 0 };
            if pack.is_intact()? {
                pack.objects = PackIndex::count(&path)?;
                packs.push(pack);
            }
        }
    }
    Ok(packs)
}

/// Whether a pack ends with the checksum in its file name. It does not if it is truncated or unreadable.
pub(crate) fn is_named_after_checksum(path: &Path) -> bool {
    let pack = PackFile { stem: path.with_extension(""), objects: 0 };
    let Ok(checksum) = pack.read_checksum("pack", HASH) else { return false };
    git2::Oid::from_bytes(&checksum).is_ok_and(|id| pack.stem.ends_with(format!("pack-{id}")))
}

/// Chooses the packs to combine, like `git repack --geometric=2`. Each remaining pack has at least twice as many
/// objects as the smaller ones combined, so an object is rewritten only when its pack doubles.
pub(super) fn choose(mut packs: Vec<PackFile>) -> Vec<PackFile> {
    if packs.len() <= MAX_PACKS {
        return Vec::new();
    }
    packs.sort_by_key(|pack| (pack.objects, pack.stem.clone()));
    let mut joined = packs.len() - MAX_KEPT_PACKS;
    let mut objects: u64 = packs[..joined].iter().map(|pack| u64::from(pack.objects)).sum();
    while let Some(next) = packs.get(joined).filter(|next| u64::from(next.objects) < 2 * objects) {
        objects += u64::from(next.objects);
        joined += 1;
    }
    packs.truncate(joined);
    packs
}

#[cfg(test)]
mod tests {
    use super::*;

    fn packs(objects: &[u32]) -> Vec<PackFile> {
        let named = objects.iter().enumerate();
        named.map(|(n, &objects)| PackFile { stem: n.to_string().into(), objects }).collect()
    }

    #[test]
    fn few_packs_are_not_repacked() {
        assert_eq!(choose(packs(&[5; MAX_PACKS])), []);
    }

    #[test]
    fn large_packs_are_not_repacked_with_small_ones() {
        let many = [[5; MAX_PACKS].as_slice(), &[100_000, 1000, 40]].concat();
        let joined: Vec<u32> = choose(packs(&many)).iter().map(|pack| pack.objects).collect();
        assert_eq!(joined, [[5; MAX_PACKS].as_slice(), &[40]].concat());
    }

    #[test]
    fn zeroed_and_empty_packs_are_skipped() {
        let dir = tempfile::tempdir().unwrap();
        let repository = git2::Repository::init_bare(dir.path()).unwrap();
        let mut stems = Vec::new();
        for content in ["one", "other", "third"] {
            let mut builder = repository.packbuilder().unwrap();
            builder.insert_object(repository.blob(content.as_bytes()).unwrap(), None).unwrap();
            builder.write(&dir.path().join("objects/pack"), 0o640).unwrap();
            let name = builder.name().unwrap().unwrap().to_owned();
            stems.push(dir.path().join(format!("objects/pack/pack-{name}")));
        }
        let found = || list(&dir.path().join("objects")).unwrap().len();
        assert_eq!(found(), 3);
        let length = fs::metadata(stems[0].with_added_extension("idx")).unwrap().len();
        fs::write(stems[0].with_added_extension("idx"), vec![0; length as usize]).unwrap();
        assert_eq!(found(), 2);
        fs::write(stems[1].with_added_extension("pack"), "").unwrap();
        assert_eq!(found(), 1);
    }
}
