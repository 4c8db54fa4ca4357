//! Compares the files on disk with what was checked out.

use std::collections::BTreeMap;
use std::fs::Metadata;
use std::path::Path;
use std::time::Duration;

use git2::{Index, IndexEntry};

use super::disk;
use super::file_stat::{FileStat, now};
use super::tree_files::{FileVersion, TreeFiles};
use super::walk::walk;
use crate::Error;

/// The files of one checkout as they are on disk.
#[derive(Debug, Default)]
pub struct ScannedTree {
    /// Tracked files. Those that are missing on disk are left out.
    pub tracked: BTreeMap<Vec<u8>, ScannedFile>,
    /// Everything else that is no directory.
    pub untracked: BTreeMap<Vec<u8>, FileStat>,
    /// Every directory, parents first.
    pub directories: Vec<Vec<u8>>,
}

/// A tracked file on disk.
#[derive(Clone, Copy, Debug)]
pub struct ScannedFile {
    /// Its content and mode.
    pub version: FileVersion,
    /// How to recognise it as unchanged; `None` if it was modified too recently for that.
    pub stat: Option<FileStat>,
}

impl ScannedTree {
    /// The versions of the tracked files.
    pub fn tracked_files(&self) -> TreeFiles {
        self.tracked.iter().map(|(path, file)| (path.clone(), file.version)).collect()
    }
}

/// Scans everything below `root` except eccfg's own files and the directory `excluded` directly
/// below it. A file is tracked if it is in `base`, the checked-out commit, or in the index.
pub fn scan(
    root: &Path,
    excluded: Option<&str>,
    base: &TreeFiles,
    index: &Index,
) -> Result<ScannedTree, Error> {
    let index = index.iter().map(|entry| (entry.path.clone(), entry)).collect();
    let found = walk(root, excluded)?;
    let scanner = Scanner { root, base, index, now: now() };
    let mut scanned = ScannedTree { directories: found.directories, ..ScannedTree::default() };
    for (path, metadata) in found.files {
        match scanner.scan_file(&path, &metadata)? {
            ScanResult::Tracked(file) => _ = scanned.tracked.insert(path, file),
            ScanResult::Untracked => _ = scanned.untracked.insert(path, FileStat::of(&metadata)),
            ScanResult::Deleted => {}
        }
    }
    Ok(scanned)
}

struct Scanner<'a> {
    root: &'a Path,
    base: &'a TreeFiles,
    index: BTreeMap<Vec<u8>, IndexEntry>,
    now: Duration,
}

enum ScanResult {
    Tracked(ScannedFile),
    Untracked,
    /// The file was deleted since its directory was read.
    Deleted,
}

impl Scanner<'_> {
    fn scan_file(&self, path: &[u8], metadata: &Metadata) -> Result<ScanResult, Error> {
        match disk::git_mode(metadata) {
            Some(mode) if self.base.contains_key(path) || self.index.contains_key(path) => {
                match self.scan_tracked(path, mode, FileStat::of(metadata)) {
                    Ok(file) => Ok(ScanResult::Tracked(file)),
                    Err(Error::File { source, .. }) if disk::is_absent(&source) => {
                        Ok(ScanResult::Deleted)
                    }
                    Err(error) => Err(error),
                }
            }
            _ => Ok(ScanResult::Untracked),
        }
    }

    /// Reads the file only if its metadata does not show that it is unchanged.
    fn scan_tracked(&self, path: &[u8], mode: u32, stat: FileStat) -> Result<ScannedFile, Error> {
        let id = match self.index.get(path) {
            Some(entry) if stat.matches_index_entry(entry) => entry.id,
            _ => disk::blob_id(&disk::join(self.root, path), mode)?,
        };
        let version = FileVersion { id, mode };
        Ok(ScannedFile { version, stat: stat.is_reliable(self.now).then_some(stat) })
    }
}
