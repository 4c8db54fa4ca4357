//! Updates the working copy to the node's assignment. Shared by `eccfg pull`, `watch` and `rollback`.

use std::cell::Cell;
use std::time::Duration;

use ecconfigd_api::{Assignment, PullWait};
use ecconfigd_base::message::Message;
use ecconfigd_client::{Remote, SubclusterHead, WaveEntry};
use ecconfigd_momentum::{AutoUpdate, ClusterBoot};
use ecconfigd_worktree::{GLOBAL, MergeStrategy, WorkingCopy, WorkingCopyLock};

use super::assignment::{ServerAssignment, commits_of, heads_at};
use super::checkout::{AllowedHistory, update_checkout};
use super::drift::{restore_files, upload_edits};
use super::heads::{confirmed_heads, newest_heads};
use super::report::is_node_working_copy;
use super::run::{self, ServerContact};
use super::state::AgentState;
use crate::lock::IfLocked;
use crate::mail_server::{duravip, reload};
use crate::monitor::HealthCheck;
use crate::{AgentEvent, Context, Error, lock, secrets};

/// How to update the working copy. The default is a manual update to the assigned release.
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
    /// Whether the node asks for a release whose rollout has not reached it.
    pub entry: WaveEntry,
}

/// The result of a successful update.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum UpdateResult {
    UpToDate,
    /// Files have changed, or the mail server has reloaded.
    Updated,
    /// Skipped, because cluster.boot does not allow it now or another eccfg holds the lock.
    Postponed,
    /// A health check has failed, and the update has to be repeated until the `confirm` time decides.
    Waiting,
}

/// How to treat an assignment or a revision that is older than the node's.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum OlderRevision {
    Rejected,
    /// An assignment is accepted if a majority of the cluster has nothing newer. An older revision also needs a person's
    /// decision, which the assignment brings.
    AcceptedIfConfirmed,
    Accepted,
}

/// An update of an existing working copy.
pub struct Update<'a> {
    pub context: Context<'a>,
    pub mode: UpdateMode,
    boot: Option<ClusterBoot>,
    /// Whether the last run has left the node watching a release or looking for one, so that another is due soon.
    pub is_watched: Cell<bool>,
    /// What the server has told a manual pull to wait for.
    pub pull_wait: Cell<Option<PullWait>>,
}

impl<'a> Update<'a> {
    /// Reads cluster.boot.
    pub fn new(context: Context<'a>, mode: UpdateMode) -> Result<Self, Error> {
        Ok(Self {
            context,
            mode,
            boot: context.cluster_boot()?,
            is_watched: Cell::new(false),
            pull_wait: Cell::new(None),
        })
    }

    /// Like [`Self::new`], but notifies the user and returns `None` unless the update [is allowed](Self::is_allowed).
    pub fn prepare(context: Context<'a>, mode: UpdateMode) -> Result<Option<Self>, Error> {
        let update = Some(Self::new(context, mode)?).filter(Self::is_allowed);
        if update.is_none() {
            context.emit(AgentEvent::AutomaticUpdatesOff);
        }
        Ok(update)
    }

    /// False if this is an automatic update, and cluster.boot forbids those.
    pub fn is_allowed(&self) -> bool {
        !self.mode.is_automatic || self.autoupdate() != AutoUpdate::Never
    }

    pub fn autoupdate(&self) -> AutoUpdate {
        self.boot.as_ref().map_or(AutoUpdate::Always, |boot| boot.autoupdate)
    }

    /// Whether cluster.boot allows reloading the mail server.
    pub fn reloads(&self) -> bool {
        self.context.is_node() && self.boot.as_ref().is_none_or(|boot| boot.reload_config_on_update)
    }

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
            if is_node { HealthCheck::run(self.context, state) } else { HealthCheck::Passed }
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
            memory.is_at_rest() && health.changes_nothing(state) && !duravip::is_due(self.context)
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

    /// Whether to print the revisions if nothing has changed. A pull that waits does so only at its end.
    pub fn shows_unchanged(&self) -> bool {
        !self.mode.is_automatic && self.pull_wait.get().is_none()
    }

    /// Tells a user whose pull has changed nothing why the node may lack the latest revision.
    pub fn explain_assignment(&self, working_copy: &WorkingCopy, assignment: &Assignment) {
        let subcluster = &working_copy.own_checkout().subcluster;
        if assignment.is_held && !assignment.lost.is_empty() {
            self.context.emit(AgentEvent::NodeAhead { subcluster });
        } else if assignment.is_held {
            self.context.emit(AgentEvent::NodeHeld);
        } else if assignment.is_stopped() {
            self.context.emit(AgentEvent::HeldBack { subcluster });
        }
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

    /// Locks the working copy, and reopens it if necessary. `None` if the update is skipped instead.
    pub fn lock(&self, working_copy: &mut WorkingCopy) -> Result<Option<WorkingCopyLock>, Error> {
        let if_locked = if self.mode.skips_if_locked { IfLocked::Skip } else { IfLocked::Wait };
        let lock = lock::acquire_opened(self.context, working_copy, if_locked)?;
        // Reopening the working copy forgets a switch to another subcluster.
        self.follow_cluster_boot(working_copy)?;
        Ok(lock)
    }

    pub fn follow_cluster_boot(&self, working_copy: &mut WorkingCopy) -> Result<(), Error> {
        follow_cluster_boot(self.context, self.boot.as_ref(), working_copy)
    }
}

/// Opens the working copy for an update to the subcluster named in cluster.boot, which may have changed since the
/// last update.
///
/// # Errors
/// If it cannot be opened, or [`Error::Refused`] if the node cannot switch subclusters by itself.
pub fn working_copy_to_update(context: Context<'_>) -> Result<WorkingCopy, Error> {
    lock::recover_update(context)?;
    let mut working_copy = context.host.open_working_copy()?;
    follow_cluster_boot(context, context.cluster_boot()?.as_ref(), &mut working_copy)?;
    Ok(working_copy)
}

/// Points the next update at the subcluster that cluster.boot names.
///
/// # Errors
/// [`Error::Refused`] if the node cannot switch subclusters by itself.
pub fn follow_cluster_boot(
    context: Context<'_>,
    boot: Option<&ClusterBoot>,
    working_copy: &mut WorkingCopy,
) -> Result<(), Error> {
    let current = &working_copy.own_checkout().subcluster;
    let Some(boot) = boot.filter(|boot| boot.cluster_name != *current) else { return Ok(()) };
    // cluster.boot applies only to the node's own working copy.
    if !is_node_working_copy(context, working_copy)? {
        return Ok(());
    }
    if current == GLOBAL || boot.cluster_name == GLOBAL {
        return Err(Error::refused(
            Message::new(format!(
                "cluster.boot names subcluster {}, but {} is a working copy of {current}",
                boot.cluster_name,
                working_copy.paths.tree.display()
            ))
            .note("a pull cannot switch to or from global"),
            ["to switch, move the working copy away and run `eccfg bootstrap HOST`"],
        ));
    }
    working_copy.move_to(&boot.cluster_name);
    Ok(())
}
