//! The steps of a run that bring the mail server back when a plain revert is not enough.

use ecconfigd_api::{NodeHealth, ReleaseId};
use ecconfigd_base::print::printable_truncated_list;
use ecconfigd_fleet::agent::{ActionResult, NodeFiles};
use ecconfigd_worktree::{SavedEdits, TreeRejection, UpdateOutcome, Validators};

use super::Execution;
use crate::assignment::{CheckedOutFiles, commits_of};
use crate::mail_server::restart;
use crate::rejection::{failure_of, reject};
use crate::{AgentEvent, Error};

/// Maximum number of edited files that a failure names.
const MAX_LISTED: usize = 5;

impl Execution<'_> {
    /// Carries out `AgentAction::Restore`.
    pub(super) fn restore(&mut self, release: ReleaseId) -> Result<ActionResult, Error> {
        let may_help = !self.working_copy.edits_since(&self.state.stable_edits)?.is_empty()
            || release != self.current && !self.working_copy.tracked_changes()?.is_empty();
        if !self.is_node || !may_help {
            return Ok(ActionResult::Succeeded);
        }
        if !self.fetch_release(release)? {
            return Ok(ActionResult::Blocked);
        }
        self.store()?;
        self.record_restart(false);
        let change = self.change_to(release, &self.state.memory)?;
        let files = CheckedOutFiles(self.working_copy, self.current);
        let has_worked = self.state.memory.has_worked(&files, release);
        let (staged, live) = if has_worked { (None, None) } else { self.commands.checks() };
        let validators = Validators { staged, live: live.as_slice() };
        let lock = self.lock.as_ref().expect("files change only under the lock");
        let commits = commits_of(self.working_copy, release);
        let context = self.update.context;
        let mut directory = None;
        let on_saved = |saved: SavedEdits| {
            context.emit(AgentEvent::UntestedEditsSetAside(&saved));
            directory = Some(saved.directory);
        };
        let outcome = self.working_copy.updater(lock).restore(
            &commits,
            &self.state.stable_edits,
            validators,
            on_saved,
        )?;
        let updated = match outcome {
            UpdateOutcome::Updated(updated) => updated,
            UpdateOutcome::Rejected { cause, .. } => {
                return Ok(self.note_rejection(release, &cause));
            }
            UpdateOutcome::Conflicted(_) => return Ok(ActionResult::Blocked),
        };
        let failed =
            self.state.causes.last_mut().filter(|(failed, _)| Some(*failed) == self.events.failed);
        if let Some(((_, cause), directory)) = failed.zip(directory) {
            *cause =
                with_note(cause, format!("the edits were set aside in {}", directory.display()));
        }
        self.events.change = Some(change);
        self.events.is_checked = true;
        self.events.is_postponed = false;
        self.note_files(release, &updated)?;
        Ok(ActionResult::Installed { needs_reload: true })
    }

    /// Carries out `AgentAction::Restart`.
    pub(super) fn restart_if_dead(&mut self) -> Result<ActionResult, Error> {
        let mail_server = self
            .commands
            .mail_server
            .as_ref()
            .filter(|server| self.is_node && server.can_restart());
        let Some(mail_server) = mail_server else { return Ok(ActionResult::Blocked) };
        // One that has accepted the reload may only need some time.
        let health = match self.events.reload_failure {
            Some(_) => mail_server.check_health(),
            None => mail_server.wait_for_health(self.time_limit(), || Ok(())).map(drop),
        };
        if health.is_ok() {
            return Ok(ActionResult::Blocked);
        }
        self.record_restart(false);
        self.events.reload_failure = mail_server.load_and_wait(true, self.time_limit(), None).err();
        if self.events.reload_failure.is_some() {
            return Ok(ActionResult::Failed);
        }
        restart::clear(&self.working_copy.paths)?;
        Ok(ActionResult::Succeeded)
    }

    /// Builds the revert to the last stable release while there is disk space for it, or deletes one that is of no use.
    pub(super) fn prepare_standby(&mut self) {
        let Some(lock) = self.lock.as_ref() else { return };
        let way_back = self.state.memory.last_stable.filter(|stable| *stable != self.current);
        let commits = way_back
            .filter(|_| self.is_node && self.commands.mail_server.is_some())
            .map(|release| commits_of(self.working_copy, release));
        let mut updater = self.working_copy.updater(lock);
        let prepared = match commits {
            Some(commits) => updater.prepare_standby(&commits),
            None => updater.discard_standby(),
        };
        if let Err(error) = prepared {
            tracing::debug!("cannot prepare a revert: {error}");
        }
    }

    pub(super) fn has_obsolete_standby(&self) -> bool {
        self.state.memory.last_stable == Some(self.current)
            && self.working_copy.paths.standby().exists()
    }

    /// Reverts without writing any file. `None` if that has not been prepared, or fails too.
    pub(super) fn apply_standby(&mut self, release: ReleaseId) -> Option<UpdateOutcome> {
        let commits = commits_of(self.working_copy, release);
        let applied = self.working_copy.updater(self.lock.as_ref()?).apply_standby(&commits);
        let applied = applied
            .inspect_err(|error| tracing::debug!("cannot apply the prepared revert: {error}"));
        applied.ok()?.map(UpdateOutcome::Updated)
    }

    /// Names the local edits that may be to blame instead of the release.
    pub(super) fn with_suspects(&self, cause: &TreeRejection) -> TreeRejection {
        let paths = self.untested_edits();
        if paths.is_empty() {
            return cause.clone();
        }
        let paths = printable_truncated_list(&paths, MAX_LISTED);
        with_note(cause, format!("uncommitted edits to {paths} may be the cause"))
    }

    /// Records the local edits that the mail server has loaded in this run, and those that have become stable.
    pub(super) fn record_working_edits(&mut self) {
        let memory = &self.state.memory;
        let is_working = memory.installed == Some(self.current)
            && !memory.reload_pending
            && memory.health == NodeHealth::Healthy;
        let loaded_at = self.commands.mail_server.as_ref().and_then(|server| server.loaded_at());
        if let Some(time) = loaded_at.filter(|_| is_working) {
            match self.working_copy.snapshot_edits(time) {
                Ok(edits) => self.state.loaded_edits = edits.map(|edits| (self.current, edits)),
                Err(error) => tracing::debug!("cannot record the local edits: {error}"),
            }
        }
        let files = CheckedOutFiles(self.working_copy, self.current);
        let stable = self.state.loaded_edits.take_if(|(loaded, _)| {
            memory.last_stable.is_some_and(|stable| files.has_same_files(stable, *loaded))
        });
        if let Some((_, edits)) = stable {
            self.state.stable_edits = edits;
        }
    }

    /// The tree paths of the local edits that are not known to work.
    pub(super) fn untested_edits(&self) -> Vec<Vec<u8>> {
        let edits = self.working_copy.edits_since(&self.state.stable_edits).unwrap_or_default();
        edits.iter().map(|change| self.working_copy.path_of(change)).collect()
    }
}

fn with_note(cause: &TreeRejection, note: String) -> TreeRejection {
    let mut failure = failure_of(cause);
    failure.notes.push(note);
    TreeRejection { by: cause.by, ..reject(failure) }
}
