//! Finds the file that an update changes, if it changes only one.

use git2::Oid;

use super::WorkingCopy;
use super::difference::difference;
use super::journal::SingleFileChange;
use crate::Error;

impl WorkingCopy {
    /// The only file that differs between the checked-out commits and `targets`, if it is a regular file in both.
    pub(super) fn single_change(&self, targets: &[Oid]) -> Result<Option<SingleFileChange>, Error> {
        let heads = self.heads()?;
        let mut moved = (0..self.checkouts.len()).filter(|&n| heads[n] != Some(targets[n]));
        let (Some(number), None) = (moved.next(), moved.next()) else { return Ok(None) };
        let (Some(head), target) = (heads[number], targets[number]) else { return Ok(None) };
        let checkout = &self.checkouts[number];
        let trees = [checkout.tree(head)?, checkout.tree(target)?];
        let mut changed = difference(&checkout.repository, trees)?.into_iter();
        let (Some((path, [Some(before), Some(after)])), None) = (changed.next(), changed.next())
        else {
            return Ok(None);
        };
        let is_regular = !before.is_link() && !after.is_link();
        Ok(is_regular.then_some(SingleFileChange { checkout: number, path, before, after, target }))
    }
}
