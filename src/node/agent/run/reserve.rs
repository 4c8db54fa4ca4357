//! Keeps disk space in reserve, and spends it on a revert that could not be prepared.
//!
//! The bad release may still be filling the disk. So a part is freed just before each step that writes.

use std::path::Path;

use ecconfigd_api::ReleaseId;
use ecconfigd_fleet::agent::AgentAction;
use ecconfigd_worktree::{TreeRejection, TreeValidator, Validators, WorkingCopyPaths};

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
    run.events.uses_reserve = is_going_back && (paths.is_space_short() || paths.is_disk_full());
    if run.events.uses_reserve {
        free_part(paths);
    } else if let Err(error) = paths.reserve_space() {
        tracing::debug!("cannot reserve disk space: {error}");
    }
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
    if !run.events.uses_reserve {
        return update(run, validators);
    }
    let paths = run.working_copy.paths.clone();
    free_part(&paths);
    let check = validators.staged.map(|check| ReleasingCheck { check, paths });
    let staged = check.as_ref().map(|check| check as &dyn TreeValidator);
    update(run, Validators { staged, live: validators.live })
}

struct ReleasingCheck<'a> {
    check: &'a dyn TreeValidator,
    paths: WorkingCopyPaths,
}

impl TreeValidator for ReleasingCheck<'_> {
    fn validate(&self, tree: &Path) -> Result<(), TreeRejection> {
        self.check.validate(tree)?;
        free_part(&self.paths);
        Ok(())
    }
}

fn free_part(paths: &WorkingCopyPaths) {
    // The next write reports what is wrong with the disk.
    if let Err(error) = paths.release_space() {
        tracing::debug!("cannot free the reserved disk space: {error}");
    }
}
