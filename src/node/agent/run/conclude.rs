//! The end of a run: its result, its closing messages and the cleanup.

use ecconfigd_api::{NodeFailure, NodeHealth};
use ecconfigd_fleet::node::{NodeHost, NodeMemory, NodeTree, RunEnd};
use ecconfigd_worktree::{Snapshots, TreeId};

use super::{Run, secrets};
use crate::assignment::heads_at;
use crate::checkout::combine_packs;
use crate::error::rejection::{IncomingRevisions, UpdateRejection};
use crate::mail_server::reload::ReloadError;
use crate::mail_server::traffic::MailCounters;
use crate::mail_server::{duravip, reload, restart};
use crate::report::record_failure;
use crate::update::UpdateResult;
use crate::{AgentEvent, Error};

impl Run<'_> {
    /// Ends a run that has no action left.
    pub(super) fn conclude(
        mut self,
        memory: &NodeMemory,
        end: RunEnd<Error>,
    ) -> Result<UpdateResult, Error> {
        let unchanged = if end.is_waiting { UpdateResult::Waiting } else { UpdateResult::UpToDate };
        let context = self.update.context;
        // A health check alone neither retries nor resolves what the last update has left.
        let is_update = self.remote.is_some() || self.events.has_acted;
        let mut result = self.result(memory, end.obstacle);
        self.show_outcome(memory);
        self.retry_announcement(memory);

        let is_loaded = memory.loaded().is_some() || !self.has_mail_server();
        if is_update
            && is_loaded
            && !memory.assignment().is_held
            && !self.state.hook_paths.is_empty()
        {
            // Stored first, so that a crash in the hook repeats the hook and not the update.
            let stored = self.store(memory);
            let hook = self
                .run_hook()
                .map(drop)
                .map_err(|failure| Error::from(ReloadError::Hook(failure)));
            match (&result, hook) {
                (Err(_), Err(error)) => context.emit(AgentEvent::HookFailed(&error)),
                (_, hook) => result = result.and(hook).and(stored),
            }
            self.events.has_acted = true;
        }
        if is_update {
            // Another server may succeed, so that is no failure of the node, for which a wave would skip it.
            let error = result.as_ref().err().filter(|error| !error.is_server_specific());
            record_failure(&mut self.state, error);
        }
        self.track_found_edits(memory);
        self.state.restart.take_if(|pending| pending.is_done());
        match self.store(memory) {
            Ok(()) => self.clean_up(memory),
            Err(error) if self.events.has_acted && self.has_mail_server() => {
                result = result.and(Err(error))
            }
            Err(error) => tracing::debug!("{error}"),
        }
        self.update
            .is_watched
            .set(self.has_mail_server() && (memory.is_watching() || !memory.is_settled()));

        match result {
            Err(error @ Error::Rejected { is_repeat: false, .. }) => {
                context.emit(AgentEvent::Rejected(&error));
                Err(error)
            }
            _ if unchanged == UpdateResult::Waiting => Ok(unchanged),
            // Already reported. Otherwise the timer would repeat the error every minute.
            Err(Error::Reload(ReloadError::Load { .. }))
                if self.update.mode.is_automatic && !self.events.has_acted =>
            {
                Ok(unchanged)
            }
            Err(error) => Err(error),
            Ok(()) if self.events.has_acted => Ok(UpdateResult::Updated),
            Ok(()) => Ok(unchanged),
        }
    }

    /// The most important error of the run.
    fn result(&mut self, memory: &NodeMemory, obstacle: Option<Error>) -> Result<(), Error> {
        let context = self.update.context;
        // The failure of an earlier run stands until a trial passes.
        let earlier = self.state.failure_details.clone().filter(|_| !memory.is_settled());
        let awaits_start = memory.awaits_start();
        let load_failure =
            self.events.load_failure.take().or(earlier.filter(|_| self.has_mail_server()));
        let load_error =
            load_failure.map(|failure| Error::from(ReloadError::Load { failure, awaits_start }));

        if let Some((tree, failure)) = self.events.rejected.take() {
            for error in load_error.iter().chain(&obstacle) {
                context.emit(AgentEvent::Failed(error));
            }
            return Err(self.rejection(memory, tree, failure, false));
        }
        if let Some(error) = obstacle.or(load_error) {
            return Err(error);
        }
        if self.remote.is_none() || memory.assignment().is_held {
            return Ok(());
        }
        let Some(assigned) = memory.assigned_tree() else { return Ok(()) };
        if memory.has_rejected_assignment(self.has_mail_server()) {
            return Err(self.rejection(memory, assigned, self.state.cause(memory), true));
        }
        Ok(())
    }

    fn rejection(
        &self,
        memory: &NodeMemory,
        tree: NodeTree,
        failure: NodeFailure,
        is_repeat: bool,
    ) -> Error {
        let assignment = memory.assignment();
        let mut rejection = UpdateRejection::new(failure, self.incoming(memory, tree));
        rejection.is_reverted = self.live.tree.files != tree.files;
        if tree.release != assignment.stable {
            rejection.rollout = Some(self.working_copy.own_checkout().subcluster.clone());
            rejection.stable = assignment.is_in_wave.then_some(assignment.stable);
        }
        Error::Rejected { rejection: Box::new(rejection), is_repeat }
    }

    /// The revisions that `tree` adds to what the node runs without it.
    pub(super) fn incoming(&self, memory: &NodeMemory, tree: NodeTree) -> IncomingRevisions {
        let snapshots = memory.snapshots().map(|(snapshot, _)| snapshot);
        let mut known = [memory.current()].into_iter().chain(snapshots);
        let other = known.find(|other| other.files != tree.files);
        let before = other.map_or(memory.assignment().stable, |other| other.release);
        IncomingRevisions::between(self.working_copy, before.id(), tree.release.id())
    }

    /// Shows the closing messages of a run.
    fn show_outcome(&mut self, memory: &NodeMemory) {
        let context = self.update.context;
        let assignment = memory.assignment();
        if let Some(directory) = self.directory.as_ref().filter(|_| self.events.has_replaced_tree) {
            context.emit(AgentEvent::TreeReplaced { working_copy: self.working_copy, directory });
        }
        if self.events.has_acted {
            restart::warn(
                context,
                self.state.restart.as_ref().filter(|_| self.events.needs_restart),
            );
        }
        // An automatic update stays silent, because the timer would print this every minute.
        if self.update.shows_unchanged() && self.remote.is_some() && !self.events.has_acted {
            if memory.is_assigned(memory.current()) || assignment.is_held {
                context.emit(AgentEvent::AtRevisions(&heads_at(
                    self.working_copy,
                    self.live.tree.release,
                )));
            }
            let is_left_out = !assignment.is_held && !memory.is_assigned(memory.current());
            let live = self.live(memory);
            if is_left_out
                && memory.assigned_tree().is_some_and(|tree| memory.is_templates(tree, &live))
            {
                context.emit(AgentEvent::TemplatesNotLoaded);
            }
            self.update.explain_assignment(self.working_copy, assignment);
        }
        if self.has_mail_server() {
            self.state.warned_of_no_reload = false;
        } else if self.update.reloads()
            && self.events.has_installed
            && !self.state.warned_of_no_reload
        {
            self.state.warned_of_no_reload = true;
            reload::warn_of_missing_command(context);
        }
    }

    /// Follows the found edits while a person prepares their commit. Only a stable release ends them, because a
    /// rollout may still be stopped.
    fn track_found_edits(&mut self, memory: &NodeMemory) {
        if self.live.tree.release != memory.assignment().stable {
            return;
        }
        let state = &mut self.state;
        state.has_found_edits &= self.live.tree.is_modified();
        let is_found = state.has_found_edits || state.found_edits == self.live.edits;
        state.found_edits = self.live.edits.filter(|_| is_found);
    }

    /// Repeats a DuraVIP announcement that is still due after a reload.
    fn retry_announcement(&self, memory: &NodeMemory) {
        let context = self.update.context;
        let is_running = memory.loaded().is_some() && memory.health() == NodeHealth::Healthy;
        // The load has already reported the failure, and the node's report keeps showing it.
        if is_running
            && duravip::is_due(context)
            && let Err(failure) = duravip::announce(context)
        {
            tracing::debug!("cannot announce the view to DuraVIP: {}", failure.cause());
        }
    }

    /// Deletes what the stored state no longer needs, and passes on what the run has found out.
    fn clean_up(&mut self, memory: &NodeMemory) {
        if let Some(loaded) = memory.loaded()
            && let Some(counters) = MailCounters::of(self.update.context)
        {
            counters.follow_release(loaded.release.id(), Some(memory.assignment().stable.id()));
        }
        let kept = Vec::from_iter(memory.snapshots().map(|(_, copy)| TreeId(copy)));
        if let Err(error) = Snapshots::of(self.working_copy, self.lock)
            .and_then(|snapshots| snapshots.retain(&kept))
        {
            tracing::debug!("cannot delete old snapshots: {error}");
        }
        secrets::prune(self, memory);
        if self.events.has_acted {
            combine_packs(self.working_copy);
        }
    }
}
