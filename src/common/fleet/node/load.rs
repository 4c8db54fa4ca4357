//! Carries out a trial: installs a tree, has each daemon load it, and tests the result.

use ecconfigd_api::NodeFailure;

use super::host::{BaselineSource, HealthCheck, LoadMethod, NodeHost, RunNotice};
use super::run::NodeRun;
use super::tree::NodeTree;
use super::trial::{StartedTrial, TrialOutcome, TrialResult};
use crate::probe::ProbeBaseline;

/// A trial whose tree is in the live directory.
struct Loading<'a> {
    trial: StartedTrial,
    baseline: Option<&'a ProbeBaseline>,
    /// Whether the tree changes an option for which the node restarts the mail server.
    restarts: bool,
    /// The daemons that were failing before the trial.
    was_failing: Vec<usize>,
    restarted: Vec<usize>,
    /// The daemons that have not loaded the tree when they were told to.
    refused: Vec<usize>,
}

/// Why a trial has not passed.
enum LoadError<E> {
    /// A daemon's files could not be written, which says nothing about the tree.
    NotCopied(E),
    Failed(Box<NodeFailure>),
}

impl<E> From<Box<NodeFailure>> for LoadError<E> {
    fn from(failure: Box<NodeFailure>) -> Self {
        Self::Failed(failure)
    }
}

impl<H: NodeHost> NodeRun<'_, H> {
    pub fn try_tree(&mut self, tree: NodeTree) -> Result<(), H::Error> {
        let mut baseline = None;
        if !self.memory.has_snapshot(tree) {
            self.secure_way_back()?;
            baseline = self.baseline(tree)?;
        }
        let was_rejected = self.memory.is_rejected(tree);
        let live_edits = self.host.live(self.memory).tree.edits;
        // Without a snapshot, the node cannot take edits out to see whether the release works alone.
        let has_new_edits = tree.edits.is_some()
            && tree.edits != self.memory.current.edits
            && !self.memory.snapshots.is_empty();
        let mut intent = self.memory.clone();
        let trial = intent.begin_trial(tree);
        let Some(installation) = self.install(intent)? else { return Ok(()) };

        let mut loading = Loading {
            trial,
            baseline: baseline.as_ref(),
            restarts: installation.needs_restart && self.memory.assignment.may_restart,
            was_failing: self.failing.clone(),
            restarted: Vec::new(),
            refused: Vec::new(),
        };
        let loaded = self.load_all(&mut loading).and_then(|()| Ok(self.test(&mut loading)?));
        let result = self.result_of(&loading, &loaded);
        self.memory.end_trial(trial, result, self.host.now());
        self.needs_poll = true;
        let untouched = self.host.recognize(self.memory, tree)?;

        match loaded {
            Ok(()) => {
                self.notify(RunNotice::Passed(baseline));
                self.notify(RunNotice::Installed(tree));
                if let Some(tree) = untouched.filter(|_| trial.is_new) {
                    self.memory.record_placed(tree);
                    if let Err(error) = self.take_snapshot() {
                        self.notify(RunNotice::NoSnapshot(error));
                    }
                }
            }
            Err(LoadError::NotCopied(error)) => self.block(error),
            Err(LoadError::Failed(cause)) if was_rejected || !self.memory.is_rejected(tree) => {
                if self.memory.awaits_start() {
                    self.notify(RunNotice::Installed(tree));
                }
                self.notify(RunNotice::LoadFailed(cause));
            }
            Err(LoadError::Failed(cause)) if trial.is_new && has_new_edits => {
                self.notify(RunNotice::EditsFailed(cause));
            }
            Err(LoadError::Failed(cause)) => self.notify(RunNotice::Rejected(tree, cause)),
        }
        self.settle_removed_edits(installation, live_edits)
    }

    /// Makes sure that the current tree has a stored snapshot before an update replaces it. The disk may have been
    /// full after its trial, and an update uses up a snapshot that is live. An older snapshot will do if there is one,
    /// and nothing keeps a node on a withdrawn tree.
    fn secure_way_back(&mut self) -> Result<(), H::Error> {
        let current = self.memory.current;
        if self.memory.has_snapshot(current) {
            return self.store_current_snapshot();
        }
        let is_intact =
            self.memory.loaded().is_some() && self.host.live(self.memory).tree.is_same(current);
        if is_intact && let Err(error) = self.take_snapshot() {
            if self.memory.best_snapshot().is_none() && !self.memory.is_withdrawn(current) {
                return Err(error);
            }
            self.notify(RunNotice::NoSnapshot(error));
        }
        Ok(())
    }

    fn take_snapshot(&mut self) -> Result<(), H::Error> {
        if let Some(copy) = self.host.take_snapshot()? {
            self.memory.keep_snapshot(copy);
        }
        Ok(())
    }

    /// The checks of the SMTP probe that `tree` has to keep passing. `None` if the probe may not revert it.
    fn baseline(&mut self, tree: NodeTree) -> Result<Option<ProbeBaseline>, H::Error> {
        let memory = &*self.memory;
        let is_leaving = memory.is_withdrawn(memory.current);
        // A stopped candidate must not set the standard for the stable release.
        if is_leaving && tree.release == memory.assignment.stable {
            return Ok(None);
        }
        // An undo may close any port, but a later commit may not.
        let is_undo =
            memory.current.is_foreign || memory.assignment.is_undo_of(memory.current.release);
        // A mail server that is down, or runs files that have not passed, cannot show what has worked.
        let is_healthy = memory.health.is_passing();
        if (!is_healthy || memory.loaded().is_none())
            && let Some(mut earlier) = self.host.baseline(memory, tree, BaselineSource::Earlier)?
        {
            earlier.hidden_port.take_if(|_| is_undo);
            return Ok(Some(earlier));
        }
        if !is_healthy {
            return Ok(None);
        }

        // On a new node, only a person knows whether the ports of a distribution's default configuration are
        // receiving mail.
        let is_new_node = memory.snapshots.is_empty() || self.host.is_placeholder(memory.current);
        let may_hide = is_undo || (is_new_node && self.mode.retries);
        let mut baseline = self.host.baseline(memory, tree, BaselineSource::Now { may_hide })?;
        // The site may trust the node's network, although a distribution's default does not.
        if let Some(baseline) = baseline.as_mut().filter(|_| is_new_node) {
            baseline.drop_relay_check();
        }
        Ok(baseline)
    }

    /// Has the daemons load the tree. A new tree ends at the first one that fails, and the failing ones go first, so
    /// that a dead daemon leaves the others on the files that they have. A snapshot goes to all, whatever happens.
    fn load_all(&mut self, loading: &mut Loading<'_>) -> Result<(), LoadError<H::Error>> {
        let daemons = 0..self.host.daemons().len();
        let (failing, working): (Vec<usize>, _) =
            daemons.partition(|daemon| self.failing.contains(daemon));
        let mut result = Ok(());
        for group in [failing, working] {
            // All get their files before any loads them, because one may read those of another.
            result = result.and(self.host.copy_files(&group).map_err(LoadError::NotCopied));
            for daemon in group {
                if result.is_ok() || !loading.trial.is_new {
                    result = result.and(self.load(loading, daemon).map_err(LoadError::Failed));
                }
            }
            if result.is_err() && loading.trial.is_new {
                break;
            }
        }
        result
    }

    /// Reloads one daemon, and restarts it if it is dead. A new tree that brings down a working daemon has failed, and
    /// is not worth that.
    fn load(&mut self, loading: &mut Loading<'_>, daemon: usize) -> Result<(), Box<NodeFailure>> {
        let ability = self.host.daemons()[daemon];
        if loading.restarts && ability.reads_live && ability.can_restart {
            return self.load_by(LoadMethod::Restart, loading, daemon);
        }
        let reloaded = self.load_by(LoadMethod::Reload, loading, daemon);
        let is_worth_it = !loading.trial.is_new || loading.was_failing.contains(&daemon);
        if reloaded.is_err() && ability.can_restart && is_worth_it && self.failing.contains(&daemon)
        {
            return self.load_by(LoadMethod::Restart, loading, daemon);
        }
        reloaded
    }

    fn load_by(
        &mut self,
        method: LoadMethod,
        loading: &mut Loading<'_>,
        daemon: usize,
    ) -> Result<(), Box<NodeFailure>> {
        let mut loaded = self.host.load(daemon, method);
        // The load may fail on a file that the hook has installed for the rejected tree.
        if loaded.is_err() && !loading.trial.is_new && matches!(self.host.run_hook(), Ok(true)) {
            loaded = self.host.load(daemon, method);
        }
        if method == LoadMethod::Restart {
            loading.restarted.push(daemon);
        }
        loading.refused.retain(|other| *other != daemon);
        if loaded.is_err() {
            loading.refused.push(daemon);
            self.check_health();
        }
        loaded
    }

    /// Tests the loaded tree. Only a snapshot is known to be worth a restart of a daemon that still reloads.
    fn test(&mut self, loading: &mut Loading<'_>) -> Result<(), Box<NodeFailure>> {
        let result = self.run_hook_and_verify(loading);
        let mut daemons = self.failing.clone();
        daemons.retain(|daemon| {
            self.host.daemons()[*daemon].can_restart && !loading.restarted.contains(daemon)
        });
        if loading.trial.is_new || daemons.is_empty() {
            return result;
        }
        for daemon in daemons {
            self.load_by(LoadMethod::Restart, loading, daemon)?;
        }
        self.run_hook_and_verify(loading)
    }

    fn run_hook_and_verify(&mut self, loading: &Loading<'_>) -> Result<(), Box<NodeFailure>> {
        // The health may depend on the hook, and the hook on a daemon that has finished starting.
        let has_hook_failed = self.host.run_hook().is_err();
        self.verify(loading)?;
        // A snapshot has worked with the hook before, so a failure only leaves its paths queued.
        if has_hook_failed && loading.trial.is_new {
            self.host.run_hook().inspect_err(|_| self.check_health())?;
            self.verify(loading)?;
        }
        Ok(())
    }

    fn verify(&mut self, loading: &Loading<'_>) -> Result<(), Box<NodeFailure>> {
        let method =
            if loading.restarted.is_empty() { LoadMethod::Reload } else { LoadMethod::Restart };
        match self.host.verify(method, loading.baseline) {
            HealthCheck::Passed => {
                self.failing.clear();
                Ok(())
            }
            HealthCheck::Failed(daemons, failure) if !daemons.is_empty() => {
                self.failing = daemons;
                Err(failure)
            }
            HealthCheck::Failed(_, failure) | HealthCheck::ProbeFailed(failure) => {
                self.check_health();
                Err(failure)
            }
        }
    }

    fn check_health(&mut self) {
        self.failing = match self.host.check_health() {
            HealthCheck::Failed(daemons, _) => daemons,
            _ => Vec::new(),
        };
    }

    fn result_of(
        &self,
        loading: &Loading<'_>,
        loaded: &Result<(), LoadError<H::Error>>,
    ) -> TrialResult {
        let daemons = self.host.daemons();
        let mut dead = loading.refused.clone();
        dead.retain(|daemon| self.failing.contains(daemon));
        let outcome = match loaded {
            Ok(()) => TrialOutcome::Passed,
            Err(LoadError::NotCopied(_)) => TrialOutcome::NotCopied,
            Err(_) if self.failing.is_empty() => TrialOutcome::Failed,
            Err(_) if dead.is_empty() => TrialOutcome::Unhealthy,
            Err(_) => TrialOutcome::Down,
        };
        // After a failed load, the others have had no time to become healthy.
        let harmed = if loading.refused.is_empty() { &self.failing } else { &loading.refused };
        let is_in_use = (0..daemons.len())
            .filter(|daemon| !dead.contains(daemon))
            .any(|daemon| daemons[daemon].reads_live || loading.was_failing.contains(&daemon));
        TrialResult {
            outcome,
            has_harmed: harmed.iter().any(|daemon| !loading.was_failing.contains(daemon)),
            needs_person: dead.iter().any(|daemon| !daemons[*daemon].can_restart),
            is_in_use,
        }
    }
}
