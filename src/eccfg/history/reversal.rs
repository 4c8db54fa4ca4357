//! What `eccfg rollback` is about to undo: worked out and shown before anything is done. A change of both a
//! subcluster and `global` is one revision in each repository, and whoever undoes one is told of the other.

use std::collections::BTreeSet;

use ecconfigd_base::print::printable;
use ecconfigd_worktree::{
    Checkout, FileStatus, MergeConflict, ReversedFiles, TreeFiles, WorkingCopy, revisions,
};
use git2::{Commit, Oid};

use super::{History, Revision, decode, format_time};
use crate::Error;
use crate::agent::state::AgentState;

/// Which revisions are undone.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Extent {
    /// All that are later than the named one.
    LaterRevisions,
    /// The named one alone.
    OneRevision,
}

/// A new revision that undoes others.
pub struct Reversal<'r> {
    /// The revisions that it undoes, the newest first.
    pub undone: Vec<Revision<'r>>,
    /// The newest files.
    pub before: TreeFiles,
    /// The files of the new revision.
    pub after: TreeFiles,
    /// Where later revisions have changed the same lines as the one that is undone.
    pub conflicts: Vec<MergeConflict>,
    /// The message of its commit, if the person gives none.
    pub message: String,
}

impl<'r> Reversal<'r> {
    /// Works out what undoes the revisions that `text` and `extent` mean. `newest` is the newest one.
    ///
    /// # Errors
    /// [`Error::NoSuchRevision`] if there is no such revision.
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

    /// The numbers of the undone revisions that the working copy does not have yet. One that the check has
    /// refused here, or that was withdrawn from here, is known: it is not to come here before it is undone.
    pub fn unknown_here(
        &self,
        working_copy: &WorkingCopy,
        checkout: &Checkout,
    ) -> Result<Vec<usize>, Error> {
        let record = AgentState::load(&working_copy.paths.state);
        let rejected = record.rejected.into_iter().flat_map(|rejected| rejected.commits);
        let mut here = BTreeSet::new();
        for newest in
            rejected.chain(record.withdrawn).map(Oid::from).chain([working_copy.head(checkout)?])
        {
            if checkout.repository.find_commit(newest).is_ok() {
                here.extend(revisions(&checkout.repository, newest)?);
            }
        }
        let unknown = self.undone.iter().filter(|revision| !here.contains(&revision.commit.id()));
        Ok(unknown.map(|revision| revision.number).collect())
    }

    /// The revisions and the files, a line for each.
    pub fn description(&self, checkout: &Checkout, unknown_here: &[usize]) -> Vec<String> {
        let name = &checkout.subcluster;
        let mut lines = vec![format!("Revisions of {name} that are undone:")];
        lines.extend(self.undone.iter().map(|revision| {
            let is_unknown = unknown_here.contains(&revision.number);
            format!("    {}{}", summary(revision), if is_unknown { " | not here yet" } else { "" })
        }));
        lines.push("Files that change (A comes back, D goes, M changes):".to_owned());
        lines.extend(self.changes().into_iter().map(|(status, path)| {
            format!("    {status}    {}", printable(&checkout.tree_path(path)))
        }));
        lines
    }

    fn changes(&self) -> Vec<(FileStatus, &[u8])> {
        let paths: BTreeSet<&Vec<u8>> = self.before.keys().chain(self.after.keys()).collect();
        let change = |path: &'_ Vec<u8>| match (self.before.get(path), self.after.get(path)) {
            (before, after) if before == after => None,
            (None, _) => Some(FileStatus::Added),
            (_, None) => Some(FileStatus::Deleted),
            _ => Some(FileStatus::Modified),
        };
        paths.into_iter().filter_map(|path| Some((change(path)?, &path[..]))).collect()
    }
}

/// A revision on one line, as `eccfg log` begins it.
fn summary(Revision { number, commit }: &Revision<'_>) -> String {
    let author = decode(commit, commit.author().name_bytes());
    let message = decode(commit, commit.message_bytes());
    let subject = message.trim_start().lines().next().unwrap_or_default();
    let text = format!("r{number} | {author} | {} | {subject}", format_time(commit.time()));
    printable(text.as_bytes()).to_string()
}

/// Seconds that may lie between the two commits of one change.
const MAX_SECONDS_APART: u64 = 60;
/// How many of the newest revisions are looked at.
const SEARCHED: usize = 1000;

/// The numbers of the revisions of `other` that were committed together with one of these. `newest` is the
/// newest commit of `other`.
///
/// # Errors
/// [`Error::Worktree`] if the repository cannot be read.
pub fn other_half(
    undone: &[Revision<'_>],
    other: &Checkout,
    newest: Oid,
) -> Result<Vec<usize>, Error> {
    let all = revisions(&other.repository, newest)?;
    let mut numbers = Vec::new();
    for (number, &id) in (1..=all.len()).rev().zip(&all).take(SEARCHED) {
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
