//! An update that is built ahead of time, so that applying it needs no free disk space.
//!
//! The standby directory holds the new tree, its git metadata and its intent record. Applying the update only renames
//! them. Edits that were made in the meantime are carried over like those during any other update.

use std::fs;
use std::path::{Path, PathBuf};

use git2::Oid;

use super::exchange::{ensure_no_mount_points, exchange_trees, sync_exchange};
use super::plan::CheckoutPlan;
use crate::disk::{create_private_directory, sync_file_system};
use crate::generation::Generation;
use crate::paths::remove_file;
use crate::recover::intent::UpdateIntent;
use crate::recover::remove_tree::{discard_other_tree, remove_tree};
use crate::{
    Error, FileStatus, MergeStrategy, UpdatedFiles, Updater, WorkingCopy, WorkingCopyLock,
    difference,
};

const INTENT: &str = "intent";
/// Names the commits before and after the update. It exists only while the rest is complete.
const LABEL: &str = "label";

/// The prepared update of a locked working copy.
pub struct Standby<'a> {
    working_copy: &'a mut WorkingCopy,
}

impl<'a> Standby<'a> {
    /// Does not access the disk.
    pub fn of(working_copy: &'a mut WorkingCopy, _lock: &'a WorkingCopyLock) -> Self {
        Self { working_copy }
    }

    /// Builds the update to `targets`, unless that has been done or local edits conflict with it.
    pub fn prepare(&mut self, targets: &[Oid]) -> Result<(), Error> {
        if self.working_copy.is_moving || self.working_copy.has_standby(targets)? {
            return Ok(());
        }
        self.updater().ensure_recovered()?;
        self.discard()?;
        let plan = self.working_copy.plan(targets, MergeStrategy::Abort)?;
        if !plan.conflicts.is_empty() {
            return Ok(());
        }

        let paths = &self.working_copy.paths;
        ensure_no_mount_points(&paths.tree)?;
        let directory = paths.standby();
        create_private_directory(&directory)?;
        let generation = self.working_copy.next_generation();
        self.updater().build_tree(&plan.checkouts, generation)?;
        for part in self.parts() {
            rename(&part.in_use, &part.parked)?;
        }
        let seen = plan.checkouts.iter().map(CheckoutPlan::scanned_files).collect();
        let intent = UpdateIntent::Trees { generation, seen };
        fs::write(directory.join(INTENT), intent.to_json()).map_err(Error::file(&directory))?;

        // Otherwise a power failure could keep the label but lose files, and a revert would install what is left.
        sync_file_system(&directory)?;
        fs::write(directory.join(LABEL), self.working_copy.label(targets)?)
            .map_err(Error::file(&directory))
    }

    /// Applies the prepared update. `None` if there is none from the checked-out commits to `targets`.
    pub fn apply(&mut self, targets: &[Oid]) -> Result<Option<UpdatedFiles>, Error> {
        self.updater().ensure_recovered()?;
        if self.working_copy.is_moving || !self.working_copy.has_standby(targets)? {
            return Ok(None);
        }
        let files = self.changed_files(targets)?;
        let paths = &self.working_copy.paths;
        ensure_no_mount_points(&paths.tree)?;
        discard_other_tree(paths)?;

        // The label goes first, or a crash would leave it on a standby that lacks some of its parts.
        remove_file(&paths.standby().join(LABEL))?;
        for part in self.parts() {
            remove_tree(&part.in_use)?;
            rename(&part.parked, &part.in_use)?;
        }

        // As in any update, the record precedes the swap. `exchange_trees` syncs it along with the tree.
        rename(&paths.standby().join(INTENT), &paths.intent())?;
        exchange_trees(paths)?;
        self.working_copy.generation = Some(self.working_copy.next_generation());
        sync_exchange(&self.working_copy.paths)?;
        let set_aside = self.updater().finish_revert();
        Ok(Some(UpdatedFiles { files, conflicts: Vec::new(), set_aside, is_new_tree: true }))
    }

    /// Deletes the prepared update, if there is one.
    pub fn discard(&self) -> Result<(), Error> {
        let directory = self.working_copy.paths.standby();
        remove_file(&directory.join(LABEL))?;
        remove_tree(&directory)
    }

    fn updater(&mut self) -> Updater<'_> {
        Updater { working_copy: self.working_copy }
    }

    fn parts(&self) -> Vec<StandbyPart> {
        let paths = &self.working_copy.paths;
        let mut parts = vec![StandbyPart {
            in_use: paths.other_tree.clone(),
            parked: paths.standby().join("tree"),
        }];
        for (number, checkout) in self.working_copy.checkouts.iter().enumerate() {
            parts.push(StandbyPart {
                in_use: self.working_copy.next_generation().directory(checkout.repository.path()),
                parked: paths.standby().join(format!("git-{number}")),
            });
        }
        parts
    }

    fn changed_files(&self, targets: &[Oid]) -> Result<Vec<(FileStatus, Vec<u8>)>, Error> {
        let mut files = Vec::new();
        for (checkout, &target) in self.working_copy.checkouts.iter().zip(targets) {
            let trees = [checkout.tree(self.working_copy.head(checkout)?)?, checkout.tree(target)?];
            for (path, file) in difference(&checkout.repository, trees)? {
                let status = match (file.before, file.after) {
                    (None, _) => FileStatus::Added,
                    (_, None) => FileStatus::Deleted,
                    _ => FileStatus::Updated,
                };
                files.push((status, checkout.tree_path(&path)));
            }
        }
        Ok(files)
    }
}

impl WorkingCopy {
    pub(crate) fn next_generation(&self) -> Generation {
        self.generation.map_or(Generation::A, Generation::other)
    }

    /// Whether the update from the checked-out commits to `targets` has been prepared.
    pub fn has_standby(&self, targets: &[Oid]) -> Result<bool, Error> {
        let stored = fs::read_to_string(self.paths.standby().join(LABEL));
        Ok(stored.ok() == Some(self.label(targets)?))
    }

    fn label(&self, targets: &[Oid]) -> Result<String, Error> {
        let heads = self.heads()?;
        let commits: Vec<String> =
            heads.iter().flatten().chain(targets).map(Oid::to_string).collect();
        Ok(format!("{:?} {}\n", self.next_generation(), commits.join(" ")))
    }
}

/// A directory of the update. It is parked, because any other update would overwrite it.
struct StandbyPart {
    in_use: PathBuf,
    parked: PathBuf,
}

fn rename(from: &Path, to: &Path) -> Result<(), Error> {
    fs::rename(from, to).map_err(Error::file(to))
}
