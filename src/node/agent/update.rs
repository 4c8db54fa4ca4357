//! Updates the working copy to the node's assignment. Shared by `eccfg pull`, `watch` and `rollback`.

use std::cell::Cell;
use std::time::Duration;

use ecconfigd_api::NodeFailure;
use ecconfigd_base::message::Message;
use ecconfigd_client::{Remote, SubclusterHead};
use ecconfigd_momentum::{AutoUpdate, ClusterBoot};
use ecconfigd_worktree::{GLOBAL, MergeStrategy, WorkingCopy, WorkingCopyLock};

use super::assignment::ServerAssignment;
use super::drift::{restore_files, upload_edits};
use super::heads::{confirmed_heads, newest_heads};
use super::report::is_node_working_copy;
use super::run::{self, RunEnd};
use super::state::AgentState;
use crate::lock::IfLocked;
use crate::node::settings::node_settings;
use crate::{AgentEvent, Context, Error, lock};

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
    /// Whether to pull the latest revision even if its rollout has not reached this node.
    pub skips_waves: bool,
}

/// The result of a successful update.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum UpdateResult {
    UpToDate,
    /// Files have changed, or the mail server has reloaded.
    Updated,
    /// Skipped, because cluster.boot does not allow it now or another eccfg holds the lock.
    Postponed,
}

/// How to treat an assignment or a revision that is older than the node's.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum OlderRevision {
    Rejected,
    /// Accepted if a majority of the cluster has nothing newer. An older revision also needs an automatic update.
    AcceptedIfConfirmed,
    Accepted,
}

/// An update of an existing working copy.
pub struct Update<'a> {
    pub context: Context<'a>,
    pub mode: UpdateMode,
    boot: Option<ClusterBoot>,
    /// Whether the last run ended on an unproven release or with a revert, so that a health check is due soon.
    pub is_watched: Cell<bool>,
    /// A failure that the monitor has just found. It stands in for the next health check.
    pub known_failure: Cell<Option<Box<NodeFailure>>>,
}

impl<'a> Update<'a> {
    /// Reads cluster.boot. Returns `None` if this is an automatic update and cluster.boot forbids those.
    pub fn prepare(context: Context<'a>, mode: UpdateMode) -> Result<Option<Self>, Error> {
        let update = Self {
            context,
            mode,
            boot: context.cluster_boot()?,
            is_watched: Cell::new(false),
            known_failure: Cell::new(None),
        };
        if update.mode.is_automatic && update.autoupdate() == AutoUpdate::Never {
            context.emit(AgentEvent::AutomaticUpdatesOff);
            return Ok(None);
        }
        Ok(Some(update))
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
        let result = self.run_until_finished(remote, working_copy, heads, older);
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

    /// Runs the update, and repeats it if another eccfg has overtaken it.
    ///
    /// The first run takes the lock only once it has work to do. If another eccfg has changed the node by then, the
    /// state and the server's response may be out of date, so the next run gets both again while it holds the lock.
    fn run_until_finished(
        &self,
        remote: &mut Remote,
        working_copy: &mut WorkingCopy,
        mut heads: Option<Vec<SubclusterHead>>,
        older: OlderRevision,
    ) -> Result<UpdateResult, Error> {
        let mut lock = None;
        loop {
            let mut state = AgentState::load_for_update(&working_copy.paths.state)?;
            // Only the first run can use the caller's response.
            let mut response = match heads.take() {
                Some(heads) => ServerAssignment::new(remote, working_copy, &heads, &state.memory)?,
                None => self.request_assignment(remote, working_copy, &state, older)?,
            };
            let settings =
                response.assignment.settings.get_or_insert_with(|| node_settings(working_copy));
            // Restoring takes the lock itself, and may schedule a reload, which this run has to carry out.
            if lock.is_none() && self.restore_drift(working_copy, settings.restore_after)? {
                state.memory.reload_pending =
                    AgentState::load(&working_copy.paths.state).memory.reload_pending;
            }

            let end =
                run::execute(self, Some(remote), working_copy, &mut lock, &response, older, state)?;
            match end {
                RunEnd::Finished(result) => return Ok(result),
                RunEnd::Overtaken if lock.is_some() => {}
                RunEnd::Overtaken => {
                    lock = self.lock(working_copy)?;
                    if lock.is_none() {
                        return Ok(UpdateResult::Postponed);
                    }
                }
            }
        }
    }

    /// Requests the node's assignment. With [`OlderRevision::AcceptedIfConfirmed`], the server must first confirm with
    /// a majority that it is up to date, so that an older assignment cannot come from a server that merely lags.
    fn request_assignment(
        &self,
        remote: &mut Remote,
        working_copy: &WorkingCopy,
        state: &AgentState,
        older: OlderRevision,
    ) -> Result<ServerAssignment, Error> {
        let needs_majority = older == OlderRevision::AcceptedIfConfirmed;
        let heads = if needs_majority {
            confirmed_heads(self.context, remote, working_copy, self.mode.skips_waves)?
        } else {
            newest_heads(self.context, remote, working_copy, self.mode.skips_waves)?
        };
        let mut response = ServerAssignment::new(remote, working_copy, &heads, &state.memory)?;
        response.is_confirmed = needs_majority;
        Ok(response)
    }

    /// Reverts the uncommitted changes once they are `restore_after` seconds old. Returns whether this policy
    /// applies to the update, even if there was nothing to revert.
    fn restore_drift(
        &self,
        working_copy: &WorkingCopy,
        restore_after: Option<u32>,
    ) -> Result<bool, Error> {
        let Some(seconds) = restore_after else { return Ok(false) };
        if !self.mode.is_automatic || !is_node_working_copy(self.context, working_copy)? {
            return Ok(false);
        }
        let quiet_time = Duration::from_secs(seconds.into());
        if let Err(error) = restore_files(self.context, working_copy, quiet_time, self.reloads()) {
            self.context.emit(AgentEvent::DriftNotReverted(&error));
        }
        Ok(true)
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
