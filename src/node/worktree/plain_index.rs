//! Reads and edits an index file in place, for updates that change one file. Parsing and writing the index with libgit2
//! would take longer than the rest of such an update.
//!
//! Only the plainest form in `gitformat-index(5)` is supported: version 2, without conflicts or extensions. That is
//! what a checkout writes. Callers use libgit2 for anything else, including a damaged file.

use std::fs::File;
use std::io::Read;
use std::ops::Range;
use std::os::unix::fs::FileExt;
use std::path::Path;

use ecconfigd_git::pack_format::verified;
use sha1::{Digest, Sha1};

use crate::tree_files::FileVersion;

const SIGNATURE_AND_VERSION: &[u8] = b"DIRC\0\0\0\x02";
const HEADER_BYTES: usize = 12;
const CHECKSUM_BYTES: usize = 20;
/// The positions of fields within an entry. Everything before `ID`, except for `MODE`, is cached file metadata.
const MODE: Range<usize> = 24..28;
const ID: Range<usize> = 40..60;
const FLAGS: Range<usize> = 60..62;
/// The flags are the length of the path, unless they have this value or a higher one. Higher bits mark conflicts.
const LONG_PATH: usize = 0xfff;

/// An index that has no conflicts.
pub struct PlainIndex {
    /// The file, which ends with its checksum.
    content: Vec<u8>,
    /// The position of each entry's path in `content`.
    paths: Vec<Range<usize>>,
}

impl PlainIndex {
    /// Returns `None` unless the file is an intact index in the supported form. If it has the checksum of `known`, the
    /// rest is not read again.
    pub fn read(path: &Path, known: Option<Self>) -> Option<Self> {
        let mut file = File::open(path).ok()?;
        let checksum_start = file.metadata().ok()?.len().checked_sub(CHECKSUM_BYTES as u64)?;
        let mut checksum = [0; CHECKSUM_BYTES];
        file.read_exact_at(&mut checksum, checksum_start).ok()?;
        if let Some(known) = known.filter(|known| known.content.ends_with(&checksum)) {
            return Some(known);
        }
        let mut content = Vec::new();
        file.read_to_end(&mut content).ok()?;
        Self::parse(content)
    }

    fn parse(content: Vec<u8>) -> Option<Self> {
        let count = content.strip_prefix(SIGNATURE_AND_VERSION)?.first_chunk()?;
        let mut paths = Vec::new();
        let mut start = HEADER_BYTES;
        for _ in 0..u32::from_be_bytes(*count) {
            let flags = content.get(start + FLAGS.start..)?.first_chunk()?;
            let length = usize::from(u16::from_be_bytes(*flags));
            if length >= LONG_PATH {
                return None;
            }
            paths.push(start + FLAGS.end..start + FLAGS.end + length);
            // The path is padded with at least one zero byte.
            start += (FLAGS.end + length + 1).next_multiple_of(8);
        }

        // Anything between the last entry and the checksum is an extension.
        let is_intact = start == verified(&content)?.len();
        is_intact.then_some(Self { content, paths })
    }

    pub fn contains(&self, path: &[u8]) -> bool {
        self.entry_start(path).is_some()
    }

    pub fn paths(&self) -> impl Iterator<Item = &[u8]> {
        self.paths.iter().map(|path| &self.content[path.clone()])
    }

    /// Sets the version of `path`, clears its metadata, and returns the new file. `None` if the index lacks that path.
    pub fn set_version(&mut self, path: &[u8], version: FileVersion) -> Option<&[u8]> {
        let start = self.entry_start(path)?;
        let entry = &mut self.content[start..];
        entry[..ID.start].fill(0);
        entry[MODE].copy_from_slice(&version.mode.to_be_bytes());
        entry[ID].copy_from_slice(version.id.as_bytes());
        self.content.truncate(self.content.len() - CHECKSUM_BYTES);
        let checksum = Sha1::digest(&self.content);
        self.content.extend_from_slice(&checksum);
        Some(&self.content)
    }

    fn entry_start(&self, path: &[u8]) -> Option<usize> {
        let found = self.paths.iter().find(|found| self.content[(*found).clone()] == *path);
        found.map(|found| found.start - FLAGS.end)
    }
}

#[cfg(test)]
mod tests {
    use git2::{Index, IndexEntry, Oid};

    use super::*;
    use crate::tree_files::{EXECUTABLE, FILE, index_entry};

    fn version(byte: u8, mode: u32) -> FileVersion {
        FileVersion { id: Oid::from_bytes(&[byte; 20]).unwrap(), mode }
    }

    fn written_by_libgit2(entries: &[IndexEntry]) -> Vec<u8> {
        let directory = tempfile::tempdir().unwrap();
        let file = directory.path().join("index");
        let mut index = Index::open(&file).unwrap();
        entries.iter().for_each(|entry| index.add(entry).unwrap());
        index.write().unwrap();
        std::fs::read(file).unwrap()
    }

    #[test]
    fn edit_gives_the_same_file_as_libgit2_for_every_padding() {
        let path = |length: usize| [&b"d/"[..], &vec![b'x'; length]].concat();
        let entry = |length| IndexEntry {
            ino: 7,
            file_size: 9,
            ..index_entry(path(length), version(1, FILE), 0)
        };
        let new = version(2, EXECUTABLE);
        for changed in 1..=9 {
            let mut entries = Vec::from_iter((1..=9).map(entry));
            let mut index = PlainIndex::parse(written_by_libgit2(&entries)).unwrap();
            assert!(index.contains(&path(changed)) && !index.contains(b"d"));
            entries.push(index_entry(path(changed), new, 0));
            assert_eq!(
                index.set_version(&path(changed), new).unwrap(),
                written_by_libgit2(&entries)
            );
        }
    }

    #[test]
    fn known_index_is_used_only_while_it_matches_the_file() {
        let directory = tempfile::tempdir().unwrap();
        let file = directory.path().join("index");
        let write = |path: &[u8], stage| {
            let content =
                written_by_libgit2(&[index_entry(path.to_vec(), version(1, FILE), stage)]);
            std::fs::write(&file, &content).unwrap();
            content
        };
        let original = write(b"a", 0);
        let mut index = PlainIndex::read(&file, None).unwrap();
        // A file that is read again would not have this spare capacity.
        index.paths.reserve(100);
        let mut index = PlainIndex::read(&file, Some(index)).unwrap();
        assert!(index.paths.capacity() > 100);

        index.set_version(b"a", version(2, FILE)).unwrap();
        let index = PlainIndex::read(&file, Some(index)).unwrap();
        assert_eq!(index.content, original, "the edit was never installed");

        let replaced = write(b"b", 0);
        let index = PlainIndex::read(&file, Some(index)).unwrap();
        assert_eq!(index.content, replaced);

        write(b"b", 2);
        assert!(PlainIndex::read(&file, Some(index)).is_none(), "the file has a conflict");
    }

    #[test]
    fn conflicts_long_paths_and_extensions_are_not_supported() {
        let entry = |path: &[u8], stage| index_entry(path.to_vec(), version(1, FILE), stage);
        for other in [entry(b"b", 1), entry(b"b", 2), entry(&[b'b'; LONG_PATH + 1], 0)] {
            assert!(PlainIndex::parse(written_by_libgit2(&[entry(b"a", 0), other])).is_none());
        }
        let mut content = written_by_libgit2(&[entry(b"a", 0)]);
        content.truncate(content.len() - CHECKSUM_BYTES);
        content.extend(b"TREE\0\0\0\0");
        content.extend(Sha1::digest(&content));
        assert!(PlainIndex::parse(content).is_none());
    }

    #[test]
    fn any_truncation_or_changed_byte_is_detected() {
        let intact = written_by_libgit2(&[index_entry(b"a".to_vec(), version(1, FILE), 0)]);
        for position in 0..intact.len() {
            assert!(PlainIndex::parse(intact[..position].to_vec()).is_none());
            let mut changed = intact.clone();
            changed[position] ^= 0xff;
            assert!(PlainIndex::parse(changed).is_none());
        }
    }
}
