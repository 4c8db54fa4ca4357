//! Updates the working copy to a server's newest revision. Shared by `eccfg pull`, `watch` and `rollback`.

use std::env;
use std::path::Path;

use ecconfigd_base::message::Message;
use ecconfigd_base::print::printable_truncated_list;
use ecconfigd_client::{Remote, SubclusterHead, combine_small_packs};
use ecconfigd_momentum::{AutoUpdate, ClusterBoot};
use ecconfigd_worktree::{
    GLOBAL, MergeConflict, MergeStrategy, RejectedBy, UpdateOutcome, UpdatedFiles, WorkingCopy,
    WorkingCopyLock,
};
use git2::Oid;

use super::check::Acceptance;
use super::confirm::{check_health, confirm_checked_out};
use super::drift::{restore_files, save_edits};
use super::heads::{ServerRevisions, fetch_upstream, newest_heads};
use super::rejection::{IncomingRevisions, UpdateRejection};
use super::restart::{self, Moment};
use super::revert::RejectedRelease;
use super::state::{AgentState, checked_out, ids};
use super::{reload, report};
use crate::Error;
use crate::output::changes;
use crate::output::logging::log_to_journal;
use crate::session::Session;

/// How to update the working copy. The default is `eccfg pull` without options.
#[derive(Clone, Copy, Debug, Default)]
pub struct UpdateMode {
    /// Whether the timer or `eccfg watch` started the update. It then obeys `autoupdate` in cluster.boot, logs in as
    /// the service account, and prints nothing if there is nothing new.
    pub is_automatic: bool,
    /// Whether to skip the update, instead of waiting, if another eccfg has locked the working copy.
    pub skips_if_locked: bool,
    /// How to resolve conflicts between local and incoming changes.
    pub strategy: MergeStrategy,
    /// Whether to accept an older revision if no server has the node's current one.
    pub allows_older: bool,
    /// Whether to retry a revision that this node has rejected.
    pub retries_rejected: bool,
}

/// The result of a successful update.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum UpdateResult {
    UpToDate,
    /// The newest revision is installed, and the mail server has reloaded it.
    Updated,
    /// Skipped, because cluster.boot does not allow it now or another eccfg holds the lock.
    Postponed,
}

/// Updates the working copy to the revisions `heads`, which the server has just reported.
///
/// # Errors
/// [`Error::Refused`] if the user has to act first, as on a conflict; [`Error::Older`] if the revisions are older than
/// the node's; [`Error::Rejected`] if they fail on this node, or failed earlier; [`Error::Reload`] if the mail server
/// does not reload.
pub fn update_to(
    session: &Session,
    mode: UpdateMode,
    remote: &mut Remote,
    heads: Vec<SubclusterHead>,
) -> Result<UpdateResult, Error> {
    match Update::prepare(session, mode)? {
        Some(update) => update.run(remote, &mut working_copy_to_update(session)?, heads, false),
        None => Ok(UpdateResult::Postponed),
    }
}

/// An update of an existing working copy.
pub struct Update<'a> {
    pub session: &'a Session,
    mode: UpdateMode,
    boot: Option<ClusterBoot>,
}

impl<'a> Update<'a> {
    /// Reads cluster.boot. Returns `None` if this is an automatic update and cluster.boot forbids those.
    pub fn prepare(session: &'a Session, mode: UpdateMode) -> Result<Option<Self>, Error> {
        let update = Self { session, mode, boot: session.cluster_boot()? };
        if update.mode.is_automatic && update.autoupdate() == AutoUpdate::Never {
            session.output.info("Skipped the update: cluster.boot has autoupdate=false.");
            return Ok(None);
        }
        Ok(Some(update))
    }

    fn autoupdate(&self) -> AutoUpdate {
        self.boot.as_ref().map_or(AutoUpdate::Always, |boot| boot.autoupdate)
    }

    /// Whether cluster.boot allows reloading the mail server.
    fn reloads(&self) -> bool {
        self.boot.as_ref().is_none_or(|boot| boot.reload_config_on_update)
    }

    /// Updates the working copy to `heads`. Takes the lock only if there is work to do, in which case `working_copy` is
    /// reopened under the lock.
    pub fn run(
        &self,
        remote: &mut Remote,
        working_copy: &mut WorkingCopy,
        heads: Vec<SubclusterHead>,
        accepts_older: bool,
    ) -> Result<UpdateResult, Error> {
        let targets = ServerRevisions::new(working_copy, remote.address(), heads)?;
        if self.mode.is_automatic
            && let Err(error) = restore_files(self.session, working_copy, self.reloads())
        {
            self.session.output.warn(format_args!("cannot revert an uncommitted change: {error}"));
        }
        let checks_health = self.reloads() && !self.must_confirm(working_copy, &targets)?;
        let result =
            self.run_for(remote, working_copy, targets, accepts_older).and_then(|result| {
                let is_due = checks_health
                    && match result {
                        UpdateResult::UpToDate => true,
                        UpdateResult::Updated => !is_confirmed(working_copy)?,
                        UpdateResult::Postponed => false,
                    };
                let has_changed = is_due && check_health(self.session, working_copy)?;
                Ok(if has_changed { UpdateResult::Updated } else { result })
            });
        // The node stays on its previous revision, so keep reporting that revision's health.
        if self.reloads() && matches!(result, Err(Error::Rejected { is_repeat: true, .. })) {
            check_health(self.session, working_copy)?;
        }
        // Done last, so that it does not delay a new revision.
        if self.mode.is_automatic
            && !result.as_ref().is_err_and(Error::is_server_specific)
            && let Err(error) = save_edits(self.session, remote, working_copy)
        {
            tracing::debug!("cannot upload the patch of local changes: {error}");
        }
        result
    }

    fn run_for(
        &self,
        remote: &mut Remote,
        working_copy: &mut WorkingCopy,
        targets: ServerRevisions,
        accepts_older: bool,
    ) -> Result<UpdateResult, Error> {
        if working_copy.is_at(&targets.commits)?
            && !self.is_anything_pending(working_copy)
            && !self.must_confirm(working_copy, &targets)?
        {
            report::record_failure(&working_copy.paths, None);
            self.print_up_to_date(&targets);
            return Ok(UpdateResult::UpToDate);
        }
        let heads_before = working_copy.heads()?;
        // Swapping the trees changes the path of the current directory.
        let directory = env::current_dir().ok();
        let Some((lock, locked)) = self.session.lock_unless_busy(self.mode.skips_if_locked)? else {
            return Ok(UpdateResult::Postponed);
        };
        *working_copy = locked;
        follow_cluster_boot(self.session, self.boot.as_ref(), working_copy)?;
        let newest = self.newest_targets(remote, working_copy, &heads_before, targets);
        let result = newest.and_then(|targets| {
            let directory = directory.as_deref();
            self.run_locked(&lock, remote, working_copy, &targets, directory, accepts_older)
        });
        report::record_failure(&working_copy.paths, result.as_ref().err());
        result
    }

    /// Polls again if another eccfg has updated the working copy meanwhile, since `targets` may then be out of date.
    fn newest_targets(
        &self,
        remote: &mut Remote,
        working_copy: &WorkingCopy,
        heads_before: &[Option<Oid>],
        targets: ServerRevisions,
    ) -> Result<ServerRevisions, Error> {
        if working_copy.heads()? == heads_before {
            return Ok(targets);
        }
        let heads = newest_heads(self.session, remote, working_copy)?;
        ServerRevisions::new(working_copy, remote.address(), heads)
    }

    /// Reloads, fetches and checks out, as far as needed to reach `targets`.
    fn run_locked(
        &self,
        lock: &WorkingCopyLock,
        remote: &mut Remote,
        working_copy: &mut WorkingCopy,
        targets: &ServerRevisions,
        directory: Option<&Path>,
        accepts_older: bool,
    ) -> Result<UpdateResult, Error> {
        let is_at_targets = working_copy.is_at(&targets.commits)?;
        if is_at_targets && !self.is_anything_pending(working_copy) {
            self.print_up_to_date(targets);
            let is_newly_confirmed = self.must_confirm(working_copy, targets)?
                && confirm_checked_out(self.session, working_copy)?;
            return Ok(if is_newly_confirmed {
                UpdateResult::Updated
            } else {
                UpdateResult::UpToDate
            });
        }
        working_copy.ensure_no_conflicts()?;
        if is_at_targets {
            self.print_up_to_date(targets);
            self.reload_and_run_hook(working_copy, self.is_reload_pending(working_copy))?;
            return Ok(UpdateResult::Updated);
        }
        if let Some(rejected) = AgentState::load(&working_copy.paths.state).rejected
            && rejected.blocks(&ids(&targets.commits), &targets.attempts)
            && !self.mode.retries_rejected
        {
            self.reload_and_run_hook(working_copy, self.is_reload_pending(working_copy))?;
            let incoming =
                IncomingRevisions::between(working_copy, &working_copy.heads()?, targets);
            let rejection = Box::new(UpdateRejection::new(&rejected.cause, incoming));
            return Err(Error::Rejected { rejection, is_repeat: true });
        }
        if self.mode.is_automatic
            && self.autoupdate() == AutoUpdate::IfUnchanged
            && !working_copy.tracked_changes()?.is_empty()
        {
            self.session
                .output
                .info("Skipped the update: there are uncommitted changes, and cluster.boot has autoupdate=ifunchanged.");
            return Ok(UpdateResult::Postponed);
        }
        let accepts_older = accepts_older || targets.is_withdrawn;
        let warnings =
            fetch_upstream(self.session, remote, working_copy, &targets.commits, accepts_older)?;
        if targets.is_withdrawn {
            let commits = checked_out(working_copy)?;
            let is_stopped =
                |head: &&SubclusterHead| head.withdrawn.iter().any(|id| commits.contains(id));
            let stopped = targets.heads.iter().find(is_stopped);
            let subcluster =
                stopped.map_or(&working_copy.checkouts[0].subcluster, |head| &head.name);
            AgentState::update(&working_copy.paths.state, |record| record.withdrawn = commits)?;
            self.session.output.warn(format_args!(
                "reverting the update of {subcluster} on this node because its rollout was stopped\n\
                 hint: to see why, run `eccfg rollout status --subcluster {subcluster}`"
            ));
        } else {
            warnings.iter().for_each(|warning| self.session.output.warn(warning));
        }
        let result = self.check_out(lock, working_copy, targets, directory)?;
        // Done last, so that it does not delay the reload.
        for checkout in &working_copy.checkouts {
            if let Err(error) = combine_small_packs(&checkout.repository) {
                tracing::debug!("cannot combine the packs of {}: {error}", checkout.subcluster);
            }
        }
        Ok(result)
    }

    /// Installs the new files and reloads the mail server.
    fn check_out(
        &self,
        lock: &WorkingCopyLock,
        working_copy: &mut WorkingCopy,
        targets: &ServerRevisions,
        directory: Option<&Path>,
    ) -> Result<UpdateResult, Error> {
        let output = self.session.output;
        if self.is_reload_pending(working_copy)
            && let Err(error) = reload::reload(self.session, &working_copy.paths)
        {
            // The new files may fix this. If the next reload fails too, that is reported.
            tracing::debug!("the pending reload of the previous files failed: {error}");
        }
        let was_pending = self.is_reload_pending(working_copy);
        let node = report::node_name(self.session)?.unwrap_or_default();
        let had_directory = working_copy.exists(node.as_bytes());
        let heads = working_copy.heads()?;
        let before: Vec<Oid> = heads.iter().copied().flatten().collect();
        // Reverting a switch to another subcluster reopens the working copy, which forgets the switch.
        let incoming_of_switch = working_copy
            .is_moving()
            .then(|| IncomingRevisions::between(working_copy, &heads, targets));
        let was_confirmed = is_confirmed(working_copy)?;
        let has_reloaded = self.reloads() && !was_pending;
        let acceptance = Acceptance::prepare(self.session, working_copy, has_reloaded)?;
        if self.reloads() {
            reload::set_pending(&working_copy.paths, true)?;
        }
        let updated = acceptance.with_validators(|validators| {
            working_copy.updater(lock).update(&targets.commits, self.mode.strategy, validators)
        })?;
        let moment = Moment::now();
        let was_read = match &updated {
            UpdateOutcome::Rejected { cause, .. } => cause.by == RejectedBy::MailServer,
            UpdateOutcome::Conflicted(_) => false,
            UpdateOutcome::Updated(_) => true,
        };
        if !was_pending && !was_read {
            reload::set_pending(&working_copy.paths, false)?;
        }
        match updated {
            UpdateOutcome::Rejected { cause, set_aside } => {
                let (commits, attempts) = (ids(&targets.commits), targets.attempts.clone());
                let mut stored = cause.clone();
                stored.failure = stored.failure.map(|failure| Box::new(failure.truncated()));
                let rejected = Some(RejectedRelease { commits, attempts, cause: stored });
                // The mail server must reload the previous files even if the state cannot be written.
                let recorded = AgentState::update(&working_copy.paths.state, |record| {
                    record.rejected = rejected
                });
                if was_read {
                    reload::reload_previous_files(self.session, &working_copy.paths)?;
                }
                changes::print_set_aside(output, &set_aside);
                let incoming = incoming_of_switch
                    .unwrap_or_else(|| IncomingRevisions::between(working_copy, &heads, targets));
                let rejection = Box::new(UpdateRejection::new(&cause, incoming));
                let error = Error::Rejected { rejection, is_repeat: false };
                // The timer stays silent about an already rejected revision, so this may be the only log entry.
                let line = Message::new(&error).one_line();
                log_to_journal(&format!("{line}; {}", error.hints().join("; ")));
                recorded.and(Err(error))
            }
            UpdateOutcome::Conflicted(conflicts) => {
                changes::print_conflicts(output, &conflicts);
                let incoming = IncomingRevisions::between(working_copy, &heads, targets);
                Err(Error::refused(
                    format!(
                        "pull aborted: local edits to {} conflict with {}\nnote: no files were changed",
                        conflicting_paths(&conflicts),
                        IncomingRevisions::describe(&incoming)
                    ),
                    [
                        "to resolve the conflicts by hand, run `eccfg pull --manual`",
                        "to keep one side of each conflict, run `eccfg pull --mine` or `eccfg pull --theirs`",
                    ],
                ))
            }
            UpdateOutcome::Updated(updated) => {
                for (checkout, commit) in working_copy.checkouts.iter().zip(&targets.commits) {
                    checkout.set_upstream(*commit)?;
                }
                let needs_reload = was_pending
                    || self.reloads() && !updated.files.is_empty() && !acceptance.is_confirmed();
                let is_confirmed =
                    acceptance.is_confirmed() || was_confirmed && updated.files.is_empty();
                let has_hook = self.session.variable(reload::HOOK)?.is_some();
                let commits = ids(&targets.commits);
                AgentState::update(&working_copy.paths.state, |record| {
                    record.rejected = None;
                    record.reload_pending &= needs_reload || !updated.conflicts.is_empty();
                    let changed = updated.files.iter().filter(|_| has_hook);
                    record.hook_paths.extend(
                        changed.map(|(_, path)| String::from_utf8_lossy(path).into_owned()),
                    );
                    for (applies, recorded) in [
                        (is_confirmed, &mut record.confirmed),
                        (self.reloads() && !acceptance.uses_mail_server(), &mut record.unchecked),
                        (self.session.skips_waves.get(), &mut record.fetched_early),
                    ] {
                        if applies {
                            recorded.clone_from(&commits);
                        }
                    }
                })?;
                changes::print_files(output, &updated);
                if updated.conflicts.is_empty() {
                    changes::print_revisions(output, &targets.heads);
                }
                let directory = directory.filter(|_| updated.is_new_tree);
                changes::print_invalidated_directory(output, working_copy, directory);
                let finished = self.finish(working_copy, &updated, needs_reload);
                // Done last, so that it does not delay the reload.
                if !updated.files.is_empty() {
                    let is_new = !had_directory && working_copy.exists(node.as_bytes());
                    let new_directory = is_new.then_some(&*node);
                    let (before, after) = (&before[..], &targets.commits[..]);
                    let change = restart::Change { before, after, new_directory, moment };
                    restart::warn_after_update(self.session, working_copy, &change);
                }
                finished.map(|()| UpdateResult::Updated)
            }
        }
    }

    /// Reloads the mail server, unless its files contain conflict markers.
    fn finish(
        &self,
        working_copy: &WorkingCopy,
        updated: &UpdatedFiles,
        needs_reload: bool,
    ) -> Result<(), Error> {
        if !updated.conflicts.is_empty() {
            changes::print_conflicts(self.session.output, &updated.conflicts);
            return Err(Error::refused(
                format!(
                    "merge conflict in {}\nnote: the mail server was not reloaded",
                    conflicting_paths(&updated.conflicts)
                ),
                [
                    "after fixing the conflicts in an editor, run `eccfg resolve`",
                    "to keep one side, run `eccfg resolve --mine` or `eccfg resolve --theirs`",
                ],
            ));
        }
        self.reload_and_run_hook(working_copy, needs_reload)
    }

    /// Reloads the mail server if needed, and then runs the hook.
    fn reload_and_run_hook(
        &self,
        working_copy: &WorkingCopy,
        needs_reload: bool,
    ) -> Result<(), Error> {
        match needs_reload {
            true => reload::reload(self.session, &working_copy.paths)?,
            false => reload::set_pending(&working_copy.paths, false)?,
        }
        reload::run_hook(self.session, &working_copy.paths)
    }

    /// Whether a rollout needs the mail server's verdict on the revisions that this node already has.
    fn must_confirm(
        &self,
        working_copy: &WorkingCopy,
        targets: &ServerRevisions,
    ) -> Result<bool, Error> {
        if !self.reloads() || !targets.are_in_waves() {
            return Ok(false);
        }
        let record = AgentState::load(&working_copy.paths.state);
        let has_reloaded =
            [record.confirmed, record.unchecked].contains(&checked_out(working_copy)?);
        Ok(targets.are_watched() || !has_reloaded)
    }

    fn is_anything_pending(&self, working_copy: &WorkingCopy) -> bool {
        let record = AgentState::load(&working_copy.paths.state);
        self.reloads() && record.reload_pending || !record.hook_paths.is_empty()
    }

    fn is_reload_pending(&self, working_copy: &WorkingCopy) -> bool {
        self.reloads() && AgentState::load(&working_copy.paths.state).reload_pending
    }

    /// An automatic update stays silent, because the timer would print this every minute.
    fn print_up_to_date(&self, targets: &ServerRevisions) {
        if !self.mode.is_automatic {
            changes::print_revisions(self.session.output, &targets.heads);
        }
    }
}

fn conflicting_paths(conflicts: &[MergeConflict]) -> String {
    let paths: Vec<Vec<u8>> = conflicts.iter().map(|conflict| conflict.path().to_vec()).collect();
    printable_truncated_list(&paths, 3)
}

fn is_confirmed(working_copy: &WorkingCopy) -> Result<bool, Error> {
    Ok(AgentState::load(&working_copy.paths.state).confirmed == checked_out(working_copy)?)
}

/// Opens the working copy for an update to the subcluster named in cluster.boot, which may have changed since the
/// last update.
///
/// # Errors
/// Same as [`Session::working_copy`], plus [`Error::Refused`] if the node cannot switch subclusters by itself.
pub fn working_copy_to_update(session: &Session) -> Result<WorkingCopy, Error> {
    session.recover_update()?;
    let mut working_copy = session.working_copy()?;
    follow_cluster_boot(session, session.cluster_boot()?.as_ref(), &mut working_copy)?;
    Ok(working_copy)
}

/// Points the next update at the subcluster that cluster.boot names.
///
/// # Errors
/// [`Error::Refused`] if the node cannot switch subclusters by itself.
pub fn follow_cluster_boot(
    session: &Session,
    boot: Option<&ClusterBoot>,
    working_copy: &mut WorkingCopy,
) -> Result<(), Error> {
    let current = &working_copy.checkouts[0].subcluster;
    let Some(boot) = boot.filter(|boot| boot.cluster_name != *current) else { return Ok(()) };
    // cluster.boot applies only to the node's own working copy.
    if !report::is_node_working_copy(session, working_copy)? {
        return Ok(());
    }
    if [current, &boot.cluster_name].into_iter().any(|name| name == GLOBAL) {
        return Err(Error::refused(
            format!(
                "cluster.boot names subcluster {}, but {} is a working copy of {current}\n\
                 note: a pull cannot switch to or from global",
                boot.cluster_name,
                working_copy.paths.tree.display()
            ),
            ["to switch, move the working copy away and run `eccfg bootstrap HOST`"],
        ));
    }
    working_copy.move_to(&boot.cluster_name);
    Ok(())
}
