//! Why a rollout has stopped, and how to end that.

use ecconfigd_git::protocol::Id;
use ecconfigd_momentum::GLOBAL;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::WaveVerdict;
use crate::{ChangeSelector, FailureStage, NodeFailure, Release, is_default};

/// Why a rollout stopped.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize, JsonSchema)]
pub struct RolloutStop {
    /// The subcluster whose rollout stopped. The stop applies wherever one of its changes is pending.
    pub subcluster: String,
    /// The ID of the newest stopped change, by which an undo names this stop.
    #[schemars(with = "crate::ObjectIdSchema")]
    pub change: Id,
    /// The number of stopped changes.
    #[serde(default)]
    pub changes: usize,
    /// The release that stopped.
    pub release: Release,
    /// The stable release of `subcluster` at that time. The stopped change is the difference between the two.
    pub base: Release,
    /// When the rollout stopped.
    pub time: u64,
    /// The wave in which it stopped, starting at 1.
    pub wave: Option<usize>,
    /// The total number of waves; `None` whenever `wave` is `None`.
    pub waves: Option<usize>,
    /// The account that aborted the rollout, or `a restore`; `None` if nodes or gates failed.
    pub aborted_by: Option<String>,
    /// The number of failed nodes.
    pub failed: usize,
    /// The first failed nodes.
    pub nodes: Vec<FailedNode>,
    /// Whether `nodes` have not failed, but keep a release that the servers have lost, as after a restore. Such a stop
    /// has no change.
    #[serde(default, skip_serializing_if = "is_default")]
    pub has_nodes_ahead: bool,
    /// The verdict that stopped the rollout: `failed`, or `inconclusive` with `on_inconclusive = stop`. `failed` is
    /// then 0, and `nodes` is empty.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub gates: Option<Box<WaveVerdict>>,
}

/// A node that failed a rollout.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize, JsonSchema)]
pub struct FailedNode {
    /// The node's name.
    pub node: String,
    /// Why it failed, on one line.
    pub reason: String,
    /// The command that failed and its output, if any.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub failure: Option<Box<NodeFailure>>,
}

/// The stopped revisions of one repository, of which there is at least one.
#[derive(Clone, Copy, Debug)]
pub struct StoppedRange {
    /// The revision before the oldest.
    pub base: u64,
    /// The newest stopped revision.
    pub newest: u64,
}

impl StoppedRange {
    fn new(base: u64, newest: u64) -> Option<Self> {
        (newest > base).then_some(Self { base, newest })
    }

    fn is_single(self) -> bool {
        self.newest - self.base == 1
    }
}

impl RolloutStop {
    /// How to name the stopped changes for a revert, and in which subcluster: by a revision if they are one change,
    /// and otherwise by this stop.
    pub fn selector(&self) -> (&str, ChangeSelector) {
        let own = self.own_range().map(|range| (self.subcluster.as_str(), range));
        let global = self.global_range().map(|range| (GLOBAL, range));
        let by_stop = || ChangeSelector::Stop(format!("{:.7}", self.change));
        match own.or(global) {
            Some((name, range)) if self.changes == 1 && range.is_single() => {
                (name, ChangeSelector::Revision(range.newest))
            }
            Some((name, _)) => (name, by_stop()),
            None => (&self.subcluster, by_stop()),
        }
    }

    /// The stopped revisions of `subcluster`, unless that is `global`.
    pub fn own_range(&self) -> Option<StoppedRange> {
        if self.subcluster == GLOBAL {
            return None;
        }
        StoppedRange::new(self.base.own.revision, self.release.own.revision)
    }

    /// The stopped revisions of `global`, including any changes to the settings.
    pub fn global_range(&self) -> Option<StoppedRange> {
        StoppedRange::new(self.base.global.revision, self.release.global.revision)
    }

    /// Whether the SMTP probe or the gates have objected. They compare with the stable release, so they also stop a
    /// change whose effect is intended.
    pub fn can_be_accepted(&self) -> bool {
        let mut failures = self.nodes.iter().filter_map(|node| node.failure.as_ref());
        self.gates.is_some() || failures.any(|failure| failure.stage == FailureStage::Probe)
    }

    /// The two ways to end a stop in `subcluster` for nodes that are ahead.
    pub fn hints_for_nodes_ahead(subcluster: &str) -> [String; 2] {
        [
            "to bring the lost files back, run `eccfg commit --retry` on a node that has them"
                .to_owned(),
            format!(
                "to discard them, run `eccfg rollout retry --allow-older --subcluster {subcluster}`"
            ),
        ]
    }

    /// The cause on one line.
    pub fn reason(&self) -> String {
        if let Some(account) = &self.aborted_by {
            return format!("aborted by {account}");
        }
        if let Some(gates) = &self.gates {
            return gates.reason();
        }
        let mut causes: Vec<_> =
            self.nodes.iter().map(|node| format!("{}: {}", node.node, node.reason)).collect();
        let more = self.failed.saturating_sub(self.nodes.len());
        if more > 0 {
            causes.push(format!("and {more} more"));
        }
        causes.join("; ")
    }
}
