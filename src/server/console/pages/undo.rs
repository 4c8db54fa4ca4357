//! The buttons that lead to the preview of undoing a failed change.

use ecconfigd_api::{ChangeSelector, RolloutStatus};
use ecconfigd_momentum::GLOBAL;

use super::draft::may_change;
use crate::html::{ButtonStyle, Phrase};
use crate::parameters::url;
use crate::visit::Visit;

/// The button to undo all stopped changes. Empty if the rollout has not stopped, or the visitor may not undo the
/// changes.
pub(super) fn button(visit: &Visit, status: &RolloutStatus) -> Phrase {
    let Some(stop) = status.stop.as_ref().filter(|stop| !stop.has_nodes_ahead) else {
        return Phrase::default();
    };
    match stop.selector() {
        (subcluster, ChangeSelector::Revision(revision)) => {
            revision_button(visit, subcluster, revision)
        }
        (subcluster, _) if may_change(visit, subcluster) => {
            let href = url("revert", &[("s", &subcluster), ("stop", &stop.change)]);
            Phrase::button(ButtonStyle::Primary, "Undo the stopped changes", href)
        }
        _ => Phrase::default(),
    }
}

/// The button to undo the change that has this revision. Empty if the visitor may not do that.
pub(super) fn revision_button(visit: &Visit, subcluster: &str, revision: u64) -> Phrase {
    if revision <= 1 || !may_change(visit, subcluster) {
        return Phrase::default();
    }
    let global = if subcluster == GLOBAL { "global " } else { "" };
    let href = url("revert", &[("s", &subcluster), ("r", &revision)]);
    Phrase::button(ButtonStyle::Primary, format_args!("Undo {global}r{revision}"), href)
}
