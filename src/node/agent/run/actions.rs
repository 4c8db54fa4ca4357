//! The I/O behind each [`AgentAction`].
//!
//! A *trial* has the mail server load new files, and restores the previous ones unless it is then healthy. A
//! parameter called `before` is the memory from before the state machine chose the action and noted its start. An
//! action that is *blocked* has changed nothing, and leaves its reason in `events.obstacle`.

use std::time::Duration;

use ecconfigd_api::{AssignmentKind, NodeFailure, ReleaseId};
use ecconfigd_base::message::Message;
use ecconfigd_base::print::printable_truncated_list;
use ecconfigd_fleet::agent::{ActionResult, AgentAction, AgentMemory, NodeFiles};
use ecconfigd_momentum::AutoUpdate;
use ecconfigd_worktree::{
    Checkout, FileStatus, GLOBAL, MergeConflict, RejectedBy, TreeRejection, TreeValidator,
    UpdateOutcome, UpdatedFiles, Validators, WorkingCopy, keep_replaced_tree,
};
use git2::Oid;

use super::trial::{self, TrialEnd, TrialOptions};
use super::{Checks, Execution, older_error, probe, recovery, reserve, secrets};
use crate::assignment::{CheckedOutFiles, commits_of};
use crate::heads::fetch_commit;
use crate::mail_server::check::TreeCheck;
use crate::mail_server::confirm::LoadMethod;
use crate::mail_server::reload::may_load_node_files;
use crate::mail_server::restart::RestartWarning;
use crate::mail_server::{check, restart};
use crate::node::moment::Moment;
use crate::rejection::{IncomingRevisions, failure_of, reject};
use crate::report::node_name;
use crate::state::ids;
use crate::{AgentEvent, Error};

/// Maximum number of conflicting files that an error names.
const MAX_LISTED: usize = 3;

impl Execution<'_> {
    /// Carries out an action. `None` means that there is no result to record: the action is `Done`, or a reload was
    /// called off, and the state machine has to decide again.
    pub(super) fn perform(
        &mut self,
        action: AgentAction,
        before: &AgentMemory,
    ) -> Result<Option<ActionResult>, Error> {
        reserve::before_action(self, action);
        let checked_out = self.current;
        let result = match action {
            AgentAction::CheckHealth => return Ok(Some(self.check_health())),
            AgentAction::Done(_) => return Ok(None),
            AgentAction::Reload { may_restart } => self.reload(may_restart)?,
            AgentAction::Restart => Some(recovery::restart_if_dead(self)?),
            AgentAction::Force(release) => Some(recovery::force(self, release)?),
            AgentAction::TryWithoutEdits => Some(recovery::try_without_edits(self)?),
            AgentAction::Install { release, is_trial, may_restart } => {
                Some(self.install(release, TrialOptions { is_trial, may_restart }, before)?)
            }
            AgentAction::Adopt { is_trial, may_restart } => {
                self.working_copy.ensure_no_conflicts()?;
                if let Some(error) = self.events.take_secret_failure(self.current) {
                    return Err(error);
                }
                Some(self.adopt(TrialOptions { is_trial, may_restart }, before)?)
            }
        };

        if self.state.memory.trial.is_some() && result == Some(ActionResult::Failed) {
            recovery::undo_first_load(self);
        }
        // Taken after a failure too, or the next trial would reuse this release's baseline.
        let baseline = self.events.baseline.take();
        if matches!(result, Some(ActionResult::Installed { .. })) {
            self.add_local_commits_to_hook(before.installed, checked_out);
            if let Some(baseline) = &baseline {
                probe::note_private_ports(self, before, baseline);
            }
            probe::start_guard(self, baseline);
            self.update.context.warn_if_hidden(check::VARIABLE);
        }
        self.events.has_acted |= result != Some(ActionResult::Blocked);
        Ok(result)
    }

    /// Carries out [`AgentAction::CheckHealth`], including the SMTP probe. If the monitor has just found a failure,
    /// that is the result, and nothing runs again.
    fn check_health(&mut self) -> ActionResult {
        // The health says nothing about another working copy, which therefore never gets a trial.
        let mail_server = self.commands.mail_server.as_ref().filter(|_| self.is_node);
        let Some(mail_server) = mail_server else { return ActionResult::Failed };
        // A mail server that is still starting would count as already unhealthy, and get a release without a trial.
        if self.update.mode.is_automatic && mail_server.wait_after_boot(self.time_limit()) {
            self.update.known_failure.set(None);
        }
        self.events.health_failure = match self.update.known_failure.take() {
            None => mail_server.check_health().and_then(|()| probe::verify_guard(self)).err(),
            found => found,
        };
        if self.events.health_failure.is_some() {
            return ActionResult::Failed;
        }
        probe::run_control(self);
        self.events.health_failure = probe::verify_untried(self).err();
        if self.events.health_failure.is_some() {
            ActionResult::Rejected
        } else {
            ActionResult::Succeeded
        }
    }

    /// Carries out [`AgentAction::Reload`]. Returns `None` without a reload if the files fail the check. They then
    /// no longer count as installed, so the state machine chooses another action.
    fn reload(&mut self, may_restart: bool) -> Result<Option<ActionResult>, Error> {
        let context = self.update.context;
        let commands = self.commands;
        let Some(mail_server) = &commands.mail_server else {
            return Ok(Some(ActionResult::Succeeded));
        };
        self.working_copy.ensure_no_conflicts()?;
        // The files may have passed only with local edits that are gone, or the check may have changed since.
        if !self.events.is_checked
            && !recovery::may_skip_check(self, &self.state.memory, self.current)
            && self.run_check().is_err()
        {
            self.state.memory.installed = None;
            return Ok(None);
        }
        if !self.is_node && !may_load_node_files(context)? {
            context.emit(AgentEvent::ReloadWithheld);
            return Ok(Some(ActionResult::Succeeded));
        }

        // The mail server must reload even if the state cannot be written.
        if let Err(error) = self.store() {
            tracing::debug!("{error}");
        }

        let may_restart = may_restart && mail_server.can_restart();
        if may_restart {
            self.record_restart_needed(RestartWarning::Suppress);
        }
        let restarts = may_restart && restart::is_pending(&self.working_copy.paths);
        let result = if restarts {
            mail_server.load_and_wait(LoadMethod::Restart, self.time_limit(), None)
        } else {
            mail_server.load(LoadMethod::Reload, self.time_limit())
        };
        if restarts && result.is_ok() {
            restart::clear(&self.working_copy.paths)?;
        }
        self.events.reload_failure = result.err();
        Ok(Some(if self.events.reload_failure.is_some() {
            ActionResult::Failed
        } else {
            ActionResult::Succeeded
        }))
    }

    /// Switches to a subcluster that is at the checked-out commits, for which a run would see nothing to do.
    pub(super) fn switch_without_change(&mut self) -> Result<(), Error> {
        if self.working_copy.is_moving() && self.response.assignment.release.id() == self.current {
            self.working_copy.ensure_no_conflicts()?;
            self.check_out(self.current, Validators::default())?;
        }
        Ok(())
    }

    /// Carries out [`AgentAction::Install`]: fetches `release`, checks it out, and has it validated.
    fn install(
        &mut self,
        release: ReleaseId,
        options: TrialOptions,
        before: &AgentMemory,
    ) -> Result<ActionResult, Error> {
        if !self.fetch_unless_blocked(release)? {
            return Ok(ActionResult::Blocked);
        }
        if let Some(cause) = self.repeated_failure(release) {
            return Ok(self.note_rejection(release, &cause));
        }

        let files = CheckedOutFiles::new(self.working_copy, self.current);
        let is_revert = !options.is_trial && before.has_worked(&files, release);
        // The mail server does not read the settings, so a change to them alone needs no reload.
        let is_loaded = before.installed == Some(self.current);
        let is_settings_only = is_loaded
            && !before.reload_pending
            && !self.working_copy.is_moving()
            && files.has_same_files(release, self.current);
        let is_trial = options.is_trial && !is_settings_only;
        let options = TrialOptions { is_trial, ..options };

        let previous = self.current;
        let updated = match self.check_out_and_validate(release, options, is_revert, before)? {
            UpdateOutcome::Updated(updated) => updated,
            UpdateOutcome::Conflicted(conflicts) => {
                return Ok(self.block_on_conflicts(release, &conflicts));
            }
            UpdateOutcome::Rejected { cause, set_aside } => {
                self.update.context.emit(AgentEvent::EditsSetAside(&set_aside));
                // Reverting a switch to another subcluster reopens the working copy, which forgets the switch.
                self.update.follow_cluster_boot(self.working_copy)?;
                if is_revert && cause.by == RejectedBy::Check {
                    return Ok(recovery::block_on_check(self, &cause));
                }
                // If the restored files are the installed ones, their reload skips the check, which could only keep
                // the mail server from returning to them.
                self.events.is_checked = is_loaded;
                return Ok(self.note_rejection(release, &cause));
            }
        };

        self.record_updated_files(release, &updated)?;
        if !updated.files.is_empty() {
            self.events.is_checked = true;
            self.events.reload_failure = None;
            return Ok(ActionResult::Installed {
                needs_reload: !is_trial && !is_settings_only && self.update.reloads(),
            });
        }

        // No file has changed, so neither the check nor the trial has run. They are not needed if the release has
        // the same content as the installed one.
        let has_reload_to_try = is_trial && before.reload_pending;
        if is_loaded
            && has_same_trees(self.working_copy, self.current, previous)
            && !has_reload_to_try
        {
            return Ok(ActionResult::Installed { needs_reload: false });
        }
        // The new content was already there, as local edits or a local commit, or the mail server has yet to load
        // it.
        self.adopt(options, before)
    }

    /// Checks out `release`, and keeps it if it passes the node's check and any trial. `is_revert` means that its
    /// files have worked on this node before and get no trial.
    fn check_out_and_validate(
        &mut self,
        release: ReleaseId,
        options: TrialOptions,
        _is_revert: bool,
        before: &AgentMemory,
    ) -> Result<UpdateOutcome, Error> {
        // This empties `events.change`, where an earlier change in this run would be overwritten below.
        self.record_restart_needed(RestartWarning::Show);
        let mut change = self.describe_change(release, before)?;
        let prepared = trial::prepare(self, release, options, &change)?;

        let skips_check = !options.is_trial && recovery::may_skip_check(self, before, release);
        let checks = if skips_check { Checks::default() } else { self.commands.checks() };
        let trial = prepared.as_ref().map(|prepared| &prepared.trial as &dyn TreeValidator);
        // The check comes first, so that the mail server never loads files that fail it.
        let live: Vec<&dyn TreeValidator> = checks.live.into_iter().chain(trial).collect();
        let validators = Validators { staged: checks.staged, live: &live };
        let outcome = self.check_out(release, validators);

        // Unless the trial has restarted the mail server, the new files may have options that still need a restart.
        let has_restarted = trial::finish(self, prepared, TrialEnd::of(&outcome));
        if let Ok(UpdateOutcome::Updated(updated)) = &outcome
            && !updated.files.is_empty()
            && !has_restarted
        {
            change.moment = Moment::now();
            self.events.change = Some(change);
        }
        outcome
    }

    /// Carries out [`AgentAction::Adopt`]: checks and tries files that are already in place, such as a local commit.
    fn adopt(
        &mut self,
        options: TrialOptions,
        before: &AgentMemory,
    ) -> Result<ActionResult, Error> {
        if let Some(cause) = self.repeated_failure(self.current) {
            return Ok(self.note_rejection(self.current, &cause));
        }
        if !recovery::may_skip_check(self, before, self.current)
            && let Err(cause) = self.run_check()
        {
            if before.last_stable == Some(self.current) {
                return Ok(recovery::block_on_check(self, &cause));
            }
            return Ok(self.note_rejection(self.current, &cause));
        }

        let loaded = before.installed.filter(|_| !before.reload_pending);
        let files = CheckedOutFiles::new(self.working_copy, self.current);
        if loaded.is_some_and(|loaded| files.has_same_files(loaded, self.current)) {
            return Ok(ActionResult::Installed { needs_reload: false });
        }

        let change = self.describe_change(self.current, before)?;
        let prepared = trial::prepare(self, self.current, options, &change)?;
        let tree = &self.working_copy.paths.tree;
        let verdict = prepared.as_ref().map(|prepared| prepared.trial.validate(tree));
        // The files stay in place, so the mail server has been started with them in either case.
        let has_restarted = trial::finish(self, prepared, TrialEnd::Kept);
        if !has_restarted && change.before != change.after {
            self.events.change = Some(change);
        }
        if let Some(Err(cause)) = verdict {
            return Ok(self.note_rejection(self.current, &cause));
        }
        self.events.reload_failure = None;
        Ok(ActionResult::Installed { needs_reload: verdict.is_none() && self.update.reloads() })
    }

    /// Why `release` is skipped, if it has a change that the mail server has failed with.
    fn repeated_failure(&self, release: ReleaseId) -> Option<TreeRejection> {
        let files = CheckedOutFiles::new(self.working_copy, self.current);
        let failed =
            self.state.memory.repeated_failure(&self.response.assignment, &files, release)?;
        let earlier = self.state.cause(failed).map(failure_of).unwrap_or_default();
        let mut output =
            vec![format!("skipped, because it has the change with which {}", earlier.summary())];
        output.extend(earlier.details());
        let cause = reject(NodeFailure { output, ..NodeFailure::default() });

        // Attributed to the check, because the mail server has not seen these files.
        Some(TreeRejection { by: RejectedBy::Check, ..cause })
    }

    /// Runs the check on the checked-out files.
    fn run_check(&mut self) -> Result<(), TreeRejection> {
        let tree = &self.working_copy.paths.tree;
        let result = self.commands.check.as_ref().map_or(Ok(()), |check| check.validate(tree));
        self.events.is_checked = result.is_ok();
        result
    }

    /// Fetches a release, if local changes allow an update. Returns false if it is blocked.
    fn fetch_unless_blocked(&mut self, release: ReleaseId) -> Result<bool, Error> {
        let context = self.update.context;
        if let Err(error) = self.working_copy.ensure_no_conflicts() {
            self.events.obstacle = Some(error.into());
            return Ok(false);
        }
        if self.update.mode.is_automatic
            && self.update.autoupdate() == AutoUpdate::IfUnchanged
            && !self.working_copy.tracked_changes()?.is_empty()
        {
            let reason =
                "there are uncommitted changes, and cluster.boot has autoupdate=ifunchanged";
            let obstacle = Error::refused(reason, []);
            context.emit(AgentEvent::Postponed(&obstacle));
            self.events.obstacle = Some(obstacle);
            self.events.is_postponed = true;
            return Ok(false);
        }
        self.fetch_release(release)
    }

    /// Fetches a release with its secrets, and announces it if it is a step back. Returns false if it is blocked.
    pub(super) fn fetch_release(&mut self, release: ReleaseId) -> Result<bool, Error> {
        let context = self.update.context;
        let is_named = self.response.find(release).is_some();
        if self.working_copy.is_moving() && !is_named {
            let message = "cannot revert while switching to another subcluster";
            self.events.obstacle = Some(Error::refused(message, []));
            return Ok(false);
        }
        let is_withdrawn = self.state.memory.withdrawn == Some(self.current) && !self.is_restored;
        let commits = commits_of(self.working_copy, release);
        self.fetch_commits(release)?;

        // A release that the server has not named is the node's own way back, which is expected to be older.
        let older =
            if is_named { self.older_subclusters(&commits, is_withdrawn)? } else { Vec::new() };
        for subcluster in &older {
            let server = match self.remote.as_deref() {
                Some(remote) if self.accepts_older => remote.address(),
                remote => return Err(older_error(remote, subcluster)),
            };
            // The node may hold the only copy of the revision that it leaves.
            let copy = &keep_replaced_tree(self.working_copy)?;
            context.emit(AgentEvent::SwitchingToOlder { subcluster, server, copy });
        }

        if !secrets::fetch_secrets(self, &commits)? {
            return Ok(false);
        }
        let files = CheckedOutFiles::new(self.working_copy, self.current);
        if is_withdrawn && older.is_empty() && files.is_newer(self.current, release) {
            self.state.reverted = Some(self.current);
            let own = &self.working_copy.own_checkout().subcluster;
            let subcluster = if self.current.own == release.own { GLOBAL } else { own };
            context.emit(AgentEvent::RevertingStoppedRollout { subcluster });
        }
        Ok(true)
    }

    /// The subclusters whose commit suggests that the server has lost history, as after a restore.
    fn older_subclusters(&self, commits: &[Oid], is_withdrawn: bool) -> Result<Vec<String>, Error> {
        let mut older = Vec::new();
        for (checkout, &commit) in self.working_copy.checkouts.iter().zip(commits) {
            let is_unrelated = is_unrelated(self.working_copy, checkout, commit)?;
            // Otherwise a reinstalled server would replace the configuration of every node automatically.
            if is_unrelated && !self.update.mode.allows_older {
                return Err(older_error(self.remote.as_deref(), &checkout.subcluster));
            }
            if is_unrelated || !self.fits_known_history(checkout, commit, is_withdrawn)? {
                older.push(checkout.subcluster.clone());
            }
        }
        // A server from the same image, which nobody has restored, would replace the configuration with the templates.
        if let Some(subcluster) = older.first()
            && !self.update.mode.allows_older
            && !has_change_in_common(self.working_copy, commits)?
        {
            return Err(older_error(self.remote.as_deref(), subcluster));
        }
        Ok(older)
    }

    /// Fetches the commits of `release` that the node lacks. Does nothing in a run without a server.
    pub(super) fn fetch_commits(&mut self, release: ReleaseId) -> Result<(), Error> {
        let Some(remote) = self.remote.as_deref_mut() else { return Ok(()) };
        let commits = commits_of(self.working_copy, release);
        for (checkout, commit) in self.working_copy.checkouts.iter().zip(commits) {
            fetch_commit(self.update.context, remote, checkout, commit)?;
        }
        Ok(())
    }

    /// Whether a server that has lost no history can have assigned `commit`. That is so if it follows the node's
    /// commit, or if a rollout or a hold sends the node back to an ancestor. `is_withdrawn` means that the node has
    /// been told to leave its release.
    fn fits_known_history(
        &self,
        checkout: &Checkout,
        commit: Oid,
        is_withdrawn: bool,
    ) -> Result<bool, Error> {
        if self.working_copy.is_fast_forward(checkout, commit)? {
            return Ok(true);
        }
        let is_managed = self.response.assignment.kind != AssignmentKind::Newest;
        let mut known =
            [checkout.upstream(), Some(self.working_copy.head(checkout)?)].into_iter().flatten();
        let is_ancestor =
            |known| checkout.repository.graph_descendant_of(known, commit).unwrap_or(false);
        Ok((is_managed || is_withdrawn) && !self.is_restored && known.any(is_ancestor))
    }

    /// Updates the files to `release`, unless a validator rejects them. If the server has named the release, also
    /// records its commits as the upstream ones.
    fn check_out(
        &mut self,
        release: ReleaseId,
        validators: Validators<'_>,
    ) -> Result<UpdateOutcome, Error> {
        let commits = commits_of(self.working_copy, release);
        let was_moving = self.working_copy.is_moving();
        let outcome = reserve::around_update(self, validators, |run, validators| {
            let lock = run.lock.as_ref().expect("files change only under the lock");
            run.working_copy.updater(lock).update(&commits, run.update.mode.strategy, validators)
        })?;
        // After a failed switch of subcluster, the commits are those of the other subcluster, and must not be
        // recorded as the upstream of this one.
        let is_same_subcluster = !was_moving || matches!(outcome, UpdateOutcome::Updated(_));
        if is_same_subcluster && self.response.find(release).is_some() {
            for (checkout, commit) in self.working_copy.checkouts.iter().zip(commits) {
                if let Err(error) = checkout.set_upstream(commit) {
                    tracing::debug!("cannot record the server's revision: {error}");
                }
            }
        }
        Ok(outcome)
    }

    /// Makes `release` the current one after it has been checked out. Queues the changed files for the hook, and
    /// shows them to the user.
    ///
    /// # Errors
    /// [`Error::Refused`] if they contain conflict markers.
    pub(super) fn record_updated_files(
        &mut self,
        release: ReleaseId,
        updated: &UpdatedFiles,
    ) -> Result<(), Error> {
        let context = self.update.context;
        let previous = std::mem::replace(&mut self.current, release);
        if self.commands.hook.is_some() {
            for (_, path) in &updated.files {
                self.state.hook_paths.push(String::from_utf8_lossy(path).into_owned());
            }
        }

        // If the last scan found no local edits, that also holds for the new commits, because an update adds none.
        // Carrying the result over saves a scan, which would take longer than the update itself.
        let is_merged = |(status, _): &(FileStatus, _)| {
            matches!(status, FileStatus::Merged | FileStatus::Conflict)
        };
        if let Some((scanned, _)) = &mut self.state.clean_scan
            && *scanned == ids(&commits_of(self.working_copy, previous))
            && !updated.files.iter().any(is_merged)
        {
            *scanned = ids(&commits_of(self.working_copy, release));
        }

        context.emit(AgentEvent::FilesUpdated { updated, is_new_release: previous != release });
        if updated.conflicts.is_empty() {
            self.show_revisions();
        }
        if updated.is_new_tree
            && let Some(directory) = &self.directory
        {
            context.emit(AgentEvent::TreeReplaced { working_copy: self.working_copy, directory });
        }
        if updated.conflicts.is_empty() {
            return Ok(());
        }
        context.emit(AgentEvent::Conflicts(&updated.conflicts));
        let note = context.is_node().then_some("the mail server was not reloaded");
        Err(Error::refused(
            Message::new(format!("merge conflict in {}", conflicting_paths(&updated.conflicts)))
                .notes(note),
            [
                "after fixing the conflicts in an editor, run `eccfg resolve`",
                "to keep one side, run `eccfg resolve --mine` or `eccfg resolve --theirs`",
            ],
        ))
    }

    /// Adds the files of the node's own commits to the hook's input, because no update has written them.
    fn add_local_commits_to_hook(&mut self, installed: Option<ReleaseId>, committed: ReleaseId) {
        let Some(installed) = installed else { return };
        if self.commands.hook.is_none() {
            return;
        }
        let files = CheckedOutFiles::new(self.working_copy, self.current);
        for path in files.changed_paths(installed, committed).unwrap_or_default() {
            let path = String::from_utf8_lossy(&path).into_owned();
            if !self.state.hook_paths.contains(&path) {
                self.state.hook_paths.push(path);
            }
        }
    }

    /// Shows the local edits that conflict with `release`, and records them as the reason why it is blocked.
    fn block_on_conflicts(
        &mut self,
        release: ReleaseId,
        conflicts: &[MergeConflict],
    ) -> ActionResult {
        self.update.context.emit(AgentEvent::Conflicts(conflicts));
        self.events.obstacle = Some(Error::refused(
            Message::new(format!(
                "pull aborted: local edits to {} conflict with {}",
                conflicting_paths(conflicts),
                IncomingRevisions::describe(&self.incoming(release))
            ))
            .note("no files were changed"),
            [
                "to resolve the conflicts by hand, run `eccfg pull --manual`",
                "to keep one side of each conflict, run `eccfg pull --mine` or `eccfg pull --theirs`",
            ],
        ));
        ActionResult::Blocked
    }

    /// Records why the check or the mail server has rejected `release`, and returns the matching result of the
    /// action.
    pub(super) fn note_rejection(
        &mut self,
        release: ReleaseId,
        cause: &TreeRejection,
    ) -> ActionResult {
        // The check may need disk space. As a failure, that would rule out the release even after space has been freed.
        let lacks_space =
            self.commands.check.as_ref().is_some_and(TreeCheck::has_failed_on_full_disk);
        if cause.by == RejectedBy::Check && self.events.uses_reserve && lacks_space {
            let tree = self.working_copy.paths.tree.display();
            let summary = format!("the configuration check failed, and the disk of {tree} is full");
            let message = Message::new(summary).quote(failure_of(cause).details());
            self.events.obstacle =
                Some(Error::refused(message, ["free some disk space and try again"]));
            return ActionResult::Blocked;
        }
        self.note_failure(release, cause);
        match cause.by {
            RejectedBy::Check => ActionResult::Rejected,
            RejectedBy::MailServer => ActionResult::Failed,
        }
    }

    /// Describes the step from the release that the mail server has loaded to `release`, from which [`restart`]
    /// works out whether a restart is needed. Must be called before `release` is checked out, or a new node
    /// directory would not look new.
    pub(super) fn describe_change(
        &self,
        release: ReleaseId,
        memory: &AgentMemory,
    ) -> Result<restart::FileChange, Error> {
        // The mail server normally runs the installed release. But if it has failed with the checked-out files and
        // has not reloaded since, it still has those.
        let runs_failed_files = memory.reload_pending
            && memory.failures.iter().any(|failed| failed.release == self.current);
        let loaded = if runs_failed_files {
            self.current
        } else {
            // A node that has just been bootstrapped has installed nothing yet.
            memory.installed.or(memory.last_stable).unwrap_or(self.current)
        };
        Ok(restart::FileChange {
            before: commits_of(self.working_copy, loaded),
            after: commits_of(self.working_copy, release),
            new_directory: new_node_directory(self, release)?,
            moment: Moment::now(),
        })
    }

    /// How long the mail server has to become healthy.
    pub(super) fn time_limit(&self) -> Duration {
        let settings = self.response.assignment.settings.as_ref();
        Duration::from_secs(settings.map_or(0, |settings| settings.confirm).into())
    }
}

/// This node's own directory, if `release` has it and the working copy does not have it yet.
fn new_node_directory(run: &Execution<'_>, release: ReleaseId) -> Result<Option<String>, Error> {
    let Some(name) = node_name(run.update.context)? else { return Ok(None) };
    let repository = &run.working_copy.own_checkout().repository;
    let tree = repository.find_commit(release.own.into()).and_then(|commit| commit.tree());
    let is_new = !run.working_copy.exists(name.as_bytes())
        && tree.is_ok_and(|tree| tree.get_name(&name).is_some());
    Ok(is_new.then_some(name))
}

fn conflicting_paths(conflicts: &[MergeConflict]) -> String {
    let paths: Vec<Vec<u8>> = conflicts.iter().map(|conflict| conflict.path().to_vec()).collect();
    printable_truncated_list(&paths, MAX_LISTED)
}

/// Whether a commit has no history in common with the checked-out one, as on a server that was reinstalled and not
/// restored. The upstream commit proves nothing, because a commit to such a server sets it.
fn is_unrelated(
    working_copy: &WorkingCopy,
    checkout: &Checkout,
    commit: Oid,
) -> Result<bool, Error> {
    if working_copy.is_moving() && checkout.subcluster != GLOBAL {
        return Ok(false);
    }
    Ok(checkout.repository.merge_base(commit, working_copy.head(checkout)?).is_err())
}

/// Whether one of `commits` shares more than revision 1 with the checked-out commit of its repository.
fn has_change_in_common(working_copy: &WorkingCopy, commits: &[Oid]) -> Result<bool, Error> {
    for (checkout, &commit) in working_copy.checkouts.iter().zip(commits) {
        let repository = &checkout.repository;
        let base = repository.merge_base(commit, working_copy.head(checkout)?);
        let base = base.and_then(|base| repository.find_commit(base));
        if base.is_ok_and(|base| base.parent_count() > 0) {
            return Ok(true);
        }
    }
    Ok(false)
}

/// Unlike [`NodeFiles::has_same_files`], this also compares the settings.
fn has_same_trees(working_copy: &WorkingCopy, release: ReleaseId, other: ReleaseId) -> bool {
    let pairs = [(release.own, other.own), (release.global, other.global)];
    working_copy.checkouts.iter().zip(pairs).all(|(checkout, (commit, other))| {
        let tree = |id| checkout.repository.find_commit(id).ok().map(|commit| commit.tree_id());
        tree(commit.into()) == tree(other.into())
    })
}
