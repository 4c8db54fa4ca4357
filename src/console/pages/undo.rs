//! The buttons that lead to the preview of undoing a failed change.

use ecconfigd_api::{RolloutStatus, StoppedRange};
use ecconfigd_control::included;
use ecconfigd_momentum::GLOBAL;

use super::draft::may_change;
use crate::html::{ButtonStyle, Phrase};
use crate::parameters::url;
use crate::visit::Visit;

/// A button for each repository in which the stopped release has changes. Empty if the rollout has not stopped, or
/// the visitor may not undo the changes. Blocks.
pub(super) fn button(visit: &Visit, status: &RolloutStatus) -> Phrase {
    let mut style = ButtonStyle::Primary;
    let buttons = stopped_revisions(visit, status).into_iter().map(|(name, range)| {
        let style = std::mem::replace(&mut style, ButtonStyle::Plain);
        match range.is_single() {
            true => link(visit, style, ("revert", "Revert"), name, range.newest),
            false => link(visit, style, ("rollback", "Roll back to"), name, range.base),
        }
    });
    Phrase::join(" ", buttons)
}

/// The button to revert one revision. Empty if the visitor may not do that.
pub(super) fn revert_button(visit: &Visit, subcluster: &str, revision: u64) -> Phrase {
    match revision {
        0 | 1 => Phrase::default(),
        _ => link(visit, ButtonStyle::Primary, ("revert", "Revert"), subcluster, revision),
    }
}

/// The stopped revisions of the subcluster that has stopped, followed by those of `global`. Blocks.
pub(super) fn stopped_revisions<'a>(
    visit: &Visit,
    status: &'a RolloutStatus,
) -> Vec<(&'a str, StoppedRange)> {
    let Some(stop) = &status.stop else { return Vec::new() };
    let own = stop.own_range().map(|range| (&*stop.subcluster, range));
    // Reading the revisions is only worthwhile if `global` has changed.
    let global = stop.global_range(&[]).and_then(|_| match status.includes.is_empty() {
        true => stop.global_range(&included::revisions(&visit.app, status)),
        false => stop.global_range(&status.includes),
    });
    own.into_iter().chain(global.map(|range| (GLOBAL, range))).collect()
}

fn link(
    visit: &Visit,
    style: ButtonStyle,
    (page, verb): (&str, &str),
    subcluster: &str,
    revision: u64,
) -> Phrase {
    if !may_change(visit, subcluster) {
        return Phrase::default();
    }
    let global = if subcluster == GLOBAL { "global " } else { "" };
    let href = url(page, &[("s", &subcluster), ("r", &revision)]);
    Phrase::button(style, format_args!("{verb} {global}r{revision}"), href)
}
