//! Brings a working copy to other commits: completely, or not at all.

pub mod builder;
pub mod exchange;
mod extended_attributes;
pub mod new_file;
pub mod plan;
mod single_file;
mod tree;

use std::path::Path;

use ecconfigd_base::time::timed;
use git2::Oid;

use self::exchange::{exchange_trees, sync_exchange};
use self::plan::CheckoutPlan;
use crate::recover::intent::{SeenFiles, UpdateJournal};
use crate::tree_files::write_tree;
use crate::{
    Checkout, Error, FileStatus, MergeConflict, MergeStrategy, WorkingCopy, WorkingCopyLock,
};

impl WorkingCopy {
    /// Checks `targets` out, one commit for each checkout, and merges local changes into them. All judges have to
    /// accept the new tree.
    ///
    /// # Errors
    /// [`Error::Refused`] if something in the tree must be moved away first, [`Error::File`] or
    /// [`Error::Git`] if the tree cannot be read or written. The old tree is then still in place.
    pub fn update(
        &mut self,
        lock: &WorkingCopyLock,
        targets: &[Oid],
        strategy: MergeStrategy,
        judges: Judges<'_>,
    ) -> Result<UpdateOutcome, Error> {
        match self.update_if_accepted(lock, targets, strategy, judges) {
            Err(why @ (Error::Check(_) | Error::Unconfirmed(_))) => {
                let set_aside = self.recover(lock)?.set_aside;
                Ok(UpdateOutcome::Rejected { why, set_aside })
            }
            outcome => outcome,
        }
    }

    fn update_if_accepted(
        &mut self,
        lock: &WorkingCopyLock,
        targets: &[Oid],
        strategy: MergeStrategy,
        judges: Judges<'_>,
    ) -> Result<UpdateOutcome, Error> {
        if !self.is_moving
            && let Some(updated) = self.update_single_file(targets, judges)?
        {
            return Ok(UpdateOutcome::Updated(updated));
        }
        let plan = self.plan(targets, strategy)?;
        let has_conflicts = !plan.conflicts.is_empty();
        if strategy == MergeStrategy::Refuse && has_conflicts {
            return Ok(UpdateOutcome::Refused(plan.conflicts));
        }
        // With markers in its files no tree is valid, and the mail server is not told to read it.
        let is_judged = !has_conflicts && !plan.file_statuses(self).is_empty();
        let judges = if is_judged { judges } else { Judges::default() };
        Ok(UpdateOutcome::Updated(self.apply(lock, plan, judges)?))
    }
}

/// How an update ended.
#[derive(Debug)]
pub enum UpdateOutcome {
    /// Local and new changes overlap, and nothing was changed.
    Refused(Vec<MergeConflict>),
    /// The new tree was judged, and not accepted. The old one is in its place.
    Rejected {
        /// What the judge has said: [`Error::Check`] or [`Error::Unconfirmed`].
        why: Error,
        /// The files in which edits were set aside that were made meanwhile and could not be merged.
        set_aside: Vec<Vec<u8>>,
    },
    /// The files were updated.
    Updated(UpdatedFiles),
}

/// What an update changed in the tree.
#[derive(Debug, Default)]
pub struct UpdatedFiles {
    /// The changed files, as paths of the whole tree, and what happened to each.
    pub files: Vec<(FileStatus, Vec<u8>)>,
    /// Conflicts that a person has to resolve.
    pub conflicts: Vec<MergeConflict>,
    /// The files in which concurrent edits were set aside, because they could not be merged.
    pub set_aside: Vec<Vec<u8>>,
    /// Whether the whole tree was exchanged, and not one file in it.
    pub is_new_tree: bool,
}

// What can only be judged at its place: the new tree changes places with the old one first, and back if it is
// refused.
//
// The journal says so before the exchange. If eccfg is killed meanwhile, the next command puts the old tree
// back.

/// Judges the new tree of an update before it counts.
pub trait TreeJudge {
    /// Judges the tree at this path.
    ///
    /// # Errors
    /// [`Error::Check`] or [`Error::Unconfirmed`] if it refuses the tree.
    fn judge(&self, tree: &Path) -> Result<(), Error>;
}

/// All that judge the new tree of an update.
#[derive(Clone, Copy, Default)]
pub struct Judges<'a> {
    /// Judges the tree before anybody can see it.
    pub hidden: Option<&'a dyn TreeJudge>,
    /// Judge it in the place of the old one, in this order, which comes back if one of them refuses.
    pub live: &'a [&'a dyn TreeJudge],
}

impl Judges<'_> {
    /// Has the tree judged that is in the place of the old one.
    ///
    /// # Errors
    /// Those of the first judge that refuses it.
    pub(crate) fn judge_live(&self, tree: &Path) -> Result<(), Error> {
        self.live.iter().try_for_each(|judge| judge.judge(tree))
    }
}

impl WorkingCopy {
    /// What the new tree holds when it gets its place. Edits are told by that if the old tree comes back.
    pub(crate) fn new_files(&self, plans: &[CheckoutPlan]) -> Result<Vec<SeenFiles>, Error> {
        let new_files = |(checkout, plan): (&Checkout, &CheckoutPlan)| {
            let files = &plan.merged.files;
            let tracked = match *files == plan.upstream {
                true => checkout.tree(plan.target)?,
                false => write_tree(&checkout.repository, files)?,
            };
            let mut untracked = plan.scanned.untracked.clone();
            untracked.retain(|path, _| !files.contains_key(path));
            Ok(SeenFiles { tracked, untracked })
        };
        self.checkouts.iter().zip(plans).map(new_files).collect()
    }

    /// Puts the old tree or file back if the new one was refused at its place, or not judged to the end. Edits
    /// that were made in the new one are then still to be carried over. Returns whether it is back.
    pub(crate) fn undo_trial(&mut self) -> Result<bool, Error> {
        let Some(current) = self.generation else { return Ok(false) };
        let before = current.other();
        // Without the old tree there is nothing to go back to.
        if !self.paths.other_tree.exists() {
            return Ok(false);
        }
        match UpdateJournal::read(&self.paths)? {
            Some(UpdateJournal::Trial { generation, new, .. }) if generation == current => {
                UpdateJournal::Return { generation: before, seen: new }.write(&self.paths)?;
            }
            Some(UpdateJournal::Return { generation, .. }) if generation == before => {}
            Some(UpdateJournal::SingleTrial { generation, change, waiting, is_return })
                if generation == current && change.checkout < self.checkouts.len() =>
            {
                return self.undo_single_trial(change, waiting, is_return);
            }
            _ => return Ok(false),
        }
        timed("put the old tree back", || exchange_trees(&self.paths))?;
        sync_exchange(&self.paths)?;
        // It may be that of another subcluster.
        if let Some(opened) = Self::open(&self.paths)? {
            *self = opened;
        }
        Ok(true)
    }
}
