//! Describes revisions that are about to be undone or cherry-picked.

use std::collections::BTreeSet;

use ecconfigd_agent::AgentState;
use ecconfigd_base::print::printable;
use ecconfigd_worktree::{Checkout, FileStatus, TreeFiles, WorkingCopy, revisions};
use git2::Oid;

use super::{Revision, decode, format_time};
use crate::Error;

/// The numbers of those `undone` revisions that this node has not pulled. A revision that failed here
/// counts as pulled, so that the user does not have to install it again just to undo it.
pub fn unpulled(
    working_copy: &WorkingCopy,
    checkout: &Checkout,
    undone: &[Revision<'_>],
) -> Result<Vec<usize>, Error> {
    let releases = AgentState::load(&working_copy.paths.state).known_releases();
    let known = releases.into_iter().flat_map(|release| [release.own, release.global]);
    let mut pulled = BTreeSet::new();
    for newest in known.map(Oid::from).chain([working_copy.head(checkout)?]) {
        // A release has a commit in each of two repositories. Skip the other one's.
        if checkout.repository.find_commit(newest).is_ok() {
            pulled.extend(revisions(&checkout.repository, newest)?);
        }
    }
    let unpulled = undone.iter().filter(|revision| !pulled.contains(&revision.commit.id()));
    Ok(unpulled.map(|revision| revision.number).collect())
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
pub fn summary(Revision { number, commit, time }: &Revision<'_>) -> String {
    let author = decode(commit, commit.author().name_bytes());
    let message = decode(commit, commit.message_bytes());
    let subject = message.trim_start().lines().next().unwrap_or_default();
    let text = format!("r{number} | {author} | {} | {subject}", format_time(*time));
    printable(text.as_bytes()).to_string()
}
