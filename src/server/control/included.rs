//! Describes revisions for lists of changes.

use ecconfigd_api::{IncludedRevision, RolloutStatus};
use ecconfigd_changes::is_settings_only;
use ecconfigd_fleet::rollout::reverted;
use ecconfigd_git::protocol::Id;
use ecconfigd_momentum::GLOBAL;
use ecconfigd_repository::browse::revision_info;

use crate::App;

/// The value of [`RolloutStatus::includes`]. Omits revisions that this member cannot read. Blocks.
pub fn revisions(app: &App, status: &RolloutStatus) -> Vec<IncludedRevision> {
    let state = app.log.state();
    let Some(stable) = status.stable else { return Vec::new() };
    let Some(newest) = status.queued.or(status.release) else { return Vec::new() };
    let own =
        (status.subcluster != GLOBAL).then_some((&*status.subcluster, stable.own, newest.own));
    let mut included = Vec::new();
    for (name, stable, newest) in own.into_iter().chain([(GLOBAL, stable.global, newest.global)]) {
        let Ok(subcluster) = app.store.get(name) else { continue };
        let numbers =
            (stable.revision + 1..=newest.revision).rev().take(RolloutStatus::MAX_INCLUDES);
        // The last commit of a change has its record, and comes first here.
        let mut change = newest.commit;
        let mut change_base = None;
        for info in numbers.filter_map(|number| revision_info(&subcluster, number).ok()) {
            if let Some(record) = state.changes.ending_at(name, info.commit) {
                change = record.parts[0].commit;
                change_base = record.part(name).map(|part| part.parent);
            } else if change_base.is_none_or(|base| base == info.commit) {
                // A revision that no record covers is a change of its own.
                change = info.commit;
                change_base = None;
            }
            if !is_settings_only(&subcluster, info.number - 1, info.number).unwrap_or(false) {
                included.push(IncludedRevision {
                    subcluster: name.to_owned(),
                    revision: info.number,
                    change,
                    author: app.author(name, &info),
                    subject: info.subject(),
                });
            }
        }
    }
    included
}

/// `None` if this member cannot read the revision. Blocks.
pub(crate) fn revision(app: &App, name: &str, number: u64) -> Option<IncludedRevision> {
    let info = revision_info(&*app.store.get(name).ok()?, number).ok()?;
    let record = app.log.state().changes.committed_at(name, info.commit);
    Some(IncludedRevision {
        subcluster: name.to_owned(),
        revision: number,
        change: record.map_or(info.commit, |record| record.id()),
        author: app.author(name, &info),
        subject: info.subject(),
    })
}

/// Whether a commit of a subcluster has the change with this revision: it is that revision or a later one, and no undo
/// in between has taken the change out. Blocks.
pub fn contains(app: &App, name: &str, commit: Id, revision: u64) -> bool {
    let Ok(subcluster) = app.store.get(name) else { return false };
    if subcluster.revision_of(commit).is_none_or(|own| own < revision) {
        return false;
    }
    let undone = reverted(&app.log.state().changes.between(name, Id::ZERO, commit));
    // An undo names a change by its last revision.
    let state = app.log.state();
    !undone.iter().any(|last| {
        let part = state.changes.ending_at(name, *last).and_then(|change| change.part(name));
        let base = part.and_then(|part| subcluster.revision_of(part.parent));
        base.is_some_and(|base| base < revision) && subcluster.revision_of(*last) >= Some(revision)
    })
}
