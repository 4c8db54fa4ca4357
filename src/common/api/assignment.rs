//! What the servers want a node to run, and the node's response.

use std::fmt;

use ecconfigd_git::protocol::Id;
use ecconfigd_momentum::GLOBAL;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::{ProbeRules, is_default};

/// A revision of a subcluster together with a revision of `global`. A node installs a release in one step. For the
/// subcluster `global`, both are the same.
///
/// Displays as `revision 14 with global revision 3`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Release {
    /// The revision of the node's own subcluster.
    pub own: NumberedCommit,
    /// The revision of `global`.
    pub global: NumberedCommit,
}

/// A commit on `boot`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct NumberedCommit {
    /// The commit ID.
    #[schemars(with = "crate::ObjectIdSchema")]
    pub commit: Id,
    /// The revision number.
    pub revision: u64,
}

/// The commits of a [`Release`], which identify it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize, JsonSchema)]
pub struct ReleaseId {
    /// The commit of the node's own subcluster.
    #[schemars(with = "crate::ObjectIdSchema")]
    pub own: Id,
    /// The commit of `global`.
    #[schemars(with = "crate::ObjectIdSchema")]
    pub global: Id,
}

impl ReleaseId {
    /// The commit of `subcluster`, which is either `global` or the node's own.
    pub fn half(self, subcluster: &str) -> Id {
        if subcluster == GLOBAL { self.global } else { self.own }
    }
}

impl Release {
    /// The revision of `subcluster`, which is either `global` or the node's own.
    pub fn half(self, subcluster: &str) -> NumberedCommit {
        if subcluster == GLOBAL { self.global } else { self.own }
    }

    /// The release without its revision numbers.
    pub fn id(&self) -> ReleaseId {
        ReleaseId { own: self.own.commit, global: self.global.commit }
    }
}

impl fmt::Display for Release {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.own != self.global {
            write!(f, "revision {} with ", self.own.revision)?;
        }
        write!(f, "global revision {}", self.global.revision)
    }
}

/// The release that the servers want one node to run.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Assignment {
    /// Identifies the replicated log. It changes when the servers are restored from a backup.
    pub epoch: u64,
    /// Orders a node's assignments within one epoch and subcluster. A node checks its health for each generation, so
    /// a report that names a generation is newer than that generation.
    pub generation: u64,
    /// The release to run.
    pub release: Release,
    /// Why the node gets this release.
    pub kind: AssignmentKind,
    /// The release to revert to if `release` fails.
    pub stable: Release,
    /// The generation at which nodes were last told to leave unproven releases; 0 if they never were.
    #[serde(default, skip_serializing_if = "is_default")]
    pub reverted_at: u64,
    /// Whether a stop holds back newer revisions.
    #[serde(default, skip_serializing_if = "is_default")]
    pub is_stopped: bool,
    /// Incremented by `eccfg rollout retry`. A node retries a release that failed in an earlier attempt.
    #[serde(default, skip_serializing_if = "is_default")]
    pub attempt: u32,
    /// While a rollout is in progress: its bake time in seconds. For that long, a node that loses the servers reverts an
    /// unproven release by itself.
    #[serde(default, skip_serializing_if = "is_default")]
    pub bake: u32,
    /// While a rollout with gates is in progress: how often the node should report its traffic series, in seconds.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub traffic_interval: Option<u32>,
    /// The newest release. Only present if the node requested it for `eccfg pull --now`, and no stop holds it back.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub newest: Option<Release>,
    /// The `nodes` stanza that is in effect, which may be newer than the file in `release`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub settings: Option<AssignedSettings>,
}

/// Why a node is assigned a release.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum AssignmentKind {
    /// The site has no waves, freeze or window and nothing has stopped, so every node runs the newest release.
    Newest,
    /// The node's wave has started, and the rollout is watching the node.
    Wave,
    /// All nodes get the release at once, and it is not stable yet.
    Released,
    /// An administrator has pinned the node.
    Held,
    /// No rollout has reached the node. Also stands for kinds from a later version.
    #[serde(other)]
    Stable,
}

/// The settings that a node receives with its assignment. Times are in seconds.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct AssignedSettings {
    /// How long the mail server has to become healthy.
    pub confirm: u32,
    /// How long after the last local edit the committed files are restored; `None` if drift is only reported.
    pub restore_after: Option<u32>,
    /// The `probe` stanza, if there is one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub probe: Option<Box<ProbeRules>>,
    /// Whether the subcluster's rollouts have gates, so that the node has to keep a baseline of its traffic.
    #[serde(default, skip_serializing_if = "is_default")]
    pub has_gates: bool,
}

/// The part of a node's report that rollouts use.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct AgentReport {
    /// The last assignment that the node has acted on. `health` was determined after the node received it.
    pub handled: Option<HandledAssignment>,
    /// The release that is checked out.
    pub current: ReleaseId,
    /// The release that the mail server has loaded, if that is known. Without a mail server, the installed one.
    pub loaded: Option<ReleaseId>,
    /// The health of the mail server with `current`.
    pub health: NodeHealth,
    /// Whether the mail server was already unhealthy before `current` was installed.
    #[serde(default, skip_serializing_if = "is_default")]
    pub was_unhealthy: bool,
    /// The last release that failed on this node, until a newer one succeeds.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub failed: Option<FailedRelease>,
    /// Whether updates reload a mail server.
    pub has_mail_server: bool,
    /// Whether updates reload Momentum's cluster manager instead. `loaded` and `health` then describe that.
    #[serde(default, skip_serializing_if = "is_default")]
    pub is_manager: bool,
    /// How the node learns about new assignments.
    pub updates: UpdateMethod,
}

impl AgentReport {
    /// The same report from the cluster manager, which carries no mail and so proves nothing about a release.
    #[must_use]
    pub fn of_manager(self) -> Self {
        Self { has_mail_server: false, is_manager: self.has_mail_server, ..self }
    }

    /// Whether updates reload any program and check its health.
    pub fn reloads(&self) -> bool {
        self.has_mail_server || self.is_manager
    }

    /// The report of a watching node whose mail server has loaded `release` and is healthy.
    pub fn running(release: ReleaseId) -> Self {
        Self {
            handled: None,
            current: release,
            loaded: Some(release),
            health: NodeHealth::Healthy,
            was_unhealthy: false,
            failed: None,
            has_mail_server: true,
            is_manager: false,
            updates: UpdateMethod::Watch,
        }
    }
}

impl Default for AgentReport {
    fn default() -> Self {
        let nothing = ReleaseId { own: Id::ZERO, global: Id::ZERO };
        Self { loaded: None, health: NodeHealth::Unknown, ..Self::running(nothing) }
    }
}

/// An assignment and what the node did about it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct HandledAssignment {
    /// See [`Assignment::epoch`].
    pub epoch: u64,
    /// See [`Assignment::generation`].
    pub generation: u64,
    /// The assigned release.
    pub release: ReleaseId,
    /// Why the node does not have `release`, unless it failed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub obstacle: Option<Obstacle>,
}

/// Why a node has not installed its assigned release.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum Obstacle {
    /// The node has a newer release, from a local commit or `eccfg pull --now`.
    Ahead,
    /// The node cannot apply the release, for example because of a local conflict.
    #[serde(other)]
    Blocked,
}

/// The health of a node's mail server. A node without one is healthy once it has the files.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum NodeHealth {
    /// The mail server has loaded the files and passed its last health check.
    Healthy,
    /// The last reload or health check failed.
    Unhealthy,
    /// The mail server has not loaded the files, or has not been checked since.
    #[default]
    #[serde(other)]
    Unknown,
}

/// A release that failed on a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct FailedRelease {
    /// The release.
    pub release: ReleaseId,
    /// [`Assignment::attempt`] at the time of the failure.
    pub attempt: u32,
    /// [`Assignment::generation`] at the time of the failure.
    pub generation: u64,
}

/// How a node learns about new assignments.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum UpdateMethod {
    /// `eccfg watch` holds a long poll.
    Watch,
    /// cluster.boot has `autoupdate=false`.
    Manual,
    /// A timer runs `eccfg pull --auto` every minute.
    #[serde(other)]
    Timer,
}
