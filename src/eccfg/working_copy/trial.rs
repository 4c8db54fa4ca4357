//! What can only be judged at its place: the new tree changes places with the old one first, and back if it is
//! refused.
//!
//! The journal says so before the exchange. If eccfg is killed meanwhile, the next command puts the old tree
//! back.

use std::path::Path;

use super::exchange::{exchange_trees, sync_exchange};
use super::journal::{SeenFiles, UpdateJournal};
use super::plan::CheckoutPlan;
use super::tree_files::write_tree;
use super::{Checkout, WorkingCopy};
use crate::Error;
use crate::logging::timed;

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
    pub(super) fn judge_live(&self, tree: &Path) -> Result<(), Error> {
        self.live.iter().try_for_each(|judge| judge.judge(tree))
    }
}

impl WorkingCopy {
    /// What the new tree holds when it gets its place. Edits are told by that if the old tree comes back.
    pub(super) fn new_files(&self, plans: &[CheckoutPlan]) -> Result<Vec<SeenFiles>, Error> {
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
    pub(super) fn undo_trial(&mut self) -> Result<bool, Error> {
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
