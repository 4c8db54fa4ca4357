//! The I/O behind each [`AgentAction`].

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

use super::{Checks, Execution, older_error, probe, recovery, reserve, secrets};
use crate::assignment::{CheckedOutFiles, commits_of};
use crate::heads::fetch_commit;
use crate::mail_server::check::TreeCheck;
use crate::mail_server::confirm::{LoadMethod, MailServerTrial};
use crate::mail_server::reload::may_load_node_files;
use crate::mail_server::restart::{PendingRestart, RestartWarning};
use crate::mail_server::{check, restart};
use crate::node::moment::Moment;
use crate::rejection::{IncomingRevisions, failure_of, reject};
use crate::report::node_name;
use crate::state::ids;
use crate::{AgentEvent, Error};

/// Maximum number of conflicting files that an error names.
const MAX_LISTED: usize = 3;

/// The fields that [`AgentAction::Install`] and [`AgentAction::Adopt`] share.
#[derive(Clone, Copy)]
struct TrialOptions {
    is_trial: bool,
    may_restart: bool,
}

/// What has become of the files that a trial was prepared for.
#[derive(Clone, Copy, PartialEq, Eq)]
enum TrialEnd {
    /// The mail server got them, and they are still checked out.
    Kept,
    /// The mail server got them, but the previous files are back.
    Reverted,
    NotRun,
}

impl TrialEnd {
    fn of(outcome: &Result<UpdateOutcome, Error>) -> Self {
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
struct PreparedTrial<'a> {
    trial: MailServerTrial<'a>,
    /// The pending restart from before the trial, if the trial restarts the mail server.
    replaced: Option<PendingRestart>,
}

impl<'a> Execution<'a> {
    /// Carries out an action. `None` if the memory has been corrected instead, so that the next action differs.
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

        // Taken after a failure too, or the next trial would reuse this release's baseline.
        let baseline = self.events.baseline.take();
        if matches!(result, Some(ActionResult::Installed { .. })) {
            self.note_committed_files(before.installed, checked_out);
            probe::start_guard(self, baseline);
            self.update.context.warn_if_hidden(check::VARIABLE);
        }
        self.events.has_acted |= result != Some(ActionResult::Blocked);
        Ok(result)
    }

    fn check_health(&mut self) -> ActionResult {
        // The health says nothing about another working copy, which therefore never gets a trial.
        let mail_server = self.commands.mail_server.as_ref().filter(|_| self.is_node);
        let Some(mail_server) = mail_server else { return ActionResult::Failed };
        self.events.health_failure = match self.update.known_failure.take() {
            None => mail_server.check_health().and_then(|()| probe::verify_guard(self)).err(),
            found => found,
        };
        if self.events.health_failure.is_some() {
            ActionResult::Failed
        } else {
            ActionResult::Succeeded
        }
    }

    /// `None` if the files fail the check. They then no longer count as installed, so the run decides again.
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
            self.record_restart(RestartWarning::Suppress);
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
            self.swap(self.current, Validators::default())?;
        }
        Ok(())
    }

    /// Carries out [`AgentAction::Install`]. `before` is the memory from before the run chose the action.
    fn install(
        &mut self,
        release: ReleaseId,
        options: TrialOptions,
        before: &AgentMemory,
    ) -> Result<ActionResult, Error> {
        if !self.prepare(release)? {
            return Ok(ActionResult::Blocked);
        }
        if let Some(cause) = self.repeated_failure(release) {
            return Ok(self.note_rejection(release, &cause));
        }

        let files = CheckedOutFiles::new(self.working_copy, self.current);
        let is_way_back = !options.is_trial && before.has_worked(&files, release);
        // The mail server does not read the settings, so a change to them alone needs no reload.
        let is_loaded = before.installed == Some(self.current);
        let is_settings_only = is_loaded
            && !before.reload_pending
            && !self.working_copy.is_moving()
            && files.has_same_files(release, self.current);
        let is_trial = options.is_trial && !is_settings_only;
        let options = TrialOptions { is_trial, ..options };

        // An earlier change in this run is recorded now, because this one is about to replace it.
        self.record_restart(RestartWarning::Show);
        let previous = self.current;
        let mut change = self.change_to(release, before)?;
        let prepared = self.prepare_trial(release, options, &change)?;

        let skips_check = !is_trial && recovery::may_skip_check(self, before, release);
        let checks = if skips_check { Checks::default() } else { self.commands.checks() };
        let trial = prepared.as_ref().map(|prepared| &prepared.trial as &dyn TreeValidator);
        // The check comes first, so that the mail server never loads files that fail it.
        let live: Vec<&dyn TreeValidator> = checks.live.into_iter().chain(trial).collect();
        let outcome = match self.swap(release, Validators { staged: checks.staged, live: &live }) {
            // The disk may be full, and the prepared revert needs no space.
            Err(error) if is_way_back => recovery::apply_standby(self, release).ok_or(error),
            outcome => outcome,
        };
        let has_restarted = self.end_trial(prepared, TrialEnd::of(&outcome));

        let updated = match outcome? {
            UpdateOutcome::Updated(updated) => updated,
            UpdateOutcome::Conflicted(conflicts) => return Ok(self.block_on(release, &conflicts)),
            UpdateOutcome::Rejected { cause, set_aside } => {
                self.update.context.emit(AgentEvent::EditsSetAside(&set_aside));
                // Reverting a switch to another subcluster reopens the working copy, which forgets the switch.
                self.update.follow_cluster_boot(self.working_copy)?;
                if is_way_back && cause.by == RejectedBy::Check {
                    return Ok(recovery::block_on_check(self, &cause));
                }
                // Nothing must keep the mail server from returning to the files that it had accepted.
                self.events.is_checked = is_loaded;
                return Ok(self.note_rejection(release, &cause));
            }
        };

        if !updated.files.is_empty() && !has_restarted {
            change.moment = Moment::now();
            self.events.change = Some(change);
        }
        self.note_files(release, &updated)?;
        if !updated.files.is_empty() {
            self.events.is_checked = true;
            self.events.reload_failure = None;
            return Ok(ActionResult::Installed {
                needs_reload: !is_trial && !is_settings_only && self.update.reloads(),
            });
        }

        let has_reload_to_try = is_trial && before.reload_pending;
        if is_loaded
            && has_same_trees(self.working_copy, self.current, previous)
            && !has_reload_to_try
        {
            return Ok(ActionResult::Installed { needs_reload: false });
        }
        // The files were already there, as local edits or a local commit, so no validator has run.
        self.adopt(options, before)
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

        let change = self.change_to(self.current, before)?;
        let prepared = self.prepare_trial(self.current, options, &change)?;
        let tree = &self.working_copy.paths.tree;
        let verdict = prepared.as_ref().map(|prepared| prepared.trial.validate(tree));
        // The files stay in place, so the mail server has been started with them in either case.
        let has_restarted = self.end_trial(prepared, TrialEnd::Kept);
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
    fn prepare(&mut self, release: ReleaseId) -> Result<bool, Error> {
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
            let own = &self.working_copy.checkouts[0].subcluster;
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
            if is_unrelated || !self.is_expected(checkout, commit, is_withdrawn)? {
                older.push(checkout.subcluster.clone());
            }
        }
        Ok(older)
    }

    pub(super) fn fetch_commits(&mut self, release: ReleaseId) -> Result<(), Error> {
        let Some(remote) = self.remote.as_deref_mut() else { return Ok(()) };
        let commits = commits_of(self.working_copy, release);
        for (checkout, commit) in self.working_copy.checkouts.iter().zip(commits) {
            fetch_commit(self.update.context, remote, checkout, commit)?;
        }
        Ok(())
    }

    /// Whether a server with the node's history can have assigned this commit. Only a rollout goes back, and not even
    /// that leaves the history.
    fn is_expected(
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

    fn swap(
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
        // After a failed switch, the commits belong to the other subcluster.
        let is_own = !was_moving || matches!(outcome, UpdateOutcome::Updated(_));
        if is_own && self.response.find(release).is_some() {
            for (checkout, commit) in self.working_copy.checkouts.iter().zip(commits) {
                if let Err(error) = checkout.set_upstream(commit) {
                    tracing::debug!("cannot record the server's revision: {error}");
                }
            }
        }
        Ok(outcome)
    }

    /// Records and reports the changed files.
    ///
    /// # Errors
    /// [`Error::Refused`] if they contain conflict markers.
    pub(super) fn note_files(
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

        // An update does not add local changes, and another scan would take longer than the update itself.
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
            self.report_revisions();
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
    fn note_committed_files(&mut self, installed: Option<ReleaseId>, committed: ReleaseId) {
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

    fn block_on(&mut self, release: ReleaseId, conflicts: &[MergeConflict]) -> ActionResult {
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

    /// The change from the release that the mail server has loaded.
    pub(super) fn change_to(
        &self,
        release: ReleaseId,
        memory: &AgentMemory,
    ) -> Result<restart::FileChange, Error> {
        // A failed trial of the checked-out files has left them in the mail server.
        let has_failed = memory.failures.iter().any(|failed| failed.release == self.current)
            && memory.reload_pending;
        let loaded = if has_failed {
            self.current
        } else {
            memory.installed.or(memory.last_stable).unwrap_or(self.current)
        };
        let before = commits_of(self.working_copy, loaded);
        let after = commits_of(self.working_copy, release);

        let is_new = |name: &String| {
            let tree = self.working_copy.checkouts[0]
                .repository
                .find_commit(after[0])
                .and_then(|commit| commit.tree());
            !self.working_copy.exists(name.as_bytes())
                && tree.is_ok_and(|tree| tree.get_name(name).is_some())
        };
        let new_directory = node_name(self.update.context)?.filter(is_new);
        Ok(restart::FileChange { before, after, new_directory, moment: Moment::now() })
    }

    /// Stores the memory, so that a crash is noticed, and decides whether the trial restarts the mail server.
    fn prepare_trial(
        &mut self,
        release: ReleaseId,
        options: TrialOptions,
        change: &restart::FileChange,
    ) -> Result<Option<PreparedTrial<'a>>, Error> {
        let context = self.update.context;
        let commands = self.commands;
        let Some(mail_server) = &commands.mail_server else { return Ok(None) };
        let TrialOptions { is_trial, may_restart } = options;

        // Taken first, because a crash during the baseline has not interrupted a trial.
        if is_trial && self.events.baseline.is_none() {
            self.events.baseline = probe::baseline(self, release)?;
        }
        // The trial of a local commit has no previous tree to swap back.
        if is_trial && self.state.memory.installed != Some(self.current) {
            recovery::prepare_standby(self);
        }
        if let Err(error) = self.store() {
            // A revert must go ahead even if the bad release has filled the disk.
            let is_revert = !is_trial && self.state.memory.is_recovering;
            if !is_revert {
                return Err(error);
            }
            tracing::debug!("{error}");
        }

        if !is_trial {
            if let Some(failure) = self.events.health_failure.take()
                && self.events.failed.is_none()
            {
                context.emit(AgentEvent::UnhealthyBeforeUpdate(&failure));
            }
            return Ok(None);
        }

        let pending = if may_restart && mail_server.can_restart() {
            restart::after_revert(context, self.working_copy, change)?
        } else {
            None
        };
        let trial = MailServerTrial {
            mail_server,
            method: LoadMethod::restart_if(pending.is_some()),
            time_limit: self.time_limit(),
            baseline: self.events.baseline.clone(),
            was_disk_full: self.events.uses_reserve,
        };
        // Stored first, so that the revert after a crash restarts the mail server too.
        let replaced = if trial.method == LoadMethod::Restart {
            restart::replace(&self.working_copy.paths, pending)?
        } else {
            None
        };
        Ok(Some(PreparedTrial { trial, replaced }))
    }

    /// Updates the pending restart. Returns whether the mail server was restarted with the files that are checked out.
    fn end_trial(&self, prepared: Option<PreparedTrial<'_>>, end: TrialEnd) -> bool {
        let Some(prepared) = prepared else { return false };
        if prepared.trial.method != LoadMethod::Restart {
            return false;
        }

        let paths = &self.working_copy.paths;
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

    pub(super) fn time_limit(&self) -> Duration {
        let settings = self.response.assignment.settings.as_ref();
        Duration::from_secs(settings.map_or(0, |settings| settings.confirm).into())
    }
}

/// Validators run only if files change and have no conflict markers.
fn was_validated(updated: &UpdatedFiles) -> bool {
    !updated.files.is_empty() && updated.conflicts.is_empty()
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

/// Unlike [`NodeFiles::has_same_files`], this also compares the settings.
fn has_same_trees(working_copy: &WorkingCopy, release: ReleaseId, other: ReleaseId) -> bool {
    let pairs = [(release.own, other.own), (release.global, other.global)];
    working_copy.checkouts.iter().zip(pairs).all(|(checkout, (commit, other))| {
        let tree = |id| checkout.repository.find_commit(id).ok().map(|commit| commit.tree_id());
        tree(commit.into()) == tree(other.into())
    })
}
