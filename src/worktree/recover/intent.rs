//! The journal of an update: written before files are exchanged, so that the next command can
//! finish the update if this one is killed.

use std::collections::BTreeMap;
use std::{fs, io};

use ecconfigd_base::files;
use git2::Oid;
use serde::{Deserialize, Serialize};

use crate::Error;
use crate::generation::Generation;
use crate::paths::{WorkingCopyPaths, remove_file};
use crate::scan::FileStat;
use crate::tree_files::{DIRECTORY, FileVersion};

/// What is about to be exchanged, or was. After the exchange, edits that were made meanwhile in
/// what was replaced are still to be carried over.
#[derive(Clone, Debug)]
pub enum UpdateJournal {
    /// The whole tree.
    Trees {
        /// Git's record of the new tree.
        generation: Generation,
        /// What the old tree held when it was scanned, one for each checkout.
        seen: Vec<SeenFiles>,
    },
    /// The whole tree, which is judged at its place. Until it is accepted, the old one is to come back.
    Trial {
        /// Git's record of the new tree.
        generation: Generation,
        /// What the old tree held when it was scanned, one for each checkout.
        seen: Vec<SeenFiles>,
        /// What the new tree holds, one for each checkout.
        new: Vec<SeenFiles>,
    },
    /// The whole tree: the old one comes back, because the new one was not accepted.
    Return {
        /// Git's record of the old tree.
        generation: Generation,
        /// What the new tree held, one for each checkout.
        seen: Vec<SeenFiles>,
    },
    /// One file of the tree that this generation describes.
    SingleFile(Generation, SingleFileChange),
    /// One file that is judged at its place, and changes places with the old one again if it is not accepted.
    SingleTrial {
        /// Git's record of the tree.
        generation: Generation,
        /// What is exchanged.
        change: SingleFileChange,
        /// The inode of the file that waited outside of the tree when this was written. Once another one is
        /// there, the files were exchanged, whatever edits have made of them.
        waiting: u64,
        /// Whether this is the way back.
        is_return: bool,
    },
}

/// The files of one checkout when the old tree was scanned.
#[derive(Clone, Debug)]
pub struct SeenFiles {
    /// The tracked files, as a tree in the repository.
    pub tracked: Oid,
    /// The untracked files, and how to recognise them as unchanged.
    pub untracked: BTreeMap<Vec<u8>, FileStat>,
}

/// An update that exchanges one file.
#[derive(Clone, Debug)]
pub struct SingleFileChange {
    /// The index of its checkout.
    pub checkout: usize,
    /// Its path in that checkout.
    pub path: Vec<u8>,
    /// The file in the commit that is checked out.
    pub before: FileVersion,
    /// The file in the commit to check out.
    pub after: FileVersion,
    /// The commit to check out.
    pub target: Oid,
}

impl SingleFileChange {
    /// Whether the path is a directory, whose versions are trees. Only recovery meets one: eccfg 4.2 and
    /// earlier may have been killed while exchanging it, and that update must not lose edits.
    pub fn is_directory(&self) -> bool {
        self.after.mode == DIRECTORY
    }
}

/// The journal as it is on disk, in JSON. Versions of eccfg read each other's: names must not
/// change.
#[derive(Serialize, Deserialize)]
struct JournalRecord {
    generation: char,
    seen: Vec<SeenRecord>,
    file: Option<SingleFileRecord>,
    /// See [`SingleFileChange::is_directory`].
    #[serde(skip_serializing)]
    directory: Option<SingleFileRecord>,
    /// What the new tree holds while it is judged at its place.
    trial: Option<Vec<SeenRecord>>,
    /// Whether the old tree or file comes back.
    is_return: bool,
    /// The inode of the file that waits to be exchanged, if that is judged at its place.
    waiting: Option<u64>,
}

#[derive(Serialize, Deserialize)]
struct SeenRecord {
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

impl UpdateJournal {
    /// Reads the journal of an update that was killed; `None` if there is none, or if it was not
    /// written to its end, because then nothing was exchanged.
    pub fn read(paths: &WorkingCopyPaths) -> Result<Option<Self>, Error> {
        let file = paths.journal();
        let text = match fs::read(&file) {
            Ok(text) => text,
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
            Err(error) => return Err(Error::file(&file)(error)),
        };
        match serde_json::from_slice::<JournalRecord>(&text) {
            Ok(record) => Ok(Some(record.into_journal()?)),
            Err(_) => Ok(None),
        }
    }

    /// Writes the journal durably, in place of an earlier one. Must be done before the exchange.
    pub fn write(&self, paths: &WorkingCopyPaths) -> Result<(), Error> {
        let text = serde_json::to_vec(&JournalRecord::of(self))
            .expect("letters and numbers can be written as JSON");
        let file = paths.journal();
        files::replace(&file, &text, 0o644, None).map_err(Error::file(&file))
    }

    /// Deletes the journal, because the update is finished.
    pub fn clear(paths: &WorkingCopyPaths) -> Result<(), Error> {
        remove_file(&paths.journal())
    }
}

impl JournalRecord {
    fn of(journal: &UpdateJournal) -> Self {
        let records = |seen: &[SeenFiles]| seen.iter().map(SeenRecord::of).collect();
        let record = |generation: &Generation, seen: &[SeenFiles]| Self {
            generation: if *generation == Generation::A { 'a' } else { 'b' },
            seen: records(seen),
            file: None,
            directory: None,
            trial: None,
            is_return: false,
            waiting: None,
        };
        let single = |generation, change: &SingleFileChange| Self {
            file: Some(SingleFileRecord::of(change)),
            ..record(generation, &[])
        };
        match journal {
            UpdateJournal::Trees { generation, seen } => record(generation, seen),
            UpdateJournal::Trial { generation, seen, new } => {
                Self { trial: Some(records(new)), ..record(generation, seen) }
            }
            UpdateJournal::Return { generation, seen } => {
                Self { is_return: true, ..record(generation, seen) }
            }
            UpdateJournal::SingleFile(generation, change) => single(generation, change),
            UpdateJournal::SingleTrial { generation, change, waiting, is_return } => Self {
                waiting: Some(*waiting),
                is_return: *is_return,
                ..single(generation, change)
            },
        }
    }

    fn into_journal(self) -> Result<UpdateJournal, git2::Error> {
        let generation = if self.generation == 'a' { Generation::A } else { Generation::B };
        if let Some(file) = self.file.or(self.directory) {
            let (change, is_return) = (file.into_change()?, self.is_return);
            return Ok(match self.waiting {
                Some(waiting) => {
                    UpdateJournal::SingleTrial { generation, change, waiting, is_return }
                }
                None => UpdateJournal::SingleFile(generation, change),
            });
        }
        let files = |records: Vec<SeenRecord>| {
            records.into_iter().map(SeenRecord::into_seen).collect::<Result<Vec<_>, _>>()
        };
        let seen = files(self.seen)?;
        Ok(match self.trial {
            Some(new) => UpdateJournal::Trial { generation, seen, new: files(new)? },
            None if self.is_return => UpdateJournal::Return { generation, seen },
            None => UpdateJournal::Trees { generation, seen },
        })
    }
}

impl SeenRecord {
    fn of(seen: &SeenFiles) -> Self {
        let untracked = seen.untracked.clone().into_iter().collect();
        Self { local: seen.tracked.to_string(), untracked }
    }

    fn into_seen(self) -> Result<SeenFiles, git2::Error> {
        let untracked = self.untracked.into_iter().collect();
        Ok(SeenFiles { tracked: Oid::from_str(&self.local)?, untracked })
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
