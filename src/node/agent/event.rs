//! What the agent reports while it works. The [`AgentHost`](super::AgentHost) decides how to show it.

use std::path::Path;
use std::time::Duration;

use ecconfigd_api::NodeFailure;
use ecconfigd_client::SubclusterHead;
use ecconfigd_momentum::Address;
use ecconfigd_worktree::{MergeConflict, SavedEdits, UpdatedFiles, WorkingCopy};

use super::Error;

/// Something that the user should know about. Paths are relative to the working copy.
#[derive(Clone, Copy)]
#[expect(missing_docs, reason = "the comment of each variant covers its fields")]
pub enum AgentEvent<'a> {
    /// Another process has locked the working copy, and the agent waits for it.
    WaitingForLock,
    /// Another process has locked the working copy, and the agent does not wait.
    SkippedWhileLocked,
    /// cluster.boot forbids automatic updates.
    AutomaticUpdatesOff,
    /// An automatic update has to wait, for this reason.
    Postponed(&'a Error),
    /// A server responds again after an error.
    Reconnected(&'a Address),
    /// The node moves to a revision that does not follow its own.
    SwitchingToOlder { subcluster: &'a str, server: &'a Address, copy: &'a Path },
    /// The node returns to an earlier revision of `subcluster`, because the rollout of its `own` one has ended.
    RevertingStoppedRollout { subcluster: &'a str, own: &'a str },
    /// A revision that is newer than the node's was stopped.
    HeldBack { subcluster: &'a str },
    /// A manual pull waits for the mail server that goes first, which may be this one. `bake` is in seconds.
    AwaitingVerdict { is_first: bool, bake: u32 },
    /// A manual pull ends without the change that it has waited for, whose rollout now waits for a person.
    RolloutWaits,
    /// The assigned release is the packaged templates, so the node keeps its files.
    TemplatesNotLoaded,
    /// The node is held, and so gets no newer revisions.
    NodeHeld,
    /// The node is held, because its release is from a history that the servers have lost.
    NodeAhead { subcluster: &'a str },
    /// The files of a release have been checked out.
    FilesUpdated { updated: &'a UpdatedFiles, is_new_release: bool },
    /// The working copy is at these revisions.
    AtRevisions(&'a [SubclusterHead]),
    /// The whole tree was exchanged. `directory` was the current directory before that.
    TreeReplaced { working_copy: &'a WorkingCopy, directory: &'a Path },
    /// Local edits conflict with the new revision.
    Conflicts(&'a [MergeConflict]),
    /// Edits that were made during an update could not be merged, and were saved at these paths.
    EditsSetAside(&'a [Vec<u8>]),
    /// A revert has taken local edits out of the tree, because they conflict with it or may have failed.
    UntestedEditsSetAside(&'a SavedEdits),
    /// These files did not match their secrets, and were rewritten.
    PlaintextsRepaired(&'a [Vec<u8>]),
    /// An uncommitted change was reverted, as the settings require.
    DriftReverted { path: &'a [u8], backup: Option<&'a [u8]> },
    /// An uncommitted change could not be reverted.
    DriftNotReverted(&'a Error),
    /// The running configuration is too large to look for drift in it.
    RunningNotCompared,
    /// An update that was interrupted before it passed its checks has been reverted.
    InterruptedUpdateReverted,
    /// The mail server has failed with new local edits, which were tried before the next release.
    EditsFailed(&'a NodeFailure),
    /// A tree has passed its trial, but the node cannot keep a copy to revert to.
    NoSnapshot(&'a Error),
    /// The mail server has to reload, but its console is not installed and `variable` is not set.
    NoReloadCommand { variable: &'a str },
    /// The mail server is about to be reloaded a second time, for a listener that has moved.
    ReloadingAgain,
    /// The console has neither confirmed nor rejected a reload, with this answer. Reported once for each answer.
    UnrecognizedReloadAnswer(&'a str),
    /// The command that synchronizes the owners of DuraVIP addresses has failed after a reload.
    DuravipNotAnnounced(&'a NodeFailure),
    /// This service, or else the mail server, is about to be restarted.
    Restarting(Option<&'a str>),
    /// A change takes effect only after a restart of the mail server.
    RestartNeeded { reason: &'a str },
    /// It could not be determined whether a change needs a restart.
    RestartUnknown(&'a Error),
    /// The mail server is not healthy yet after it has loaded the files.
    WaitingForHealth { time_limit: Duration },
    /// A mail server that was healthy has failed its health check, and no release is at fault.
    Unhealthy(&'a NodeFailure),
    /// A health check has failed, and the update waits until the mail server is healthy or the `confirm` time ends.
    HealthUndecided,
    /// These checks of the SMTP probe already fail, so they are not part of the trial.
    ProbeFailedBeforeUpdate(&'a [String]),
    /// The hook has failed in an update that ends with a more important error.
    HookFailed(&'a Error),
    /// The traffic counters have stopped being readable.
    CountersUnreadable { cause: &'a str },
    /// The counters come from a console command that is dangerous to poll.
    PollingConsole,
    /// A variable is not set, but shell code in this line of the `environment` file might set it.
    VariableMayBeHidden { name: &'a str, line: usize },
    /// An error after which the agent continues.
    Failed(&'a Error),
    /// A release has failed for the first time. The update also returns this error, but later automatic ones do not.
    Rejected(&'a Error),
    /// In a preview: what a pull would do to the files.
    WouldUpdate { files: &'a UpdatedFiles, conflicts: &'a [MergeConflict] },
    /// In a preview: the new files pass the configuration check.
    WouldPassCheck,
    /// In a preview: the configuration check cannot run.
    CheckNeedsInstalledFiles,
    /// In a preview: a change would need a restart of the mail server.
    WouldNeedRestart { reason: &'a str },
}
