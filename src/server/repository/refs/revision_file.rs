//! An on-disk index of a subcluster's revisions, which saves walking the history at startup.
//!
//! Each record is a commit ID (20 bytes) and a running CRC-32 of all IDs so far. The file is not synced. After a crash,
//! corrupt records fail their checksum and are rebuilt from the history.

use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};

use flate2::Crc;
use git2::Oid;

use crate::segments;

const ID: usize = 20;
const RECORD: usize = ID + 4;

#[derive(Debug)]
pub(super) struct RevisionFile {
    path: PathBuf,
    /// The number of records that are known to be in the file.
    saved: usize,
    /// The running checksum of those records.
    checksum: Crc,
}

impl RevisionFile {
    /// Returns the commits up to the first corrupt record, or none if the file does not exist.
    pub(crate) fn load(dir: &Path) -> (Self, Vec<Oid>) {
        let path = dir.join("revisions");
        let bytes = std::fs::read(&path).unwrap_or_default();
        let (records, _) = bytes.as_chunks::<RECORD>();
        let mut ids = Vec::with_capacity(records.len() * ID);
        records.iter().for_each(|record| ids.extend_from_slice(&record[..ID]));
        let mut saved = records.len();
        // One checksum over all IDs is much faster than one per record.
        let mut checksum = Crc::new();
        checksum.update(&ids);
        if records.last().is_some_and(|last| last[ID..] != checksum.sum().to_be_bytes()) {
            ids.truncate(count_intact(records) * ID);
            // Rewrite the entire file on the next save.
            saved = 0;
            checksum = Crc::new();
        }
        let commit =
            |id: &[u8; ID]| Oid::from_bytes(id).expect("the array has the length of an id");
        (Self { path, saved, checksum }, ids.as_chunks().0.iter().map(commit).collect())
    }

    /// Writes the commits after the first `kept`. On failure, the next startup rebuilds them from the history.
    pub(super) fn save(&mut self, commits: &[Oid], kept: usize) {
        if kept == commits.len() && kept == self.saved {
            return;
        }
        // A running checksum cannot be rewound, so dropping any record means rewriting all of them.
        if kept < self.saved {
            self.start_over();
        }

        let from = self.saved;
        let mut records = Vec::with_capacity((commits.len() - from) * RECORD);
        for commit in &commits[from..] {
            self.checksum.update(commit.as_bytes());
            records.extend_from_slice(commit.as_bytes());
            records.extend_from_slice(&self.checksum.sum().to_be_bytes());
        }
        self.saved = commits.len();
        if let Err(error) = self.write(&records, from * RECORD) {
            tracing::debug!("cannot write {}: {error}", self.path.display());
            self.start_over();
        }
    }

    fn start_over(&mut self) {
        self.saved = 0;
        self.checksum = Crc::new();
    }

    fn write(&self, records: &[u8], at: usize) -> io::Result<()> {
        let open = || File::options().create(true).truncate(false).write(true).open(&self.path);
        let file = match open() {
            Err(error) if error.kind() == io::ErrorKind::NotFound => {
                let dir = self.path.parent().expect("a file has a parent directory");
                segments::ensure_dir(dir)?;
                open()?
            }
            other => other?,
        };
        let end = (at + records.len()) as u64;
        if file.metadata()?.len() > end {
            file.set_len(end)?;
        }
        file.write_all_at(records, at as u64)
    }
}

/// The number of records before the first corrupt one.
fn count_intact(records: &[[u8; RECORD]]) -> usize {
    let mut checksum = Crc::new();
    let is_intact = |record: &&[u8; RECORD]| {
        checksum.update(&record[..ID]);
        record[ID..] == checksum.sum().to_be_bytes()
    };
    records.iter().take_while(is_intact).count()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn ids(range: std::ops::Range<u8>) -> Vec<Oid> {
        range.map(|number| Oid::from_bytes(&[number; ID]).unwrap()).collect()
    }

    #[test]
    fn load_returns_saved_records_up_to_the_first_corrupt_one() {
        let dir = tempfile::tempdir().unwrap();
        let (mut file, none) = RevisionFile::load(dir.path());
        assert!(none.is_empty());
        file.save(&ids(0..5), 0);
        file.save(&ids(0..9), 5);
        assert_eq!(RevisionFile::load(dir.path()).1, ids(0..9));
        let renumbered = [ids(0..3), ids(20..24)].concat();
        file.save(&renumbered, 3);
        let (mut file, loaded) = RevisionFile::load(dir.path());
        assert_eq!(loaded, renumbered);
        file.save(&ids(0..2), 2);
        let path = dir.path().join("revisions");
        let mut bytes = std::fs::read(&path).unwrap();
        assert_eq!(bytes.len(), 2 * RECORD);
        bytes[RECORD] ^= 1;
        std::fs::write(&path, bytes).unwrap();
        let (mut file, loaded) = RevisionFile::load(dir.path());
        assert_eq!(loaded, ids(0..1));
        file.save(&ids(0..4), 1);
        assert_eq!(RevisionFile::load(dir.path()).1, ids(0..4));
    }
}
