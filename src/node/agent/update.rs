//! How an update was requested, and what cluster.boot allows. Shared by `eccfg pull`, `watch` and `rollback`.

use std::cell::Cell;

use ecconfigd_api::{Assignment, PullWait};
use ecconfigd_base::message::Message;
use ecconfigd_client::WaveEntry;
use ecconfigd_momentum::{AutoUpdate, ClusterBoot};
use ecconfigd_worktree::{GLOBAL, MergeStrategy, WorkingCopy, WorkingCopyLock};

use super::report::is_node_working_copy;
use crate::lock::IfLocked;
use crate::{AgentEvent, Context, Error, lock};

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
