//! One run of a node: records the events, and has the host carry out actions until none is left.

use ecconfigd_api::{FailureStage, NodeFailure, NodeHealth};

use super::decide::{BuildAbility, MailServerControl, NodeAction, NodeFacts};
use super::host::{
    FailingEdits, FetchedAssignment, HealthCheck, InstallError, Installation, LoadMethod, NodeHost,
    RunNotice,
};
use super::memory::NodeMemory;
use super::tree::{NodeTree, TreeEdits};

/// A round has at most eight trials. This bounds a run while somebody keeps editing the files.
const MAX_ACTIONS: usize = 20;

/// What starts a run.
pub enum NodeEvent<E> {
    /// The machine has booted since the last run.
    Booted,
    /// A server has sent this. A run without one can only revert to snapshots.
    Assigned(Box<FetchedAssignment<E>>),
    /// Every run that may act needs this event, as its last one.
    Checked(HealthCheck),
}

/// Who has started a run, and what they have asked for.
#[derive(Clone, Copy, Debug, Default)]
pub struct RunMode {
    /// Whether the run only records its events.
    pub only_records: bool,
    /// Whether a person has started it, who should not have to wait for a backoff.
    pub is_manual: bool,
    /// Whether it is `eccfg pull --retry`.
    pub retries: bool,
    /// Whether a person has said how to resolve conflicts with local edits.
    pub resolves_conflicts: bool,
}

/// How a run has ended.
pub struct RunEnd<E> {
    /// Whether a health check has failed, and only more of them can tell a restart from a crash.
    pub is_waiting: bool,
    /// Why the node cannot install the assigned release.
    pub obstacle: Option<E>,
}

/// Carries out a run. The caller stores `memory` afterward.
///
/// # Errors
/// If the live directory cannot be scanned, or a swap was interrupted.
pub fn run<H: NodeHost>(
    memory: &mut NodeMemory,
    host: &mut H,
    mode: RunMode,
    events: impl IntoIterator<Item = NodeEvent<H::Error>>,
) -> Result<RunEnd<H::Error>, H::Error> {
    let mut run = NodeRun {
        memory,
        host,
        mode,
        build: BuildAbility::Impossible,
        failing: Vec::new(),
        needs_poll: false,
        has_installed: false,
        obstacle: None,
    };
    for event in events {
        match event {
            NodeEvent::Booted => run.memory.record_boot(),
            NodeEvent::Assigned(fetched) => {
                run.needs_poll = fetched.assignment.is_in_wave;
                run.receive(*fetched, mode)?;
            }
            NodeEvent::Checked(check) => run.record_health(check),
        }
    }
    let is_waiting = !mode.only_records && run.act()? == NodeAction::Wait;
    Ok(RunEnd { is_waiting, obstacle: run.obstacle })
}

pub(super) struct NodeRun<'a, H: NodeHost> {
    pub memory: &'a mut NodeMemory,
    pub host: &'a mut H,
    pub mode: RunMode,
    build: BuildAbility,
    /// The daemons that have failed their last health check.
    pub failing: Vec<usize>,
    /// Whether the node has to poll again before it tries new files. After a trial, the rollout may have stopped. And
    /// the servers must know that a node has fetched a candidate, or they would take its death for an unrelated outage.
    pub needs_poll: bool,
    has_installed: bool,
    obstacle: Option<H::Error>,
}

impl<H: NodeHost> NodeRun<'_, H> {
    /// Records an assignment even if its release cannot be built, because it may withdraw the current one.
    fn receive(
        &mut self,
        fetched: FetchedAssignment<H::Error>,
        mode: RunMode,
    ) -> Result<(), H::Error> {
        let memory = &mut *self.memory;
        memory.receive(&fetched.subcluster, fetched.assignment, fetched.files);
        if mode.retries {
            memory.retry_here();
        }
        if mode.is_manual {
            memory.stop_waiting();
        }
        if fetched.has_written {
            memory.record_write();
        }
        self.build = if self.has_installed || mode.resolves_conflicts {
            BuildAbility::OnlyWithRelease
        } else {
            BuildAbility::Possible
        };
        self.host.scan(memory)?;
        if memory.assignment.is_held {
            return Ok(());
        }

        // A conflict is known before anything is loaded, so that such a pull changes nothing.
        let is_due = !memory.is_assigned(memory.current)
            || memory.loaded().is_none()
            || memory.is_withdrawn(self.host.live(memory).tree);
        let is_rejected = memory.has_rejected_assignment(!self.host.daemons().is_empty());
        if let Some(error) = fetched.error {
            self.block(error);
        } else if is_due
            && !is_rejected
            && let Err(error) = self.host.ensure_mergeable(memory)
        {
            self.block(error);
        }
        Ok(())
    }

    fn poll_again(&mut self) {
        self.needs_poll = false;
        self.build = BuildAbility::Impossible;
        // What the person has asked for is done, and must not clear the failures of this run.
        let mode = RunMode { retries: false, is_manual: false, ..self.mode };
        let received = match self.host.poll(self.memory) {
            Ok(Some(fetched)) => self.receive(fetched, mode),
            result => result.map(drop),
        };
        if let Err(error) = received {
            self.block(error);
        }
    }

    /// Records why the node cannot build the assigned release. It can still revert to snapshots.
    pub fn block(&mut self, error: H::Error) {
        self.build = BuildAbility::Impossible;
        self.obstacle.get_or_insert(error);
    }

    fn record_health(&mut self, check: HealthCheck) {
        let Some(mail_server) = self.host.daemons().len().checked_sub(1) else { return };
        let was_unhealthy = self.memory.health() == NodeHealth::Unhealthy;
        self.memory.record_health(!matches!(check, HealthCheck::Failed(..)), self.host.now());
        let is_unhealthy = self.memory.health() == NodeHealth::Unhealthy;
        let failure = match check {
            HealthCheck::Passed => return,
            HealthCheck::ProbeFailed(failure) => failure,
            HealthCheck::Failed(daemons, failure) => {
                self.failing = if daemons.is_empty() { vec![mail_server] } else { daemons };
                if !is_unhealthy {
                    return;
                }
                failure
            }
        };
        if self.memory.is_watching() && !self.mode.only_records {
            self.reject_current(failure);
        } else if is_unhealthy && !was_unhealthy {
            self.notify(RunNotice::Unhealthy(failure));
        }
    }

    fn reject_current(&mut self, failure: Box<NodeFailure>) {
        self.memory.reject_current();
        self.notify(RunNotice::Rejected(self.memory.current, failure));
    }

    /// Carries out actions, and returns the one that has ended the run.
    fn act(&mut self) -> Result<NodeAction, H::Error> {
        for _ in 0..MAX_ACTIONS {
            let facts = self.facts();
            self.memory.record_live(facts.live);
            if facts.control != MailServerControl::None && self.memory.is_repaired_canary(&facts) {
                let output = vec!["the files under test were repaired by hand on this node".into()];
                let stage = FailureStage::Health;
                self.reject_current(NodeFailure { stage, output, ..NodeFailure::default() }.into());
            }
            let result = match self.memory.next(&facts, self.host.now()) {
                end @ (NodeAction::Nothing | NodeAction::Wait) => return Ok(end),
                NodeAction::Try(tree) if self.needs_poll && !self.memory.has_snapshot(tree) => {
                    self.poll_again();
                    Ok(())
                }
                NodeAction::Try(tree) => self.try_tree(tree),
                NodeAction::Place(tree) => self.place(tree),
                NodeAction::CheckOut => self.check_out(),
            };
            match result {
                Ok(()) => {}
                Err(error) if self.host.is_interrupted() => return Err(error),
                Err(error) if self.build != BuildAbility::Impossible => self.block(error),
                Err(error) => {
                    self.obstacle = Some(error);
                    break;
                }
            }
        }
        Ok(NodeAction::Nothing)
    }

    fn facts(&self) -> NodeFacts {
        let daemons = self.host.daemons();
        let mut concerned = (0..daemons.len())
            .filter(|daemon| self.failing.is_empty() || self.failing.contains(daemon));
        let control = if daemons.is_empty() {
            MailServerControl::None
        } else if concerned.all(|daemon| daemons[daemon].can_restart) {
            MailServerControl::Restart
        } else {
            MailServerControl::Reload
        };
        let directory = self.host.live(self.memory);
        NodeFacts { live: directory.tree, directory, build: self.build, control }
    }

    /// Installs a tree without a trial: on a node without daemons, or for a person to start a dead one with.
    fn place(&mut self, tree: NodeTree) -> Result<(), H::Error> {
        let edits = self.host.live(self.memory).tree.edits;
        let mut intent = self.memory.clone();
        intent.record_placed(tree);
        let Some(installation) = self.install(intent)? else { return Ok(()) };
        self.host.recognize(self.memory, tree)?;
        self.notify(RunNotice::Installed(tree));

        let daemons = self.host.daemons().iter().enumerate();
        let with_copies = Vec::from_iter(
            daemons.filter(|(_, daemon)| !daemon.reads_live).map(|(index, _)| index),
        );
        let copied = self.host.copy_files(&with_copies);
        for daemon in with_copies.into_iter().filter(|daemon| !self.failing.contains(daemon)) {
            // The trial that follows the start of the dead one shows any failure.
            let _ = self.host.load(daemon, LoadMethod::Reload);
        }
        self.settle_removed_edits(installation, edits).and(copied)
    }

    fn check_out(&mut self) -> Result<(), H::Error> {
        // An update would use up a snapshot that is live.
        if self.host.live(self.memory).tree.is_same(self.memory.current) {
            self.store_current_snapshot()?;
        }
        self.host.check_out(self.memory)
    }

    pub fn store_current_snapshot(&mut self) -> Result<(), H::Error> {
        let copy = self.memory.copy_of(self.memory.current);
        copy.map_or(Ok(()), |copy| self.host.store_snapshot(copy))
    }

    /// Installs the current tree of `intent`, which then is the memory. `None` if the tree fails the check, or its
    /// snapshot is gone.
    pub fn install(&mut self, intent: NodeMemory) -> Result<Option<Installation>, H::Error> {
        let tree = intent.current;
        let error = match self.host.install(&intent, self.memory.current) {
            Ok(installation) => {
                *self.memory = intent;
                self.has_installed = true;
                return Ok(Some(installation));
            }
            // The live directory may have either tree.
            Err(InstallError::Other(error)) if self.host.is_interrupted() => return Err(error),
            Err(error) => error,
        };
        self.host.scan(self.memory)?;
        match error {
            InstallError::LostSnapshot => self.memory.lose_snapshot(tree),
            InstallError::FailedCheck(failure) => self.blame_for_check(tree, failure)?,
            InstallError::Other(error) => return Err(error),
        }
        Ok(None)
    }

    /// Rejects the release of a tree that has failed the check, unless new edits are at fault.
    fn blame_for_check(
        &mut self,
        tree: NodeTree,
        failure: Box<NodeFailure>,
    ) -> Result<(), H::Error> {
        let with_known_edits = NodeTree { edits: self.memory.current.edits, ..tree };
        if tree == with_known_edits || !self.do_edits_fail_check(tree) {
            self.memory.reject(with_known_edits);
            self.build = BuildAbility::Impossible;
            self.notify(RunNotice::Rejected(with_known_edits, failure));
        } else if self.memory.has_failed_round() {
            // They are not what has repaired the mail server, and the round has to go on without them.
            if self.memory.health.is_passing() {
                self.memory.reject(tree);
            }
            self.block(FailingEdits(failure).into());
        } else {
            return Err(FailingEdits(failure).into());
        }
        Ok(())
    }

    /// Whether the edits of `tree`, which has failed the check, fail it without the release too. If the release is
    /// already checked out, edits to tracked files get the blame, because a person is at work on them.
    fn do_edits_fail_check(&mut self, tree: NodeTree) -> bool {
        if self.host.live(self.memory).tree.files == tree.files {
            return tree.is_modified() || !self.memory.is_assigned(tree);
        }
        tree.edits.is_some() && self.host.fails_check()
    }

    /// Merges back the `edits` that a snapshot has replaced, or sets them aside.
    pub fn settle_removed_edits(
        &mut self,
        installation: Installation,
        edits: Option<TreeEdits>,
    ) -> Result<(), H::Error> {
        if !installation.has_removed_edits {
            return Ok(());
        }
        let is_allowed = edits == self.memory.current.edits
            || edits.is_none_or(|edits| self.memory.may_merge_back(edits));
        let may_merge = is_allowed && self.store_current_snapshot().is_ok();
        // If these edits were in the way of the assigned release, they no longer are.
        if !self.host.merge_back(may_merge)
            && self.memory.assigned_files.is_some()
            && self.obstacle.take().is_some()
        {
            self.build = BuildAbility::OnlyWithRelease;
        }
        self.host.scan(self.memory)
    }

    pub fn notify(&mut self, notice: RunNotice<H::Error>) {
        self.host.notify(self.memory, notice);
    }
}
