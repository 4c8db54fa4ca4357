//! Revision numbers, which count the first-parent history of `boot` from its root commit.

use std::collections::HashMap;
use std::path::Path;
use std::sync::OnceLock;

use git2::{Oid, Repository};

use super::revision_file::RevisionFile;
use crate::{Error, Head};

/// The number of recent revisions that are scanned before the position map is used. Most requests are for one of them.
const LINEAR_SEARCH_LEN: usize = 16;

/// The commits of the live configuration in order. Revision `n` is at index `n - 1`.
#[derive(Debug, Default)]
pub(crate) struct Revisions {
    commits: Vec<Oid>,
    /// Maps each commit to its index. Built lazily, on the first lookup of an older revision.
    positions: OnceLock<HashMap<Oid, usize>>,
    file: Option<RevisionFile>,
}

impl Revisions {
    /// Reads the revisions from the file in `dir`. They may be out of date until
    /// [`Revisions::move_to`] is called.
    pub(crate) fn load(dir: &Path) -> Self {
        let (file, commits) = RevisionFile::load(dir);
        Self { commits, positions: OnceLock::new(), file: Some(file) }
    }

    /// Makes `tip` the newest revision, reading only the new first-parent commits. Returns how many revision numbers
    /// now refer to a different commit, which happens if a merge has the old head as its second parent.
    pub(crate) fn move_to(&mut self, repository: &Repository, tip: Oid) -> Result<usize, Error> {
        let mut new = Vec::new();
        let mut next = Some(tip);
        let mut kept = self.commits.len();
        while let Some(commit) = next {
            if let Some(index) = self.position(commit) {
                kept = index + 1;
                break;
            }
            new.push(commit);
            next = repository.find_commit(commit)?.parent_ids().next();
            if next.is_none() {
                kept = 0;
            }
        }
        let renumbered = self.commits.len() - kept;
        self.replace(kept, new);
        Ok(renumbered)
    }

    /// Keeps the first `kept` revisions and appends `new`, which is sorted from newest to oldest.
    fn replace(&mut self, kept: usize, new: Vec<Oid>) {
        if kept < self.commits.len() {
            self.positions = OnceLock::new();
        }
        self.commits.truncate(kept);
        if let Some(positions) = self.positions.get_mut() {
            positions.extend(new.iter().rev().enumerate().map(|(index, &id)| (id, kept + index)));
        }
        self.commits.extend(new.iter().rev());
        if let Some(file) = &mut self.file {
            file.save(&self.commits, kept);
        }
    }

    pub(crate) fn head(&self) -> Option<Head> {
        let commit = *self.commits.last()?;
        Some(Head { commit: commit.into(), revision: self.commits.len() as u64 })
    }

    pub(crate) fn commit(&self, revision: u64) -> Option<Oid> {
        let index = usize::try_from(revision.checked_sub(1)?).ok()?;
        self.commits.get(index).copied()
    }

    /// The revision number of a commit, if the commit is a revision.
    pub(crate) fn number(&self, commit: Oid) -> Option<u64> {
        self.position(commit).map(|index| index as u64 + 1)
    }

    fn position(&self, commit: Oid) -> Option<usize> {
        let newest = self.commits.len().saturating_sub(LINEAR_SEARCH_LEN);
        let among_newest = self.commits[newest..].iter().rposition(|&known| known == commit);
        among_newest.map(|index| newest + index).or_else(|| self.positions().get(&commit).copied())
    }

    fn positions(&self) -> &HashMap<Oid, usize> {
        let commits = self.commits.iter().enumerate();
        self.positions.get_or_init(|| commits.map(|(index, &commit)| (commit, index)).collect())
    }
}
