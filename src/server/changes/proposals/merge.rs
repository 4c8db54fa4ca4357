//! Applies the patch of a waiting change to files that may have changed since it was created.
//!
//! A proposal applies only to the files that its reviewers have seen. A scheduled change is merged by line, because
//! nobody is there to propose it again. Neither ever adds or removes a line that its patch does not show.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use ecconfigd_base::message::Message;
use ecconfigd_base::secret_path;
use ecconfigd_git::merge::merge_file;
use ecconfigd_git::protocol::Id;
use ecconfigd_git::tree_files::{FileVersion, TreeFiles, blocking_file, read_tree};
use ecconfigd_policy::proposal::PatchEntry;
use ecconfigd_repository::{Error, Subcluster, entries_between, new_objects};
use ecconfigd_state::WaitingChange;
use git2::{Oid, Repository};

use super::review::{base_of_change, propose_again};

/// What committing a change would do.
#[derive(Debug, PartialEq, Eq)]
pub enum MergeOutcome {
    /// It changes at least one file.
    Changed,
    /// The files have all of its changes already.
    Unchanged,
    /// It cannot be committed. Holds the message, with a hint.
    Conflict(Message),
}

/// Why a change does not apply.
enum Conflict {
    History,
    File(Vec<u8>),
    /// The file merges with the live one, but not once this scheduled change has been deployed.
    EarlierChange {
        path: Vec<u8>,
        name: String,
    },
    Predecessor(String),
}

/// The files of one subcluster, as a revision has them or as they will be after some scheduled changes.
pub(crate) struct MergedFiles {
    subcluster: Arc<Subcluster>,
    /// Holds merged content in memory.
    pub(crate) repository: Repository,
    head: Oid,
    live: TreeFiles,
    files: TreeFiles,
    /// The versions of the scheduled changes that have been applied.
    applied: BTreeSet<u64>,
    /// The name of the last of those that has changed each file.
    changed_by: BTreeMap<Vec<u8>, String>,
}

impl MergedFiles {
    /// The files of the revision `head`, which is zero in an empty repository.
    pub(crate) fn at(subcluster: &Arc<Subcluster>, head: Oid) -> Result<Self, Error> {
        Self::in_repository(subcluster, Repository::open_bare(subcluster.path())?, head)
    }

    /// Like [`Self::at`], with a handle of its own that may include a quarantine.
    pub(super) fn in_repository(
        subcluster: &Arc<Subcluster>,
        repository: Repository,
        head: Oid,
    ) -> Result<Self, Error> {
        let repository = new_objects::in_memory(repository)?;
        let live = files_of(&repository, head)?;
        Ok(Self {
            subcluster: subcluster.clone(),
            repository,
            head,
            files: live.clone(),
            live,
            applied: BTreeSet::new(),
            changed_by: BTreeMap::new(),
        })
    }

    pub(super) fn is_changed_by(&self, merged: &TreeFiles) -> bool {
        self.files != *merged
    }

    /// Continues with the result of [`Self::merge`].
    pub(super) fn advance(&mut self, record: &WaitingChange, merged: TreeFiles) {
        for path in self.files.keys().chain(merged.keys()) {
            if self.files.get(path) != merged.get(path) {
                self.changed_by.insert(path.clone(), record.name.clone());
            }
        }
        self.applied.insert(record.version);
        self.files = merged;
    }

    /// The files with the change's part applied, or the message for its conflict.
    pub(crate) fn merge(
        &self,
        record: &WaitingChange,
    ) -> Result<Result<TreeFiles, Message>, Error> {
        let name = self.subcluster.name().as_str();
        let tip = record.change.part(name).map_or(Id::ZERO, |part| part.commit);
        let base = base_of_change(&self.subcluster, &self.repository, self.head, record)?;
        let merged = match self.check_base(record, base) {
            Some(conflict) => Err(conflict),
            None => self.apply(record, &entries_between(&self.repository, base, tip.into())?)?,
        };
        Ok(merged.map_err(|conflict| conflict.describe(record)))
    }

    fn check_base(&self, record: &WaitingChange, base: Oid) -> Option<Conflict> {
        let predecessor = record.predecessor(self.subcluster.name().as_str());
        if let Some(earlier) = predecessor
            && !earlier.is_deployed
            && !self.applied.contains(&earlier.version)
            && self.subcluster.revision_of(earlier.commit).is_none()
        {
            return Some(Conflict::Predecessor(earlier.name.clone()));
        }
        if base.is_zero() && !self.head.is_zero() {
            return Some(Conflict::History);
        }
        None
    }

    fn apply(
        &self,
        record: &WaitingChange,
        entries: &[PatchEntry],
    ) -> Result<Result<TreeFiles, Conflict>, Error> {
        let mut files = self.files.clone();
        for entry in entries {
            match self.merge_entry(record, entry, &self.files)? {
                MergedFile::Present(version) => {
                    files.insert(entry.path.clone(), version);
                }
                MergedFile::Absent => {
                    files.remove(&entry.path);
                }
                MergedFile::Conflict => return Ok(Err(self.conflict_in(record, entry)?)),
            }
        }

        // Only after all entries, because a later one may remove the file that is in the way.
        let mut added = entries.iter().filter(|entry| entry.new.is_some());
        Ok(match added.find(|entry| blocking_file(&files, &entry.path).is_some()) {
            Some(entry) => Err(Conflict::File(entry.path.clone())),
            None => Ok(files),
        })
    }

    fn merge_entry(
        &self,
        record: &WaitingChange,
        entry: &PatchEntry,
        onto: &TreeFiles,
    ) -> Result<MergedFile, Error> {
        let version = |(id, mode): (Id, u32)| FileVersion { id: id.into(), mode };
        let old = entry.old.map(version);
        let new = entry.new.map(version);
        let current = onto.get(&entry.path).copied();
        let is_scheduled = record.conditions.at.is_some();
        // A missing file may only have another name, so it does not count as deleted already.
        if current == old || is_scheduled && new.is_some() && current == new {
            return Ok(new.map_or(MergedFile::Absent, MergedFile::Present));
        }
        let has_lines = secret_path::decrypted(&entry.path).is_none();
        let merged = match (old, new, current) {
            (Some(old), Some(new), Some(current))
                if is_scheduled && has_lines && current.mode == old.mode =>
            {
                merge_file(&self.repository, [old, new, current])?
            }
            _ => None,
        };
        Ok(merged.map_or(MergedFile::Conflict, MergedFile::Present))
    }

    /// Blames an earlier scheduled change for a conflict, unless the live file has the conflict too.
    fn conflict_in(&self, record: &WaitingChange, entry: &PatchEntry) -> Result<Conflict, Error> {
        let path = entry.path.clone();
        let predecessor = record.predecessor(self.subcluster.name().as_str());
        let is_other = |name: &&String| predecessor.is_none_or(|earlier| earlier.name != **name);
        let Some(name) = self.changed_by.get(&path).filter(is_other) else {
            return Ok(Conflict::File(path));
        };
        if predecessor.is_none()
            && self.merge_entry(record, entry, &self.live)? == MergedFile::Conflict
        {
            return Ok(Conflict::File(path));
        }
        Ok(Conflict::EarlierChange { path, name: name.clone() })
    }
}

#[derive(PartialEq, Eq)]
enum MergedFile {
    Present(FileVersion),
    Absent,
    Conflict,
}

fn files_of(repository: &Repository, commit: Oid) -> Result<TreeFiles, Error> {
    if commit.is_zero() {
        return Ok(TreeFiles::new());
    }
    Ok(read_tree(repository, Some(repository.find_commit(commit)?.tree_id()))?)
}

impl Conflict {
    fn describe(&self, record: &WaitingChange) -> Message {
        let name = &record.name;
        let shown = |path: &[u8]| String::from_utf8_lossy(path).escape_debug().to_string();
        let reason = match self {
            Self::History => "is out of date: the history has changed since it was created".into(),
            Self::File(path) => {
                format!("is out of date: {} has changed since it was created", shown(path))
            }
            Self::EarlierChange { path, name } => {
                format!("conflicts in {} with change {name}, which is due earlier", shown(path))
            }
            Self::Predecessor(name) => {
                format!("builds on change {name}, which is cancelled or blocked")
            }
        };
        if record.conditions.at.is_none() {
            return Message::new(format!("proposal {name} {reason}")).hint(propose_again(name));
        }
        Message::new(format!("scheduled change {name} {reason}"))
            .hint(format!("run `eccfg undo {name}`, then pull and schedule the change again"))
    }
}
