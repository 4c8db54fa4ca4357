//! Carries out the actions of an [`AgentRun`], which makes all decisions. [`actions`] has one function for each.
//!
//! A *run* is one update of the working copy. It starts without the lock, and takes it before it changes files. If
//! another eccfg has acted by then, the run is *overtaken*, and the caller starts a new one.

mod actions;
mod conclude;
mod probe;
mod recovery;
mod reserve;
mod secrets;
mod trial;

use std::env;
use std::path::PathBuf;

use ecconfigd_api::{Assignment, AssignmentKind, NodeFailure, NodeHealth, ReleaseId};
use ecconfigd_base::message::Message;
use ecconfigd_client::Remote;
use ecconfigd_fleet::agent::{
    ActionResult, AgentAction, AgentMemory, AgentRequest, AgentRun, NodeFiles,
};
use ecconfigd_fleet::probe::ProbeBaseline;
use ecconfigd_fleet::traffic::TrafficDemand;
use ecconfigd_worktree::{
    GLOBAL, RejectedBy, TreeRejection, TreeValidator, WorkingCopy, WorkingCopyLock,
};

use super::assignment::{CheckedOutFiles, ServerAssignment, checked_out, commits_of};
use super::probe::NodeProbe;
use super::rejection::{IncomingRevisions, UpdateRejection, reject};
use super::report::{is_node_working_copy, record_failure};
use super::state::AgentState;
use super::update::{OlderRevision, Update, UpdateResult};
use crate::mail_server::check::TreeCheck;
use crate::mail_server::confirm::MailServer;
use crate::mail_server::restart::RestartWarning;
use crate::mail_server::{loaded, reload, restart};
use crate::report::report_status;
use crate::{AgentEvent, Error};

/// How a run ended, if it did not fail.
pub enum RunEnd {
    Finished(UpdateResult),
    /// Another eccfg has changed the node, or may be changing it. The run has changed nothing.
    Overtaken,
}

/// Whether a run could store its state.
enum StoreOutcome {
    Stored,
    /// The run does not hold the lock, and another eccfg has changed the state first.
    Overtaken,
}

/// When a release has failed.
#[derive(Clone, Copy, PartialEq, Eq)]
enum FailedIn {
    ThisRun,
    EarlierRun,
}

/// The node's commands, from the process environment and the `environment` file.
#[derive(Default)]
struct NodeCommands<'a> {
    check: Option<TreeCheck<'a>>,
    /// `None` if updates do not reload a mail server.
    mail_server: Option<MailServer<'a>>,
    hook: Option<String>,
    probe: NodeProbe,
}

impl<'a> NodeCommands<'a> {
    fn of(update: &Update<'a>, working_copy: &WorkingCopy) -> Result<Self, Error> {
        Ok(Self {
            check: TreeCheck::of(update.context, working_copy)?,
            mail_server: MailServer::of(update.context)?.filter(|_| update.reloads()),
            hook: update.context.variable(reload::HOOK)?,
            probe: NodeProbe::of(update.context)?,
        })
    }

    fn checks(&self) -> Checks<'_> {
        match &self.check {
            Some(check) if check.is_live => Checks { staged: None, live: Some(check) },
            Some(check) => Checks { staged: Some(check), live: None },
            None => Checks::default(),
        }
    }
}

/// The node's check, as the validator of either the staged tree or the live one.
#[derive(Default)]
struct Checks<'a> {
    staged: Option<&'a dyn TreeValidator>,
    live: Option<&'a dyn TreeValidator>,
}

/// One update in progress.
struct Execution<'a> {
    update: &'a Update<'a>,
    /// `None` for a revert that must not wait for a server.
    remote: Option<&'a mut Remote>,
    working_copy: &'a mut WorkingCopy,
    lock: &'a mut Option<WorkingCopyLock>,
    response: &'a ServerAssignment,
    commands: &'a NodeCommands<'a>,
    /// Whether the node may move to a revision that the server cannot have assigned in the normal course.
    accepts_older: bool,
    /// Whether the assignment is older than one that the node has seen.
    is_restored: bool,
    /// Whether this is the node's own working copy, which the mail server reads.
    is_node: bool,
    /// The checked-out release.
    current: ReleaseId,
    state: AgentState,
    /// The state as it is on disk.
    stored: AgentState,
    /// The current directory at the start. Swapping the trees changes its path.
    directory: Option<PathBuf>,
    events: RunEvents,
}

/// What has happened in a run, for its messages and its result.
#[derive(Default)]
struct RunEvents {
    /// Whether an action other than a health check has run.
    has_acted: bool,
    /// Whether the checked-out files are known to pass the check.
    is_checked: bool,
    has_shown_revisions: bool,
    /// Whether the disk was full before the current action, which therefore spends the reserve.
    uses_reserve: bool,
    /// The release that has failed in this run.
    failed: Option<ReleaseId>,
    /// Why it failed. Unlike the stored cause, this has the complete output.
    cause: Option<TreeRejection>,
    /// Why the last action was blocked.
    obstacle: Option<Error>,
    /// Whether the obstacle is `autoupdate=ifunchanged`, which is not an error of the command.
    is_postponed: bool,
    /// Why the plaintexts of this release could not be repaired.
    secret_failure: Option<(ReleaseId, Error)>,
    health_failure: Option<Box<NodeFailure>>,
    /// The baseline of the trial in progress.
    baseline: Option<ProbeBaseline>,
    reload_failure: Option<Box<NodeFailure>>,
    /// The update that has yet to be searched for options that need a restart.
    change: Option<restart::FileChange>,
}

/// Runs one update. Acquires `lock` before it changes any file.
///
/// # Errors
/// As for [`Update::run`].
pub fn execute(
    update: &Update<'_>,
    remote: Option<&mut Remote>,
    working_copy: &mut WorkingCopy,
    lock: &mut Option<WorkingCopyLock>,
    response: &ServerAssignment,
    older: OlderRevision,
    state: AgentState,
) -> Result<RunEnd, Error> {
    let current = checked_out(working_copy)?;
    // Without the lock, an update in progress cannot be told from an interrupted one.
    let is_settled = working_copy.is_at(&commits_of(working_copy, current))?;
    if lock.is_none() && (!is_settled || state.memory.trial.is_some()) {
        return Ok(RunEnd::Overtaken);
    }

    if update.mode.skips_waves && response.assignment.is_stopped {
        return Err(stopped_error(&working_copy.own_checkout().subcluster));
    }
    let assigned = response.assignment.release.id();
    let mut failures = state.memory.failures.iter().chain(&state.memory.past_failures);
    let can_retry = failures.any(|failed| failed.release == assigned)
        || state.memory.interrupted.contains(&assigned);
    if update.mode.retries_rejected && response.assignment.is_stopped && !can_retry {
        let subcluster = &working_copy.own_checkout().subcluster;
        return Err(Error::refused(
            format!(
                "cannot retry on this node alone, because the rollout of {subcluster} has stopped"
            ),
            [&format!(
                "to retry it on all nodes, run `eccfg rollout retry --subcluster {subcluster}`"
            )],
        ));
    }

    // The run starts even with invalid commands, so that the error is stored for the node's report.
    let (commands, invalid) = match NodeCommands::of(update, working_copy) {
        Ok(commands) => (commands, None),
        Err(error) => (NodeCommands::default(), Some(error)),
    };
    let is_trusted = response.is_confirmed || older == OlderRevision::Accepted;
    let mut execution = Execution {
        accepts_older: is_trusted && (update.mode.is_automatic || update.mode.allows_older),
        is_restored: false,
        is_node: is_node_working_copy(update.context, working_copy)?,
        stored: state.clone(),
        directory: env::current_dir().ok(),
        events: RunEvents::default(),
        commands: &commands,
        update,
        remote,
        working_copy,
        lock,
        response,
        current,
        state,
    };
    let mut run = execution.start(is_trusted)?;
    match invalid {
        Some(error) => Err(execution.abandon(&run, error)),
        None => execution.drive(&mut run),
    }
}

impl Execution<'_> {
    /// Starts the state machine, and copies the assignment into the state. An assignment that is older than one
    /// that the node has seen is accepted only if `is_trusted`: a majority of the servers or the user has confirmed
    /// it.
    fn start(&mut self, is_trusted: bool) -> Result<AgentRun, Error> {
        // The mail server does not read another working copy, so a commit in it leaves nothing to load.
        if !self.is_node && !self.state.memory.reload_pending {
            self.state.memory.installed = Some(self.current);
        }
        if self.commands.mail_server.is_some() {
            let memory = &self.state.memory;
            let is_loaded = memory.installed == Some(self.current) && !memory.reload_pending;
            loaded::initialize(self.update.context, is_loaded);
            // Another release brings its own reload.
            if is_loaded && self.response.assignment.release.id() == self.current {
                recovery::unload_discarded_edits(self);
            }
        }
        let files = CheckedOutFiles::new(self.working_copy, self.current);
        let memory = &mut self.state.memory;
        let subcluster = &self.working_copy.own_checkout().subcluster;
        let request = AgentRequest {
            has_mail_server: self.commands.mail_server.is_some(),
            can_restart: self.commands.mail_server.as_ref().is_some_and(MailServer::can_restart),
            can_restore: self.commands.mail_server.as_ref().is_some_and(MailServer::can_restore),
            is_confirmed: false,
            retries: self.update.mode.retries_rejected,
            is_offline: self.remote.is_none(),
        };
        let mut start = |request| {
            AgentRun::start(memory, &files, subcluster, self.response.assignment.clone(), request)
        };

        // The first attempt is never confirmed, because only its failure shows that the assignment is older.
        let mut started = start(request);
        self.is_restored = started.is_err();
        if self.is_restored && is_trusted {
            started = start(AgentRequest { is_confirmed: true, ..request });
        }
        let run = started.map_err(|_| {
            // The error names `global` if the node is ahead there.
            let only_global =
                ReleaseId { own: self.current.own, ..self.response.assignment.release.id() };
            let name = if files.is_newer(self.current, only_global) { GLOBAL } else { subcluster };
            older_error(self.remote.as_deref(), name)
        })?;

        // The node has derived this assignment from the heads. No server has issued its counters, so later
        // assignments must not be compared with them.
        if self.response.is_derived {
            memory.seen.clone_from(&self.stored.memory.seen);
            memory.reverted_at = self.stored.memory.reverted_at;
        }
        self.state.has_rollouts = self.response.assignment.kind != AssignmentKind::Newest;
        let assignment = Assignment { newest: None, ..self.response.assignment.clone() };
        self.state.assignment = (!self.response.is_derived).then(|| Box::new(assignment));
        self.state.traffic = TrafficDemand::of(&self.response.assignment);
        probe::update_guard(self);
        recovery::record_working_edits(self);

        explain_interrupted_trial(self);
        if self.stored.memory.trial.is_some() {
            recovery::undo_first_load(self);
        }
        Ok(run)
    }

    /// Carries out the actions of `run` until it is done. The lock is taken late, so an idle pull blocks no command.
    fn drive(&mut self, run: &mut AgentRun) -> Result<RunEnd, Error> {
        self.switch_without_change()?;
        if let Some(end) = secrets::repair_secrets(self)? {
            return Ok(end);
        }

        // The state machine needs the files of the assigned release in advance, to tell whether it repeats an
        // interrupted change or restores options that need a restart.
        let assigned = self.response.assignment.release.id();
        let memory = &self.state.memory;
        if (memory.is_undoing || !memory.interrupted.is_empty()) && assigned != self.current {
            if let Some(end) = self.ensure_locked().map_err(|error| self.abandon(run, error))? {
                return Ok(end);
            }
            if let Err(error) = self.fetch_commits(assigned) {
                tracing::debug!("cannot fetch the assigned release yet: {error}");
            }
        }

        loop {
            if let Some(end) = self.step(run)? {
                return Ok(end);
            }
        }
    }

    /// Gets the next action from `run`, carries it out, and records its result. Returns `None` if the run continues.
    fn step(&mut self, run: &mut AgentRun) -> Result<Option<RunEnd>, Error> {
        let before = self.state.memory.clone();
        let previous = self.current;
        let files = CheckedOutFiles::new(self.working_copy, self.current);
        let action = run.next(&mut self.state.memory, &files);
        if needs_lock(self, action) {
            match self.ensure_locked() {
                Ok(None) => {}
                Ok(Some(end)) => return Ok(Some(end)),
                Err(error) => {
                    // The action never starts, so a trial that `next` has noted must not be stored.
                    self.state.memory = before;
                    return Err(self.abandon(run, error));
                }
            }
        }
        if let AgentAction::Done(outcome) = action {
            return self.conclude(outcome).map(Some);
        }

        let result = match self.perform(action, &before) {
            Ok(Some(result)) => result,
            // The action was called off, so the next step decides again.
            Ok(None) => return Ok(None),
            // A revert that has failed without effect does not end the run, which may find another way back.
            Err(error)
                if before.is_recovering && self.is_intact_after(action, previous, &error) =>
            {
                self.events.obstacle.get_or_insert(error);
                ActionResult::Blocked
            }
            Err(error) => return self.fail(run, action, before, previous, error).map(Some),
        };
        let files = CheckedOutFiles::new(self.working_copy, self.current);
        run.finish(&mut self.state.memory, &before, &files, action, result);
        recovery::update_health_monitoring(self);

        let failed = newly_failed(&self.state.memory, &before);
        if action == AgentAction::CheckHealth {
            self.explain_failed_health_check(failed, before.health);
        }
        if failed.is_some() {
            // A health check runs without the lock, so another eccfg may have caused its failure.
            if let Some(end) = self.ensure_locked().map_err(|error| self.abandon(run, error))? {
                return Ok(Some(end));
            }
            self.report_failure();
        }
        Ok(None)
    }

    /// Whether a change of the files without a trial has failed before it had any effect.
    fn is_intact_after(&self, action: AgentAction, previous: ReleaseId, error: &Error) -> bool {
        matches!(action, AgentAction::Install { is_trial: false, .. } | AgentAction::Force(_))
            && !matches!(error, Error::Older { .. })
            && !self.working_copy.paths.is_updating()
            && checked_out(self.working_copy).is_ok_and(|current| current == previous)
    }

    /// Takes the lock, unless it is held. Returns the end of the run if that cannot continue.
    fn ensure_locked(&mut self) -> Result<Option<RunEnd>, Error> {
        if self.lock.is_some() {
            return Ok(None);
        }
        *self.lock = self.update.lock(self.working_copy)?;
        if self.lock.is_none() {
            return Ok(Some(RunEnd::Finished(UpdateResult::Postponed)));
        }

        // All decisions so far were made without the lock, and are void if another eccfg has acted since.
        let found = AgentState::load(&self.working_copy.paths.state);
        let is_unchanged = is_same_for_updates(&found, &self.stored)
            && checked_out(self.working_copy)? == self.current;
        Ok((!is_unchanged).then_some(RunEnd::Overtaken))
    }

    /// Writes the state to disk, if it has changed or the last write has failed.
    fn store(&mut self) -> Result<StoreOutcome, Error> {
        drop_unused_causes(&mut self.state);
        if self.state == self.stored && self.stored.write_error.is_none() {
            return Ok(StoreOutcome::Stored);
        }

        let state = &self.state;
        let stored = &self.stored;
        let mut is_stored = false;
        let written = AgentState::update(&self.working_copy.paths.state, |record| {
            is_stored = self.lock.is_some() || is_same_for_updates(record, stored);
            if is_stored {
                record.adopt_update(state, stored);
            }
        });
        self.state.write_error = written.as_ref().err().map(Error::to_string);
        self.stored = self.state.clone();
        written?;
        Ok(if is_stored { StoreOutcome::Stored } else { StoreOutcome::Overtaken })
    }

    /// Ends the run after `action` has returned `error`, and always returns an error. `before` and `previous` are
    /// the memory and the checked-out release from before the action.
    fn fail(
        &mut self,
        run: &mut AgentRun,
        action: AgentAction,
        before: AgentMemory,
        previous: ReleaseId,
        error: Error,
    ) -> Result<RunEnd, Error> {
        // The next command recovers as it does after a crash.
        if self.working_copy.paths.is_updating() {
            return Err(error);
        }
        let current = checked_out(self.working_copy)?;
        self.current = current;

        // Nothing is stored, because the assignment may come from a server that is out of date.
        if matches!(error, Error::Older { .. }) && !self.events.has_acted {
            return Err(error);
        }
        if error.is_server_specific() {
            // Another server may succeed, so the node is not blocked.
            self.state.memory = before;
            record_failure(&mut self.state, Some(&error));
            return self.store().and(Err(error));
        }

        // Ends the action, or the next run would take its trial for an interrupted one.
        if !matches!(action, AgentAction::Reload { .. } | AgentAction::TryWithoutEdits) {
            let files = CheckedOutFiles::new(self.working_copy, current);
            run.finish(&mut self.state.memory, &before, &files, action, ActionResult::Blocked);
        }
        // Files with conflict markers are checked and loaded once they are resolved.
        self.state.memory.reload_pending |= current != previous && self.update.reloads();
        Err(self.abandon(run, error))
    }

    /// Ends the run as blocked by `error`. Stores the error for the node's report, and returns it.
    fn abandon(&mut self, run: &AgentRun, error: Error) -> Error {
        run.abandon(&mut self.state.memory, &CheckedOutFiles::new(self.working_copy, self.current));
        record_failure(&mut self.state, Some(&error));
        if let Err(error) = self.store() {
            tracing::debug!("{error}");
        }
        self.record_restart_needed(RestartWarning::Show);
        error
    }

    /// If the last health check has failed, records it as the cause for `failed`, the release that the state
    /// machine blames. If none is blamed, warns when a mail server that was healthy `before` no longer is.
    fn explain_failed_health_check(&mut self, failed: Option<ReleaseId>, before: NodeHealth) {
        let Some(failure) = self.events.health_failure.clone() else { return };
        match failed {
            Some(release) => {
                self.note_failure(release, &reject(*failure));
                self.events.health_failure = None;
            }
            None if before == NodeHealth::Healthy => {
                self.update.context.emit(AgentEvent::Unhealthy(&failure));
            }
            None => {}
        }
    }

    /// Keeps the cause of a failure for the reports and for later pulls.
    fn note_failure(&mut self, release: ReleaseId, cause: &TreeRejection) {
        // The run ends with the last failure, which must not hide the one that led to it.
        if let Some(earlier) = self.events.failed.filter(|earlier| *earlier != release) {
            self.update
                .context
                .emit(AgentEvent::FailedEarlier(&self.rejection(earlier, FailedIn::ThisRun)));
        }
        let cause = &recovery::with_suspects(self, cause);
        let failure = UpdateRejection::new(cause, self.incoming(release)).failure;
        self.events.failed = Some(release);
        self.events.cause = Some(cause.clone());
        let cause = TreeRejection { failure: Some(Box::new(failure.truncated())), ..cause.clone() };
        self.state.causes.retain(|(failed, _)| *failed != release);
        self.state.causes.push((release, cause));
        record_failure(&mut self.state, None);
    }

    /// Reports a failure before the revert, because it stops the rollout. Does not wait long for a server, and not at
    /// all in a run without one.
    fn report_failure(&mut self) {
        if self.state.has_rollouts
            && self.remote.is_some()
            && let Err(error) =
                self.store().and_then(|_| report_status(self.update.context, self.working_copy))
        {
            tracing::debug!("cannot report the failure: {error}");
        }
    }

    /// The revisions that `release` adds to what the node runs without it.
    fn incoming(&self, release: ReleaseId) -> Vec<IncomingRevisions> {
        let assignment = &self.response.assignment;
        let others =
            [Some(self.current), Some(assignment.stable.id()), self.state.memory.last_stable];
        let before = others.into_iter().flatten().find(|other| *other != release);
        IncomingRevisions::between(
            self.working_copy,
            before.unwrap_or(release),
            release,
            assignment.kind,
        )
    }

    /// The error for a failed release. For a failure in an earlier run, only the stored, shortened output is left.
    fn rejection(&self, release: ReleaseId, failed_in: FailedIn) -> Error {
        let is_repeat = failed_in == FailedIn::EarlierRun;
        let unknown = reject(NodeFailure::default());
        let cause = self.events.cause.as_ref().filter(|_| !is_repeat).or(self.state.cause(release));
        let mut rejection = UpdateRejection::new(cause.unwrap_or(&unknown), self.incoming(release));
        rejection.is_reverted = self.current != release;
        Error::Rejected { rejection: Box::new(rejection), is_repeat }
    }

    /// Shows which revisions are checked out, unless a release has failed in this run.
    fn show_revisions(&mut self) {
        self.events.has_shown_revisions = self.events.failed.is_none();
        if self.events.has_shown_revisions {
            let heads = self.response.heads_at(self.working_copy, self.current);
            self.update.context.emit(AgentEvent::AtRevisions(&heads));
        }
    }

    /// Records whether the last change of the files needs a restart. Delayed, so that it does not delay the reload.
    fn record_restart_needed(&mut self, warning: RestartWarning) {
        if let Some(change) = self.events.change.take() {
            restart::record(self.update.context, self.working_copy, &change, warning);
        }
    }
}

/// Whether the working copy must be locked before `action` is carried out.
fn needs_lock(run: &Execution<'_>, action: AgentAction) -> bool {
    match action {
        AgentAction::CheckHealth => false,
        // Without the lock, two processes could run the hook for the same paths.
        AgentAction::Done(_) => !run.state.hook_paths.is_empty(),
        _ => true,
    }
}

/// Drops the causes of the failures that the memory no longer lists.
fn drop_unused_causes(state: &mut AgentState) {
    let AgentState { memory, causes, .. } = state;
    let failures = || memory.failures.iter().chain(&memory.past_failures);
    causes.retain(|(release, _)| {
        failures().any(|failed| failed.release == *release)
            || memory.failed_changes.iter().any(|change| change.after == *release)
    });
}

/// Supplies the cause if [`AgentRun::start`] has just failed a release whose trial was interrupted again. No command
/// has failed then, so the report would have none.
fn explain_interrupted_trial(run: &mut Execution<'_>) {
    if let Some(release) = run.stored.memory.trial
        && run.state.memory.failures.last().is_some_and(|failed| failed.release == release)
    {
        let reason =
            "the update was interrupted twice, for example by a crash or a reboot".to_owned();
        run.note_failure(
            release,
            &TreeRejection { by: RejectedBy::MailServer, reason, failure: None },
        );
    }
}

/// The release that the last action has added to the failures.
fn newly_failed(memory: &AgentMemory, before: &AgentMemory) -> Option<ReleaseId> {
    let last = memory.failures.last()?;
    if before.failures.contains(last) { None } else { Some(last.release) }
}

/// The error for a revision or an assignment that is older than the node's.
fn older_error(remote: Option<&Remote>, subcluster: &str) -> Error {
    remote.map_or_else(needs_server, |remote| Error::Older {
        server: remote.address().clone(),
        subcluster: subcluster.to_owned(),
    })
}

/// The error for `pull --now` during a stop.
fn stopped_error(subcluster: &str) -> Error {
    Error::refused(
        Message::new(format!(
            "cannot pull the latest revision, because the rollout of {subcluster} has stopped"
        ))
        .note("the mail server would load the stopped files at its next reload or restart"),
        [
            &format!("to edit them in another directory, run `eccfg checkout {subcluster}`"),
            &format!("to see why it stopped, run `eccfg rollout status --subcluster {subcluster}`"),
        ],
    )
}

fn needs_server() -> Error {
    Error::refused(
        Message::new("cannot revert without a server").note("the next pull tries again"),
        [],
    )
}

/// Whether two states lead an update to the same decisions. Ignores the other fields, because a report that has
/// merely stored a scan must not make a run start over.
fn is_same_for_updates(one: &AgentState, other: &AgentState) -> bool {
    one.memory == other.memory && one.hook_paths == other.hook_paths
}
