//! The actions of a run.

use std::time::Duration;

use ecconfigd_api::NodeFailure;
use ecconfigd_base::time::timed;
use ecconfigd_fleet::node::{
    BaselineSource, Daemon, FetchedAssignment, HealthCheck, InstallError, Installation, LiveFacts,
    LoadMethod, NodeHost, NodeMemory, NodeTree, RunNotice,
};
use ecconfigd_fleet::probe::ProbeBaseline;
use ecconfigd_git::protocol::Id;
use ecconfigd_worktree::{MergeStrategy, Snapshots, TreeId, TreeValidator};

use super::Run;
use crate::assignment::commits_of;
use crate::checkout::{conflict_error, ensure_updatable};
use crate::mail_server::reload;
use crate::node::moment;
use crate::probe::{follow_installed_listeners, own_rules, status, take_baseline};
use crate::report::{record_failure, report_status};
use crate::{AgentEvent, Error};

impl NodeHost for Run<'_> {
    type Error = Error;

    fn now(&self) -> u64 {
        moment::since_boot()
    }

    fn daemons(&self) -> &[Daemon] {
        self.commands.daemons.abilities()
    }

    fn live(&self, memory: &NodeMemory) -> LiveFacts {
        let is_assigned = self.live.checked_out == memory.assignment().release.id();
        let found = self.state.found_edits;
        LiveFacts {
            tree: self.live.tree,
            is_checked_out: is_assigned && !self.working_copy.is_moving(),
            templates: self.templates,
            are_found_files_pending: found.is_some() && found != self.live.edits,
            overrides_candidate: self.overrides_candidate,
        }
    }

    fn scan(&mut self, memory: &NodeMemory) -> Result<(), Error> {
        self.rescan(memory)
    }

    fn poll(&mut self, memory: &NodeMemory) -> Result<Option<FetchedAssignment<Error>>, Error> {
        self.poll_again(memory)
    }

    fn ensure_mergeable(&mut self, memory: &NodeMemory) -> Result<(), Error> {
        let release = memory.assignment().release.id();
        ensure_updatable(self.update, self.working_copy)?;
        let strategy = self.update.mode.strategy;
        if self.live.edits.is_none()
            || strategy != MergeStrategy::Abort
            || self.live.checked_out == release
        {
            return Ok(());
        }
        let plan = self.working_copy.plan(&commits_of(self.working_copy, release), strategy)?;
        if plan.conflicts.is_empty() {
            return Ok(());
        }
        Err(conflict_error(self.update.context, self.working_copy, release, &plan.conflicts))
    }

    fn install(
        &mut self,
        intent: &NodeMemory,
        previous: NodeTree,
    ) -> Result<Installation, InstallError<Error>> {
        self.install_tree(intent, previous)
    }

    fn is_interrupted(&self) -> bool {
        self.working_copy.paths.is_updating()
    }

    fn recognize(
        &mut self,
        memory: &NodeMemory,
        tree: NodeTree,
    ) -> Result<Option<NodeTree>, Error> {
        self.recognize_installed(memory, tree)
    }

    fn check_out(&mut self, memory: &NodeMemory) -> Result<(), Error> {
        self.check_out_without_load(memory)
    }

    fn fails_check(&mut self) -> bool {
        let tree = &self.working_copy.paths.tree;
        self.commands.check.as_ref().is_some_and(|check| check.validate(tree).is_err())
    }

    fn take_snapshot(&mut self) -> Result<Option<Id>, Error> {
        let snapshots = Snapshots::of(self.working_copy, self.lock)?;
        let taken = timed("take a snapshot", || match &self.scan {
            Some(scan) => snapshots.take_scanned(scan),
            None => snapshots.take(),
        });
        Ok(taken?.map(|TreeId(copy)| copy))
    }

    fn store_snapshot(&mut self, copy: Id) -> Result<(), Error> {
        Ok(Snapshots::of(self.working_copy, self.lock)?.store_if_live(TreeId(copy))?)
    }

    fn merge_back(&mut self, may_merge: bool) -> bool {
        let removed = self.installed.take().and_then(|installed| installed.removed);
        let Some((saved, changes)) = removed else { return true };
        let is_merged = may_merge
            && Snapshots::of(self.working_copy, self.lock)
                .and_then(|mut snapshots| snapshots.merge_back(&saved, &changes))
                .unwrap_or(false);
        if !is_merged {
            self.update.context.emit(AgentEvent::UntestedEditsSetAside(&saved));
        }
        is_merged
    }

    fn baseline(
        &mut self,
        memory: &NodeMemory,
        tree: NodeTree,
        source: BaselineSource,
    ) -> Result<Option<ProbeBaseline>, Error> {
        let context = self.update.context;
        let working_copy = &*self.working_copy;
        let Some(rules) = own_rules(context, memory.assignment())? else { return Ok(None) };
        let after = tree.release.id();
        let BaselineSource::Now { may_hide } = source else {
            return Ok(status::earlier_baseline(context, working_copy, &rules, after));
        };
        let before = memory.current().release.id();
        // Neither the samples nor commits that are lost say where the mail server listens.
        let samples = working_copy.is_untouched_templates(&commits_of(working_copy, before));
        let before = matches!(samples, Ok(false)).then_some(before);
        take_baseline(context, working_copy, &rules, before, after, may_hide).map(Some)
    }

    fn is_placeholder(&self, tree: NodeTree) -> bool {
        self.working_copy.own_checkout().is_placeholder(tree.release.own.commit.into())
    }

    fn copy_files(&mut self, daemons: &[usize]) -> Result<(), Error> {
        self.commands.daemons.install(daemons)
    }

    fn load(&mut self, daemon: usize, method: LoadMethod) -> Result<(), Box<NodeFailure>> {
        self.commands.daemons.load(daemon, method, self.time_limit())?;
        if method == LoadMethod::Restart && self.daemons()[daemon].reads_live {
            self.state.restart = None;
        }
        Ok(())
    }

    fn run_hook(&mut self) -> Result<bool, Box<NodeFailure>> {
        let hook = self.commands.hook.as_ref().filter(|_| !self.state.hook_paths.is_empty());
        if let Some(line) = hook {
            reload::run_hook(self.update.context, line, &self.state.hook_paths)?;
        }
        self.state.hook_paths.clear();
        Ok(hook.is_some())
    }

    fn check_health(&mut self) -> HealthCheck {
        self.commands.daemons.check_health()
    }

    fn verify(&mut self, method: LoadMethod, baseline: Option<&ProbeBaseline>) -> HealthCheck {
        self.commands.daemons.verify(method, self.time_limit(), baseline)
    }

    fn notify(&mut self, memory: &NodeMemory, notice: RunNotice<Error>) {
        let context = self.update.context;
        match notice {
            RunNotice::Unhealthy(failure) => context.emit(AgentEvent::Unhealthy(&failure)),
            RunNotice::Rejected(tree, failure) => self.note_rejection(memory, tree, *failure),
            RunNotice::EditsFailed(failure) => context.emit(AgentEvent::EditsFailed(&failure)),
            RunNotice::LoadFailed(failure) => self.events.load_failure = Some(failure),
            RunNotice::Passed(mut baseline) => {
                baseline
                    .iter_mut()
                    .for_each(|baseline| follow_installed_listeners(context, baseline));
                self.state.probe_guard = baseline.map(Box::new);
                self.events.load_failure = None;
            }
            RunNotice::Installed(tree) => self.show_installation(memory, tree),
            RunNotice::NoSnapshot(error) => context.emit(AgentEvent::NoSnapshot(&error)),
        }
    }
}

impl Run<'_> {
    /// How long the daemons have to become healthy with the tree that was just installed.
    fn time_limit(&self) -> Duration {
        self.installed.as_ref().map_or(Duration::ZERO, |installed| installed.time_limit)
    }

    /// Keeps the cause of a rejection for the reports and for later pulls.
    fn note_rejection(&mut self, memory: &NodeMemory, tree: NodeTree, mut failure: NodeFailure) {
        failure.revisions = self.incoming(memory, tree).newest();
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
        let is_candidate = tree.release != memory.assignment().stable;
        if is_candidate
            && self.remote.is_some()
            && let Err(error) = self
                .store(memory)
                .and_then(|()| report_status(self.update.context, self.working_copy))
        {
            tracing::debug!("cannot report the failure: {error}");
        }
    }
}
