//! Compares the working copy with a server's response, and starts an update if there is anything to do.

use std::time::Duration;

use ecconfigd_api::Assignment;
use ecconfigd_client::{Remote, SubclusterHead};
use ecconfigd_fleet::node::HealthCheck;
use ecconfigd_worktree::WorkingCopy;

use crate::assignment::{ServerAssignment, commits_of, heads_at};
use crate::checkout::{AllowedHistory, update_checkout};
use crate::drift::{restore_files, upload_edits};
use crate::heads::{confirmed_heads, newest_heads};
use crate::mail_server::{duravip, reload};
use crate::report::is_node_working_copy;
use crate::run::{self, ServerContact};
use crate::state::AgentState;
use crate::update::{OlderRevision, Update, UpdateResult};
use crate::{AgentEvent, Error, monitor, secrets};

impl Update<'_> {
    /// Updates the working copy. `heads` is the server's latest response; without it, the server is polled.
    ///
    /// # Errors
    /// [`Error::Refused`] if the user has to act first, as on a conflict; [`Error::Older`] if the response is older
    /// than the node; [`Error::Rejected`] if the release fails on this node, or failed earlier; [`Error::Reload`] if
    /// the mail server does not reload.
    pub fn run(
        &self,
        remote: &mut Remote,
        working_copy: &mut WorkingCopy,
        heads: Option<Vec<SubclusterHead>>,
        older: OlderRevision,
    ) -> Result<UpdateResult, Error> {
        let result = match self.run_with_lock_if_needed(remote, working_copy, heads, older) {
            Err(error @ Error::Postponed) => {
                self.context.emit(AgentEvent::Postponed(&error));
                Ok(UpdateResult::Postponed)
            }
            result => result,
        };
        // Done last, so that it does not delay a new revision.
        if self.mode.is_automatic
            && !result.as_ref().is_err_and(Error::is_server_specific)
            && is_node_working_copy(self.context, working_copy)?
            && let Err(error) = upload_edits(self.context, remote, working_copy)
        {
            tracing::debug!("cannot upload the patch of local changes: {error}");
        }
        result
    }

    /// Takes the lock only if there may be work to do, so that an idle pull blocks no command.
    fn run_with_lock_if_needed(
        &self,
        remote: &mut Remote,
        working_copy: &mut WorkingCopy,
        heads: Option<Vec<SubclusterHead>>,
        older: OlderRevision,
    ) -> Result<UpdateResult, Error> {
        let is_node = is_node_working_copy(self.context, working_copy)?;
        let mut response = match heads {
            Some(heads) => ServerAssignment::new(self.context, remote, working_copy, &heads)?,
            None => self.request_assignment(remote, working_copy, older)?,
        };
        if is_node {
            self.restore_drift(working_copy, &response.assignment);
        }
        let files_before = working_copy.heads()?;
        let state = AgentState::load_for_update(&working_copy.paths.state)?;
        let check_health = |state| {
            if is_node { monitor::check_all(self.context, state) } else { HealthCheck::Passed }
        };
        let mut health = check_health(&state);

        let release = response.assignment.release;
        if working_copy.is_at(&commits_of(working_copy, release.id()))?
            && (!is_node || self.is_at_rest(working_copy, &state, &response.assignment, &health)?)
        {
            if self.shows_unchanged() {
                self.context.emit(AgentEvent::AtRevisions(&heads_at(working_copy, release)));
                self.explain_assignment(working_copy, &response.assignment);
            }
            return Ok(UpdateResult::UpToDate);
        }

        let Some(lock) = self.lock(working_copy)? else { return Ok(UpdateResult::Postponed) };
        // If another eccfg has acted meanwhile, the response and the health check may be out of date.
        let locked_state = AgentState::load_for_update(&working_copy.paths.state)?;
        let is_current = match (&locked_state.memory, &state.memory) {
            (Some(now), Some(before)) => now.differs_only_in_health(before),
            (now, before) => now == before,
        };
        if !is_current || working_copy.heads()? != files_before {
            response = self.request_assignment(remote, working_copy, older)?;
            health = check_health(&locked_state);
        }
        if is_node {
            let is_trusted = response.is_confirmed || older == OlderRevision::Accepted;
            let server = ServerContact { remote, response: &response, is_trusted };
            return run::execute(self, Some(server), working_copy, &lock, health);
        }
        let allowed = AllowedHistory { ancestors: false, lost: older == OlderRevision::Accepted };
        update_checkout(self, remote, working_copy, &lock, response.assignment.release, allowed)
    }

    /// Whether a node that has checked out its assigned release has nothing to do or to store.
    fn is_at_rest(
        &self,
        working_copy: &WorkingCopy,
        state: &AgentState,
        assignment: &Assignment,
        health: &HealthCheck,
    ) -> Result<bool, Error> {
        let Some(memory) = &state.memory else { return Ok(false) };
        let is_loaded = if reload::is_enabled(self.context)? {
            memory.is_at_rest()
                && !monitor::is_news(health, state)
                && !duravip::is_due(self.context)
        } else {
            memory.is_assigned(memory.current())
        };
        Ok(is_loaded
            && memory.assignment() == assignment
            && !self.mode.retries_rejected
            && !state.has_unfinished_work()
            && secrets::needed_now(self.context, working_copy)?.is_empty()
            && !working_copy.secrets().need_repair()?)
    }

    /// Requests the node's assignment. With [`OlderRevision::AcceptedIfConfirmed`], the server must first confirm with
    /// a majority that it is up to date, so that an older assignment cannot come from a server that merely lags.
    fn request_assignment(
        &self,
        remote: &mut Remote,
        working_copy: &WorkingCopy,
        older: OlderRevision,
    ) -> Result<ServerAssignment, Error> {
        let needs_majority = older == OlderRevision::AcceptedIfConfirmed;
        let heads = if needs_majority {
            confirmed_heads(self.context, remote, working_copy, self.mode.entry)?
        } else {
            newest_heads(self.context, remote, working_copy, self.mode.entry)?
        };
        let mut response = ServerAssignment::new(self.context, remote, working_copy, &heads)?;
        response.is_confirmed = needs_majority;
        Ok(response)
    }

    /// With `drift = restore`, an automatic update first discards the uncommitted changes that are old enough.
    fn restore_drift(&self, working_copy: &WorkingCopy, assignment: &Assignment) {
        if let Some(seconds) =
            assignment.settings.as_ref().and_then(|settings| settings.restore_after)
            && self.mode.is_automatic
            && !assignment.is_held
            && let Err(error) =
                restore_files(self.context, working_copy, Duration::from_secs(seconds.into()))
        {
            self.context.emit(AgentEvent::DriftNotReverted(&error));
        }
    }
}
