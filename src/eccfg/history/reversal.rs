//! Computes and describes what `eccfg rollback` will undo, before anything is changed. A change to both a subcluster
//! and `global` is one revision in each repository, so undoing one of them warns about the other.

use std::collections::BTreeSet;

use ecconfigd_agent::AgentState;
use ecconfigd_base::print::printable;
use ecconfigd_worktree::{
    Checkout, FileStatus, MergeConflict, ReversedFiles, TreeFiles, WorkingCopy, revisions,
};
use git2::{Commit, Oid};

use super::{History, Revision, decode, format_time};
use crate::Error;

/// Which revisions are undone.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Extent {
    /// Every revision after the given one.
    LaterRevisions,
    /// Only the given revision.
    OneRevision,
}

/// A new revision that undoes others.
pub struct Reversal<'r> {
    /// Newest first.
    pub undone: Vec<Revision<'r>>,
    /// The files of the latest revision.
    pub before: TreeFiles,
    /// The files of the new revision.
    pub after: TreeFiles,
    /// Files in which later revisions changed the same lines as the undone one.
    pub conflicts: Vec<MergeConflict>,
    /// The default commit message.
    pub message: String,
}

impl<'r> Reversal<'r> {
    /// Computes the reversal of the revisions that `text` and `extent` select, on top of the commit `newest`.
    ///
    /// # Errors
    /// [`Error::NoSuchRevision`] if the revision does not exist.
    pub fn new(
        working_copy: &WorkingCopy,
        checkout: &'r Checkout,
        newest: Oid,
        text: &str,
        extent: Extent,
    ) -> Result<Self, Error> {
        let named = History::of(working_copy, checkout)?.find(text)?;
        let before = checkout.files(Some(newest))?;
        let number = named.number;
        match extent {
            Extent::LaterRevisions => {
                let all = revisions(&checkout.repository, newest)?;
                let later = (number + 1..=all.len()).rev().zip(&all);
                let revision = |(number, &id)| {
                    Ok(Revision { number, commit: checkout.repository.find_commit(id)? })
                };
                let undone = later.map(revision).collect::<Result<_, Error>>()?;
                let after = checkout.files(Some(named.commit.id()))?;
                let message = format!("Roll back to revision {number}");
                Ok(Self { undone, before, after, conflicts: Vec::new(), message })
            }
            Extent::OneRevision => {
                let reversed = checkout.files_without(named.commit.id(), newest)?;
                let message = format!("Revert revision {number}");
                let ReversedFiles { files: after, conflicts } = reversed;
                Ok(Self { undone: vec![named], before, after, conflicts, message })
            }
        }
    }

    /// The undone revisions that this node has not pulled. A revision that failed here or was rolled back counts as
    /// pulled, so that the user does not have to install it again just to undo it.
    pub fn unpulled(
        &self,
        working_copy: &WorkingCopy,
        checkout: &Checkout,
    ) -> Result<Vec<usize>, Error> {
        let record = AgentState::load(&working_copy.paths.state);
        let failed = record.memory.failures.iter().map(|failed| failed.release);
        let known = failed.chain(record.reverted).flat_map(|release| [release.own, release.global]);
        let mut pulled = BTreeSet::new();
        for newest in known.map(Oid::from).chain([working_copy.head(checkout)?]) {
            if checkout.repository.find_commit(newest).is_ok() {
                pulled.extend(revisions(&checkout.repository, newest)?);
            }
        }
        let unpulled =
            self.undone.iter().filter(|revision| !pulled.contains(&revision.commit.id()));
        Ok(unpulled.map(|revision| revision.number).collect())
    }

    /// One line per undone revision and changed file.
    pub fn description(&self, checkout: &Checkout, unpulled: &[usize]) -> Vec<String> {
        let name = &checkout.subcluster;
        let mut lines = vec![format!("Revisions of {name} to undo:")];
        lines.extend(self.undone.iter().map(|revision| {
            let is_unpulled = unpulled.contains(&revision.number);
            format!(
                "    {}{}",
                summary(revision),
                if is_unpulled { " | not pulled yet" } else { "" }
            )
        }));
        lines.push("Files to change (A restored, D deleted, M modified):".to_owned());
        lines.extend(changed_files(&self.before, &self.after).into_iter().map(|(status, path)| {
            format!("    {status}    {}", printable(&checkout.tree_path(path)))
        }));
        lines
    }
}

/// The files that differ, ordered by path.
pub fn changed_files<'f>(
    before: &'f TreeFiles,
    after: &'f TreeFiles,
) -> Vec<(FileStatus, &'f [u8])> {
    let paths: BTreeSet<&Vec<u8>> = before.keys().chain(after.keys()).collect();
    let change = |path: &'_ Vec<u8>| match (before.get(path), after.get(path)) {
        (before, after) if before == after => None,
        (None, _) => Some(FileStatus::Added),
        (_, None) => Some(FileStatus::Deleted),
        _ => Some(FileStatus::Modified),
    };
    paths.into_iter().filter_map(|path| Some((change(path)?, &path[..]))).collect()
}

/// A one-line summary in the style of the `eccfg log` heading.
pub fn summary(Revision { number, commit }: &Revision<'_>) -> String {
    let author = decode(commit, commit.author().name_bytes());
    let message = decode(commit, commit.message_bytes());
    let subject = message.trim_start().lines().next().unwrap_or_default();
    let text = format!("r{number} | {author} | {} | {subject}", format_time(commit.time()));
    printable(text.as_bytes()).to_string()
}

/// The maximum time between the two commits of one change.
const MAX_SECONDS_APART: u64 = 60;
/// Maximum number of recent revisions to search.
const MAX_SEARCHED: usize = 1000;

/// The revisions of `other`, whose latest commit is `newest`, that were committed together with one of `undone`.
///
/// # Errors
/// [`Error::Worktree`] if the repository cannot be read.
pub fn related_revisions(
    undone: &[Revision<'_>],
    other: &Checkout,
    newest: Oid,
) -> Result<Vec<usize>, Error> {
    let all = revisions(&other.repository, newest)?;
    let mut numbers = Vec::new();
    for (number, &id) in (1..=all.len()).rev().zip(&all).take(MAX_SEARCHED) {
        let commit = other.repository.find_commit(id)?;
        if undone.iter().any(|revision| is_same_change(&revision.commit, &commit)) {
            numbers.push(number);
        }
    }
    Ok(numbers)
}

fn is_same_change(one: &Commit<'_>, other: &Commit<'_>) -> bool {
    let seconds = one.time().seconds().abs_diff(other.time().seconds());
    seconds <= MAX_SECONDS_APART
        && one.message_bytes() == other.message_bytes()
        && one.author().name_bytes() == other.author().name_bytes()
}
