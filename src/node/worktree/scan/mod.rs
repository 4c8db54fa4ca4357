//! Compares the files on disk with what was checked out.

pub mod changes;
pub mod ignore;

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::fs::{self, DirEntry, Metadata};
use std::mem::take;
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::time::Duration;

use git2::{Index, IndexEntry};
use nix::time::ClockId;
use serde::{Deserialize, Serialize};

use crate::tree_files::{FileVersion, TreeFiles};
use crate::{Error, disk};

/// One checkout's files on disk.
#[derive(Debug, Default)]
pub struct ScannedTree {
    /// Tracked files, except those missing on disk.
    pub tracked: BTreeMap<Vec<u8>, ScannedFile>,
    /// The plaintexts of secrets. They are never stored in the repository.
    pub plaintexts: BTreeSet<Vec<u8>>,
    /// All other entries except directories.
    pub untracked: BTreeMap<Vec<u8>, FileStat>,
    /// Every directory, parents first.
    pub directories: Vec<Vec<u8>>,
}

/// A tracked file on disk.
#[derive(Clone, Copy, Debug)]
pub struct ScannedFile {
    /// The file's content and mode.
    pub version: FileVersion,
    /// The metadata used to detect changes, or `None` if the file was modified too recently for it to be reliable.
    pub stat: Option<FileStat>,
    /// The ctime in nanoseconds, which changes with the owner, the mode and the extended attributes.
    pub status_changed: Option<i64>,
}

impl ScannedFile {
    /// A file of which only the content is known.
    pub fn new(version: FileVersion) -> Self {
        Self { version, stat: None, status_changed: None }
    }
}

impl ScannedTree {
    /// The versions of the tracked files.
    pub fn tracked_files(&self) -> TreeFiles {
        self.tracked.iter().map(|(path, file)| (path.clone(), file.version)).collect()
    }
}

/// Scans everything below `root` except eccfg's own files and the top-level directory `excluded`. A file is tracked if
/// it is in the index or in `base`, the checked-out commit. One of `plaintexts` is tracked only if it is in the index.
pub fn scan(
    root: &Path,
    excluded: Option<&str>,
    base: &TreeFiles,
    index: &Index,
    plaintexts: &BTreeSet<Vec<u8>>,
) -> Result<ScannedTree, Error> {
    let index: HashMap<_, _> =
        index.iter().map(|mut entry| (take(&mut entry.path), entry)).collect();
    let found = walk(root, excluded)?;
    let now = now();
    let mut scanned = ScannedTree { directories: found.directories, ..ScannedTree::default() };
    let mut tracked = Vec::with_capacity(index.len());
    for (path, metadata) in found.files {
        let stat = FileStat::of(&metadata);
        let entry = index.get(&path);
        if entry.is_none() && plaintexts.contains(&path) {
            scanned.plaintexts.insert(path);
            continue;
        }
        let is_tracked = entry.is_some() || base.contains_key(&path);
        let Some(mode) = disk::git_mode(&metadata).filter(|_| is_tracked) else {
            scanned.untracked.insert(path, stat);
            continue;
        };
        // Read the file only if its metadata differs from the index.
        let version = match entry {
            Some(entry) if stat.matches_index_entry(entry) => {
                Some(FileVersion { id: entry.id, mode })
            }
            _ => disk::version(&disk::join(root, &path), &metadata)?,
        };
        // The file may have been deleted since its directory was read.
        if let Some(version) = version {
            let stat = stat.is_reliable(now).then_some(stat);
            let nanoseconds = metadata.ctime().checked_mul(1_000_000_000);
            let status_changed = nanoseconds.map(|start| start + metadata.ctime_nsec());
            tracked.push((path, ScannedFile { version, stat, status_changed }));
        }
    }
    // They are nearly sorted, so collecting them is faster than inserting each one.
    Ok(ScannedTree { tracked: tracked.into_iter().collect(), ..scanned })
}

/// The coarsest timestamp resolution, apart from file systems that store only whole seconds.
const RESOLUTION: Duration = Duration::from_millis(10);
/// The coarsest resolution among those file systems.
const WHOLE_SECONDS_RESOLUTION: Duration = Duration::from_secs(2);
/// How long it takes for a new file's metadata to become reliable. The file system clock ticks at least every 10 ms.
pub const RELIABLE_AFTER: Duration = RESOLUTION.saturating_mul(2);

/// A file's mtime, inode and size. The ctime is omitted because it changes when another hard link is removed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct FileStat {
    /// The mtime, as Unix seconds and nanoseconds.
    pub modified: (i64, i64),
    pub inode: u64,
    /// The size in bytes.
    pub size: u64,
}

impl FileStat {
    pub fn of(metadata: &Metadata) -> Self {
        Self {
            modified: (metadata.mtime(), metadata.mtime_nsec()),
            inode: metadata.ino(),
            size: metadata.size(),
        }
    }

    /// Whether git's index has recorded the same values.
    pub fn matches_index_entry(&self, entry: &IndexEntry) -> bool {
        let modified = (i64::from(entry.mtime.seconds()), i64::from(entry.mtime.nanoseconds()));
        // The index stores only the lower 32 bits of the inode and size.
        let is_same = self.modified == modified
            && self.inode as u32 == entry.ino
            && self.size as u32 == entry.file_size;
        // Git sets the size to 0 in an entry whose timestamp it does not trust.
        is_same && self.size > 0
    }

    /// Whether any later write is certain to change these values. A very recent file could get the same mtime again.
    pub fn is_reliable(&self, now: Duration) -> bool {
        let (seconds, nanoseconds) = self.modified;
        let modified = Duration::new(seconds.max(0) as u64, nanoseconds.max(0) as u32);
        let resolution = if nanoseconds == 0 { WHOLE_SECONDS_RESOLUTION } else { RESOLUTION };
        modified + resolution < now
    }
}

/// The current Unix time according to the coarse clock that file timestamps use, which lags behind the precise clock.
pub fn now() -> Duration {
    // If the clock is set before 1970, no recorded value is reliable.
    let now = ClockId::CLOCK_REALTIME_COARSE.now().ok().filter(|now| now.tv_sec() >= 0);
    now.map_or(Duration::ZERO, Duration::from)
}

/// Everything in a directory tree.
#[derive(Debug, Default)]
pub struct DirectoryWalk {
    /// All entries except directories.
    pub files: Vec<(Vec<u8>, Metadata)>,
    /// Every directory, parents first.
    pub directories: Vec<Vec<u8>>,
}

/// Lists everything below `root` except the top-level `.git` and `excluded`. Does not follow links.
pub fn walk(root: &Path, excluded: Option<&str>) -> Result<DirectoryWalk, Error> {
    let mut walk = DirectoryWalk::default();
    for entry in entries(root)? {
        let name = entry.file_name();
        if name != ".git" && excluded.is_none_or(|excluded| name != *excluded) {
            walk.add(&entry, name.as_bytes().to_vec())?;
        }
    }
    Ok(walk)
}

impl DirectoryWalk {
    /// The paths of `root` and of everything that was found below it.
    pub fn paths(&self, root: &Path) -> Vec<PathBuf> {
        let found = self.files.iter().map(|(path, _)| path).chain(&self.directories);
        found.map(|path| disk::join(root, path)).chain([root.to_owned()]).collect()
    }

    /// Adds a file, or a directory with everything in it.
    fn add(&mut self, entry: &DirEntry, path: Vec<u8>) -> Result<(), Error> {
        let metadata = match entry.metadata() {
            Ok(metadata) => metadata,
            // The entry was deleted since its directory was read.
            Err(error) if disk::is_absent(&error) => return Ok(()),
            Err(error) => return Err(Error::file(&entry.path())(error)),
        };
        if !metadata.is_dir() {
            self.files.push((path, metadata));
            return Ok(());
        }
        let children = match entries(&entry.path()) {
            Err(Error::File { source, .. }) if disk::is_absent(&source) => return Ok(()),
            children => children?,
        };
        self.directories.push(path.clone());
        for child in children {
            let path = [&path[..], b"/", child.file_name().as_bytes()].concat();
            self.add(&child, path)?;
        }
        Ok(())
    }
}

/// The entries of a directory, sorted by name.
fn entries(directory: &Path) -> Result<Vec<DirEntry>, Error> {
    let read = || fs::read_dir(directory)?.collect::<Result<Vec<_>, _>>();
    let mut entries = read().map_err(Error::file(directory))?;
    entries.sort_by_cached_key(DirEntry::file_name);
    Ok(entries)
}
