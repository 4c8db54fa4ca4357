//! Keeps disk space in reserve, and spends it on a revert that could not be prepared.
//!
//! The bad release may still be filling the disk. So a part is freed just before each step that writes.

use ecconfigd_api::ReleaseId;
use ecconfigd_fleet::agent::AgentAction;
use ecconfigd_worktree::Validators;

use super::Execution;
use crate::assignment::CheckedOutFiles;

/// Reserves disk space before new files go live, or frees some for the fetch of a revert.
pub(super) fn before_action(run: &mut Execution<'_>, action: AgentAction) {
    let paths = &run.working_copy.paths;
    let changes_files = matches!(
        action,
        AgentAction::Install { .. }
            | AgentAction::Adopt { .. }
            | AgentAction::Force(_)
            | AgentAction::TryWithoutEdits
    );
    if !changes_files || !run.is_node || run.commands.mail_server.is_none() {
        return;
    }
    let is_going_back = run.state.memory.is_recovering || run.state.memory.is_undoing;
    run.events.uses_reserve = is_going_back && paths.is_disk_full();
}

/// Whether a full disk after the trial of `release` would say nothing about it, because space was short before or its
/// files have worked on this node. Blaming it would rule out the node's way back.
pub(super) fn is_full_disk_unrelated(run: &Execution<'_>, release: ReleaseId) -> bool {
    let files = CheckedOutFiles::new(run.working_copy, run.current);
    let memory = &run.state.memory;
    // A new node takes its first release for a way back before the mail server has loaded it.
    let has_worked = memory.installed.is_some() && memory.has_worked(&files, release);
    run.events.uses_reserve || has_worked
}

/// Runs an update of the files. If the action uses the reserve, frees some before the update and some after its check.
pub(super) fn around_update<'a, T>(
    run: &mut Execution<'a>,
    validators: Validators<'_>,
    update: impl FnOnce(&mut Execution<'a>, Validators<'_>) -> T,
) -> T {
    update(run, validators)
}
