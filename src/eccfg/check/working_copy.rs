//! The local changes of a node's working copy.

use git2::Oid;

use super::{Comparison, GLOBAL_PREFIX, Part};
use crate::Error;
use crate::working_copy::{Checkout, GLOBAL, LocalChange, WorkingCopy, with_edits};

impl<'w> Comparison<'w> {
    /// Compares the revision that is checked out with one that has these changes. Writes the changed files into
    /// the repositories.
    ///
    /// # Errors
    /// [`Error::File`] or [`Error::Git`] if a file cannot be read.
    pub fn of_changes(
        working_copy: &'w WorkingCopy,
        changes: &[LocalChange],
    ) -> Result<Self, Error> {
        let mut parts = Vec::new();
        for (number, checkout) in working_copy.checkouts.iter().enumerate() {
            let before = checkout.files(Some(working_copy.head(checkout)?))?;
            let changes = changes.iter().filter(|change| change.checkout == number);
            let edits =
                changes.map(|change| Ok((change.path.clone(), working_copy.store(change)?)));
            let after = with_edits(&before, &edits.collect::<Result<_, Error>>()?);
            let (repository, prefix) = (&checkout.repository, prefix(checkout));
            parts.push(Part { repository, prefix, before, after });
        }
        Ok(Self::new(&working_copy.checkouts[0].subcluster, &parts))
    }

    /// Compares two commits of each checkout.
    ///
    /// # Errors
    /// [`Error::Git`] if a commit cannot be read.
    pub fn of_commits(
        working_copy: &'w WorkingCopy,
        before: &[Oid],
        after: &[Oid],
    ) -> Result<Self, Error> {
        let mut parts = Vec::new();
        for (checkout, (&before, &after)) in
            working_copy.checkouts.iter().zip(before.iter().zip(after))
        {
            let (before, after) = (checkout.files(Some(before))?, checkout.files(Some(after))?);
            let (repository, prefix) = (&checkout.repository, prefix(checkout));
            parts.push(Part { repository, prefix, before, after });
        }
        Ok(Self::new(&working_copy.checkouts[0].subcluster, &parts))
    }
}

/// What the paths of a checkout begin with where the nodes have its files.
fn prefix(checkout: &Checkout) -> &'static str {
    if checkout.subcluster == GLOBAL { GLOBAL_PREFIX } else { checkout.prefix }
}
