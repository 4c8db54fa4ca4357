//! The steps before and after a trial, in which the mail server must load new files and then be healthy.
//!
//! If the new files change an option that a reload does not apply, the trial may restart the mail server. A revert
//! then needs a restart too, which is stored as a [`PendingRestart`] before the trial begins.

use ecconfigd_api::ReleaseId;
use ecconfigd_worktree::{RejectedBy, UpdateOutcome, UpdatedFiles};

use super::{Execution, probe, reserve};
use crate::mail_server::confirm::{LoadMethod, MailServerTrial};
use crate::mail_server::restart::{self, PendingRestart};
use crate::{AgentEvent, Error};

/// The fields that `AgentAction::Install` and `AgentAction::Adopt` share.
#[derive(Clone, Copy)]
pub(super) struct TrialOptions {
    pub(super) is_trial: bool,
    pub(super) may_restart: bool,
}

/// What has become of the files that a trial was prepared for.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum TrialEnd {
    /// The mail server got them, and they are still checked out.
    Kept,
    /// The mail server got them, but the previous files are back.
    Reverted,
    NotRun,
}

impl TrialEnd {
    pub(super) fn of(outcome: &Result<UpdateOutcome, Error>) -> Self {
        match outcome {
            Ok(UpdateOutcome::Updated(updated)) if was_validated(updated) => Self::Kept,
            Ok(UpdateOutcome::Rejected { cause, .. }) if cause.by == RejectedBy::MailServer => {
                Self::Reverted
            }
            _ => Self::NotRun,
        }
    }
}

/// A trial that is about to start.
pub(super) struct PreparedTrial<'a> {
    pub(super) trial: MailServerTrial<'a>,
    /// The pending restart from before the trial, if the trial restarts the mail server.
    replaced: Option<PendingRestart>,
}

/// Stores the state before the mail server gets new files, so that the next run notices a crash. Returns the trial
/// to run, or `None` if `options` ask for none or the node has no mail server.
pub(super) fn prepare<'a>(
    run: &mut Execution<'a>,
    release: ReleaseId,
    options: TrialOptions,
    change: &restart::FileChange,
) -> Result<Option<PreparedTrial<'a>>, Error> {
    let context = run.update.context;
    let commands = run.commands;
    let Some(mail_server) = &commands.mail_server else { return Ok(None) };
    let TrialOptions { is_trial, may_restart } = options;

    // The SMTP probe records what works before the change. It runs before the state is stored, or a crash during
    // the probe would count as an interrupted trial.
    if is_trial && run.events.baseline.is_none() {
        run.events.baseline = probe::baseline(run, release)?;
    }
    let restart_on_revert = if is_trial && may_restart && mail_server.can_restart() {
        restart::needed_after_revert(context, run.working_copy, change)?
    } else {
        None
    };
    run.state.memory.may_have_restarted |= restart_on_revert.is_some();
    if let Err(error) = run.store() {
        // A revert must go ahead even if the bad release has filled the disk.
        let is_revert = !is_trial && run.state.memory.is_recovering;
        if !is_revert {
            return Err(error);
        }
        tracing::debug!("{error}");
    }

    if !is_trial {
        if let Some(failure) = run.events.health_failure.take()
            && run.events.failed.is_none()
        {
            context.emit(AgentEvent::UnhealthyBeforeUpdate(&failure));
        }
        return Ok(None);
    }

    let trial = MailServerTrial {
        mail_server,
        method: LoadMethod::restart_if(restart_on_revert.is_some()),
        time_limit: run.time_limit(),
        baseline: run.events.baseline.clone(),
        tolerates_full_disk: reserve::is_full_disk_unrelated(run, release),
    };
    // Stored first, so that the revert after a crash restarts the mail server too.
    let replaced = if trial.method == LoadMethod::Restart {
        restart::replace(&run.working_copy.paths, restart_on_revert)?
    } else {
        None
    };
    Ok(Some(PreparedTrial { trial, replaced }))
}

/// Settles the pending restart that [`prepare`] has stored for a revert: it stays only if the files were reverted.
/// Returns whether the mail server was restarted with the files that are now checked out.
pub(super) fn finish(
    run: &Execution<'_>,
    prepared: Option<PreparedTrial<'_>>,
    end: TrialEnd,
) -> bool {
    let Some(prepared) = prepared else { return false };
    if prepared.trial.method != LoadMethod::Restart {
        return false;
    }

    let paths = &run.working_copy.paths;
    let recorded = match end {
        TrialEnd::Kept => restart::clear(paths),
        TrialEnd::Reverted => restart::renew(paths),
        TrialEnd::NotRun => restart::replace(paths, prepared.replaced).map(drop),
    };
    if let Err(error) = recorded {
        tracing::debug!("cannot record the restart: {error}");
    }
    end == TrialEnd::Kept
}

/// Validators run only if files change and have no conflict markers.
fn was_validated(updated: &UpdatedFiles) -> bool {
    !updated.files.is_empty() && updated.conflicts.is_empty()
}
