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

use std::path::Path;

use ecconfigd_api::NodeFailure;
use git2::Oid;

use self::single_file::FileSwap;
use crate::{Error, FileStatus, MergeConflict, MergeStrategy, WorkingCopy};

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
        match self.update_if_accepted(targets, strategy, validators) {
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

/// Why a validator rejected a new tree.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{}", .0.excerpt().cause())]
pub struct TreeRejection(pub Box<NodeFailure>);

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
