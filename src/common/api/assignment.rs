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
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize, JsonSchema)]
pub struct Release {
    /// The revision of the node's own subcluster.
    pub own: NumberedCommit,
    /// The revision of `global`.
    pub global: NumberedCommit,
}

/// A commit on `boot`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize, JsonSchema)]
pub struct NumberedCommit {
    /// The commit ID.
    #[schemars(with = "crate::ObjectIdSchema")]
    pub commit: Id,
    /// The revision number.
    pub revision: u64,
}

/// The commits of a [`Release`], which identify it.
#[derive(
    Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize, JsonSchema,
)]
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

    /// Whether both revisions are at least those of `other`.
    pub fn contains(&self, other: Self) -> bool {
        self.own.revision >= other.own.revision && self.global.revision >= other.global.revision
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
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize, JsonSchema)]
pub struct Assignment {
    /// Changes when the servers have lost part of their history, as after a restore. Each subcluster has its own.
    pub epoch: u64,
    /// Orders a node's assignments within one epoch and subcluster.
    pub generation: u64,
    /// The release to run: the candidate once the node's wave has started, and otherwise the stable release.
    pub release: Release,
    /// The last release whose rollout completed.
    pub stable: Release,
    /// The releases that the node has to leave. See [`Self::is_withdrawn`].
    #[serde(default, skip_serializing_if = "is_default")]
    pub withdrawn: WithdrawnRevisions,
    /// Whether the node loads nothing, because an administrator has held it or it is ahead of the servers.
    #[serde(default, skip_serializing_if = "is_default")]
    pub is_held: bool,
    /// The node's releases that are from a history which the servers have lost. It may leave them unless it is held.
    #[serde(default, skip_serializing_if = "is_default")]
    pub lost: Vec<ReleaseId>,
    /// Counts the retries. When it changes, the node forgets all its failures.
    #[serde(default, skip_serializing_if = "is_default")]
    pub retries: u32,
    /// How long the mail server has to stay healthy before the node confirms a release, in seconds.
    pub bake: u32,
    /// Whether `release` is the candidate of a rollout in waves, so that the SMTP probe goes on after the load.
    #[serde(default, skip_serializing_if = "is_default")]
    pub is_in_wave: bool,
    /// Whether `release` restores files that were stable, and takes back the revisions since.
    #[serde(default, skip_serializing_if = "is_default")]
    pub is_restored: bool,
    /// Whether the node may restart its mail server for an option that a reload does not apply.
    #[serde(default, skip_serializing_if = "is_default")]
    pub may_restart: bool,
    /// While a rollout with gates is in progress: how often the node should report its traffic series, in seconds.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub traffic_interval: Option<u32>,
    /// The `nodes` stanza that is in effect, which may be newer than the file in `release`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub settings: Option<AssignedSettings>,
}

impl Assignment {
    /// Whether a stop holds back the revisions after the assigned ones.
    pub fn is_stopped(&self) -> bool {
        let mut ranges = self.withdrawn.own.iter().chain(&self.withdrawn.global);
        ranges.any(|range| range.last == RevisionRange::OPEN_END)
    }

    /// The ranges that the assigned release has taken back, each with a name for [`Release::half`].
    pub fn undone(&self) -> impl Iterator<Item = (&'static str, RevisionRange)> {
        let own = self.withdrawn.own.iter().map(|range| ("", *range));
        let ranges = own.chain(self.withdrawn.global.iter().map(|range| (GLOBAL, *range)));
        ranges.filter(|(name, range)| {
            range.last != RevisionRange::OPEN_END
                && !range.contains(self.release.half(name).revision)
        })
    }

    /// Whether the last change of the assigned release, in either half, has taken `release` back.
    pub fn is_undo_of(&self, release: Release) -> bool {
        self.undone().any(|(name, range)| {
            range.contains(release.half(name).revision)
                && range.last + 1 == self.release.half(name).revision
        })
    }

    /// Whether the rollout of `release` was stopped, or it has an undone change that the assigned release lacks.
    ///
    /// A range that also has the assigned release does not count, so the assigned release is never withdrawn.
    pub fn is_withdrawn(&self, release: Release) -> bool {
        let leaves = |ranges: &[RevisionRange], other: NumberedCommit, assigned: NumberedCommit| {
            ranges
                .iter()
                .any(|range| range.contains(other.revision) && !range.contains(assigned.revision))
        };
        leaves(&self.withdrawn.own, release.own, self.release.own)
            || leaves(&self.withdrawn.global, release.global, self.release.global)
    }
}

/// What a manual pull on a mail server waits for, in a subcluster where one mail server goes first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct PullWait {
    /// The newest release, which is on its way to the node.
    pub release: Release,
    /// Whether this node goes first, so that the others wait for its verdict.
    pub is_first: bool,
}

/// The revisions that have a stopped or undone change. Ranges may overlap.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct WithdrawnRevisions {
    /// The revisions of the node's own subcluster.
    pub own: Vec<RevisionRange>,
    /// The revisions of `global`.
    pub global: Vec<RevisionRange>,
}

/// Consecutive revisions of one subcluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize, JsonSchema)]
pub struct RevisionRange {
    /// The first revision.
    pub first: u64,
    /// The last revision, which is included. It is 4294967295 while a stop is in effect, because every later revision
    /// has the stopped change too.
    pub last: u64,
}

impl RevisionRange {
    /// The value of `last` while a stop is in effect.
    pub const OPEN_END: u64 = u32::MAX as u64;

    /// Whether `revision` is `first`, `last` or between them.
    pub fn contains(self, revision: u64) -> bool {
        (self.first..=self.last).contains(&revision)
    }
}

/// The settings that a node receives with its assignment. Times are in seconds.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize, JsonSchema)]
pub struct AssignedSettings {
    /// How long the mail server has to become healthy.
    pub confirm: u32,
    /// How long after the last local edit the committed files are restored; `None` if drift is only reported.
    pub restore_after: Option<u32>,
    /// The rules by which the SMTP probe reverts a release; `None` if it only reports.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub probe: Option<Box<ProbeRules>>,
    /// Whether the settings ask for gates. An older eccfg keeps a baseline of its traffic only then.
    #[serde(default, skip_serializing_if = "is_default")]
    pub has_gates: bool,
}

/// The part of a node's report that rollouts use.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize, JsonSchema)]
pub struct AgentReport {
    /// The last assignment that the node has acted on. `health` was determined after the node received it.
    pub handled: Option<HandledAssignment>,
    /// Whether the node has fetched the release of `handled`, and nothing keeps it from trying that. In a wave, it
    /// reports this before the trial. `None` from an older eccfg, which does not.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub has_fetched: Option<bool>,
    /// The release in the live directory. After a commit on the node, it is newer than `loaded`.
    pub checked_out: ReleaseId,
    /// The release that the node last installed, once the mail server has passed a trial with it. `None` during a
    /// trial, and while a person has to start the mail server. Without a mail server, the installed release.
    pub loaded: Option<ReleaseId>,
    /// The health of the mail server.
    pub health: NodeHealth,
    /// For how many seconds the mail server has been healthy with `loaded`. It stops at [`Assignment::bake`], so that
    /// the report of a node at rest does not change.
    #[serde(default, skip_serializing_if = "is_default")]
    pub healthy_for: u32,
    /// Whether the stable release of `handled` has worked here and is not rejected, so that a failure of the candidate
    /// is a new one. On a node that has not tried the stable release, its earlier configuration takes that place.
    #[serde(default, skip_serializing_if = "is_default")]
    pub stable_works: bool,
    /// Whether somebody has edited the files since `loaded` was loaded, so that the health may be that of other files.
    #[serde(default, skip_serializing_if = "is_default")]
    pub is_edited: bool,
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

    /// The assigned release, if the node has tried it or is about to.
    pub fn fetched(&self) -> Option<ReleaseId> {
        let handled = self.handled.filter(|handled| handled.obstacle != Some(Obstacle::Blocked))?;
        (self.has_fetched != Some(false)).then_some(handled.release)
    }

    /// The releases that the node has on disk and in its mail server, which may be the same.
    pub fn releases(&self) -> impl Iterator<Item = ReleaseId> + use<> {
        self.loaded.into_iter().chain([self.checked_out])
    }

    /// Whether updates reload any program and check its health.
    pub fn reloads(&self) -> bool {
        self.has_mail_server || self.is_manager
    }

    /// The report of a node that runs `eccfg watch`, and whose mail server has loaded `release` and is healthy.
    pub fn running(release: ReleaseId) -> Self {
        Self {
            handled: None,
            has_fetched: Some(true),
            checked_out: release,
            loaded: Some(release),
            health: NodeHealth::Healthy,
            healthy_for: 0,
            stable_works: true,
            is_edited: false,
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
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize, JsonSchema)]
pub struct HandledAssignment {
    /// See [`Assignment::epoch`].
    pub epoch: u64,
    /// See [`Assignment::generation`].
    pub generation: u64,
    /// See [`Assignment::retries`]. A rejection from before a retry no longer counts.
    #[serde(default, skip_serializing_if = "is_default")]
    pub retries: u32,
    /// The assigned release.
    pub release: ReleaseId,
    /// Why the node does not install `release`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub obstacle: Option<Obstacle>,
}

/// Why a node does not install its assigned release.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum Obstacle {
    /// The release has failed on the node, or so many others have that the node waits for a retry.
    Rejected,
    /// The node cannot build the files, for example because of a conflict with local edits or a full disk.
    #[serde(other)]
    Blocked,
}

/// The health of a node's mail server. A node without one is healthy once it has the files.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum NodeHealth {
    /// The last health check passed.
    Healthy,
    /// The health checks have failed for the `confirm` time, or the mail server keeps going down.
    Unhealthy,
    /// There has been no health check, or the checks have been failing for less than the `confirm` time.
    #[default]
    #[serde(other)]
    Unknown,
}

/// How a node learns about new assignments.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize, JsonSchema)]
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
