//! One update of the node's own working copy, under its lock. [`NodeMemory`] makes all decisions.
//!
//! | file | content |
//! |---|---|
//! | `mod` | accepts the assignment, and carries out actions until none is left |
//! | `live` | finds out which tree the live directory has |
//! | `install` | puts a tree into the live directory |
//! | `trial` | has the mail server load it, and keeps a snapshot |
//! | `secrets` | fetches, repairs and prunes plaintexts |
//! | `conclude` | the result, the closing messages and the cleanup |

mod conclude;
mod install;
pub mod live;
mod secrets;
mod trial;

use std::env;
use std::path::PathBuf;

use ecconfigd_api::{Assignment, FailureStage, NodeFailure, NodeHealth, Release};
use ecconfigd_client::{Remote, WaveEntry};
use ecconfigd_fleet::node::{
    AssignedFiles, BuildAbility, MailServerControl, NodeAction, NodeFacts, NodeMemory, NodeTree,
};
use ecconfigd_git::protocol::Id;
use ecconfigd_worktree::{MergeStrategy, WorkingCopy, WorkingCopyLock, committed_files_id};

use self::live::ScannedDirectory;
use crate::assignment::{ServerAssignment, checked_out, commits_of};
use crate::checkout::{AllowedHistory, conflict_error, ensure_updatable, fetch_release};
use crate::heads::newest_heads;
use crate::mail_server::check::TreeCheck;
use crate::mail_server::confirm::MailServer;
use crate::mail_server::{loaded, reload};
use crate::monitor::HealthCheck;
use crate::node::moment;
use crate::probe::assigned_rules;
use crate::report::{record_failure, report_status, send_report};
use crate::state::AgentState;
use crate::update::{Update, UpdateResult};
use crate::{AgentEvent, Error};

/// A round has at most eight trials. This bounds a run while somebody keeps editing the files.
const MAX_ACTIONS: usize = 20;

/// The node's commands, from the process environment and the `environment` file.
#[derive(Default)]
struct NodeCommands<'a> {
    check: Option<TreeCheck<'a>>,
    /// `None` if updates do not reload a mail server.
    mail_server: Option<MailServer<'a>>,
    hook: Option<String>,
}

impl<'a> NodeCommands<'a> {
    fn of(update: &Update<'a>, working_copy: &WorkingCopy) -> Result<Self, Error> {
        Ok(Self {
            check: TreeCheck::of(update.context, working_copy)?,
            mail_server: MailServer::of(update.context)?.filter(|_| update.reloads()),
            hook: update.context.variable(reload::HOOK)?,
        })
    }
}

/// A server, and what it has just sent.
pub struct ServerContact<'a> {
    pub remote: &'a mut Remote,
    pub response: &'a ServerAssignment,
    /// Whether a majority of the servers, or the user, has accepted that the assignment may be older than the node's.
    pub is_trusted: bool,
}

/// One update in progress.
struct Run<'a> {
    update: &'a Update<'a>,
    /// `None` for a revert that must not wait for a server.
    remote: Option<&'a mut Remote>,
    working_copy: &'a mut WorkingCopy,
    lock: &'a WorkingCopyLock,
    commands: &'a NodeCommands<'a>,
    /// Without its memory, which is `memory`.
    state: AgentState,
    memory: NodeMemory,
    live: ScannedDirectory,
    build: BuildAbility,
    /// The current directory at the start. Swapping the trees changes its path.
    directory: Option<PathBuf>,
    events: RunEvents,
}

/// What has happened in a run, for its messages and its result.
#[derive(Default)]
struct RunEvents {
    has_acted: bool,
    /// Whether the files that a mail server reads have changed.
    has_installed: bool,
    /// Whether that has changed an option that a reload does not apply.
    needs_restart: bool,
    /// Whether the node has to poll again before it tries new files. After a trial, the rollout may have stopped. And
    /// the servers must know that a node has fetched a candidate, or they would take its death for an unrelated outage.
    needs_poll: bool,
    has_replaced_tree: bool,
    /// The first release that was rejected, and why. Unlike the stored cause, this has the complete output.
    rejected: Option<(NodeTree, NodeFailure)>,
    /// Why the last trial has failed, if that has rejected no release.
    load_failure: Option<Box<NodeFailure>>,
    /// Why the node cannot build the assigned release.
    obstacle: Option<Error>,
}

/// Runs one update. Without a `server`, it can only revert to snapshots.
///
/// # Errors
/// As for [`Update::run`].
pub fn execute(
    update: &Update<'_>,
    server: Option<ServerContact<'_>>,
    working_copy: &mut WorkingCopy,
    lock: &WorkingCopyLock,
    health: HealthCheck,
) -> Result<UpdateResult, Error> {
    let mut state = AgentState::load_for_update(&working_copy.paths.state)?;
    let live = match state.installed {
        // The scan follows the fetch, which can repair a damaged repository.
        Some(installed) if server.is_some() => installed,
        _ => ScannedDirectory::scan(working_copy, state.installed, state.memory.as_ref())?,
    };
    let subcluster = &working_copy.own_checkout().subcluster;
    let memory = state.memory.take().unwrap_or_else(|| NodeMemory::new(subcluster, live.tree));
    let commands = NodeCommands::of(update, working_copy);
    let no_commands = NodeCommands::default();
    let mut run = Run {
        update,
        remote: None,
        working_copy,
        lock,
        commands: commands.as_ref().unwrap_or(&no_commands),
        state,
        memory,
        live,
        build: BuildAbility::Impossible,
        directory: env::current_dir().ok(),
        events: RunEvents::default(),
    };
    if let Some(ServerContact { remote, response, is_trusted }) = server {
        run.remote = Some(remote);
        run.accept(response, is_trusted)?;
        run.events.needs_poll = response.assignment.is_in_wave;
    }
    if commands.is_err() {
        // The assignment is stored with the error, so that the rollout does not wait for this node.
        record_failure(&mut run.state, commands.as_ref().err());
        run.store()?;
        return commands.map(|_| UpdateResult::Postponed);
    }
    run.record_health(health);
    if !update.is_allowed() {
        return run.store().map(|()| UpdateResult::Postponed);
    }
    run.drive()
}

impl Run<'_> {
    /// Fetches the assigned release, and records the assignment. It is recorded even if the release cannot be built,
    /// because it may withdraw the current one.
    ///
    /// # Errors
    /// One for which another server may succeed, such as [`Error::Older`]. Nothing is recorded then.
    fn accept(&mut self, response: &ServerAssignment, is_trusted: bool) -> Result<(), Error> {
        let mode = self.update.mode;
        let own = [checked_out(self.working_copy)?, self.memory.current().release.id()];
        let is_ahead = own.iter().any(|release| response.assignment.lost.contains(release));
        let is_held = response.assignment.is_held && !(is_ahead && mode.allows_older);
        let assignment = &Assignment { is_held, ..response.assignment.clone() };
        let subcluster = self.working_copy.own_checkout().subcluster.clone();
        let is_restored = self.memory.has_seen_later(&subcluster, assignment);
        if let Some(remote) = self.remote.as_deref().filter(|_| is_restored && !is_trusted) {
            return Err(Error::Older { server: remote.address().clone(), subcluster });
        }
        let allowed = AllowedHistory {
            ancestors: !response.is_derived && !is_restored && !is_ahead,
            lost: is_ahead || is_trusted && mode.allows_older,
        };
        let fetched = match self.fetch(assignment, allowed) {
            Err(error) if error.is_server_specific() => return Err(error),
            fetched => fetched.and_then(|()| self.files_of(assignment.release)),
        };
        let files = AssignedFiles {
            release: fetched.as_ref().ok().copied(),
            stable: self.files_of(assignment.stable).ok(),
        };
        self.memory.receive(&subcluster, assignment.clone(), files);
        // What a person has accepted must not fail the comparison in a later rollout of the same files.
        if assigned_rules(assignment).is_none() {
            self.state.probe_guard = None;
        }
        if !self.events.has_acted && mode.retries_rejected {
            self.memory.retry_here();
        }
        if !self.events.has_acted && !mode.is_automatic {
            self.memory.stop_waiting();
        }

        self.events.needs_poll = false;
        let is_first_trial = mode.strategy == MergeStrategy::Abort && !self.events.has_installed;
        self.build =
            if is_first_trial { BuildAbility::Possible } else { BuildAbility::OnlyWithRelease };
        let repaired = if assignment.is_held { Ok(()) } else { secrets::repair(self) };
        self.rescan()?;
        if assignment.is_held {
            return Ok(());
        }
        match fetched.and_then(|_| self.ensure_mergeable()) {
            Err(error) => self.block(error),
            // The assigned release may not need the ciphertexts of the checked-out one, even if it has the same files.
            Ok(()) if self.live.checked_out == assignment.release.id() => {
                repaired.unwrap_or_else(|error| self.block(error));
            }
            Ok(()) => {}
        }
        Ok(())
    }

    /// Fetches the assigned release with its secrets, unless the node will not install it.
    fn fetch(&mut self, assignment: &Assignment, allowed: AllowedHistory) -> Result<(), Error> {
        let release = assignment.release.id();
        let commits = commits_of(self.working_copy, release);
        let is_still_rejected = self.memory.assignment() == assignment
            && self.memory.assigned_tree().is_some_and(|tree| self.memory.is_rejected(tree))
            && !self.update.mode.retries_rejected;
        let Some(remote) = self.remote.as_deref_mut() else { return Ok(()) };
        if assignment.is_held || is_still_rejected || self.working_copy.is_at(&commits)? {
            return Ok(());
        }
        fetch_release(self.update, remote, self.working_copy, release, allowed)?;
        secrets::fetch_for(self, &commits)
    }

    fn files_of(&self, release: Release) -> Result<Id, Error> {
        match self.memory.known_trees().find(|tree| tree.release == release) {
            Some(tree) => Ok(tree.files),
            None => {
                let commits = commits_of(self.working_copy, release.id());
                Ok(committed_files_id(self.working_copy, &commits)?)
            }
        }
    }

    /// Fails if local edits keep the node from its assigned release. That is known before anything is loaded, so that
    /// a pull with a conflict changes nothing.
    fn ensure_mergeable(&self) -> Result<(), Error> {
        let release = self.memory.assignment().release.id();
        let is_pending =
            !self.memory.is_assigned(self.memory.current()) || self.memory.loaded().is_none();
        let is_due = is_pending || self.memory.is_withdrawn(self.live.tree);
        if !is_due || self.memory.has_rejected_assignment(self.has_mail_server()) {
            return Ok(());
        }
        ensure_updatable(self.update, self.working_copy)?;
        if self.live.edits.is_none()
            || self.update.mode.strategy != MergeStrategy::Abort
            || self.live.checked_out == release
        {
            return Ok(());
        }
        let plan = self
            .working_copy
            .plan(&commits_of(self.working_copy, release), MergeStrategy::Abort)?;
        if plan.conflicts.is_empty() {
            return Ok(());
        }
        Err(conflict_error(self.update.context, self.working_copy, release, &plan.conflicts))
    }

    /// Records why the node cannot build the assigned release. It can still revert to snapshots.
    fn block(&mut self, error: Error) {
        self.build = BuildAbility::Impossible;
        self.events.obstacle.get_or_insert(error);
    }

    fn record_health(&mut self, check: HealthCheck) {
        let boot = moment::boot();
        if self.state.boot != boot {
            self.state.boot = boot;
            self.memory.record_boot();
        }
        if !self.has_mail_server() {
            return;
        }
        loaded::initialize(self.update.context, self.memory.loaded().is_some());
        let was_unhealthy = self.memory.health() == NodeHealth::Unhealthy;
        self.memory.record_health(!matches!(check, HealthCheck::Failed(_)), moment::since_boot());
        let is_unhealthy = self.memory.health() == NodeHealth::Unhealthy;
        let failure = match check {
            HealthCheck::Failed(failure) if is_unhealthy => failure,
            HealthCheck::ProbeFailed(failure) => failure,
            _ => return,
        };
        if self.memory.is_watching() && self.update.is_allowed() {
            self.memory.reject_current();
            self.note_rejection(self.memory.current(), *failure);
        } else if is_unhealthy && !was_unhealthy {
            self.update.context.emit(AgentEvent::Unhealthy(&failure));
        }
    }

    /// Carries out the actions that the memory chooses, until none is left.
    fn drive(mut self) -> Result<UpdateResult, Error> {
        for _ in 0..MAX_ACTIONS {
            let was_watching = self.has_mail_server() && self.memory.is_watching();
            let action = self.memory.next(&self.facts(), moment::since_boot());
            if was_watching && self.memory.is_touched() && !self.memory.is_settled() {
                let output = vec!["the mail server has come back with edited files".into()];
                let stage = FailureStage::Health;
                let failure = NodeFailure { stage, output, ..NodeFailure::default() };
                self.note_rejection(self.memory.current(), failure);
            }
            let result = match action {
                NodeAction::Nothing => break,
                NodeAction::Wait => return self.conclude(UpdateResult::Waiting),
                NodeAction::Try(tree)
                    if self.events.needs_poll && !self.memory.has_snapshot(tree) =>
                {
                    self.poll_again();
                    Ok(())
                }
                NodeAction::Try(tree) => self.try_tree(tree),
                NodeAction::Place(tree) => self.place(tree),
                NodeAction::CheckOut => self.check_out_without_load(),
            };
            match result {
                Ok(()) => {}
                // The next command recovers as it does after a crash.
                Err(error) if self.working_copy.paths.is_updating() => return Err(error),
                Err(error) if self.build != BuildAbility::Impossible => self.block(error),
                Err(error @ Error::FailingEdits(_)) if self.memory.has_failed_round() => {
                    self.block(error)
                }
                Err(error) => {
                    self.events.obstacle = Some(error);
                    break;
                }
            }
        }
        self.conclude(UpdateResult::UpToDate)
    }

    /// Reports what the node is about to try, and gets the assignment again. See [`RunEvents::needs_poll`].
    fn poll_again(&mut self) {
        self.events.needs_poll = false;
        self.build = BuildAbility::Impossible;
        // The report would otherwise show the obstacle of an earlier update.
        record_failure(&mut self.state, None);
        let context = self.update.context;
        let mut poll = || {
            self.store()?;
            let Some(remote) = self.remote.as_deref_mut() else { return Ok(()) };
            if !context.host.has_node_login() {
                send_report(context, remote, self.working_copy, false);
            }
            let heads = newest_heads(context, remote, self.working_copy, WaveEntry::Planned)?;
            let response = ServerAssignment::new(context, remote, self.working_copy, &heads)?;
            self.accept(&response, false)
        };
        if let Err(error) = poll() {
            self.block(error);
        }
    }

    fn facts(&self) -> NodeFacts {
        let mail_server = self.commands.mail_server.as_ref();
        let release = self.memory.assignment().release.id();
        let commits = commits_of(self.working_copy, release);
        let assigned_files = self.memory.assigned_tree().map(|tree| tree.files);
        // If the commits cannot be read, they cannot be built either.
        let is_untouched = || self.working_copy.has_only_samples(&commits).unwrap_or(false);
        let templates = assigned_files.filter(|_| is_untouched()).or(self.state.template_files);
        let found = self.state.found_edits;
        NodeFacts {
            live: self.live.tree,
            is_checked_out: self.live.checked_out == release && !self.working_copy.is_moving(),
            build: self.build,
            templates,
            are_found_files_pending: found.is_some() && found != self.live.edits,
            control: match mail_server {
                None => MailServerControl::None,
                Some(server) if server.can_restart() => MailServerControl::Restart,
                Some(_) => MailServerControl::Reload,
            },
        }
    }

    fn has_mail_server(&self) -> bool {
        self.commands.mail_server.is_some()
    }

    /// Writes the state to disk, if it has changed.
    fn store(&mut self) -> Result<(), Error> {
        let memory = &self.memory;
        self.state.causes.retain(|(tree, _)| memory.is_rejected(*tree));
        AgentState::update(&self.working_copy.paths.state, |record| {
            record.adopt_update(&self.state, memory);
            self.pass_on_scan(record);
        })
    }

    /// Keeps the cause of a rejection for the reports and for later pulls.
    fn note_rejection(&mut self, tree: NodeTree, mut failure: NodeFailure) {
        failure.revisions = self.incoming(tree).newest();
        self.state.causes.retain(|(other, _)| !other.is_same(tree));
        self.state.causes.push((tree, failure.clone().truncated()));
        record_failure(&mut self.state, None);
        if self.events.rejected.is_some() {
            self.events.load_failure = Some(Box::new(failure));
        } else {
            self.events.rejected = Some((tree, failure));
        }

        // Reported before the revert, because it can stop the rollout. That does not wait long for a server, and not
        // at all in a run without one.
        let is_candidate = tree.release != self.memory.assignment().stable;
        if is_candidate
            && self.remote.is_some()
            && let Err(error) =
                self.store().and_then(|()| report_status(self.update.context, self.working_copy))
        {
            tracing::debug!("cannot report the failure: {error}");
        }
    }
}
