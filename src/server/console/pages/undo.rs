//! The buttons that lead to the preview of undoing a failed change.

use ecconfigd_api::{ChangeSelector, IncludedRevision, RolloutStatus, StoppedRange};
use ecconfigd_control::included;
use ecconfigd_momentum::GLOBAL;

use super::draft::may_change;
use crate::html::{ButtonStyle, Phrase};
use crate::parameters::url;
use crate::visit::Visit;

/// The button to revert all stopped changes. Empty if the rollout has not stopped, or the visitor may not undo the
/// changes.
pub(super) fn button(visit: &Visit, status: &RolloutStatus) -> Phrase {
    let Some(stop) = &status.stop else { return Phrase::default() };
    match stop.selector() {
        (subcluster, ChangeSelector::Revision(revision)) => {
            revert_button(visit, subcluster, revision)
        }
        (subcluster, _) if may_change(visit, subcluster) => {
            let href = url("revert", &[("s", &subcluster), ("stop", &stop.change)]);
            Phrase::button(ButtonStyle::Primary, "Revert the stopped changes", href)
        }
        _ => Phrase::default(),
    }
}

/// The button to revert the change that has this revision. Empty if the visitor may not do that.
pub(super) fn revert_button(visit: &Visit, subcluster: &str, revision: u64) -> Phrase {
    if revision <= 1 || !may_change(visit, subcluster) {
        return Phrase::default();
    }
    let global = if subcluster == GLOBAL { "global " } else { "" };
    let href = url("revert", &[("s", &subcluster), ("r", &revision)]);
    Phrase::button(ButtonStyle::Primary, format_args!("Revert {global}r{revision}"), href)
}

/// The stopped revisions of the subcluster that has stopped, followed by those of `global`. Blocks.
pub(super) fn stopped_revisions<'a>(
    visit: &Visit,
    status: &'a RolloutStatus,
) -> Vec<(&'a str, StoppedRange)> {
    let Some(stop) = &status.stop else { return Vec::new() };
    let own = stop.own_range().map(|range| (&*stop.subcluster, range));
    let global = stop.global_range(&includes(visit, status));
    own.into_iter().chain(global.map(|range| (GLOBAL, range))).collect()
}

/// Reading the revisions is only worthwhile if `global` has changed. Blocks.
fn includes(visit: &Visit, status: &RolloutStatus) -> Vec<IncludedRevision> {
    let changes_global = status.stop.as_ref().is_some_and(|stop| stop.global_range(&[]).is_some());
    if changes_global && status.includes.is_empty() {
        return included::revisions(&visit.app, status);
    }
    status.includes.clone()
}
