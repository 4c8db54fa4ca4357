//! An update's intent record. It is written before the swap, so that the next command can recover from a crash.

use std::collections::BTreeMap;
use std::{fs, io};

use ecconfigd_base::files;
use git2::Oid;
use serde::{Deserialize, Serialize};

use crate::generation::Generation;
use crate::paths::{WorkingCopyPaths, remove_file};
use crate::scan::FileStat;
use crate::tree_files::FileVersion;
use crate::{Error, ReservedFile};

/// A swap that is about to happen, or a completed swap whose concurrent edits have not been carried over yet.
///
/// The record cannot be written atomically with the swap, so it does not say whether that has happened. For a tree, the
/// generation in the live `.git` file does.
#[derive(Clone, Debug)]
pub enum UpdateIntent {
    /// Swaps the entire tree.
    Trees {
        /// The new tree's generation.
        generation: Generation,
        /// The old tree's files at scan time, per checkout.
        seen: Vec<ScannedFiles>,
    },
    /// Swaps the entire tree for live validation. The old tree is restored unless the new one is accepted.
    Trial {
        /// The new tree's generation.
        generation: Generation,
        /// The old tree's files at scan time, per checkout.
        seen: Vec<ScannedFiles>,
        /// The new tree's files, per checkout.
        new: Vec<ScannedFiles>,
    },
    /// Restores the old tree, because the new one was not accepted.
    Restore {
        /// The old tree's generation.
        generation: Generation,
        /// The new tree's files, per checkout.
        seen: Vec<ScannedFiles>,
    },
    /// Moves files into and out of the tree, once the tree has the new generation.
    InPlace {
        /// The new generation.
        generation: Generation,
        /// The tree's files at scan time, per checkout.
        seen: Vec<ScannedFiles>,
        moves: FileMoves,
    },
    /// Swaps one file in the tree of this generation.
    SingleFile(Generation, SingleFileChange),
    /// Swaps one file for live validation. The old file is restored unless the new one is accepted.
    SingleTrial {
        generation: Generation,
        change: SingleFileChange,
        /// The inode of the file outside the tree when this record was written. A different inode there shows that the
        /// swap happened, regardless of later edits.
        spare_inode: u64,
        /// Whether this swap restores the old file.
        is_restore: bool,
    },
}

/// One checkout's files at scan time.
#[derive(Clone, Debug)]
pub struct ScannedFiles {
    /// The tracked files, as a tree in the repository.
    pub tracked: Oid,
    /// The untracked files, with the metadata used to detect changes.
    pub untracked: BTreeMap<Vec<u8>, FileStat>,
}

/// The steps of an in-place update, by tree path.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct FileMoves {
    pub removed: Vec<Vec<u8>>,
    pub staged: Vec<StagedFile>,
}

/// A new or changed file that has been written outside the tree.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct StagedFile {
    pub path: Vec<u8>,
    /// Distinguishes it from the file that it is swapped with.
    pub inode: u64,
}

/// An update that swaps one file.
#[derive(Clone, Debug)]
pub struct SingleFileChange {
    /// The index of the file's checkout.
    pub checkout: usize,
    /// The path within that checkout.
    pub path: Vec<u8>,
    /// The version in the checked-out commit.
    pub before: FileVersion,
    /// The version in `target`.
    pub after: FileVersion,
    /// The commit to check out.
    pub target: Oid,
}

/// The JSON format on disk.
#[derive(Serialize, Deserialize)]
struct IntentRecord {
    generation: char,
    seen: Vec<ScanRecord>,
    file: Option<SingleFileRecord>,
    /// The new tree's files during live validation.
    trial: Option<Vec<ScanRecord>>,
    /// Whether the old tree or file is being restored.
    is_restore: bool,
    /// The inode of the file outside the tree, for live validation of a single file.
    spare_inode: Option<u64>,
    moves: Option<FileMoves>,
}

#[derive(Serialize, Deserialize)]
struct ScanRecord {
    local: String,
    untracked: Vec<(Vec<u8>, FileStat)>,
}

#[derive(Serialize, Deserialize)]
struct SingleFileRecord {
    part: usize,
    path: Vec<u8>,
    before: (String, u32),
    after: (String, u32),
    target: String,
}

impl UpdateIntent {
    /// Reads the record of an interrupted update. Returns `None` if it is missing or incomplete, in which case nothing
    /// was swapped.
    pub fn read(paths: &WorkingCopyPaths) -> Result<Option<Self>, Error> {
        let file = paths.intent();
        let text = match fs::read(&file) {
            Ok(text) => text,
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
            Err(error) => return Err(Error::file(&file)(error)),
        };
        match serde_json::from_slice::<IntentRecord>(&text) {
            Ok(record) => Ok(Some(record.into_intent()?)),
            Err(_) => Ok(None),
        }
    }

    /// Writes the record durably, replacing any earlier one. Must be called before the swap.
    pub fn write(&self, paths: &WorkingCopyPaths) -> Result<(), Error> {
        let text = self.to_json();
        let file = paths.intent();
        let reserved = ReservedFile::new(&file);
        let replace = || files::replace(&file, &text, 0o644, None);
        // The files on trial may fill the disk.
        let written = match self {
            Self::Restore { .. } | Self::SingleTrial { is_restore: true, .. } => {
                reserved.replace(&text)
            }
            Self::Trial { .. } | Self::SingleTrial { .. } => {
                reserved.reserve(text.len()).and_then(|()| replace())
            }
            // Using the spare costs another sync to restore it.
            Self::Trees { .. } | Self::InPlace { .. } | Self::SingleFile(..) => {
                replace().or_else(|_| reserved.replace(&text))
            }
        };
        written.map_err(Error::file(&file))
    }

    pub fn to_json(&self) -> Vec<u8> {
        serde_json::to_vec(&IntentRecord::of(self)).expect("the record serializes to JSON")
    }

    /// Deletes the record once the update is finished. The replaced files must be deleted only afterwards, or a
    /// recovery would take the missing ones for concurrent deletions, and delete them from the live tree too.
    pub fn clear(paths: &WorkingCopyPaths) -> Result<(), Error> {
        remove_file(&paths.intent())
    }
}

impl IntentRecord {
    fn of(intent: &UpdateIntent) -> Self {
        let records = |seen: &[ScannedFiles]| seen.iter().map(ScanRecord::of).collect();
        let record = |generation: &Generation, seen: &[ScannedFiles]| Self {
            generation: if *generation == Generation::A { 'a' } else { 'b' },
            seen: records(seen),
            file: None,
            trial: None,
            is_restore: false,
            spare_inode: None,
            moves: None,
        };
        let single = |generation, change: &SingleFileChange| Self {
            file: Some(SingleFileRecord::of(change)),
            ..record(generation, &[])
        };
        match intent {
            UpdateIntent::Trees { generation, seen } => record(generation, seen),
            UpdateIntent::Trial { generation, seen, new } => {
                Self { trial: Some(records(new)), ..record(generation, seen) }
            }
            UpdateIntent::Restore { generation, seen } => {
                Self { is_restore: true, ..record(generation, seen) }
            }
            UpdateIntent::InPlace { generation, seen, moves } => {
                Self { moves: Some(moves.clone()), ..record(generation, seen) }
            }
            UpdateIntent::SingleFile(generation, change) => single(generation, change),
            UpdateIntent::SingleTrial { generation, change, spare_inode, is_restore } => Self {
                spare_inode: Some(*spare_inode),
                is_restore: *is_restore,
                ..single(generation, change)
            },
        }
    }

    fn into_intent(self) -> Result<UpdateIntent, git2::Error> {
        let generation = if self.generation == 'a' { Generation::A } else { Generation::B };
        if let Some(file) = self.file {
            let change = file.into_change()?;
            let is_restore = self.is_restore;
            return Ok(match self.spare_inode {
                Some(spare_inode) => {
                    UpdateIntent::SingleTrial { generation, change, spare_inode, is_restore }
                }
                None => UpdateIntent::SingleFile(generation, change),
            });
        }
        let files = |records: Vec<ScanRecord>| {
            records.into_iter().map(ScanRecord::into_files).collect::<Result<Vec<_>, _>>()
        };
        let seen = files(self.seen)?;
        if let Some(moves) = self.moves {
            return Ok(UpdateIntent::InPlace { generation, seen, moves });
        }
        Ok(match self.trial {
            Some(new) => UpdateIntent::Trial { generation, seen, new: files(new)? },
            None if self.is_restore => UpdateIntent::Restore { generation, seen },
            None => UpdateIntent::Trees { generation, seen },
        })
    }
}

impl ScanRecord {
    fn of(seen: &ScannedFiles) -> Self {
        let untracked = seen.untracked.clone().into_iter().collect();
        Self { local: seen.tracked.to_string(), untracked }
    }

    fn into_files(self) -> Result<ScannedFiles, git2::Error> {
        let untracked = self.untracked.into_iter().collect();
        Ok(ScannedFiles { tracked: Oid::from_str(&self.local)?, untracked })
    }
}

impl SingleFileRecord {
    fn of(change: &SingleFileChange) -> Self {
        let pair = |version: FileVersion| (version.id.to_string(), version.mode);
        Self {
            part: change.checkout,
            path: change.path.clone(),
            before: pair(change.before),
            after: pair(change.after),
            target: change.target.to_string(),
        }
    }

    fn into_change(self) -> Result<SingleFileChange, git2::Error> {
        let version = |(id, mode): (String, u32)| {
            Ok::<_, git2::Error>(FileVersion { id: Oid::from_str(&id)?, mode })
        };
        Ok(SingleFileChange {
            checkout: self.part,
            path: self.path,
            before: version(self.before)?,
            after: version(self.after)?,
            target: Oid::from_str(&self.target)?,
        })
    }
}
