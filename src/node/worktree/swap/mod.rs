//! Updates a working copy to other commits atomically.
//!
//! `plan` merges in memory. Then `tree` swaps the entire tree, or `single_file` swaps the only changed file. Some
//! validators need the new files to be live, which is called a trial. The intent record notes a trial before the swap,
//! so that the next command restores the old files if eccfg is killed during validation.
//!
//! No mail server reads a user's checkout, so `in_place` takes the place of `tree` there.

pub mod builder;
pub mod exchange;
pub mod extended_attributes;
pub mod in_place;
pub mod new_file;
pub mod plan;
pub mod single_file;
mod tree;

use std::collections::BTreeSet;
use std::path::Path;

use ecconfigd_api::NodeFailure;
use git2::Oid;
use serde::{Deserialize, Serialize};

use self::plan::UpdatePlan;
use self::single_file::FileSwap;
use crate::recover::remove_tree::remove_tree;
use crate::{Error, FileStatus, MergeConflict, MergeStrategy, NewEdit, SavedEdits, WorkingCopy};

/// Updates a locked working copy atomically, and recovers from interrupted updates.
///
/// Without the lock, another eccfg would take an update in progress for an interrupted one, and undo it.
pub struct Updater<'a> {
    pub(crate) working_copy: &'a mut WorkingCopy,
}

impl Updater<'_> {
    /// Checks out `targets`, one commit per checkout, and merges local changes. All validators must accept the result.
    ///
    /// # Errors
    /// If something in the tree is in the way, or [`Error::File`] or [`Error::Git`] if the tree cannot be read or
    /// written. The old tree remains in place.
    pub fn update(
        &mut self,
        targets: &[Oid],
        strategy: MergeStrategy,
        validators: Validators<'_>,
    ) -> Result<UpdateOutcome, Error> {
        let outcome = self.update_if_accepted(targets, strategy, validators);
        self.undo_if_rejected(outcome)
    }

    /// Like [`Updater::update`], but takes `edits` out of the tree, and also the local changes that conflict with
    /// `targets`. Returns where they are, unless the update is rejected and they are back in place.
    ///
    /// # Errors
    /// The same as for [`Updater::update`].
    pub fn update_without(
        &mut self,
        targets: &[Oid],
        edits: &[NewEdit],
        validators: Validators<'_>,
    ) -> Result<(UpdateOutcome, Option<SavedEdits>), Error> {
        self.ensure_recovered()?;
        let working_copy = &*self.working_copy;
        let mut plan = working_copy.plan(targets, MergeStrategy::Abort)?;
        let mut edits = edits.to_vec();
        edits.extend(take_conflicts(working_copy, &mut plan));
        for edit in &edits {
            leave_out(working_copy, &mut plan, edit);
        }

        // Saved before the swap, because the replaced tree is deleted with the edits in it.
        let paths: BTreeSet<Vec<u8>> = edits.into_iter().map(|edit| edit.path).collect();
        let mut saved =
            if paths.is_empty() { None } else { Some(SavedEdits::save(working_copy, paths)?) };
        let generation = working_copy.generation;
        let outcome = self.apply(plan, validators).map(UpdateOutcome::Updated);
        let outcome = self.undo_if_rejected(outcome);

        // An error can also follow the swap, so only the generation shows whether the edits are still in the tree.
        if self.working_copy.generation == generation
            && let Some(unused) = saved.take()
        {
            // Copies that stay do no harm.
            let _ = remove_tree(&unused.directory);
        }
        Ok((outcome?, saved))
    }

    fn undo_if_rejected(
        &mut self,
        outcome: Result<UpdateOutcome, Error>,
    ) -> Result<UpdateOutcome, Error> {
        match outcome {
            Err(Error::Rejected(cause)) => {
                // Called separately, because `finish_revert` would only log that the rejected files are still live.
                self.undo_trial()?;
                let set_aside = self.finish_revert();
                Ok(UpdateOutcome::Rejected { cause, set_aside })
            }
            outcome => outcome,
        }
    }

    fn update_if_accepted(
        &mut self,
        targets: &[Oid],
        strategy: MergeStrategy,
        validators: Validators<'_>,
    ) -> Result<UpdateOutcome, Error> {
        self.ensure_recovered()?;

        // A switch to another subcluster needs a new generation, which records the name.
        if !self.working_copy.is_moving
            && let Some(updated) = FileSwap::update(self.working_copy, targets, validators)?
        {
            return Ok(UpdateOutcome::Updated(updated));
        }

        let plan = self.working_copy.plan(targets, strategy)?;
        let has_conflicts = !plan.conflicts.is_empty();
        if strategy == MergeStrategy::Abort && has_conflicts {
            return Ok(UpdateOutcome::Conflicted(plan.conflicts));
        }
        // A tree with conflict markers is never valid, and the mail server is not reloaded for it.
        let needs_validation = !has_conflicts && !plan.file_statuses(self.working_copy).is_empty();
        let validators = if needs_validation { validators } else { Validators::default() };
        Ok(UpdateOutcome::Updated(self.apply(plan, validators)?))
    }
}

/// Converts the conflicts of a plan to edits that the upstream versions replace.
fn take_conflicts(working_copy: &WorkingCopy, plan: &mut UpdatePlan) -> Vec<NewEdit> {
    let mut edits = Vec::new();
    for conflict in plan.conflicts.drain(..) {
        // After a rename, the local file has another path.
        let local = conflict.local.as_ref().map(|(path, _)| path.as_slice());
        for tree_path in local.into_iter().chain([conflict.path()]) {
            let (number, path) = working_copy.locate_index(tree_path);
            let earlier = plan.checkouts[number].upstream.get(path).copied();
            edits.push(NewEdit { path: tree_path.to_vec(), earlier });
        }
    }
    edits
}

/// Changes the plan so that the new tree does not get this edit.
fn leave_out(working_copy: &WorkingCopy, plan: &mut UpdatePlan, edit: &NewEdit) {
    let (number, path) = working_copy.locate_index(&edit.path);
    let part = &mut plan.checkouts[number];
    part.merged.conflicts.clear();

    // If the update changes this file too, its earlier version would undo that change.
    let upstream = part.upstream.get(path);
    let version = if upstream == part.base.get(path) { edit.earlier } else { upstream.copied() };
    match version {
        Some(version) => part.merged.files.insert(path.to_vec(), version),
        None => part.merged.files.remove(path),
    };

    // An untracked file is remembered, or it would be carried over as one that was created during the update.
    if let Some((path, stat)) = part.scanned.untracked.remove_entry(path) {
        part.omitted.insert(path, stat);
    }
}

/// The outcome of an update.
#[derive(Debug)]
pub enum UpdateOutcome {
    /// Local changes conflict with the new revision, and nothing was changed.
    Conflicted(Vec<MergeConflict>),
    /// The new tree failed validation, and the old one is in place.
    Rejected {
        /// The validator's reason.
        cause: TreeRejection,
        /// The backup files created for conflicting concurrent edits.
        set_aside: Vec<Vec<u8>>,
    },
    /// The files were updated.
    Updated(UpdatedFiles),
}

/// The changes that an update made to the tree.
#[derive(Debug, Default)]
pub struct UpdatedFiles {
    /// The status and tree path of each changed file.
    pub files: Vec<(FileStatus, Vec<u8>)>,
    /// Conflicts that the user must resolve.
    pub conflicts: Vec<MergeConflict>,
    /// The backup files created for conflicting concurrent edits.
    pub set_aside: Vec<Vec<u8>>,
    /// Whether the entire tree was swapped rather than individual files.
    pub is_new_tree: bool,
}

/// Accepts or rejects the new tree before an update is final.
pub trait TreeValidator {
    /// Validates the tree at this path.
    fn validate(&self, tree: &Path) -> Result<(), TreeRejection>;
}

/// Why a validator rejected a new tree. Nodes store this on disk.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
#[error("{reason}")]
pub struct TreeRejection {
    /// The validator that rejected the tree.
    pub by: RejectedBy,
    /// A one-line description of the cause.
    pub reason: String,
    /// The failed command, if there is one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub failure: Option<Box<NodeFailure>>,
}

/// The kinds of validator. Nodes store these names.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum RejectedBy {
    /// The check command. The mail server has not read the files.
    Check,
    /// The mail server's reload or health check. It may have read the files.
    MailServer,
}

/// The validators for an update.
#[derive(Clone, Copy, Default)]
pub struct Validators<'a> {
    /// The validator that runs before the tree goes live.
    pub staged: Option<&'a dyn TreeValidator>,
    /// The validators that run, in order, once the tree is live. If any of them rejects it, the old tree is restored.
    pub live: &'a [&'a dyn TreeValidator],
}

impl Validators<'_> {
    /// Runs the live validators, stopping at the first rejection.
    pub(crate) fn validate_live(&self, tree: &Path) -> Result<(), TreeRejection> {
        self.live.iter().try_for_each(|validator| validator.validate(tree))
    }
}
