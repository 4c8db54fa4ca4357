//! Whether a revision of a server is newer than what the node has.

use git2::Oid;

use super::{Checkout, WorkingCopy};
use crate::Error;

impl WorkingCopy {
    /// Whether a commit, which was fetched, is the newest one that a server had before, or the one that
    /// is checked out, or comes after one of these. Before the first checkout, and for a node that moves to
    /// another subcluster, every commit does.
    ///
    /// # Errors
    /// [`Error::Git`] if the repository cannot be read.
    pub fn is_progress(&self, checkout: &Checkout, commit: Oid) -> Result<bool, Error> {
        if self.is_moving && checkout.prefix.is_empty() {
            return Ok(true);
        }
        let repository = &checkout.repository;
        // Of a commit that this node has made itself on top of the server's, no other descends.
        let known = [checkout.upstream(), checkout.head(self.generation)?].into_iter().flatten();
        let mut is_first = true;
        for known in known.filter(|known| repository.find_commit(*known).is_ok()) {
            if known == commit || repository.graph_descendant_of(commit, known)? {
                return Ok(true);
            }
            is_first = false;
        }
        Ok(is_first)
    }
}
