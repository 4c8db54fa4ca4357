//! What the state machine asks of its caller, and the results.

use ecconfigd_api::ReleaseId;

/// What the caller has to do next.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AgentAction {
    /// Run the health check once. The result is `Succeeded` or `Failed`, or `Rejected` if the mail server is up but
    /// fails a probe that passed before the [untried](super::AgentMemory::is_untried) release.
    CheckHealth,
    /// Fetch a release, run the node's check on it, and check it out. The result is `Installed`, `Rejected` or
    /// `Blocked`. Except after `Installed`, the previous files must be in place, also after a crash.
    Install {
        /// The release to install.
        release: ReleaseId,
        /// Whether to go on to reload the mail server and wait for it to be healthy. If that fails, the previous
        /// files are restored without a reload, and the result is `Failed`.
        is_trial: bool,
        /// Whether the trial may restart the mail server if the change requires that.
        may_restart: bool,
    },
    /// Run the node's check on the checked-out files, which have not been checked yet. The result is `Installed`,
    /// `Rejected` or `Blocked`, and the files stay in place.
    Adopt {
        /// As for `Install`, except that the files are not restored.
        is_trial: bool,
        /// As for `Install`.
        may_restart: bool,
    },
    /// Reload the mail server. The result is `Succeeded` or `Failed`.
    Reload {
        /// Whether to restart it instead, if it was started with options that have changed since.
        may_restart: bool,
    },
    /// Like `Install` without a trial, but set aside the local edits that conflict with the release or fail the check.
    Force(ReleaseId),
    /// Have the mail server load the checked-out release without the local edits that are not known to work. If that
    /// makes it healthy, they are set aside and the result is `Installed`. Otherwise it is `Failed`. It
    /// is `Blocked` if nothing was tried.
    TryWithoutEdits,
    /// Restart a mail server that has died. The result is `Succeeded`, `Failed`, or `Blocked` if it turns out to be
    /// running or the node has no restart command.
    Restart,
    /// The run is over. Store the memory and send a report.
    Done(AgentOutcome),
}

/// The result of an [`AgentAction`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ActionResult {
    /// The action succeeded.
    Succeeded,
    /// The files have passed the check, and the trial if there was one.
    Installed {
        /// Whether the mail server has yet to read changed files. False after a trial.
        needs_reload: bool,
    },
    /// The node's check rejected the files, and the mail server has not seen them.
    Rejected,
    /// The reload or the health check failed.
    Failed,
    /// The files cannot be applied now, for example because of a conflict with local edits. Nothing has changed.
    Blocked,
}

/// How a run ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AgentOutcome {
    /// The node has the release that it should have.
    Current,
    /// The node stays on a release that is newer than its assignment.
    Ahead,
    /// The node has done what it can without a server.
    Offline,
    /// This release has failed on the node, in this run or earlier.
    Failed(ReleaseId),
    /// This release was interrupted, and is not retried until the mail server is healthy.
    Deferred(ReleaseId),
    /// The node cannot apply this release.
    Blocked(ReleaseId),
}
