//! Carries out a trial: installs a tree, has the mail server load it, and tests the result.

use std::time::Duration;

use ecconfigd_api::{FailureStage, NodeFailure, NodeHealth};
use ecconfigd_fleet::node::{NodeTree, StartedTrial, TreeEdits, TrialOutcome};
use ecconfigd_fleet::probe::ProbeBaseline;
use ecconfigd_worktree::edit_ids;

use super::Run;
use super::live::ScannedDirectory;
use crate::assignment::{checked_out, commits_of};
use crate::mail_server::confirm::{LoadMethod, MailServer};
use crate::mail_server::reload;
use crate::node::moment;
use crate::probe::{follow_installed_listeners, own_rules, status, take_baseline};
use crate::report::record_failure;
use crate::{AgentEvent, Error};

/// A trial that has not passed.
struct TrialFailure {
    outcome: TrialOutcome,
    cause: Box<NodeFailure>,
}

impl Run<'_> {
    /// Carries out `NodeAction::Try`.
    pub(super) fn try_tree(&mut self, tree: NodeTree) -> Result<(), Error> {
        let commands = self.commands;
        let Some(mail_server) = &commands.mail_server else { return Ok(()) };
        let mut baseline = None;
        if !self.memory.has_snapshot(tree) {
            self.secure_way_back()?;
            baseline = self.probe_baseline(tree)?;
        }
        let before = self.memory.clone();
        let was_rejected = before.is_rejected(tree);
        // Without a snapshot, the node cannot take edits out to see whether the release works alone.
        let has_new_edits = tree.edits.is_some()
            && tree.edits != before.current().edits
            && before.snapshots().next().is_some();
        let trial = self.memory.begin_trial(tree);
        record_failure(&mut self.state, None);
        let Some(installation) = self.install(tree, before)? else { return Ok(()) };
        let tracked_edits =
            if tree.is_modified() { edit_ids(self.working_copy)?.tracked } else { None };

        let restarts = installation.needs_restart && self.memory.assignment().may_restart;
        let result = self.load(mail_server, trial, restarts, baseline.as_ref());
        let outcome = result.as_ref().err().map_or(TrialOutcome::Passed, |failure| failure.outcome);
        self.memory.end_trial(trial, outcome, &self.facts(), moment::since_boot());
        self.events.needs_poll = true;
        self.state.probe_guard = baseline.filter(|_| result.is_ok()).map(|mut baseline| {
            follow_installed_listeners(self.update.context, &mut baseline);
            Box::new(baseline)
        });

        // Untracked files may differ by now, because a reload or the hook can generate them.
        let edits = edit_ids(self.working_copy)?;
        let is_untouched = edits.tracked == tracked_edits;
        let mut tree = tree;
        // The release has taken over the edits, or `--theirs` has dropped them.
        if trial.is_new
            && result.is_ok()
            && is_untouched
            && tree.is_modified()
            && edits.tracked.is_none()
        {
            tree.edits = edits.all.map(|id| TreeEdits { id, are_tracked: false });
            self.memory.record_placed(tree);
        }
        let checked_out = checked_out(self.working_copy)?;
        self.state.installed = Some(if is_untouched {
            ScannedDirectory { checked_out, edits: edits.all, tree }
        } else {
            ScannedDirectory { checked_out, edits: None, tree: NodeTree { edits: None, ..tree } }
        });
        self.live = ScannedDirectory::with_edits(
            self.working_copy,
            edits,
            self.state.installed,
            Some(&self.memory),
        )?;

        match result {
            Ok(()) => {
                self.show_installation(&installation, tree);
                self.events.load_failure = None;
                if trial.is_new
                    && is_untouched
                    && let Err(error) = self.take_snapshot()
                {
                    self.update.context.emit(AgentEvent::NoSnapshot(&error));
                }
            }
            Err(failure) if was_rejected || !self.memory.is_rejected(tree) => {
                if self.memory.awaits_start() {
                    self.show_installation(&installation, tree);
                }
                self.events.load_failure = Some(failure.cause);
            }
            Err(failure) if trial.is_new && has_new_edits => {
                self.update.context.emit(AgentEvent::EditsFailed(&failure.cause));
            }
            Err(failure) => self.note_rejection(tree, *failure.cause),
        }
        self.settle_removed_edits(installation, tree)
    }

    /// Makes sure that the current tree has a stored snapshot before an update replaces it. The disk may have been
    /// full after its trial, and an update uses up a snapshot that is live. An older snapshot will do if there is one.
    fn secure_way_back(&mut self) -> Result<(), Error> {
        let current = self.memory.current();
        if self.memory.has_snapshot(current) {
            return self.copy_unless_stored();
        }
        let is_intact = self.memory.loaded().is_some() && self.live.tree.is_same(current);
        if is_intact
            && !self.memory.is_withdrawn(current)
            && let Err(error) = self.take_snapshot()
        {
            if !self.memory.snapshots().any(|(tree, _)| self.memory.is_acceptable(tree)) {
                return Err(error);
            }
            self.update.context.emit(AgentEvent::NoSnapshot(&error));
        }
        Ok(())
    }

    /// Has the mail server load the live directory, runs the hook, and tests the result.
    fn load(
        &mut self,
        mail_server: &MailServer<'_>,
        trial: StartedTrial,
        restarts: bool,
        baseline: Option<&ProbeBaseline>,
    ) -> Result<(), TrialFailure> {
        let time_limit = self.time_limit();
        let examine = |cause: Box<NodeFailure>| {
            let outcome = match cause.stage {
                FailureStage::Health => TrialOutcome::Unhealthy,
                _ if mail_server.check_health().is_ok() => TrialOutcome::Failed,
                FailureStage::Reload => TrialOutcome::Down,
                _ => TrialOutcome::Unhealthy,
            };
            TrialFailure { outcome, cause }
        };

        let mut attempt = |method| {
            let mut loaded = mail_server.load(method, time_limit);
            // The load may fail on a file that the hook has installed for the rejected tree.
            if loaded.is_err()
                && !trial.is_new
                && !self.state.hook_paths.is_empty()
                && self.run_hook().is_ok()
            {
                loaded = mail_server.load(method, time_limit);
            }
            loaded?;
            if method == LoadMethod::Restart {
                self.state.restart = None;
            }
            // The health may depend on the hook, and the hook on a mail server that has finished starting.
            let has_hook_failed = self.run_hook().is_err();
            mail_server.verify(method, time_limit, baseline)?;
            // A snapshot has worked with the hook before, so a failure only leaves its paths queued.
            if has_hook_failed && trial.is_new {
                self.run_hook()?;
                mail_server.verify(method, time_limit, baseline)?;
            }
            Ok(())
        };
        let method = LoadMethod::restart_if(restarts && mail_server.can_restart());
        let result = attempt(method).map_err(examine);
        if method == LoadMethod::Reload
            && mail_server.can_restart()
            && result.as_ref().is_err_and(|failure| trial.calls_for_restart(failure.outcome))
        {
            return attempt(LoadMethod::Restart).map_err(examine);
        }
        result
    }

    /// Passes the queued paths to `ECCFG_HOOK`. After a failure, they stay queued.
    pub(super) fn run_hook(&mut self) -> Result<(), Box<NodeFailure>> {
        if let Some(line) =
            self.commands.hook.as_ref().filter(|_| !self.state.hook_paths.is_empty())
        {
            reload::run_hook(self.update.context, line, &self.state.hook_paths)?;
        }
        self.state.hook_paths.clear();
        Ok(())
    }

    /// The checks of the SMTP probe that `tree` has to keep passing. `None` if the probe may not revert it.
    fn probe_baseline(&self, tree: NodeTree) -> Result<Option<ProbeBaseline>, Error> {
        let context = self.update.context;
        let Some(rules) = own_rules(context, self.memory.assignment())? else { return Ok(None) };
        let current = self.memory.current();
        let is_leaving = self.memory.is_withdrawn(current);
        // A stopped candidate must not set the standard for the stable release.
        let is_return = is_leaving && tree.release == self.memory.assignment().stable;
        if is_return {
            return Ok(None);
        }
        // A mail server that is down, or runs files that have not passed, cannot show what has worked.
        let is_healthy = self.memory.health() == NodeHealth::Healthy;
        if (!is_healthy || self.memory.loaded().is_none())
            && let Some(mut earlier) =
                status::earlier_baseline(context, self.working_copy, &rules, tree.release.id())
        {
            earlier.hidden_port.take_if(|_| is_leaving);
            return Ok(Some(earlier));
        }
        if !is_healthy {
            return Ok(None);
        }

        // An undo may close any port. On a new node, only a person knows whether the ports of a distribution's default
        // configuration are receiving mail.
        let is_new_node = self.memory.snapshots().next().is_none()
            || self.working_copy.own_checkout().is_placeholder(current.release.own.commit.into());
        let may_hide = is_leaving || (is_new_node && self.update.mode.retries_rejected);
        let before = current.release.id();
        // Neither the samples nor commits that are lost say where the mail server listens.
        let samples =
            self.working_copy.is_untouched_templates(&commits_of(self.working_copy, before));
        let before = matches!(samples, Ok(false)).then_some(before);
        let mut baseline =
            take_baseline(context, self.working_copy, &rules, before, tree.release.id(), may_hide)?;
        // The site may trust the node's network, although a distribution's default does not.
        if is_new_node {
            baseline.drop_relay_check();
        }
        Ok(Some(baseline))
    }

    /// How long the mail server has to become healthy.
    pub(super) fn time_limit(&self) -> Duration {
        let settings = self.memory.assignment().settings.as_ref();
        Duration::from_secs(settings.map_or(0, |settings| settings.confirm).into())
    }
}
