//! `/subclusters/NAME/rollout`: the status of a rollout, its history, and the commands that control it. Times are Unix
//! seconds.

mod stop;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use strum::IntoStaticStr;

use ecconfigd_git::protocol::Id;

pub use self::stop::{FailedNode, RolloutStop, StoppedRange};
use crate::gate_text::counted;
use crate::{GateResult, GateVerdict, NumberedCommit, Release, ReleaseId, is_default};

/// The response to `GET` and `POST /subclusters/NAME/rollout`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct RolloutStatus {
    /// The name of the subcluster.
    pub subcluster: String,
    /// The state of `release`.
    pub state: RolloutPhase,
    /// The release that commands act on; `None` in an empty repository.
    pub release: Option<Release>,
    /// The subcluster's revision in `release`.
    pub revision: Option<u64>,
    /// The commit of `revision`.
    #[schemars(with = "Option<crate::ObjectIdSchema>")]
    pub commit: Option<Id>,
    /// The last release whose rollout completed.
    pub stable: Option<Release>,
    /// The subcluster's revision in `stable`.
    pub completed: Option<u64>,
    /// The newest release, if it has changes that wait behind `release`.
    pub queued: Option<Release>,
    /// The revisions after `stable`, up to `queued` or `release`: the newest of each repository, newest first. Changes
    /// to the settings alone are omitted.
    #[serde(skip_serializing_if = "is_default")]
    pub includes: Vec<IncludedRevision>,
    /// Why the rollout is stopped, paused, blocked or waiting for a maintenance window, on one line.
    pub reason: Option<String>,
    /// Whether `release` goes, or went, to all nodes together.
    #[serde(skip_serializing_if = "is_default")]
    pub is_direct: bool,
    /// The current wave, starting at 1; `None` unless a rollout in waves is in progress or has stopped.
    pub wave: Option<usize>,
    /// The total number of waves; `None` whenever `wave` is `None`.
    pub waves: Option<usize>,
    /// All waves with their nodes. Empty if no rollout is in progress, or if the leader cannot be reached.
    pub plan: Vec<WaveStatus>,
    /// The waves that a stopped or complete rollout had started.
    #[serde(skip_serializing_if = "is_default")]
    pub ended_waves: Vec<WaveRecord>,
    /// When the rollout started.
    pub started: Option<u64>,
    /// What has to happen next.
    pub waiting: Option<RolloutWait>,
    /// When the last bake time ends if all nodes update without delay; `None` unless the rollout is running
    /// and can end before its maintenance window closes.
    pub expected_end: Option<u64>,
    /// The maintenance windows that apply; `None` if there are none, or if the leader cannot be reached.
    #[serde(skip_serializing_if = "is_default")]
    pub window: Option<Box<WindowStatus>>,
    /// Whether a freeze holds back new revisions, even if none is waiting.
    #[serde(skip_serializing_if = "is_default")]
    pub freeze: bool,
    /// The reason that was given for the freeze.
    #[serde(skip_serializing_if = "is_default")]
    pub freeze_reason: Option<String>,
    /// The details of a stop.
    pub stop: Option<RolloutStop>,
    /// The gates' verdict on each wave so far, in order. That on a wave which is still updating or baking is
    /// provisional, unless it is `failed`. Once the rollout has ended, only [`RolloutRecord::gates`] remains.
    #[serde(skip_serializing_if = "is_default")]
    pub gates: Vec<WaveVerdict>,
    /// The nodes whose mail servers need a restart. The changes that require it are unverified on these nodes.
    pub needs_restart: NodeSample,
    /// For `global`: the status of each subcluster in which a change to `global` is pending.
    #[serde(skip_serializing_if = "is_default")]
    pub subclusters: Vec<RolloutStatus>,
}

/// The maintenance windows of a subcluster. Windows that overlap or adjoin count as one.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct WindowStatus {
    /// The windows as they are written in the settings, such as `Mon-Fri 22:00-02:00`.
    pub times: Vec<String>,
    /// The name of their time zone.
    pub time_zone: String,
    /// Whether rollouts and waves may start now.
    pub is_open: bool,
    /// When the window opens; `None` if it is open, or if the leader cannot read the time zone.
    pub opens: Option<u64>,
    /// When the window closes; `None` if it is closed or always open.
    pub closes: Option<u64>,
    /// `opens` or `closes` in the time zone, such as `Mon 2026-11-23 22:00 CET`.
    pub local_time: Option<String>,
}

impl WindowStatus {
    /// Completes the phrase "the maintenance window".
    pub fn summary(&self) -> String {
        match &self.local_time {
            Some(time) if self.is_open => format!("is open until {time}"),
            Some(time) => format!("opens {time}"),
            None if self.is_open => "is always open".to_owned(),
            None => {
                format!(
                    "stays closed, because the servers disagree on the time or cannot read time zone {}",
                    self.time_zone
                )
            }
        }
    }
}

/// A revision in a list of changes.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct IncludedRevision {
    /// The subcluster whose repository has the revision, which may be `global`.
    pub subcluster: String,
    /// The revision number.
    pub revision: u64,
    /// The ID of the change that has the revision: the last commit of its first part.
    #[schemars(with = "crate::ObjectIdSchema")]
    pub change: Id,
    /// The author's name.
    pub author: String,
    /// The first line of the commit message.
    pub subject: String,
}

/// Such as `revision 14 of default by postmaster: Add a relay`.
impl std::fmt::Display for IncludedRevision {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let Self { subcluster, revision, author, subject, .. } = self;
        write!(f, "revision {revision} of {subcluster} by {author}: {subject}")
    }
}

/// The state of a release.
#[derive(
    Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, IntoStaticStr, JsonSchema,
)]
#[serde(rename_all = "lowercase")]
#[strum(serialize_all = "lowercase")]
pub enum RolloutPhase {
    /// The subcluster has no release yet.
    #[default]
    None,
    /// A wave is in progress or about to start.
    Running,
    /// Paused by an administrator.
    Paused,
    /// Held back by `freeze`.
    Frozen,
    /// The rollout cannot advance until something changes.
    Blocked,
    /// Stopped because nodes failed or an administrator aborted the rollout.
    Stopped,
    /// The release is stable, and assigned to all nodes that are not held.
    Complete,
    /// A phase from a later version.
    #[serde(other)]
    Unknown,
}

/// One wave of a rollout. The nodes of a wave that has not started are an estimate.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct WaveStatus {
    /// The name of a node or group, or a percentage such as `10%`.
    pub name: String,
    /// How far the wave has advanced.
    pub state: WaveState,
    /// The nodes that have not been assigned the release yet.
    pub pending: NodeSample,
    /// The nodes that have been assigned the release and have not loaded it yet.
    pub updating: NodeSample,
    /// The nodes that run the release and are healthy.
    pub healthy: NodeSample,
    /// The nodes that have failed.
    pub failed: NodeSample,
    /// The nodes that neither pass nor fail the wave, for example because they are held, silent or edited.
    pub skipped: NodeSample,
}

/// How far a wave has advanced.
#[derive(
    Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, IntoStaticStr, JsonSchema,
)]
#[serde(rename_all = "lowercase")]
#[strum(serialize_all = "lowercase")]
pub enum WaveState {
    /// Its nodes are installing the release.
    Updating,
    /// The bake time is running.
    Baking,
    /// The wave has passed.
    Passed,
    /// The wave has not started. Also stands for states from a later version.
    #[default]
    #[serde(other)]
    Pending,
}

/// What the gates have concluded about one wave.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize, JsonSchema)]
pub struct WaveVerdict {
    /// The wave, starting at 1.
    pub wave: usize,
    /// The conclusion of all gates together.
    pub verdict: GateVerdict,
    /// Whether the verdict controls the rollout. It does not with `gates = report`.
    pub is_enforced: bool,
    /// The wave's mail servers that run the release.
    #[serde(default)]
    pub nodes: NodeSample,
    /// The result of each gate. Older verdicts keep only the gates that failed.
    #[serde(default)]
    pub results: Vec<GateResult>,
}

/// A set of nodes that may be too large to list.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct NodeSample {
    /// The number of nodes.
    pub count: usize,
    /// Up to [`Self::MAX_NAMES`] of their names, sorted.
    pub names: Vec<String>,
}

impl NodeSample {
    /// Maximum length of `names`.
    pub const MAX_NAMES: usize = 20;

    /// Lists the nodes, such as `mta1, mta2 and 30 more`. Without names, only counts them. `clean` makes a name
    /// safe to show.
    pub fn describe(&self, clean: fn(&str) -> String) -> String {
        let listed =
            Vec::from_iter(self.names.iter().take(Self::MAX_NAMES).map(|name| clean(name)));
        if listed.is_empty() {
            return counted(self.count as u64, "node");
        }
        match self.count.saturating_sub(listed.len()) {
            0 => listed.join(", "),
            more => format!("{} and {more} more", listed.join(", ")),
        }
    }

    /// Counts a node, and lists it if it sorts among the first.
    pub fn add(&mut self, node: &str) {
        self.count += 1;
        let position = self.names.partition_point(|name| name.as_str() < node);
        if position < Self::MAX_NAMES {
            self.names.insert(position, node.to_owned());
            self.names.truncate(Self::MAX_NAMES);
        }
    }
}

/// What a rollout is waiting for.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct RolloutWait {
    /// The event.
    #[serde(rename = "for")]
    pub reason: WaitReason,
    /// The nodes that it depends on.
    pub nodes: NodeSample,
    /// When the bake time ends, the window opens, or the first of `nodes` times out. `None` if there is no deadline.
    pub until: Option<u64>,
}

/// The event that a rollout is waiting for.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum WaitReason {
    /// Nodes have to load the release.
    Updates,
    /// The bake time has to end.
    Bake,
    /// The bake time is over, but the gates need more traffic for a verdict.
    Traffic,
    /// Registered nodes have to report to a new leader.
    MissingNodes,
    /// No mail server that counts is left to confirm the release. The rollout is blocked.
    MailServer,
    /// An administrator has to resume the rollout.
    Resume,
    /// The freeze has to end.
    Freeze,
    /// A maintenance window has to open.
    Window,
    /// The subcluster has no nodes, so a change to `global` has to complete in the others first.
    OtherSubclusters,
    /// The leader has to start the rollout, or cannot be reached. Also stands for reasons from a later version.
    #[default]
    #[serde(other)]
    Leader,
}

/// A finished rollout: an element of `GET /subclusters/NAME/rollout/history`, which is sorted newest first.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize, JsonSchema)]
pub struct RolloutRecord {
    /// The release that was rolled out.
    pub release: Release,
    /// The release that was stable before.
    pub base: Release,
    /// When the rollout started.
    pub started: u64,
    /// When it ended.
    pub ended: u64,
    /// Whether it went to all nodes together.
    #[serde(default, skip_serializing_if = "is_default")]
    pub is_direct: bool,
    /// The waves that it started.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub waves: Vec<WaveRecord>,
    /// How it ended.
    pub outcome: RolloutOutcome,
    /// Why it stopped, on one line.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reason: Option<String>,
    /// The other subcluster whose stop ended this rollout, if any.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub stopped_in: Option<String>,
    /// The worst verdict of the gates on any of its waves.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub gates: Option<WaveVerdict>,
}

/// One wave of a finished rollout.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize, JsonSchema)]
pub struct WaveRecord {
    /// The name of a node or group, or a percentage such as `10%`.
    pub name: String,
    /// When the wave started.
    pub started: u64,
    /// The nodes that counted in it. Older rollouts keep fewer names.
    pub nodes: NodeSample,
}

/// How a rollout ended.
#[derive(
    Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize, IntoStaticStr, JsonSchema,
)]
#[serde(rename_all = "lowercase")]
#[strum(serialize_all = "lowercase")]
pub enum RolloutOutcome {
    /// The release became stable.
    Complete,
    /// A newer release or a promotion replaced it.
    Replaced,
    /// One of its changes was undone or reverted.
    Undone,
    /// Nodes or gates failed.
    Stopped,
    /// An administrator aborted it.
    Aborted,
    /// An outcome from a later version.
    #[serde(other)]
    Unknown,
}

/// The body of `POST /subclusters/NAME/rollout`.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct RolloutRequest {
    /// The action to take.
    pub command: RolloutAction,
    /// The release to act on: [`RolloutStatus::target`]. Required, except for `hold` and `unhold`. The request is
    /// rejected if the release has changed.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub release: Option<ReleaseId>,
    /// The `time` of the stop that the status showed. The request is rejected if the rollout has stopped again since.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub stop_time: Option<u64>,
    /// For `retry`: whether to accept the effect on mail that the SMTP probe or the gates have stopped the changes for.
    #[serde(default, skip_serializing_if = "is_default")]
    pub accept: bool,
    /// For `retry`: whether to discard the files of the nodes that keep a release which the servers have lost.
    #[serde(default, skip_serializing_if = "is_default")]
    pub allow_older: bool,
    /// The node to act on. Required for `hold` and `unhold`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub node: Option<String>,
    /// For `hold`: why the node is held, in at most 200 characters.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub reason: Option<String>,
    /// For `hold`: after how many seconds it expires. The default is never, and the maximum 365 days.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub expires_in: Option<u64>,
}

/// An administrator's action on a rollout.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, IntoStaticStr, JsonSchema)]
#[serde(rename_all = "lowercase")]
#[strum(serialize_all = "lowercase")]
pub enum RolloutAction {
    /// Hold back the release from every node that has not fetched it.
    Pause,
    /// Continue a paused rollout.
    Resume,
    /// Stop as if nodes had failed.
    Abort,
    /// Send all pending changes to all nodes together.
    Promote,
    /// End a stop, and have the nodes forget their failures.
    Retry,
    /// Keep a node from loading anything.
    Hold,
    /// Release a held node.
    Unhold,
}

impl RolloutAction {
    /// Whether the action can be taken on a rollout in this phase.
    pub fn applies_to(self, phase: RolloutPhase) -> bool {
        use RolloutPhase::{Blocked, Frozen, Paused, Running};
        match self {
            Self::Pause => matches!(phase, Running | Blocked),
            Self::Resume => phase == Paused,
            // A stopped release has to be retried first, so that no single command gives it to all nodes.
            Self::Abort | Self::Promote => {
                matches!(phase, Running | Blocked | Frozen | Paused)
            }
            // It also helps nodes that have failed on a release that did not stop.
            Self::Retry => phase != RolloutPhase::None,
            Self::Hold | Self::Unhold => false,
        }
    }
}

impl RolloutWait {
    /// Completes the phrase "waiting for". `clean` makes a name safe to show.
    pub fn describe(&self, clean: fn(&str) -> String) -> String {
        let nodes = self.nodes.describe(clean);
        match self.reason {
            WaitReason::Updates => format!("{nodes} to load the release"),
            WaitReason::Bake => "the bake time to end".to_owned(),
            WaitReason::Traffic => "the gates to reach a verdict".to_owned(),
            WaitReason::MissingNodes => format!("{nodes} to report to the new leader"),
            WaitReason::MailServer if self.nodes.count == 0 => {
                "a mail server to confirm the release".to_owned()
            }
            WaitReason::MailServer => format!("a mail server to confirm the release ({nodes})"),
            WaitReason::Resume => "an administrator to resume the rollout".to_owned(),
            WaitReason::Freeze => "the freeze to end".to_owned(),
            WaitReason::Window => "the maintenance window to open".to_owned(),
            WaitReason::OtherSubclusters => {
                "the other subclusters to test the change to global".to_owned()
            }
            WaitReason::Leader => "the cluster's leader".to_owned(),
        }
    }
}

impl RolloutStatus {
    /// Maximum number of revisions of each repository in [`Self::includes`].
    pub const MAX_INCLUDES: usize = 20;

    /// Whether a stop holds back this revision of the subcluster's own repository.
    pub fn holds_back(&self, revision: u64) -> bool {
        self.stop.is_some() && self.stable.is_some_and(|stable| revision > stable.own.revision)
    }

    /// How many of the oldest revisions [`Self::includes`] leaves out.
    pub fn omitted_revisions(&self) -> usize {
        let Some(stable) = self.stable else { return 0 };
        let Some(newest) = self.queued.or(self.release) else { return 0 };
        let omitted = |stable: NumberedCommit, newest: NumberedCommit| {
            (newest.revision.saturating_sub(stable.revision) as usize)
                .saturating_sub(Self::MAX_INCLUDES)
        };
        // In `global`, both halves are the same revisions, which must count once.
        let own = if newest.own == newest.global { 0 } else { omitted(stable.own, newest.own) };
        own + omitted(stable.global, newest.global)
    }

    /// The release that a request for this action must name. `retry` and `promote` take along the queued changes.
    pub fn target(&self, action: RolloutAction) -> Option<Release> {
        let takes_all = matches!(action, RolloutAction::Retry | RolloutAction::Promote);
        self.queued.filter(|_| takes_all).or(self.release)
    }

    /// Sets `release` and `stable`, and the fields that repeat parts of them.
    #[must_use]
    pub fn with_releases(self, release: Release, stable: Release) -> Self {
        Self {
            release: Some(release),
            revision: Some(release.own.revision),
            commit: Some(release.own.commit),
            stable: Some(stable),
            completed: Some(stable.own.revision),
            ..self
        }
    }
}

impl RolloutRequest {
    /// A request that acts only on the release and the stop that `status` shows.
    pub fn for_status(command: RolloutAction, status: &RolloutStatus) -> Self {
        let stop_time = status.stop.as_ref().map(|stop| stop.time);
        Self {
            command,
            release: status.target(command).map(|release| release.id()),
            stop_time,
            accept: false,
            allow_older: false,
            node: None,
            reason: None,
            expires_in: None,
        }
    }

    /// A `hold` or `unhold`.
    pub fn for_node(command: RolloutAction, node: &str) -> Self {
        Self {
            command,
            release: None,
            stop_time: None,
            accept: false,
            allow_older: false,
            node: Some(node.to_owned()),
            reason: None,
            expires_in: None,
        }
    }
}

impl WaveVerdict {
    /// The results of the gates that failed.
    pub fn failures(&self) -> impl Iterator<Item = &GateResult> {
        self.results.iter().filter(|result| result.verdict == GateVerdict::Failed)
    }

    /// Whether the updated nodes have supplied no count for any gate.
    pub fn lacks_counters(&self) -> bool {
        !self.results.is_empty() && self.results.iter().all(|result| result.updated.nodes == 0)
    }

    /// The figures of each gate that has led to a verdict other than `passed`, each followed by its reply, if any.
    pub fn causes(&self) -> Vec<String> {
        if self.lacks_counters() {
            return vec!["no counters from the updated nodes".to_owned()];
        }
        if self.verdict == GateVerdict::Passed {
            return Vec::new();
        }
        let mut causes = Vec::new();
        for result in self.results.iter().filter(|result| result.verdict == self.verdict) {
            causes.push(result.to_string());
            causes.extend(result.example());
        }
        causes
    }

    /// The verdict on one line, with its causes and the nodes that they were found on.
    pub fn reason(&self) -> String {
        let mut causes = self.causes();
        if !causes.is_empty() && !self.nodes.names.is_empty() {
            causes.push(format!("updated nodes: {}", self.nodes.describe(str::to_owned)));
        }
        let causes = causes.join("; ");
        match self.verdict {
            GateVerdict::Passed => "the gates passed".to_owned(),
            GateVerdict::Inconclusive if causes.is_empty() => {
                "the gates were inconclusive".to_owned()
            }
            GateVerdict::Inconclusive => format!("the gates were inconclusive: {causes}"),
            GateVerdict::Failed if causes.is_empty() => "the gates failed".to_owned(),
            GateVerdict::Failed => causes,
        }
    }
}
