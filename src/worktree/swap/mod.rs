//! Brings a working copy to other commits: completely, or not at all.
//!
//! `plan` merges in memory. `tree` then exchanges the whole tree, or `single_file` the only file that changes. Some
//! judges need the new files at their place. The intent record says so before the exchange, so that the next
//! command puts the old ones back if eccfg is killed during this trial.

pub mod builder;
pub mod exchange;
mod extended_attributes;
pub mod new_file;
pub mod plan;
pub mod single_file;
mod tree;

use std::path::Path;

use git2::Oid;
use serde::{Deserialize, Serialize};

use self::single_file::FileSwap;
use crate::{Error, FileStatus, MergeConflict, MergeStrategy, WorkingCopy};

/// Replaces the files of a locked working copy as a whole, and recovers from an interrupted attempt.
pub struct Updater<'a> {
    pub(crate) working_copy: &'a mut WorkingCopy,
}

impl Updater<'_> {
    /// Checks `targets` out, one commit for each checkout, and merges local changes into them. All judges have to
    /// accept the new tree.
    ///
    /// # Errors
    /// If something in the tree must be moved away first, [`Error::File`] or
    /// [`Error::Git`] if the tree cannot be read or written. The old tree is then still in place.
    pub fn update(
        &mut self,
        targets: &[Oid],
        strategy: MergeStrategy,
        judges: Judges<'_>,
    ) -> Result<UpdateOutcome, Error> {
        match self.update_if_accepted(targets, strategy, judges) {
            Err(Error::Rejected(why)) => {
                let set_aside = self.recover()?.set_aside;
                Ok(UpdateOutcome::Rejected { why, set_aside })
            }
            outcome => outcome,
        }
    }

    fn update_if_accepted(
        &mut self,
        targets: &[Oid],
        strategy: MergeStrategy,
        judges: Judges<'_>,
    ) -> Result<UpdateOutcome, Error> {
        if !self.working_copy.is_moving
            && let Some(updated) = FileSwap::update(self.working_copy, targets, judges)?
        {
            return Ok(UpdateOutcome::Updated(updated));
        }
        let plan = self.working_copy.plan(targets, strategy)?;
        let has_conflicts = !plan.conflicts.is_empty();
        if strategy == MergeStrategy::Refuse && has_conflicts {
            return Ok(UpdateOutcome::Refused(plan.conflicts));
        }
        // With markers in its files no tree is valid, and the mail server is not told to read it.
        let is_judged = !has_conflicts && !plan.file_statuses(self.working_copy).is_empty();
        let judges = if is_judged { judges } else { Judges::default() };
        Ok(UpdateOutcome::Updated(self.apply(plan, judges)?))
    }
}

/// How an update ended.
#[derive(Debug)]
pub enum UpdateOutcome {
    /// Local and new changes overlap, and nothing was changed.
    Refused(Vec<MergeConflict>),
    /// The new tree was judged, and not accepted. The old one is in its place.
    Rejected {
        /// What the judge has said.
        why: TreeRejection,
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

/// Judges the new tree of an update before it counts.
pub trait TreeJudge {
    /// Judges the tree at this path.
    ///
    /// # Errors
    /// If it rejects the tree.
    fn judge(&self, tree: &Path) -> Result<(), TreeRejection>;
}

/// Why a new tree must not stay.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
#[error("{reason}")]
pub struct TreeRejection {
    /// Which judge it was.
    pub by: RejectedBy,
    /// What its command printed, or why that did not end.
    pub reason: String,
}

/// The judges of a new tree. Nodes store these names.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum RejectedBy {
    /// The check command. The mail server has not read the files.
    Check,
    /// The mail server, which was told to read them.
    MailServer,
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
    pub(crate) fn judge_live(&self, tree: &Path) -> Result<(), TreeRejection> {
        self.live.iter().try_for_each(|judge| judge.judge(tree))
    }
}
