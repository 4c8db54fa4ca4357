//! A change of the files of a subcluster and of `global` is one revision in each repository. Whoever undoes
//! one of them is told of the other.

use git2::{Commit, Oid};

use super::Error;
use super::history::{Revision, revisions};
use super::working_copy::Checkout;

/// Seconds that may lie between the two commits of one change.
const MAX_SECONDS_APART: u64 = 60;
/// How many of the newest revisions are looked at.
const SEARCHED: usize = 1000;

/// The numbers of the revisions of `other` that were committed together with one of these. `newest` is the
/// newest commit of `other`.
///
/// # Errors
/// [`Error::Git`] if the repository cannot be read.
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
