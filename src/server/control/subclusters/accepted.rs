//! When the server accepted revisions. One without a record, such as an imported one, keeps the date of its commit.

use ecconfigd_api::AcceptedCommits;
use ecconfigd_repository::Subcluster;
use ecconfigd_state::{Change, ChangeStatus, State};

use crate::{App, Error};

/// How far to look for the end of a revision's change. An imported history has no records, and may be long.
const MAX_SEARCHED: u64 = 256;

/// The recorded changes of a subcluster, oldest first. Blocks.
///
/// # Errors
/// If the repository cannot be read.
pub fn changes(app: &App, name: &str) -> Result<Vec<AcceptedCommits>, Error> {
    let subcluster = app.store.get(name)?;
    // The client may already have fetched the revision that is being applied.
    let records = app.log.state_after_current_entry()?.changes.committed_to(name);
    let mut changes =
        Vec::from_iter(records.iter().filter_map(|record| accepted(&subcluster, record)));
    changes.sort_by_key(|change| change.number);
    Ok(changes)
}

/// When a revision was accepted, in Unix seconds. Blocks.
pub(crate) fn time_of(state: &State, subcluster: &Subcluster, revision: u64) -> Option<i64> {
    for distance in 0..MAX_SEARCHED {
        let commit = subcluster.revision_commit(revision + distance)?;
        if let Some(record) = state.changes.ending_at(subcluster.name().as_str(), commit.into()) {
            let change = accepted(subcluster, record)?;
            return (distance < change.revisions).then_some(change.time);
        }
    }
    None
}

fn accepted(subcluster: &Subcluster, record: &Change) -> Option<AcceptedCommits> {
    let ChangeStatus::Committed { number, time } = record.status else { return None };
    // The push that creates `boot` imports a history.
    let part = record.part(subcluster.name().as_str()).filter(|part| !part.parent.is_zero())?;
    let last = subcluster.revision_of(part.commit)?;
    // A pushed merge can take the revision number away from the commit that the change was based on.
    let base = subcluster.revision_of(part.parent).filter(|base| *base < last);
    let revisions = base.map_or(1, |base| last - base);
    Some(AcceptedCommits { number, commit: part.commit, revisions, time })
}
