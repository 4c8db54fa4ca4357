//! The steps of a run that bring the mail server back when a plain revert is not enough.
//!
//! The *standby* is a tree of the last stable release that is built in advance, so that a revert works on a full
//! disk. A local edit is *new* if it is not among `stable_edits`, with which that release has worked.

use ecconfigd_api::{NodeHealth, ReleaseId};
use ecconfigd_base::print::printable_truncated_list;
use ecconfigd_fleet::agent::{ActionResult, AgentMemory, NodeFiles};
use ecconfigd_worktree::{EditSnapshot, NewEdit, TreeRejection, UpdateOutcome, Validators};

use super::{Checks, Execution, reserve};
use crate::assignment::{CheckedOutFiles, commits_of};
use crate::mail_server::confirm::{LoadMethod, MailServerTrial};
use crate::mail_server::restart::{self, RestartWarning};
use crate::node::moment::Moment;
use crate::rejection::{failure_of, reject};
use crate::{AgentEvent, Error};

/// Maximum number of edited files that a failure names.
const MAX_LISTED: usize = 5;
/// Maximum number of edits that are left out one at a time to find the one that fails the check.
const MAX_CHECKED_ALONE: usize = 8;
/// Has [`update_without`] set aside only the edits that conflict with the release.
const NO_EDITS: &[NewEdit] = &[];

/// Carries out `AgentAction::Force`: checks out `release`, and sets aside the local edits that prevent that.
pub(super) fn force(run: &mut Execution<'_>, release: ReleaseId) -> Result<ActionResult, Error> {
    if !run.is_node || !run.fetch_release(release)? {
        return Ok(ActionResult::Blocked);
    }
    run.store()?;
    run.record_restart_needed(RestartWarning::Suppress);
    let change = run.describe_change(release, &run.state.memory)?;
    let files = CheckedOutFiles::new(run.working_copy, run.current);
    let has_worked = run.state.memory.has_worked(&files, release);

    let Checks { staged, live } = run.commands.checks();
    let checks = Validators { staged, live: live.as_slice() };
    let mut outcome = update_without(run, release, NO_EDITS, checks);
    if is_rejected(&outcome) {
        let edits = run.working_copy.edits_since(&run.state.stable_edits)?;
        for suspects in suspect_sets(&edits) {
            outcome = update_without(run, release, suspects, checks);
            if !is_rejected(&outcome) {
                break;
            }
        }
    }
    // The check rejects what it has accepted before, so it is broken and says nothing about the edits.
    if has_worked && is_rejected(&outcome) {
        outcome = update_without(run, release, NO_EDITS, Validators::default());
    }

    // The disk may be full, and the prepared revert needs no space.
    let updated = match outcome? {
        UpdateOutcome::Updated(updated) => updated,
        UpdateOutcome::Rejected { cause, .. } => return Ok(run.note_rejection(release, &cause)),
        UpdateOutcome::Conflicted(_) => return Ok(ActionResult::Blocked),
    };
    run.events.change = Some(change);
    run.events.is_checked = true;
    run.events.is_postponed = false;
    run.record_updated_files(release, &updated)?;
    Ok(ActionResult::Installed { needs_reload: true })
}

/// The sets of edits to leave out until the check passes: each one alone, and then all of them. Usually one edit is
/// at fault, and the others may be in use.
fn suspect_sets(edits: &[NewEdit]) -> impl Iterator<Item = &[NewEdit]> {
    let each_alone = edits.chunks(1).take(MAX_CHECKED_ALONE);
    let all_together = (edits.len() > 1).then_some(edits);
    each_alone.chain(all_together)
}

/// Carries out `AgentAction::TryWithoutEdits`: tests whether new local edits keep the mail server unhealthy.
pub(super) fn try_without_edits(run: &mut Execution<'_>) -> Result<ActionResult, Error> {
    let edits = run.working_copy.edits_since(&run.state.stable_edits)?;
    let Some(mail_server) = &run.commands.mail_server else { return Ok(ActionResult::Blocked) };
    if !run.is_node || edits.is_empty() {
        return Ok(ActionResult::Blocked);
    }

    // A mail server that has accepted the reload may only need some time, and then the edits can stay.
    let time_limit = run.time_limit();
    let has_reloaded = run.events.reload_failure.is_none();
    if has_reloaded && mail_server.wait_for_health(time_limit, || Ok(())).is_ok() {
        return Ok(ActionResult::Blocked);
    }
    run.store()?;

    // A dead mail server fails both the reload and the health check. One has just failed, so this tries the other.
    let response = if has_reloaded {
        mail_server.load(LoadMethod::Reload, time_limit)
    } else {
        mail_server.check_health()
    };
    let is_dead = response.is_err();
    let restarts = is_dead && mail_server.can_restart();
    let current = run.current;
    // The mail server has died in this run and cannot be restarted, so no trial is possible. The edits are set
    // aside anyway, because whoever starts it must get the files that are known to work.
    if is_dead && !restarts && (has_reloaded || run.events.failed.is_some()) {
        update_without(run, current, &edits, Validators::default())?;
        return Ok(ActionResult::Failed);
    }

    let trial = MailServerTrial {
        mail_server,
        method: LoadMethod::restart_if(restarts),
        time_limit,
        baseline: None,
        tolerates_full_disk: reserve::is_full_disk_unrelated(run, current),
    };
    let outcome =
        update_without(run, current, &edits, Validators { staged: None, live: &[&trial] });
    let updated = match outcome {
        Ok(UpdateOutcome::Updated(updated)) => updated,
        Ok(_) => return Ok(ActionResult::Failed),
        Err(error) if run.working_copy.paths.is_updating() => return Err(error),
        // A restart may still help.
        Err(error) => {
            run.update.context.emit(AgentEvent::Failed(&error));
            return Ok(ActionResult::Failed);
        }
    };
    run.events.reload_failure = None;
    run.record_updated_files(current, &updated)?;
    Ok(ActionResult::Installed { needs_reload: false })
}

fn is_rejected(outcome: &Result<UpdateOutcome, Error>) -> bool {
    matches!(outcome, Ok(UpdateOutcome::Rejected { .. }))
}

/// Checks out `release` without `edits` and without the local edits that conflict with it, and shows where they
/// were saved.
fn update_without(
    run: &mut Execution<'_>,
    release: ReleaseId,
    edits: &[NewEdit],
    validators: Validators<'_>,
) -> Result<UpdateOutcome, Error> {
    let commits = commits_of(run.working_copy, release);
    let (outcome, saved) = reserve::around_update(run, validators, |run, validators| {
        let lock = run.lock.as_ref().expect("files change only under the lock");
        run.working_copy.updater(lock).update_without(&commits, edits, validators)
    })?;
    if let Some(saved) = saved {
        run.update.context.emit(AgentEvent::UntestedEditsSetAside(&saved));
    }
    Ok(outcome)
}

/// Carries out `AgentAction::Restart`. The result is `Blocked` if the mail server turns out to be healthy, or the
/// node cannot restart it.
pub(super) fn restart_if_dead(run: &mut Execution<'_>) -> Result<ActionResult, Error> {
    let mail_server =
        run.commands.mail_server.as_ref().filter(|server| run.is_node && server.can_restart());
    let Some(mail_server) = mail_server else { return Ok(ActionResult::Blocked) };
    // One that has accepted the reload may only need some time.
    let health = match run.events.reload_failure {
        Some(_) => mail_server.check_health(),
        None => mail_server.wait_for_health(run.time_limit(), || Ok(())).map(drop),
    };
    if health.is_ok() {
        return Ok(ActionResult::Blocked);
    }
    run.record_restart_needed(RestartWarning::Suppress);
    run.events.reload_failure =
        mail_server.load_and_wait(LoadMethod::Restart, run.time_limit(), None).err();
    if run.events.reload_failure.is_some() {
        return Ok(ActionResult::Failed);
    }
    restart::clear(&run.working_copy.paths)?;
    Ok(ActionResult::Succeeded)
}

/// After a failed or interrupted trial, gives the mail server its own configuration back if it has run no release.
pub(super) fn undo_first_load(run: &Execution<'_>) {
    if run.state.memory.installed.is_none()
        && let Some(mail_server) = &run.commands.mail_server
        && let Err(failure) = mail_server.restore()
    {
        run.update.context.emit(AgentEvent::RestoreFailed(&failure));
    }
}

/// Records whether the installed release needs frequent health checks, and until when if the node loses the servers.
pub(super) fn update_health_monitoring(run: &mut Execution<'_>) {
    let files = CheckedOutFiles::new(run.working_copy, run.current);
    let memory = &run.state.memory;
    let assignment = &run.response.assignment;
    let is_watched =
        memory.installed.is_some_and(|release| memory.is_watched(assignment, &files, release));
    // After a revert, the mail server may need some time to recover.
    let may_recover = run.events.failed.is_some() && memory.health == NodeHealth::Unhealthy;
    run.update.is_watched.set(may_recover || is_watched);

    // Only a server extends the time. Otherwise a node that is cut off would treat the release as unproven forever.
    if run.remote.is_some() || !is_watched {
        run.state.watched_until = is_watched.then(|| Moment::in_seconds(assignment.bake));
    }
}

/// Blocks the action, because the check has rejected a release that has worked before. Recording a failure instead
/// would leave the node without a release to revert to.
pub(super) fn block_on_check(run: &mut Execution<'_>, cause: &TreeRejection) -> ActionResult {
    run.events.obstacle = Some(Error::StableRejected(with_suspects(run, cause)));
    ActionResult::Blocked
}

/// Names the local edits that may be to blame instead of the release.
pub(super) fn with_suspects(run: &Execution<'_>, cause: &TreeRejection) -> TreeRejection {
    let edits = run.working_copy.edits_since(&run.state.stable_edits).unwrap_or_default();
    let paths = Vec::from_iter(edits.into_iter().map(|edit| edit.path));
    if paths.is_empty() {
        return cause.clone();
    }
    let paths = printable_truncated_list(&paths, MAX_LISTED);
    let mut failure = failure_of(cause);
    failure.notes.push(format!("uncommitted edits to {paths} may be the cause"));
    TreeRejection { by: cause.by, ..reject(failure) }
}

/// Tracks which local edits are known to work, so that a recovery does not suspect them. Edits that a healthy mail
/// server has loaded become `loaded_edits`, and those become `stable_edits` once their release is stable.
pub(super) fn record_working_edits(run: &mut Execution<'_>) {
    let memory = &run.state.memory;
    let is_working = memory.installed == Some(run.current)
        && !memory.reload_pending
        && memory.health == NodeHealth::Healthy;
    let loaded_at = run.commands.mail_server.as_ref().and_then(|server| server.loaded_at());
    if is_working && let Some(time) = loaded_at {
        match run.working_copy.snapshot_edits(time) {
            Ok(Some(edits)) => run.state.loaded_edits = Some((run.current, edits)),
            // A file has changed since the load, so the mail server may have read other edits.
            Ok(None) => run.state.loaded_edits = None,
            Err(error) => tracing::debug!("cannot record the local edits: {error}"),
        }
    }
    let files = CheckedOutFiles::new(run.working_copy, run.current);
    let is_stable =
        |release| memory.last_stable.is_some_and(|stable| files.has_same_files(stable, release));
    if let Some((_, edits)) = run.state.loaded_edits.take_if(|(release, _)| is_stable(*release)) {
        run.state.stable_edits = edits;
    }
}

/// Schedules a reload if the mail server has loaded local edits that have since been discarded. The node would
/// otherwise be shown as `ok` while it still runs them.
pub(super) fn unload_discarded_edits(run: &mut Execution<'_>) {
    let state = &mut run.state;
    let loaded = state.loaded_edits.as_ref().map_or(&state.stable_edits, |(_, edits)| edits);
    if loaded.is_discarded(run.working_copy).unwrap_or(false) {
        state.memory.reload_pending = true;
        state.loaded_edits = Some((run.current, EditSnapshot::default()));
    }
}

/// Whether this is a revert to files that have passed the check before, with no new edits: see
/// [`AgentMemory::may_skip_check`]. A tree that cannot be scanned may have any edit.
pub(super) fn may_skip_check(
    run: &Execution<'_>,
    memory: &AgentMemory,
    release: ReleaseId,
) -> bool {
    let files = CheckedOutFiles::new(run.working_copy, run.current);
    memory.may_skip_check(&files, release, || {
        let edits = run.working_copy.edits_since(&run.state.stable_edits);
        !edits.is_ok_and(|edits| edits.is_empty())
    })
}
