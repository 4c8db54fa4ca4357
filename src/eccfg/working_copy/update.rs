//! Brings a working copy to other commits: completely, or not at all.

use git2::Oid;

use super::{Judges, MergeStrategy, UpdateOutcome, WorkingCopy, WorkingCopyLock};
use crate::Error;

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
