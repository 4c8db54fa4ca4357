//! Replaces entries of git's index directly in the bytes of its file (gitformat-index(5)).
//!
//! libgit2 makes an object of each entry, and hashes the whole file with a guard against collisions
//! both when it reads and when it writes it. For one file among two thousand, that took longer than
//! everything else in the update.

use sha1::{Digest, Sha1};

use super::tree_files::TreeFiles;

/// Bytes of the file's header.
const HEADER: usize = 12;
/// Bytes of an object id, and of the hash at the end of the file.
const HASH: usize = 20;
/// Offsets in an entry.
const MODE: usize = 24;
const ID: usize = 40;
const FLAGS: usize = 60;
const PATH: usize = 62;
/// The flags that a plain entry does not have: assumed unchanged, extended, and the stages of a
/// conflict.
const SPECIAL_FLAGS: u8 = 0xf0;

/// The index with new versions of these files. Their entries record nothing about the files on
/// disk. `None` if there is no plain entry for a path, or if the index is damaged, has another
/// format version or holds an extension that must be understood: libgit2 has to change it then.
pub fn with_entries(index: &[u8], files: &TreeFiles) -> Option<Vec<u8>> {
    let (content, hash) = index.split_at_checked(index.len().checked_sub(HASH)?)?;
    if Sha1::digest(content)[..] != *hash {
        return None;
    }
    let (end, entries) = find_entries(content, files)?;
    // The extensions behind the entries are optional, and may describe an old entry: they are
    // dropped.
    let mut changed = content[..end].to_vec();
    for (entry, version) in entries.into_iter().zip(files.values()) {
        changed[entry..entry + FLAGS].fill(0);
        changed[entry + MODE..][..4].copy_from_slice(&version.mode.to_be_bytes());
        changed[entry + ID..][..HASH].copy_from_slice(version.id.as_bytes());
    }
    let hash = Sha1::digest(&changed);
    changed.extend_from_slice(&hash);
    Some(changed)
}

/// The offset behind the last entry, and those of the entries for `files`, which are sorted as they are.
fn find_entries(content: &[u8], files: &TreeFiles) -> Option<(usize, Vec<usize>)> {
    if content.get(..8)? != b"DIRC\0\0\0\x02" {
        return None;
    }
    let count = read_number(content, 8)?;
    let (mut offset, mut found) = (HEADER, Vec::new());
    let mut wanted = files.keys().peekable();
    for _ in 0..count {
        let name = content.get(offset + PATH..)?;
        let length = name.iter().position(|&byte| byte == 0)?;
        if wanted.next_if(|path| name[..length] == path[..]).is_some() {
            let is_plain = content[offset + FLAGS] & SPECIAL_FLAGS == 0;
            found.push(is_plain.then_some(offset)?);
        }
        // Each entry ends with one to eight zeros, so that its length is a multiple of eight.
        offset += (PATH + length + 8) & !7;
    }
    require_optional_extensions(content, offset)?;
    (found.len() == files.len()).then_some((offset, found))
}

/// `None` unless all extensions are optional, which the first letter of their names tells: it is a
/// capital.
fn require_optional_extensions(content: &[u8], mut offset: usize) -> Option<()> {
    while offset < content.len() {
        content[offset].is_ascii_uppercase().then_some(())?;
        offset = offset.checked_add(8)?.checked_add(read_number(content, offset + 4)?)?;
    }
    (offset == content.len()).then_some(())
}

fn read_number(content: &[u8], offset: usize) -> Option<usize> {
    let bytes = content.get(offset..offset + 4)?.try_into().ok()?;
    Some(u32::from_be_bytes(bytes) as usize)
}

#[cfg(test)]
mod tests {
    use git2::{Index, IndexTime, Oid};
    use tempfile::TempDir;

    use super::super::tree_files::{EXECUTABLE, FILE, FileVersion, index_entry};
    use super::*;

    const PATHS: [&str; 6] = ["a", "dir/bcdefgh", "dir/i", "dir.conf", "ü and a space", "z"];

    fn with_entry(index: &[u8], path: &[u8], version: FileVersion) -> Option<Vec<u8>> {
        with_entries(index, &TreeFiles::from([(path.to_vec(), version)]))
    }

    fn version(number: usize) -> FileVersion {
        FileVersion { id: Oid::from_str(&format!("{number:040x}")).unwrap(), mode: FILE }
    }

    /// An index as libgit2 writes it, with a long path too.
    fn index(change: impl FnOnce(&mut Index)) -> (TempDir, Vec<u8>) {
        let dir = tempfile::tempdir().unwrap();
        let mut index = Index::open(&dir.path().join("index")).unwrap();
        let long = "long/".repeat(1000) + "file";
        for (number, path) in PATHS.into_iter().chain([&long[..]]).enumerate() {
            let mut entry = index_entry(path.into(), version(number), 0);
            (entry.mtime, entry.ino, entry.file_size) = (IndexTime::new(1, 2), 3, 4);
            index.add(&entry).unwrap();
        }
        change(&mut index);
        index.write().unwrap();
        let bytes = std::fs::read(dir.path().join("index")).unwrap();
        (dir, bytes)
    }

    #[test]
    fn libgit2_reads_the_one_change_and_nothing_else() {
        let (dir, bytes) = index(|_| {});
        let new = FileVersion { mode: EXECUTABLE, ..version(99) };
        let before = Index::open(&dir.path().join("index")).unwrap();
        for path in before.iter().map(|entry| entry.path) {
            let file = dir.path().join("changed");
            std::fs::write(&file, with_entry(&bytes, &path, new).unwrap()).unwrap();
            let changed = Index::open(&file).unwrap();
            assert_eq!(changed.len(), before.len());
            for (now, then) in changed.iter().zip(before.iter()) {
                assert_eq!(now.path, then.path);
                let is_changed = now.path == path;
                let expected = if is_changed { (new.id, new.mode) } else { (then.id, then.mode) };
                assert_eq!((now.id, now.mode), expected);
                assert_eq!(now.ino, if is_changed { 0 } else { then.ino });
                assert_eq!(now.flags, then.flags);
            }
        }
    }

    #[test]
    fn what_it_does_not_know_is_left_to_libgit2() {
        let (_dir, bytes) = index(|_| {});
        assert_eq!(with_entry(&bytes, b"dir", version(1)), None);
        assert_eq!(with_entry(&bytes, b"", version(1)), None);
        let mut damaged = bytes.clone();
        damaged[HEADER + ID] ^= 1;
        assert_eq!(with_entry(&damaged, b"a", version(1)), None);
        for length in 0..bytes.len().min(400) {
            assert_eq!(with_entry(&bytes[..length], b"a", version(1)), None);
        }
        let (_dir, open) = index(|index| {
            index.remove("a".as_ref(), 0).unwrap();
            index.add(&index_entry("a".into(), version(1), 2)).unwrap();
        });
        assert_eq!(with_entry(&open, b"a", version(1)), None);
        assert!(with_entry(&open, b"z", version(1)).is_some());
    }

    #[test]
    fn extensions_are_left_out_where_that_may_be() {
        let (_dir, bytes) = index(|_| {});
        let content = &bytes[..bytes.len() - HASH];
        let with_extension = |name: &[u8; 4]| {
            let mut longer = [content, name, &[0, 0, 0, 2], b"xy"].concat();
            let hash = Sha1::digest(&longer);
            longer.extend_from_slice(&hash);
            longer
        };
        let plain = with_entry(&bytes, b"a", version(9)).unwrap();
        assert_eq!(with_entry(&with_extension(b"TREX"), b"a", version(9)), Some(plain));
        assert_eq!(with_entry(&with_extension(b"link"), b"a", version(9)), None);
    }
}
