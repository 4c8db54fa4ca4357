//! Records the local edits that a mail server has worked with, and sets aside the ones that were made since.

use std::collections::BTreeSet;
use std::fs::Metadata;
use std::os::unix::fs::MetadataExt;
use std::path::PathBuf;
use std::time::SystemTime;

use ecconfigd_base::time::unix_now;
use ecconfigd_git::lines::{is_comparable, read_comparable};
use ecconfigd_git::protocol::Id;
use git2::Oid;
use serde::{Deserialize, Serialize};

use crate::disk::create_private_directory;
use crate::merge::{MergeTrees, merge};
use crate::recover::set_aside::link_file;
use crate::{
    Checkout, Error, FileStatus, FileVersion, LINK, LocalChange, MergeStrategy, TreeFiles,
    WorkingCopy, WorkingCopyPaths, disk, read_tree, write_tree,
};

/// Maximum size of an untracked file whose content is recorded, in bytes.
const MAX_UNTRACKED: u64 = 64 << 10;

/// The local edits of a working copy at one moment. With the default, which stands for a missing record, all edits of
/// tracked files count as new, and no untracked file does.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct EditSnapshot(Vec<CheckoutSnapshot>);

/// Three trees in the repository of a checkout.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct CheckoutSnapshot {
    committed: Id,
    edited: Id,
    /// A file that is large or may be secret is recorded as [`name_only`].
    untracked: Id,
}

/// A local change that is not known to work.
#[derive(Clone)]
pub struct NewEdit {
    /// The tree path.
    pub path: Vec<u8>,
    /// What takes its place.
    pub(crate) earlier: Option<FileVersion>,
}

/// Edits that have been taken out of the tree.
pub struct SavedEdits {
    /// Holds each edited file under its tree path. It is outside the tree, where no include can match it.
    pub directory: PathBuf,
    /// The tree paths, including those of deleted files.
    pub paths: Vec<Vec<u8>>,
}

impl SavedEdits {
    /// Where the last revert has left edits that the user has not deleted.
    pub fn newest_directory(paths: &WorkingCopyPaths) -> Option<PathBuf> {
        paths.set_aside().read_dir().ok()?.flatten().map(|entry| entry.path()).max()
    }

    /// A path that does not exist yet, named after the Unix time.
    pub(crate) fn new_directory(paths: &WorkingCopyPaths) -> PathBuf {
        let parent = paths.set_aside();
        let mut time = unix_now();
        while parent.join(time.to_string()).exists() {
            time += 1;
        }
        parent.join(time.to_string())
    }

    /// Links the files into a new directory.
    pub(crate) fn save(
        working_copy: &WorkingCopy,
        paths: BTreeSet<Vec<u8>>,
    ) -> Result<Self, Error> {
        let directory = Self::new_directory(&working_copy.paths);
        create_private_directory(&directory)?;
        for path in &paths {
            link_file(&working_copy.paths.tree, &directory, path, path)
                .map_err(Error::file(&directory))?;
        }
        Ok(Self { directory, paths: paths.into_iter().collect() })
    }
}

impl EditSnapshot {
    /// Whether this records edits of the checked-out files, and the working copy now has none.
    pub fn is_discarded(&self, working_copy: &WorkingCopy) -> Result<bool, Error> {
        for (part, checkout) in self.0.iter().zip(&working_copy.checkouts) {
            if part.edited != part.committed
                && checkout.tree(working_copy.head(checkout)?)? == part.committed.into()
            {
                return Ok(working_copy.tracked_changes()?.is_empty());
            }
        }
        Ok(false)
    }

    /// The files of a commit with the recorded edits of checkout `number`, as far as they apply to it.
    fn applied_to(
        &self,
        number: usize,
        checkout: &Checkout,
        commit: Oid,
    ) -> Result<TreeFiles, Error> {
        let Some(part) = self.0.get(number).filter(|part| part.edited != part.committed) else {
            return checkout.files(Some(commit));
        };
        let trees = MergeTrees {
            base: part.committed.into(),
            local: part.edited.into(),
            upstream: checkout.tree(commit)?,
        };
        match merge(&checkout.repository, trees, MergeStrategy::Theirs) {
            Ok(merged) if merged.conflicts.is_empty() => Ok(merged.files),
            // `git gc` may have deleted the recorded tree.
            _ => checkout.files(Some(commit)),
        }
    }
}

impl WorkingCopy {
    /// Records the local edits. `None` if a tracked file has been modified after `time`.
    pub fn snapshot_edits(&self, time: SystemTime) -> Result<Option<EditSnapshot>, Error> {
        let changes = self.changes()?;
        let mut parts = Vec::new();
        for (number, checkout) in self.checkouts.iter().enumerate() {
            let repository = &checkout.repository;
            let mut untracked = TreeFiles::new();
            let mut has_edits = false;
            for change in changes.iter().filter(|change| change.checkout == number) {
                let metadata = disk::file_at(&self.paths.tree, &self.path_of(change))?;
                if change.status == FileStatus::Unknown {
                    let version = untracked_version(self, change, metadata, time)?;
                    untracked.insert(change.path.clone(), version);
                    continue;
                }
                if metadata.and_then(|metadata| metadata.modified().ok()) > Some(time) {
                    return Ok(None);
                }
                has_edits = true;
            }
            let committed = checkout.tree(self.head(checkout)?)?;
            let edited = if has_edits {
                write_tree(repository, &self.current_files(number)?)?
            } else {
                committed
            };
            parts.push(CheckoutSnapshot {
                committed: committed.into(),
                edited: edited.into(),
                untracked: write_tree(repository, &untracked)?.into(),
            });
        }
        Ok(Some(EditSnapshot(parts)))
    }

    /// The local changes that the snapshot does not have.
    pub fn edits_since(&self, snapshot: &EditSnapshot) -> Result<Vec<NewEdit>, Error> {
        let mut edits = Vec::new();
        for changes in self.changes()?.chunk_by(|one, next| one.checkout == next.checkout) {
            let number = changes[0].checkout;
            let checkout = &self.checkouts[number];
            let tracked = snapshot.applied_to(number, checkout, self.head(checkout)?)?;
            let untracked = snapshot
                .0
                .get(number)
                .and_then(|part| read_tree(&checkout.repository, Some(part.untracked.into())).ok());
            for change in changes {
                let as_untracked = untracked.as_ref().and_then(|files| files.get(&change.path));
                let recorded = tracked.get(&change.path).or(as_untracked).copied();
                // Without its earlier content, a file cannot be shown to have changed, so it stays in the tree.
                let is_unknown = match recorded {
                    Some(version) => is_name_only(checkout, version)?,
                    None => change.status == FileStatus::Unknown && untracked.is_none(),
                };
                if is_unknown
                    || disk::version_at(&self.paths.tree, &self.path_of(change))? == recorded
                {
                    continue;
                }
                let earlier =
                    if has_discarded(self, change, recorded)? { change.before } else { recorded };
                edits.push(NewEdit { path: self.path_of(change), earlier });
            }
        }
        Ok(edits)
    }
}

/// Whether the user has since taken back a line of the recorded edit, which then must not go live again.
fn has_discarded(
    working_copy: &WorkingCopy,
    change: &LocalChange,
    recorded: Option<FileVersion>,
) -> Result<bool, Error> {
    let Some(committed) = change.before else { return Ok(false) };
    let Some(recorded) = recorded else { return Ok(true) };
    let repository = &working_copy.checkouts[change.checkout].repository;
    let lines = |content: &[u8]| -> BTreeSet<Vec<u8>> {
        content.split(|byte| *byte == b'\n').map(<[u8]>::to_vec).collect()
    };
    let committed = read_comparable(repository, committed.id)?;
    let recorded = read_comparable(repository, recorded.id)?;
    let current = working_copy.content(change)?.unwrap_or_default();
    // If the lines cannot be compared, any of them may have been taken back.
    let (Some(committed), Some(recorded)) = (committed, recorded) else { return Ok(true) };
    if !is_comparable(&current) {
        return Ok(true);
    }

    let committed = lines(committed.content());
    let recorded = lines(recorded.content());
    let current = lines(&current);
    Ok(recorded
        .symmetric_difference(&committed)
        .any(|line| current.contains(line) != recorded.contains(line)))
}

/// What a snapshot at `time` records for an untracked file.
fn untracked_version(
    working_copy: &WorkingCopy,
    change: &LocalChange,
    metadata: Option<Metadata>,
    time: SystemTime,
) -> Result<FileVersion, Error> {
    // A file that changes with the reload is generated, or is a log.
    let is_recorded = metadata.is_some_and(|metadata| {
        metadata.len() <= MAX_UNTRACKED
            && metadata.mode() & libc::S_IROTH != 0
            && metadata.modified().is_ok_and(|modified| modified <= time)
    });
    if is_recorded && let Some(version) = working_copy.store(change)? {
        return Ok(version);
    }
    name_only(&working_copy.checkouts[change.checkout])
}

/// A link without a target, which cannot exist on disk.
fn name_only(checkout: &Checkout) -> Result<FileVersion, Error> {
    Ok(FileVersion { id: checkout.repository.blob(b"")?, mode: LINK })
}

fn is_name_only(checkout: &Checkout, version: FileVersion) -> Result<bool, Error> {
    Ok(version.is_link() && checkout.repository.find_blob(version.id)?.size() == 0)
}
